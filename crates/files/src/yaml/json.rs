//! Converts parsed YAML to the JSON that kubectl would send to an API server, which is the form in which objects are
//! validated.

use super::number::Number;
use super::scalar::ScalarValue;
use super::{Content, Node, Scalar};
use serde_json::Value;

/// Go writes a float without a fraction as an integer, so that `port: 8e1` is port 80. We do so for floats below this
/// size, which is that of the largest `i64`.
const INTEGRAL_FLOAT_LIMIT: f64 = 9_223_372_036_854_775_807.0;

impl Node {
    /// The JSON that kubectl would send for this node.
    pub(crate) fn to_json(&self) -> Value {
        match &self.content {
            Content::Scalar(scalar) => scalar.to_json(),
            Content::Sequence(items) => items.iter().map(Self::to_json).collect(),
            Content::Mapping(entries) => {
                let fields = entries.iter().map(|e| (e.key.to_string(), e.value.to_json()));
                Value::Object(fields.collect())
            }
        }
    }
}

impl Scalar {
    fn to_json(&self) -> Value {
        match self.value {
            // A non-finite number was already reported as an error when the document was composed.
            ScalarValue::Null | ScalarValue::NotFinite => Value::Null,
            ScalarValue::Bool(value) => value.into(),
            ScalarValue::Number(Number::Signed(value)) => value.into(),
            ScalarValue::Number(Number::Unsigned(value)) => value.into(),
            ScalarValue::Number(Number::Float(value)) => float(value),
            ScalarValue::Text => (*self.text).into(),
        }
    }
}

/// A float as JSON, which is an integer if the value is integral.
fn float(value: f64) -> Value {
    if value.fract() == 0.0 && value.abs() < INTEGRAL_FLOAT_LIMIT {
        (value as i64).into()
    } else {
        value.into()
    }
}
