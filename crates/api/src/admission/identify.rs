//! Identifies an object's kind and version from its `kind` and `apiVersion`.
//!
//! Manifests may hold objects of any kind, and most unknown kinds are simply not ours. But one may be a typo for a kind
//! that we read. Most of this file tells these cases apart, to choose the diagnostic and suggest a fix.

use serde_json::{Map, Value};

use super::rules::{
    INGRESS_NOT_READ, KIND_NOT_READ, KIND_WITHOUT_EFFECT, NO_KIND, NO_SUCH_KIND, VERSION_NOT_SERVED,
};
use crate::{
    diagnostic::{Diagnostic, Document},
    field_path::FieldPath,
    kind::{ENVOY_GATEWAY, GATEWAY_API, Kind, NETWORKING},
    spelling::{nearest, nearest_within},
    unsupported,
};

/// Gateway API extension groups, in which even an unsupported kind deserves a warning.
const EXTENSION_GROUPS: [&str; 2] = ["gateway.networking.x-k8s.io", ENVOY_GATEWAY];
/// The maximum edit distance at which a group counts as a typo for the Gateway API's. `networking.istio.io`, which
/// has its own Gateway kind, is further away.
const MAX_GROUP_TYPO_DISTANCE: usize = 4;

/// A kind and one of its served versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) kind: Kind,
    pub(super) version: &'static str,
}

/// The kind and version of an object. Fails with the diagnostic for a kind or version that is not read.
pub(super) fn identify(value: &Value) -> Result<Identity, Box<Diagnostic>> {
    if is_meant_as_ingress(value) {
        return Ok(Identity { kind: Kind::Ingress, version: "v1" });
    }

    let missing = |field: &str| {
        let message = format!("{field} is missing");
        Box::new(Diagnostic::new(&NO_KIND, FieldPath::of(field), message))
    };
    let api_version = text(value, "apiVersion").ok_or_else(|| missing("apiVersion"))?;
    let kind_name = text(value, "kind").ok_or_else(|| missing("kind"))?;
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));

    if group == NETWORKING && matches!(kind_name, "Ingress" | "IngressClass") && version != "v1" {
        let message = format!("{kind_name} is not read as {api_version}");
        let diagnostic = Diagnostic::new(&INGRESS_NOT_READ, FieldPath::of("apiVersion"), message);
        return Err(Box::new(diagnostic.with_hint(format!("write it as {NETWORKING}/v1"))));
    }

    let Some(kind) = Kind::of(group, kind_name) else {
        return Err(Box::new(unsupported::with_targets(
            *unknown_kind_diagnostic(api_version, group, kind_name),
            value,
        )));
    };
    let served = match kind.former().filter(|former| former.group == group) {
        // The kind has moved to another API group, and the object uses the old group. The old group had a single version,
        // which is read like the first of the current versions.
        Some(former) if version == former.version => kind.versions().first(),
        Some(_) => None,
        None => kind.versions().iter().find(|served| **served == version),
    };
    match served {
        Some(version) => Ok(Identity { kind, version }),
        None => Err(Box::new(unserved_version_diagnostic(kind, api_version, version))),
    }
}

/// Whether an object is meant to be an Ingress, even if it has a removed API version, a typo, or no `kind`.
///
/// Such an object is still read, so that requests for its paths fail. If it were ignored, they would fall through to
/// broader paths of other Ingresses.
fn is_meant_as_ingress(value: &Value) -> bool {
    let group = text(value, "apiVersion").and_then(|text| text.split('/').next()).unwrap_or_default();
    let is_intended = match text(value, "kind") {
        // A group without a dot covers the removed `extensions` group, and a missing group.
        Some(kind) => is_near(1, kind, "Ingress") && (!group.contains('.') || is_near(2, group, NETWORKING)),
        None => group == NETWORKING && value.pointer("/spec/rules").is_some(),
    };
    is_intended && value.get("spec").is_some()
}

/// Whether a text is within an edit distance of a name.
fn is_near(distance: usize, text: &str, name: &'static str) -> bool {
    nearest_within(distance, text, std::iter::once(name)).is_some()
}

/// The group that an `apiVersion` is meant to name. One with a dot and no version, such as `gateway.networking.k8s.io`,
/// would otherwise read as a version of the core group.
fn intended_group<'a>(api_version: &'a str, group: &'a str) -> &'a str {
    if group.is_empty() && api_version.contains('.') { api_version } else { group }
}

fn text<'a>(value: &'a Value, field: &str) -> Option<&'a str> {
    value.get(field).and_then(Value::as_str).filter(|text| !text.is_empty())
}

/// Collects the fields by which a diagnostic can name an object that has no key, because its kind is unknown or it has
/// no name.
pub(super) fn document(fields: &Map<String, Value>) -> Document {
    let text = |fields: Option<&Map<String, Value>>, field: &str| {
        let text = fields?.get(field)?.as_str().filter(|text| !text.is_empty());
        text.map(str::to_owned)
    };
    let metadata = fields.get("metadata").and_then(Value::as_object);
    Document {
        api_version: text(Some(fields), "apiVersion"),
        kind: text(Some(fields), "kind"),
        namespace: text(metadata, "namespace"),
        name: text(metadata, "name"),
        targets: unsupported::targets(fields),
    }
}

