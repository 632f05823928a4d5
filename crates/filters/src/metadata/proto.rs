//! Conversions between JSON, which dynamic metadata is kept as, and `google.protobuf.Struct`.

use envoy_types::pb::google::protobuf::value::Kind;
use envoy_types::pb::google::protobuf::{self, ListValue, Struct};
use serde_json::{Map, Value};

pub(crate) fn to_struct(object: &Map<String, Value>) -> Struct {
    Struct { fields: object.iter().map(|(key, value)| (key.clone(), to_protobuf(value))).collect() }
}

fn to_protobuf(value: &Value) -> protobuf::Value {
    let kind = match value {
        Value::Null => Kind::NullValue(0),
        Value::Bool(value) => Kind::BoolValue(*value),
        Value::Number(number) => Kind::NumberValue(number.as_f64().unwrap_or_default()),
        Value::String(text) => Kind::StringValue(text.clone()),
        Value::Array(items) => Kind::ListValue(ListValue { values: items.iter().map(to_protobuf).collect() }),
        Value::Object(object) => Kind::StructValue(to_struct(object)),
    };
    protobuf::Value { kind: Some(kind) }
}

/// Converts a protobuf value. Whole numbers become integers. The recursion is bounded, because the protobuf decoder has
/// limited the depth.
pub(crate) fn to_json(value: protobuf::Value) -> Value {
    match value.kind {
        None | Some(Kind::NullValue(_)) => Value::Null,
        Some(Kind::BoolValue(value)) => value.into(),
        // The number is whole and fits an `i64` if it survives the conversion there and back.
        Some(Kind::NumberValue(number)) if number as i64 as f64 == number => (number as i64).into(),
        Some(Kind::NumberValue(number)) => number.into(),
        Some(Kind::StringValue(text)) => text.into(),
        Some(Kind::ListValue(list)) => list.values.into_iter().map(to_json).collect(),
        Some(Kind::StructValue(object)) => {
            Value::Object(object.fields.into_iter().map(|(key, value)| (key, to_json(value))).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_kind_of_value_survives_a_round_trip() {
        let value = json!({"a": [null, true, 1, -2, 0.5, "text"], "b": {"c": {}}});
        assert_eq!(to_json(to_protobuf(&value)), value);
    }
}
