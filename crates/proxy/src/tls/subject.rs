//! Formats a certificate's subject or issuer as text, such as `CN=client,O=Example`. The form is that of RFC 4514, as Envoy
//! writes it, so that backends see the same text from either proxy.

use std::fmt::Write;

use x509_parser::objects::{oid_registry, oid2abbrev};
use x509_parser::oid_registry::OID_PKCS9_EMAIL_ADDRESS;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use super::hex;

/// The name's attributes in reverse order, as RFC 4514 asks. The text is printable ASCII in which every quote is escaped,
/// so it can be put into a quoted header value.
pub(super) fn distinguished_name(name: &X509Name<'_>) -> String {
    let mut parts = Vec::new();
    for relative_name in name.iter_rdn() {
        let attributes: Vec<String> = relative_name.iter().map(attribute).collect();
        parts.push(attributes.join("+"));
    }
    parts.reverse();
    parts.join(",")
}

/// An attribute as `key=value`. An unknown key is written as its OID. A value that is not text is written as `#` and its
/// bytes in hexadecimal.
fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let oid = attribute.attr_type();
    let key = if *oid == OID_PKCS9_EMAIL_ADDRESS {
        "emailAddress".to_owned()
    } else {
        oid2abbrev(oid, oid_registry()).map_or_else(|_| oid.to_id_string(), str::to_owned)
    };
    match attribute.as_str() {
        Ok(value) => format!("{key}={}", escaped(value)),
        Err(_) => format!("{key}=#{}", hex(attribute.attr_value().data)),
    }
}

/// Escapes an attribute's value (RFC 4514 §2.4). Bytes outside printable ASCII are written in hexadecimal.
fn escaped(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for (index, byte) in value.bytes().enumerate() {
        let is_first = index == 0;
        let is_last = index + 1 == value.len();
        let is_special = b",+\"\\<>;".contains(&byte)
            || (is_first && matches!(byte, b' ' | b'#'))
            || (is_last && byte == b' ');
        match byte {
            _ if is_special => text.extend(['\\', char::from(byte)]),
            b' '..=b'~' => text.push(char::from(byte)),
            _ => drop(write!(text, "\\{byte:02X}")), // writing to a String does not fail
        }
    }
    text
}
