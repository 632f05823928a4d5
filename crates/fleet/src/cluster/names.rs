//! Derives Service names and label values from the names of Gateways and GatewayClasses.
//!
//! Those names may be longer than a Service name or a label value can be, and may have dots. Such a name is shortened, and gets a hash suffix to keep it unique.

use std::fmt::Write;

use sha2::{Digest, Sha256};

/// The maximum length of a Service name or label value, in bytes.
const MAX_LENGTH: usize = 63;

/// The candidate names of a Gateway's Service, preferred first: `<gateway>-<class>` (GEP-1762), then the same with
/// a hash suffix, for when the first is not a valid Service name or is taken.
#[must_use]
pub fn service_names(gateway: &str, class: &str) -> Vec<String> {
    let plain = format!("{gateway}-{class}");
    let needs_hash = plain.contains('.')
        || plain.len() > MAX_LENGTH
        || !plain.starts_with(|c: char| c.is_ascii_lowercase());

    // A Service name has no dots, and starts with a letter.
    let mut prefix = plain.replace('.', "-");
    if !prefix.starts_with(|c: char| c.is_ascii_lowercase()) {
        prefix.insert_str(0, "gateway-");
    }
    let with_hash = hashed(&prefix, &format!("{gateway}/{class}"));

    if needs_hash { vec![with_hash] } else { vec![plain, with_hash] }
}

/// The name for the objects of the proxies that all Gateways of a class share (`mergeGateways`).
pub(super) fn merged(class: &str) -> String {
    service_names("gateways", class).swap_remove(0)
}

/// A name as a label value: unchanged if it fits, otherwise truncated with a hash suffix.
#[must_use]
pub fn label_value(name: &str) -> String {
    if name.len() <= MAX_LENGTH { name.to_owned() } else { hashed(name, name) }
}

/// Appends a hash of `whole` (the full, unique name) to `prefix`, which is truncated so that the result fits in 63
/// bytes.
#[must_use]
pub fn hashed(prefix: &str, whole: &str) -> String {
    let hash_bytes = 4;
    let hash = digest(whole.as_bytes(), hash_bytes);
    // The 1 is for the dash before the hash.
    let mut end = prefix.len().min(MAX_LENGTH - 1 - hash.len());
    while !prefix.is_char_boundary(end) {
        end -= 1;
    }
    let truncated = prefix.get(..end).unwrap_or_default().trim_end_matches(['-', '.', '_']);
    format!("{truncated}-{hash}")
}

/// The first `length` bytes of the SHA-256 digest, in hexadecimal.
#[must_use]
pub fn digest(bytes: &[u8], length: usize) -> String {
    let mut hex = String::with_capacity(2 * length);
    for byte in Sha256::digest(bytes).iter().take(length) {
        // Writing to a String cannot fail.
        let _ = write!(hex, "{byte:02x}");
    }
    hex
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_fits_is_kept_and_any_other_is_truncated_and_hashed() {
        let first = |gateway: &str, class| service_names(gateway, class).swap_remove(0);
        assert_eq!(first("web", "portcullis"), "web-portcullis");
        assert_eq!(first("web.example", "portcullis"), "web-example-portcullis-c21a9659");
        assert_eq!(first("0web", "portcullis"), "gateway-0web-portcullis-c70e61bc");
        let long = "a".repeat(253);
        let name = first(&long, "portcullis");
        assert_eq!((name.len(), name.starts_with(&"a".repeat(54))), (63, true));
        assert_ne!(name, first(&"a".repeat(252), "portcullis"));
        assert_eq!(service_names("web", "portcullis").len(), 2, "the second is used if the first is taken");
    }

    #[test]
    fn a_label_ends_at_63_characters() {
        assert_eq!(label_value("web.example"), "web.example");
        let dotted = format!("{}.{}", "a".repeat(53), "b".repeat(60));
        assert_eq!(label_value(&dotted).len(), 53 + 9, "no dash follows a dot");
    }
}
