//! Query parameter matches, as regular expressions over `:path`.
//!
//! Envoy's own query matcher has two shortcomings. It does not percent-decode parameters. And it is not available in match
//! trees (Envoy's generic matching API), in which large virtual hosts keep their routes.

use portcullis_model::{QueryMatch, ValueMatch};

use super::expression::{for_literal, for_literal_byte, for_query_value, other_than};

/// The bytes that end a name.
const NAME_DELIMITERS: &[u8] = b"&=#";
/// The bytes that end a value.
const VALUE_DELIMITERS: &[u8] = b"&#";

/// A regular expression for a `:path` whose first parameter with this name has the wanted value. `None` if it cannot be
/// expressed.
pub(super) fn expression(query_match: &QueryMatch) -> Option<String> {
    // An empty value may also be written without its `=`.
    let value = match &query_match.value {
        ValueMatch::Exact(text) if text.is_empty() => "=?".to_owned(),
        ValueMatch::Exact(text) => format!("={}", for_literal(text.as_bytes(), VALUE_DELIMITERS)),
        ValueMatch::Regex(pattern) => {
            let optional_if_empty = if pattern.matches(b"") { "?" } else { "" };
            format!("(?:={}){optional_if_empty}", for_query_value(pattern.as_str())?)
        }
    };
    let name = for_literal(query_match.name.as_bytes(), NAME_DELIMITERS);
    let other_name = other_names(query_match.name.as_bytes());

    // The expression has four parts: the path, any parameters with other names, this parameter, and the rest of the query.
    Some(format!(r"[^?]*\?(?:(?:{other_name})(?:=[^&]*)?&)*{name}{value}(?:&.*)?"))
}

/// A regular expression for every parameter name but `name`: a shorter one, one that differs at some byte, or a longer
/// one. RE2 has no lookahead, so they have to be spelled out.
fn other_names(name: &[u8]) -> String {
    /// The rest of a name that continues with a percent sign that starts no escape, and so stands for itself. It ends with
    /// `|`, because it is spliced in as one of several alternatives.
    const LITERAL_PERCENT: &str = r"%(?:[0-9A-Fa-f]?|[^0-9A-Fa-f&=][^&=]*|[0-9A-Fa-f][^0-9A-Fa-f&=][^&=]*)|";

    // It is built from the last byte to the first. After the whole name, any further bytes make another name.
    let mut expression = "[^&=]+".to_owned();
    for (index, &byte) in name.iter().enumerate().rev() {
        let same = for_literal_byte(name, index, NAME_DELIMITERS).unwrap_or_default();
        let different = other_than(byte, b"&=#%");
        let literal_percent = if byte == b'%' { "" } else { LITERAL_PERCENT };
        // At this byte the other name ends, or differs, or is the same and goes on.
        expression = format!("(?:|{literal_percent}{different}[^&=]*|{same}{expression})");
    }
    expression
}
