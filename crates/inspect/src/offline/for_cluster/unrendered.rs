//! Findings that may not hold once a repository is rendered, because they depend on an unknown field.

use portcullis_api::field_path::Step;
use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey};
use portcullis_files::UnknownFields;
use portcullis_store::{Store, each_target};

use super::external::find_references;
use crate::offline::references::json;

/// No listener's hostname matches the route's.
const NO_MATCHING_HOSTNAME: &str = "PC0403";

/// Whether a finding of resolution is about an unknown field, or about a reference to an object that has one.
pub(super) fn depends_on_unknown(finding: &Diagnostic, store: &Store, unknown: &UnknownFields) -> bool {
    let Some(object) = finding.object.as_ref().and_then(|key| store.get(key)) else { return false };
    let fields = |key: &ObjectKey| unknown.get(key).into_iter().flatten();
    let is_about_hostname = finding.rule.code == NO_MATCHING_HOSTNAME;
    let affects_own = |field: &FieldPath| {
        overlaps(field, &finding.path)
            || *field == FieldPath::of("metadata").field("namespace")
            || (is_about_hostname && has_step(field, "hostnames"))
    };
    let mut depends = fields(&object.key()).any(affects_own);
    each_target(object, &mut |target| {
        let is_its_grant =
            |key: &&ObjectKey| key.kind == Kind::ReferenceGrant && key.namespace == target.namespace;
        let is_unknown = match finding.message.contains("ReferenceGrant") {
            true => unknown.keys().filter(is_its_grant).flat_map(fields).next().is_some(),
            false => fields(&target).any(|field| affects_referrers(target.kind, field, is_about_hostname)),
        };
        if is_unknown && !depends {
            let (object, mut references) = (json(object).unwrap_or_default(), Vec::new());
            find_references(&object, &FieldPath::ROOT, &target, &mut references);
            depends = references.iter().any(|(path, _)| overlaps(path, &finding.path))
                || finding.message.contains(&target.to_string());
        }
    });
    depends
}

fn affects_referrers(kind: Kind, field: &FieldPath, is_about_hostname: bool) -> bool {
    match kind {
        _ if overlaps(field, &FieldPath::of("metadata").field("namespace")) => true,
        Kind::Gateway | Kind::ListenerSet if has_step(field, "hostname") => is_about_hostname,
        Kind::Gateway | Kind::ListenerSet => {
            !["metadata", "tls", "addresses", "infrastructure"].iter().any(|it| has_step(field, it))
        }
        _ => !has_step(field, "metadata") && !has_step(field, "hostnames"),
    }
}

fn overlaps(one: &FieldPath, other: &FieldPath) -> bool {
    one.is_within(other) || other.is_within(one)
}

fn has_step(path: &FieldPath, name: &str) -> bool {
    path.steps().iter().any(|step| matches!(step, Step::Field(field) if **field == *name))
}
