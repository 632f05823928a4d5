//! Documents with neither `apiVersion` nor `kind`: another tool's YAML, or the remains of a damaged object.

use crate::invisible;
use crate::yaml::{Content, Node};

/// Whether a document has neither `apiVersion` nor `kind`.
pub(super) fn is_untyped(node: &Node) -> bool {
    node.get("apiVersion").is_none() && node.get("kind").is_none()
}

/// Whether an untyped document was probably meant as an object, or as part of the previous one.
///
/// Such a document must be an error. If it were skipped with only a note, as another tool's YAML is, a policy could be
/// lost unnoticed. `follows_object` says whether the previous document was an object.
pub(super) fn is_damaged_object(node: &Node, follows_object: bool) -> bool {
    // A stray `---` cuts an object in two. The second half is indented, or begins with a typical object field.
    let is_cut_off = follows_object && node.location.column > 1;
    match &node.content {
        Content::Mapping(entries) => {
            let has = |key| node.get(key).is_some();
            let has_body = has("spec") || has("data") || has("stringData");
            let lacks_only_type = has("metadata") && has_body;
            let continues_object = follows_object && (has("metadata") || has("spec"));
            let has_misspelt_type = entries
                .iter()
                .any(|entry| invisible::removed(&entry.key).trim().eq_ignore_ascii_case("apiVersion"));
            lacks_only_type || continues_object || has_misspelt_type || is_cut_off
        }
        // Objects in a JSON array, which kubectl rejects too.
        Content::Sequence(items) => {
            is_cut_off
                || items.iter().any(|item| item.get("apiVersion").is_some() && item.get("kind").is_some())
        }
        // A file truncated in its first word, or one without an ordinary space after its colons.
        Content::Scalar(scalar) => {
            ["apiVersion", "kind", "---"].iter().any(|opening| opening.starts_with(&*scalar.text))
                || scalar.text.contains("apiVersion:")
        }
    }
}
