//! Recognizes patches that ask only for what the native proxy does anyway.
//!
//! The native proxy applies no patches, so an EnvoyPatchPolicy normally gets a finding that it has no effect. But two
//! kinds of patches only ask for what the native proxy already does, and their policy is told that it is not needed:
//!
//! - patches that allow protocol upgrades, such as WebSocket
//! - patches that make Envoy prefer the compressor which the Gateway's BackendTrafficPolicy lists first

use portcullis_api::{Kind, Object, ObjectKey};
use serde_json::Value;

use crate::base::view::View;
use crate::references::policy_targets::attachments;

/// Whether an EnvoyPatchPolicy has patches, and the native proxy needs none of them on this target.
pub(super) fn is_redundant(view: &View<'_>, policy: &ObjectKey, target: &ObjectKey) -> bool {
    let Some(Object::EnvoyPatchPolicy(policy)) = view.object(policy) else { return false };
    let patches = &policy.spec.json_patches;
    let coding = first_coding(view, target);

    !patches.is_empty()
        && patches.iter().all(|patch| changes_nothing(&patch.operation_json(), coding.as_deref()))
}

/// Whether a JSON Patch operation asks for what the native proxy does anyway. `first_coding` is the content coding that
/// the proxy prefers, such as `gzip`.
fn changes_nothing(operation: &Value, first_coding: Option<&str>) -> bool {
    let text = |field| operation.get(field).and_then(Value::as_str).unwrap_or_default();
    if !matches!(text("op"), "add" | "replace") {
        return false;
    }
    let Some(value) = operation.get("value") else { return false };

    // An operation locates its field by `jsonPath`, `path` or both. We only need the field's name, which is the last
    // word in them, ignoring any indexes and punctuation after it.
    let location = format!("{}/{}", text("jsonPath"), text("path"));
    let patched_field =
        location.rsplit(|c: char| !c.is_ascii_alphabetic() && c != '_').find(|word| !word.is_empty());
    let is_first_coding =
        first_coding.is_some_and(|coding| location.contains(&format!("compressor.{coding}")));

    match patched_field {
        Some("upgrade_configs" | "upgrade_type") => allows_upgrades(value),
        Some("choose_first") => is_first_coding && *value == true,
        Some("typed_config") => is_first_coding && is_default_compressor(value),
        _ => false,
    }
}

/// Whether a patch that replaces a compressor's whole configuration leaves it as Envoy Gateway generates it, apart from
/// `choose_first`. At any depth, it may have only types, names and nested objects, and two flags that must be on.
fn is_default_compressor(config: &Value) -> bool {
    let Some(fields) = config.as_object() else { return false };

    fields.iter().all(|(field, value)| match field.as_str() {
        "@type" | "name" => true,
        "choose_first" | "remove_accept_encoding_header" => *value == true,
        _ => is_default_compressor(value),
    })
}

/// Whether a value of `upgrade_configs`, or a part of one, only enables upgrade types that are allowed by default.
fn allows_upgrades(value: &Value) -> bool {
    match value {
        Value::String(name) => is_allowed_by_default(name),
        Value::Array(upgrades) => !upgrades.is_empty() && upgrades.iter().all(allows_upgrades),
        Value::Object(fields) => fields.iter().all(|(field, value)| match field.as_str() {
            "upgrade_type" | "upgradeType" => value.as_str().is_some_and(is_allowed_by_default),
            "enabled" => *value == true,
            _ => false,
        }),
        _ => false,
    }
}

/// Whether the native proxy allows an upgrade type by default. It allows all except those that open a tunnel for more
/// HTTP requests, such as `h2c`.
fn is_allowed_by_default(upgrade_type: &str) -> bool {
    let upgrade_type = upgrade_type.to_ascii_lowercase();
    !["connect", "h2", "http/", "tls/"].iter().any(|prefix| upgrade_type.starts_with(prefix))
}

/// The content coding that a Gateway's BackendTrafficPolicy lists first, in lower case. The proxy chooses it if a
/// client accepts several codings equally.
fn first_coding(view: &View<'_>, gateway: &ObjectKey) -> Option<String> {
    attachments(view, Kind::BackendTrafficPolicy, gateway).into_iter().find_map(|attached| {
        let Object::BackendTrafficPolicy(policy) = view.object(&attached.policy)? else { return None };
        let first = policy.spec.compressor.first().or(policy.spec.compression.first())?;
        Some(first.compression_type.as_str().to_ascii_lowercase())
    })
}
