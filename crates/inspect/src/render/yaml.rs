//! YAML output that is safe to print on a terminal: control characters in the values are written as escapes.

use portcullis_controller_core::FatalError;
use portcullis_telemetry::escape;
use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::DoubleQuoted;

/// Serializes a value as YAML that YAML 1.1 parsers read the same way. Fails only if the serializer does.
pub fn yaml(value: &Value) -> Result<String, FatalError> {
    if has_control_in_key(value) {
        // Such a key would need quotes, which the YAML serializer cannot be made to add. Print JSON instead, which is
        // valid YAML too.
        return Ok(escape::json(&format!("{value:#}\n")).into_owned());
    }
    let text = serde_saphyr::to_string(&Yaml(value));
    let text = text.map_err(|error| FatalError::new(format!("cannot write YAML: {error}")))?;
    Ok(escape::json(&text).into_owned())
}

/// Like [`yaml`], for one entry of a block mapping.
pub(crate) fn yaml_entry(key: String, value: Value) -> Result<String, FatalError> {
    if needs_escapes(&key) || has_control_in_key(&value) {
        return Ok(format!("{} {}\n", yaml_key(&key), escape::json(&value.to_string())));
    }
    yaml(&Value::Object([(key, value)].into_iter().collect()))
}

/// A key of a block mapping, with its colon. A key with anything but lower-case letters and `_` may be long, and YAML
/// limits the length of an ordinary (implicit) key. So such a key is written in the explicit form `? KEY`.
pub(crate) fn yaml_key(key: &str) -> String {
    if !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_') {
        return format!("{key}:");
    }
    format!("? {}\n:", escape::json(&Value::from(key).to_string()))
}

/// Serializes a value, and puts double quotes around the strings that have control characters. YAML only allows escapes
/// inside double quotes.
struct Yaml<'v>(&'v Value);

impl Serialize for Yaml<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::String(text) if needs_escapes(text) => DoubleQuoted(text.as_str()).serialize(serializer),
            Value::Array(items) => serializer.collect_seq(items.iter().map(Yaml)),
            Value::Object(fields) => {
                serializer.collect_map(fields.iter().map(|(key, value)| (key, Yaml(value))))
            }
            other => other.serialize(serializer),
        }
    }
}

/// Whether a text has control characters that must be escaped. Line breaks do not count: such a text is written as an
/// indented block, so it cannot be mistaken for other output.
fn needs_escapes(text: &str) -> bool {
    text.contains(|char| char != '\n' && escape::is_control(char))
}

fn has_control_in_key(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_control_in_key),
        Value::Object(fields) => {
            fields.iter().any(|(key, value)| needs_escapes(key) || has_control_in_key(value))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn yaml_has_control_characters_as_escapes_in_keys_and_values() {
        let value = json!({"a": ["\u{1b}[31m\nb", "c\u{202e}", "\u{9b}"], "lines": "one\ntwo\n"});
        assert_eq!(
            yaml(&value).unwrap(),
            "a:\n- \"\\e[31m\\nb\"\n- \"c\\u202e\"\n- \"\\x9B\"\nlines: |\n  one\n  two\n"
        );
        assert_eq!(yaml(&json!({"a\u{202e}": 1})).unwrap(), "{\n  \"a\\u202e\": 1\n}\n");
    }

    #[test]
    fn an_entry_stays_in_its_mapping_if_its_value_must_be_json() {
        let entry = |value| yaml_entry("key".to_owned(), value).unwrap();
        assert_eq!(entry(json!({"a": 1})), "key:\n  a: 1\n");
        assert_eq!(entry(json!({"a\u{202e}": 1})), "key: {\"a\\u202e\":1}\n");
        assert_eq!(yaml_entry("a\u{202e}".to_owned(), json!(1)).unwrap(), "? \"a\\u202e\"\n: 1\n");
    }
}
