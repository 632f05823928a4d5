//! Detects objects encrypted with SOPS, so that the user is told to decrypt them instead of getting errors about their
//! values.

use crate::rules::{ENCRYPTED_OBJECT, ENCRYPTED_SECRET};
use crate::yaml::{Content, Node};
use portcullis_api::{Diagnostic, FieldPath, Kind};
use std::path::Path;

/// The prefix of every value that SOPS has encrypted.
const CIPHERTEXT: &str = "ENC[AES256_GCM,";

/// The diagnostic for an encrypted object. `None` if the object is not encrypted, or is of a kind that we ignore.
/// `kind` is `None` if the object's kind is not one that we read.
///
/// For a Secret or ConfigMap, the diagnostic is only a warning. The object then counts as missing, and anything that
/// needs it gets its own error.
pub(super) fn encrypted(file: &Path, object: &Node, kind: Option<Kind>) -> Option<Diagnostic> {
    if object.get("sops").is_none() || !has_ciphertext(object) {
        return None;
    }
    let rule = match kind {
        Some(Kind::Secret | Kind::ConfigMap) => &ENCRYPTED_SECRET,
        Some(_) => &ENCRYPTED_OBJECT,
        // If even its kind is encrypted, it could be anything.
        None if ["apiVersion", "kind"].iter().filter_map(|key| object.get(key)).any(has_ciphertext) => {
            &ENCRYPTED_OBJECT
        }
        None => return None,
    };
    let hint = format!("decrypt it first: sops --decrypt {} | portcullis check -", file.display());
    Some(Diagnostic::new(rule, FieldPath::ROOT, "encrypted with SOPS, and not used").with_hint(hint))
}

/// Whether any value at or below `node` is encrypted.
fn has_ciphertext(node: &Node) -> bool {
    match &node.content {
        Content::Scalar(scalar) => scalar.text.starts_with(CIPHERTEXT),
        Content::Sequence(items) => items.iter().any(has_ciphertext),
        Content::Mapping(entries) => entries.iter().any(|entry| has_ciphertext(&entry.value)),
    }
}
