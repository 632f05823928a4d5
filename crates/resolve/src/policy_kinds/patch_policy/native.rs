//! Patches that ask only for what the native proxy does anyway.

use portcullis_api::{Kind, Object, ObjectKey};
use serde_json::Value;

use crate::base::view::View;
use crate::references::policy_targets::attachments;

/// Whether that holds for all patches of a policy with this target.
pub(super) fn is_redundant(view: &View<'_>, policy: &ObjectKey, target: &ObjectKey) -> bool {
    let Some(Object::EnvoyPatchPolicy(policy)) = view.object(policy) else { return false };
    let (patches, coding) = (&policy.spec.json_patches, first_coding(view, target));
    !patches.is_empty()
        && patches.iter().all(|patch| changes_nothing(&patch.operation_json(), coding.as_deref()))
}

fn changes_nothing(operation: &Value, first_coding: Option<&str>) -> bool {
    let text = |field| operation.get(field).and_then(Value::as_str).unwrap_or_default();
    let Some(value) = operation.get("value").filter(|_| matches!(text("op"), "add" | "replace")) else {
        return false;
    };
    let place = format!("{}/{}", text("jsonPath"), text("path"));
    let is_first_coding = first_coding.is_some_and(|coding| place.contains(&format!("compressor.{coding}")));
    match place.rsplit(|c: char| !c.is_ascii_alphabetic() && c != '_').find(|word| !word.is_empty()) {
        Some("upgrade_configs" | "upgrade_type") => allows_upgrades(value),
        Some("choose_first") => is_first_coding && *value == true,
        Some("typed_config") => is_first_coding && is_default_compressor(value),
        _ => false,
    }
}

/// Whether a compressor's whole configuration is Envoy Gateway's, apart from `choose_first`.
fn is_default_compressor(config: &Value) -> bool {
    config.as_object().is_some_and(|fields| {
        fields.iter().all(|(field, value)| match field.as_str() {
            "@type" | "name" => true,
            "choose_first" | "remove_accept_encoding_header" => *value == true,
            _ => is_default_compressor(value),
        })
    })
}

/// Whether a value only names upgrade types that are allowed by default. Those that carry further requests are not.
fn allows_upgrades(value: &Value) -> bool {
    let is_allowed = |name: &str| {
        !["connect", "h2", "http/", "tls/"].iter().any(|it| name.to_ascii_lowercase().starts_with(it))
    };
    match value {
        Value::String(name) => is_allowed(name),
        Value::Array(upgrades) => !upgrades.is_empty() && upgrades.iter().all(allows_upgrades),
        Value::Object(fields) => fields.iter().all(|(field, value)| match field.as_str() {
            "upgrade_type" | "upgradeType" => value.as_str().is_some_and(is_allowed),
            "enabled" => *value == true,
            _ => false,
        }),
        _ => false,
    }
}

/// The coding that a Gateway's BackendTrafficPolicy lists first, in lower case. It wins a tie.
fn first_coding(view: &View<'_>, gateway: &ObjectKey) -> Option<String> {
    attachments(view, Kind::BackendTrafficPolicy, gateway).into_iter().find_map(|attached| {
        let Object::BackendTrafficPolicy(policy) = view.object(&attached.policy)? else { return None };
        let first = policy.spec.compressor.first().or(policy.spec.compression.first())?;
        Some(first.compression_type.as_str().to_ascii_lowercase())
    })
}
