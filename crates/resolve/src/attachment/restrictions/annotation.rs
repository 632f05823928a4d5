//! Finds an annotation that must not go unnoticed if it is misspelt or misplaced.

use portcullis_api::FieldPath;
use portcullis_api::gateway::{REQUIRE_ANNOTATION, REQUIRE_EXCEPT_ANNOTATION};
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::spelling::nearest_within;
use portcullis_model::Requirements;

use crate::base::causes::RESTRICTION_INVALID;
use crate::base::finding::Finding;

/// The most edits by which a key counts as a misspelling.
const MAX_TYPOS: usize = 4;

/// The value of the annotation, or what is wrong with an attempt to write it. `None` if there is no such attempt.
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
    // A misspelling keeps one of these fragments of `portcullis.dev/require` or `-namespaces`. Looking for them is cheaper
    // than the edit distance, and rules out nearly all other keys.
    if !["ort", "ull", "equ", "ORT", "-namespaces"].iter().any(|part| key.contains(part)) {
        return false;
    }

    // The annotation for exemptions is a candidate too, so that it does not count as a misspelling of `name`.
    match nearest_within(MAX_TYPOS, key, [name, REQUIRE_EXCEPT_ANNOTATION].into_iter()) {
        Some(nearest) => nearest == name,
        None => key.starts_with(name) || has_wrong_prefix(key, name),
    }
}

/// Whether a key is the annotation `name` under another of the prefixes that we read. A key without a prefix is the user's
/// own.
fn has_wrong_prefix(key: &str, name: &str) -> bool {
    let Some((prefix, local)) = key.split_once('/') else { return false };
    let is_read_here = prefix.contains("portcullis") || prefix.ends_with("ingress.kubernetes.io");
    is_read_here && name.split_once('/').is_some_and(|(_, expected)| expected == local)
}

/// Whether an annotation without a prefix has a value that only a requirement would have.
fn lacks_prefix(key: &str, value: &str, name: &str) -> bool {
    name == REQUIRE_ANNOTATION && key == "require" && value.parse::<Requirements>().is_ok()
}

/// The error for an annotation's value.
pub(super) fn invalid(name: &'static str, problem: impl std::fmt::Display) -> Finding {
    let path = FieldPath::of("metadata").field("annotations").key(name);
    Finding::new(&RESTRICTION_INVALID, path, format!("{name} is invalid: {problem}"))
}
