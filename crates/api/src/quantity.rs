//! Numbers that may be written with a unit: `32Ki`, `10M`, 4096.

use std::sync::Arc;

use serde_json::Value;

use crate::{
    patterns::{QUANTITY, WHOLE_QUANTITY},
    schema::{ReadError, Schema, SchemaType, Shape, integer, serde_by_value},
};

/// An integer or a string.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum IntOrText {
    /// An integer.
    Int(i64),
    /// A string, such as `25%`.
    Text(Arc<str>),
}

/// A number of bytes, written as an integer or as a string with a unit.
///
/// A string is a whole number without a leading zero, with an optional unit: k, M, G, T, P, E (powers of 1000) or
/// Ki, Mi, Gi, Ti, Pi, Ei (powers of 1024). The CRDs accept any integer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ByteQuantity(IntOrText);

impl ByteQuantity {
    /// The number of bytes, or `None` if it is negative or overflows.
    pub fn bytes(&self) -> Option<u64> {
        match &self.0 {
            IntOrText::Int(number) => u64::try_from(*number).ok(),
            IntOrText::Text(text) => parse_bytes(text),
        }
    }
}

/// Parses a text in the form of a [`ByteQuantity`] to bytes. Returns `None` if the number or unit is unreadable, or the
/// result overflows. This is more lenient than the schema: it also accepts leading zeros, and `K` for `k`, for example.
pub fn parse_bytes(text: &str) -> Option<u64> {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    number.parse::<u64>().ok()?.checked_mul(bytes_per_unit(unit)?)
}

fn bytes_per_unit(unit: &str) -> Option<u64> {
    let (letter, base): (_, u64) = match unit.strip_suffix('i') {
        Some(letter) => (letter, 1024),
        None => (unit, 1000),
    };
    let power = match letter {
        "" => 0,
        "k" | "K" => 1,
        "M" => 2,
        "G" => 3,
        "T" => 4,
        "P" => 5,
        "E" => 6,
        _ => return None,
    };
    Some(base.pow(power))
}

impl SchemaType for IntOrText {
    fn schema() -> Schema {
        Schema::new(Shape::IntOrText(Vec::new()))
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        match value {
            Value::String(text) => Ok(Self::Text(text.into())),
            other => integer(&other)
                .map(Self::Int)
                .ok_or_else(|| ReadError::mismatch("an integer or a string", &other)),
        }
    }

    fn write(&self) -> Option<Value> {
        Some(match self {
            Self::Int(number) => Value::from(*number),
            Self::Text(text) => Value::from(&**text),
        })
    }
}

impl SchemaType for ByteQuantity {
    fn schema() -> Schema {
        Schema::new(Shape::IntOrText(vec![&QUANTITY, &WHOLE_QUANTITY]))
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        IntOrText::read(value).map(Self)
    }

    fn write(&self) -> Option<Value> {
        self.0.write()
    }
}

serde_by_value!(IntOrText);
serde_by_value!(ByteQuantity);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn bytes(value: Value) -> Option<u64> {
        ByteQuantity::read(value).ok()?.bytes()
    }

    #[test]
    fn units_are_powers_of_1000_and_of_1024() {
        assert_eq!(bytes(json!(4096)), Some(4096));
        assert_eq!(bytes(json!("4096")), Some(4096));
        assert_eq!(bytes(json!("32Ki")), Some(32_768));
        assert_eq!(bytes(json!("10M")), Some(10_000_000));
        assert_eq!(bytes(json!("2Ei")), Some(2 << 60));
    }

    #[test]
    fn negative_overflowing_and_malformed_quantities_have_no_byte_count() {
        for wrong in [json!(-1), json!("99Ei"), json!("1x"), json!(true)] {
            assert_eq!(bytes(wrong.clone()), None, "{wrong}");
        }
    }
}
