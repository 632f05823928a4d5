//! Query parameter matches, as regular expressions over `:path`. Envoy's own matcher does not decode parameters,
//! and match trees do not support it.

use portcullis_model::{QueryMatch, ValueMatch};

use super::expression::{for_literal, for_literal_byte, for_query_value, other_than};

/// The bytes that end a name.
const NAME_DELIMITERS: &[u8] = b"&=#";
/// The bytes that end a value.
const VALUE_DELIMITERS: &[u8] = b"&#";

/// Matches a `:path` whose first parameter with this name has the wanted value. `None` if it cannot be expressed.
pub(super) fn expression(query_match: &QueryMatch) -> Option<String> {
    let name = query_match.name.as_bytes();
    let value = match &query_match.value {
        ValueMatch::Exact(text) if text.is_empty() => "=?".to_owned(),
        ValueMatch::Exact(text) => format!("={}", for_literal(text.as_bytes(), VALUE_DELIMITERS)),
        ValueMatch::Regex(pattern) => {
            let may_be_absent = if pattern.matches(b"") { "?" } else { "" };
            format!("(?:={}){may_be_absent}", for_query_value(pattern.as_str())?)
        }
    };
    let (earlier_name, name) = (other_names(name), for_literal(name, NAME_DELIMITERS));
    // The path, any parameters with other names, this parameter, and the rest of the query.
    Some(format!(r"[^?]*\?(?:(?:{earlier_name})(?:=[^&]*)?&)*{name}{value}(?:&.*)?"))
}

/// Matches every other name: shorter, different at some byte, or longer. A percent sign that starts no escape is
/// literal.
fn other_names(name: &[u8]) -> String {
    let longer = "[^&=]+".to_owned();
    (0..name.len()).rev().fold(longer, |rest, at| {
        let same = for_literal_byte(name, at, NAME_DELIMITERS).unwrap_or_default();
        let byte = name.get(at).copied().unwrap_or_default();
        let other = other_than(byte, b"&=#%");
        let literal_percent = if byte == b'%' {
            ""
        } else {
            r"%(?:[0-9A-Fa-f]?|[^0-9A-Fa-f&=][^&=]*|[0-9A-Fa-f][^0-9A-Fa-f&=][^&=]*)|"
        };
        format!("(?:|{literal_percent}{other}[^&=]*|{same}{rest})")
    })
}
