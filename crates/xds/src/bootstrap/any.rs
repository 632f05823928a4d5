//! Passes `google.protobuf.Any` values through as opaque strings, because only Envoy may know their extensions.

use serde_json::{Value, json};

/// The type that wraps such a string.
const TEXT: &str = "type.googleapis.com/google.protobuf.StringValue";

/// Replaces every `Any` with a string.
pub(super) fn hide(json: &mut Value) {
    if json.get("@type").is_some() {
        *json = json!({ "@type": TEXT, "value": json.to_string() });
    } else {
        inside(json, hide);
    }
}

/// Restores them.
pub(super) fn show(json: &mut Value) {
    if json.get("@type").and_then(Value::as_str) == Some(TEXT) {
        let text = json.get("value").and_then(Value::as_str).unwrap_or_default();
        *json = serde_json::from_str(text).unwrap_or_default();
    } else {
        inside(json, show);
    }
}

fn inside(json: &mut Value, each: fn(&mut Value)) {
    match json {
        Value::Object(fields) => fields.values_mut().for_each(each),
        Value::Array(items) => items.iter_mut().for_each(each),
        _ => {}
    }
}
