//! A certificate's subject in the form of RFC 4514, as Envoy writes it.

use std::fmt::Write;

use x509_parser::objects::{oid_registry, oid2abbrev};
use x509_parser::oid_registry::OID_PKCS9_EMAIL_ADDRESS;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

use super::hex;

/// The name's attributes, last first. The text is printable ASCII in which every quote is escaped.
pub(super) fn distinguished_name(name: &X509Name<'_>) -> String {
    let mut parts: Vec<String> =
        name.iter_rdn().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+")).collect();
    parts.reverse();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let oid = attribute.attr_type();
    let key = match oid2abbrev(oid, oid_registry()) {
        _ if *oid == OID_PKCS9_EMAIL_ADDRESS => "emailAddress".to_owned(),
        Ok(short_name) => short_name.to_owned(),
        Err(_) => oid.to_id_string(),
    };
    match attribute.as_str() {
        Ok(value) => format!("{key}={}", escaped(value)),
        Err(_) => format!("{key}=#{}", hex(attribute.attr_value().data)),
    }
}

/// RFC 4514 §2.4.
fn escaped(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for (at, byte) in value.bytes().enumerate() {
        let is_special = b",+\"\\<>;".contains(&byte)
            || (at == 0 && matches!(byte, b' ' | b'#'))
            || (at + 1 == value.len() && byte == b' ');
        match byte {
            _ if is_special => text.extend(['\\', char::from(byte)]),
            b' '..=b'~' => text.push(char::from(byte)),
            _ => drop(write!(text, "\\{byte:02X}")), // writing to a String does not fail
        }
    }
    text
}
