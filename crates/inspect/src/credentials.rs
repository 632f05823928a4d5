//! Which values of headers and query parameters no view shows.

use serde_json::Value;

pub(crate) const REDACTED: &str = "[redacted]";

/// How their names end, in lower case and without punctuation.
const NAME_ENDINGS: [&str; 6] = ["apikey", "authorization", "cookie", "password", "secret", "token"];

/// Whether a header or query parameter of this name holds a credential.
pub(crate) fn is_credential(name: &str) -> bool {
    let mut letters = name.to_ascii_lowercase();
    letters.retain(|letter| letter.is_ascii_alphanumeric());
    NAME_ENDINGS.iter().any(|ending| letters.ends_with(ending))
}

/// What a view shows as the value of a header or query parameter.
pub(crate) fn shown<'v>(name: &str, value: &'v str) -> &'v str {
    if is_credential(name) && !value.is_empty() { REDACTED } else { value }
}

/// The same for a name and its value in one text.
pub(crate) fn shown_pair(pair: &str, separator: &str) -> String {
    match pair.split_once(separator) {
        Some((name, value)) => [name, separator, shown(name, value)].concat(),
        None => pair.to_owned(),
    }
}

/// What a view shows of a policy's field, which is in JSON.
pub(crate) fn shown_field(json: &str) -> Value {
    let mut value = serde_json::from_str(json).unwrap_or_default();
    redact(&mut value);
    value
}

fn redact(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Object(fields) => {
            let names_credential = fields.get("name").and_then(Value::as_str).is_some_and(is_credential);
            for (name, field) in fields {
                match name.as_str() {
                    "value" | "values" if names_credential => *field = REDACTED.into(),
                    _ => redact(field),
                }
            }
        }
        _ => {}
    }
}
