//! Lets bootstrap JSON be converted to protobuf and back although its `google.protobuf.Any` values may have extension
//! types that only Envoy knows. Each `Any` makes the round trip as JSON text in a `StringValue`.

use serde_json::{Value, json};

/// The type of an `Any` that holds JSON text.
const STRING_VALUE_TYPE: &str = "type.googleapis.com/google.protobuf.StringValue";

/// Replaces every `Any` in `json` with a `StringValue` that holds its JSON text.
pub(super) fn wrap_all(json: &mut Value) {
    if json.get("@type").is_some() {
        *json = json!({ "@type": STRING_VALUE_TYPE, "value": json.to_string() });
    } else {
        for_each_child(json, wrap_all);
    }
}

/// Restores every `Any` that `wrap_all` replaced.
pub(super) fn unwrap_all(json: &mut Value) {
    if json.get("@type").and_then(Value::as_str) == Some(STRING_VALUE_TYPE) {
        let text = json.get("value").and_then(Value::as_str).unwrap_or_default();
        *json = serde_json::from_str(text).unwrap_or_default();
    } else {
        for_each_child(json, unwrap_all);
    }
}

fn for_each_child(json: &mut Value, visit: fn(&mut Value)) {
    match json {
        Value::Object(fields) => fields.values_mut().for_each(visit),
        Value::Array(items) => items.iter_mut().for_each(visit),
        _ => {}
    }
}
