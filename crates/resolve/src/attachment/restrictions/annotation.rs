//! Finds an annotation that restricts access, and detects attempts at it that are misspelt or misplaced.
//!
//! Kubernetes accepts any annotation, so such a mistake would otherwise silently leave the restriction out.

use portcullis_api::FieldPath;
use portcullis_api::gateway::{REQUIRE_ANNOTATION, REQUIRE_EXCEPT_ANNOTATION};
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::spelling::nearest_within;
use portcullis_model::Requirements;

use crate::base::causes::RESTRICTION_INVALID;
use crate::base::finding::Finding;

/// The most edits by which a key counts as a misspelling.
const MAX_TYPOS: usize = 4;

/// The value of the annotation `name`. `Err` if the object has it misspelt, or among its labels. `None` if there is no trace
/// of it.
pub(super) fn find<'m>(metadata: &'m ObjectMeta, name: &'static str) -> Option<Result<&'m str, Finding>> {
    let mut correct_value = None;
    for (field, entries) in [("annotations", &metadata.annotations), ("labels", &metadata.labels)] {
        let Some(entries) = entries else { continue };
        let is_annotation = field == "annotations";
        for (key, value) in entries {
            if is_annotation && key == name {
                // The search goes on, because a misspelt copy is an error too.
                correct_value = Some(value.as_str());
            } else if is_meant_as(key, name) || (is_annotation && lacks_prefix(key, value, name)) {
                let path = FieldPath::of("metadata").field(field).key(key.as_str());
                let message = format!("{key} in metadata.{field} should be the annotation {name}");
                return Some(Err(Finding::new(&RESTRICTION_INVALID, path, message)));
            }
        }
    }
    correct_value.map(Ok)
}

/// Whether `key` is the annotation `name`, or seems to be an attempt to write it.
pub(super) fn is_meant_as(key: &str, name: &'static str) -> bool {
    // A quick filter: these are fragments of `portcullis.dev/require` and `…-namespaces`, and a misspelling is assumed to
    // keep at least one of them. This is cheaper than the edit distance below, and rules out nearly all other keys.
    if !["ort", "ull", "equ", "ORT", "-namespaces"].iter().any(|part| key.contains(part)) {
        return false;
    }

    // The annotation for exemptions has a similar name. Make it a candidate too, so that it is not taken for a misspelling.
    match nearest_within(MAX_TYPOS, key, [name, REQUIRE_EXCEPT_ANNOTATION].into_iter()) {
        Some(nearest) => nearest == name,
        None => key.starts_with(name) || has_wrong_prefix(key, name),
    }
}

/// Whether `key` is the annotation `name` under a wrong prefix that is still one of ours or of ingress-nginx. A key with a
/// foreign prefix, or with none, may mean something else, and does not count.
fn has_wrong_prefix(key: &str, name: &str) -> bool {
    let Some((prefix, local_name)) = key.split_once('/') else { return false };
    let is_known_prefix = prefix.contains("portcullis") || prefix.ends_with("ingress.kubernetes.io");
    is_known_prefix && name.split_once('/').is_some_and(|(_, expected)| expected == local_name)
}

/// Whether an annotation is `portcullis.dev/require` without its prefix. A bare `require` could be anybody's, so it counts
/// only if its value parses as requirements.
fn lacks_prefix(key: &str, value: &str, name: &str) -> bool {
    name == REQUIRE_ANNOTATION && key == "require" && value.parse::<Requirements>().is_ok()
}

/// The error for an annotation's value.
pub(super) fn invalid(name: &'static str, problem: impl std::fmt::Display) -> Finding {
    let path = FieldPath::of("metadata").field("annotations").key(name);
    Finding::new(&RESTRICTION_INVALID, path, format!("{name} is invalid: {problem}"))
}
