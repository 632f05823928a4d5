//! Query parameter matches, as regular expressions over `:path`. Envoy's own matcher does not decode parameters,
//! and match trees do not support it.

use portcullis_model::{QueryMatch, ValueMatch};

use super::expression::{of_byte, of_parameter, of_text, other_than};

/// The bytes that end a name.
const NAME: &[u8] = b"&=#";
/// The bytes that end a value.
const VALUE: &[u8] = b"&#";

/// Matches a `:path` whose first parameter with this name has the wanted value. `None` if it cannot be expressed.
pub(super) fn expression(query_match: &QueryMatch) -> Option<String> {
    let name = query_match.name.as_bytes();
    let value = match &query_match.value {
        ValueMatch::Exact(text) if text.is_empty() => "=?".to_owned(),
        ValueMatch::Exact(text) => format!("={}", of_text(text.as_bytes(), VALUE)),
        ValueMatch::Regex(pattern) => {
            let may_be_absent = if pattern.matches(b"") { "?" } else { "" };
            format!("(?:={}){may_be_absent}", of_parameter(pattern.as_str())?)
        }
    };
    let (before, name) = (others(name), of_text(name, NAME));
    Some(format!(r"[^?]*\?(?:(?:{before})(?:=[^&]*)?&)*{name}{value}(?:&.*)?"))
}

/// Matches every other name: shorter, different at some byte, or longer. A percent sign that starts no escape is
/// literal.
fn others(name: &[u8]) -> String {
    let longer = "[^&=]+".to_owned();
    (0..name.len()).rev().fold(longer, |rest, at| {
        let same = of_byte(name, at, NAME).unwrap_or_default();
        let byte = name.get(at).copied().unwrap_or_default();
        let other = other_than(byte, b"&=#%");
        let lone = if byte == b'%' {
            ""
        } else {
            r"%(?:[0-9A-Fa-f]?|[^0-9A-Fa-f&=][^&=]*|[0-9A-Fa-f][^0-9A-Fa-f&=][^&=]*)|"
        };
        format!("(?:|{lone}{other}[^&=]*|{same}{rest})")
    })
}
