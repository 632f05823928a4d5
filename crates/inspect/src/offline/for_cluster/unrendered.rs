//! Recognizes the diagnostics that may be wrong because the manifests have not been rendered yet.
//!
//! In a GitOps repository, some fields are still to be set by a variable or a patch. Their final values are *unknown*.
//! An error that depends on such a field may disappear after rendering, so `check` reports it as "not checked" instead.

use portcullis_api::field_path::Step;
use portcullis_api::{Diagnostic, FieldPath, Kind, Object, ObjectKey};
use portcullis_files::UnknownFields;
use portcullis_store::{Store, each_target};

use super::external::find_references;
use crate::offline::references::json;

/// No listener's hostname matches the route's.
const NO_MATCHING_HOSTNAME: &str = "PC0403";

/// Whether a finding of resolution is about an unknown field, or about a reference to an object that has one.
pub(super) fn depends_on_unknown(finding: &Diagnostic, store: &Store, unknown: &UnknownFields) -> bool {
    let Some(object) = finding.object.as_ref().and_then(|key| store.get(key)) else { return false };
    if unknown_fields(unknown, &object.key()).iter().any(|field| affects_own_finding(field, finding)) {
        return true;
    }

    let mut targets = Vec::new();
    each_target(object, &mut |target| targets.push(target));
    targets.iter().any(|target| {
        is_target_uncertain(target, finding, unknown) && is_about_reference(finding, object, target)
    })
}

fn unknown_fields<'u>(unknown: &'u UnknownFields, key: &ObjectKey) -> &'u [FieldPath] {
    unknown.get(key).map_or(&[], Vec::as_slice)
}

/// Whether an unknown field of the finding's own object could change the finding.
fn affects_own_finding(field: &FieldPath, finding: &Diagnostic) -> bool {
    field.overlaps(&finding.path)
        || *field == FieldPath::of("metadata").field("namespace")
        || (finding.rule.code == NO_MATCHING_HOSTNAME && has_step(field, "hostnames"))
}

/// Whether the target of a reference has an unknown field that could change the finding. For a finding about a missing
/// ReferenceGrant, the grants in the target's namespace count instead.
fn is_target_uncertain(target: &ObjectKey, finding: &Diagnostic, unknown: &UnknownFields) -> bool {
    if finding.message.contains("ReferenceGrant") {
        return unknown.iter().any(|(key, fields)| {
            key.kind == Kind::ReferenceGrant && key.namespace == target.namespace && !fields.is_empty()
        });
    }

    let is_about_hostname = finding.rule.code == NO_MATCHING_HOSTNAME;
    unknown_fields(unknown, target)
        .iter()
        .any(|field| affects_referrers(target.kind, field, is_about_hostname))
}

/// Whether a finding is about an object's reference to `target`, judging by its field or its message.
fn is_about_reference(finding: &Diagnostic, object: &Object, target: &ObjectKey) -> bool {
    let manifest = json(object).unwrap_or_default();
    let mut references = Vec::new();
    find_references(&manifest, &FieldPath::ROOT, target, &mut references);
    references.iter().any(|(path, _)| path.overlaps(&finding.path))
        || finding.message.contains(&target.to_string())
}

/// Whether an unknown field of an object of this kind can matter to the objects that refer to it.
fn affects_referrers(kind: Kind, field: &FieldPath, is_about_hostname: bool) -> bool {
    if field.overlaps(&FieldPath::of("metadata").field("namespace")) {
        return true;
    }
    match kind {
        // A listener's unknown hostname can only affect whether a route's hostname matches.
        Kind::Gateway | Kind::ListenerSet if has_step(field, "hostname") => is_about_hostname,
        // Metadata, TLS, addresses and infrastructure do not affect whether a route attaches.
        Kind::Gateway | Kind::ListenerSet => {
            !["metadata", "tls", "addresses", "infrastructure"].iter().any(|name| has_step(field, name))
        }
        _ => !has_step(field, "metadata") && !has_step(field, "hostnames"),
    }
}

fn has_step(path: &FieldPath, name: &str) -> bool {
    path.steps().iter().any(|step| matches!(step, Step::Field(field) if **field == *name))
}