/// The diagnostic for an unserved version of a known kind.
fn unserved_version_diagnostic(kind: Kind, api_version: &str, version: &str) -> Diagnostic {
    let versions: Vec<_> = kind.versions().iter().map(|version| kind.api_version_of(version)).collect();
    let message = format!("{kind} is not served as {api_version}, but as {}", versions.join(" and "));
    let intended = nearest(version, kind.versions().iter().copied());
    let intended = intended.map_or_else(|| kind.api_version(), |intended| kind.api_version_of(intended));
    Diagnostic::new(&VERSION_NOT_SERVED, FieldPath::of("apiVersion"), message)
        .with_hint(format!("did you mean {intended}?"))
}

/// The diagnostic for a kind that we do not read.
///
/// It is an error if a Gateway API kind or a security policy seems to be meant. It is a warning if the kind looks like
/// a typo for another of our kinds, is in one of `EXTENSION_GROUPS`, or is one of our kinds in the wrong Kubernetes
/// group. Any other kind is just reported as not read.
fn unknown_kind_diagnostic(api_version: &str, group: &str, kind: &str) -> Box<Diagnostic> {
    let misspelt = misspelt_policy(api_version, group, kind);
    if let Some(diagnostic) = misspelt.or_else(|| no_such_kind(api_version, group, kind)) {
        return Box::new(diagnostic);
    }

    let group_text = match group {
        "" => "the core group".to_owned(),
        group => format!("group {group}"),
    };
    let diagnostic =
        |rule| Diagnostic::new(rule, FieldPath::of("kind"), format!("{kind} of {group_text} is not read"));
    Box::new(if let Some(name) = nearest(kind, kind_names_in(group)) {
        diagnostic(&KIND_WITHOUT_EFFECT).with_hint(format!("did you mean {name}?"))
    } else if EXTENSION_GROUPS.contains(&group) {
        diagnostic(&KIND_WITHOUT_EFFECT)
    } else if let Some(known) = Kind::ALL.iter().find(|known| known.as_str() == kind)
        && is_kubernetes_group(group)
    {
        diagnostic(&KIND_WITHOUT_EFFECT).with_hint(format!("use apiVersion: {}", known.api_version()))
    } else {
        diagnostic(&KIND_NOT_READ)
    })
}

fn kind_names_in(group: &str) -> impl Iterator<Item = &'static str> {
    Kind::ALL.iter().filter(move |known| known.group() == group).map(|known| known.as_str())
}

/// Whether only Kubernetes can define kinds in a group: the core group, or a name ending in `k8s.io`.
fn is_kubernetes_group(group: &str) -> bool {
    group.is_empty() || group.ends_with("k8s.io")
}

/// The error for a Gateway API kind that does not exist: an unknown kind in its group, or a known kind in a wrong
/// or missing group.
fn no_such_kind(api_version: &str, group: &str, kind: &str) -> Option<Diagnostic> {
    let is_gateway_api_kind = kind_names_in(GATEWAY_API).any(|name| name == kind);
    let group = intended_group(api_version, group);
    let is_group_misspelt = group != GATEWAY_API && is_near(MAX_GROUP_TYPO_DISTANCE, group, GATEWAY_API);
    let intended = nearest(kind, kind_names_in(GATEWAY_API));

    let (field, hint) = if is_gateway_api_kind && (is_group_misspelt || is_kubernetes_group(group)) {
        // The kind is right and the group is wrong.
        ("apiVersion", Some(format!("did you mean apiVersion: {GATEWAY_API}/v1?")))
    } else if group == GATEWAY_API {
        // The group is right and the kind is wrong.
        ("kind", intended.map(|name| format!("did you mean {name}?")))
    } else if let Some(name) = intended
        && is_group_misspelt
        && !EXTENSION_GROUPS.contains(&group)
    {
        // Both are misspelt.
        ("apiVersion", Some(format!("did you mean {name} of {GATEWAY_API}/v1?")))
    } else {
        return None;
    };

    let message = format!("there is no kind {kind} in {api_version}");
    let diagnostic = Diagnostic::new(&NO_SUCH_KIND, FieldPath::of(field), message);
    Some(match hint {
        Some(hint) => diagnostic.with_hint(hint),
        None => diagnostic,
    })
}

/// The error for a security-relevant Envoy Gateway policy with a typo in its kind or group. Ignoring it would serve
/// its targets unprotected.
fn misspelt_policy(api_version: &str, group: &str, kind: &str) -> Option<Diagnostic> {
    let name = nearest(kind, kind_names_in(ENVOY_GATEWAY))?;
    let intended = Kind::of(ENVOY_GATEWAY, name).filter(|intended| intended.can_protect())?;
    let group = intended_group(api_version, group);
    let is_near_group = is_near(MAX_GROUP_TYPO_DISTANCE, group, ENVOY_GATEWAY);
    let has_only_wrong_group = name == kind && (group.is_empty() || group == GATEWAY_API);
    if !is_near_group && !has_only_wrong_group {
        return None;
    }
    let field = if name == kind { "apiVersion" } else { "kind" };
    let message = format!("there is no kind {kind} in {api_version}");
    let hint = format!("did you mean {name} of {}?", intended.api_version());
    Some(Diagnostic::new(&NO_SUCH_KIND, FieldPath::of(field), message).with_hint(hint))
}
