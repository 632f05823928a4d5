//! [`SchemaType`]: types that have a schema, and decode and encode themselves.

use std::{collections::BTreeMap, fmt, sync::Arc};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Map, Value};

use super::type_errors::type_error_message;
use super::{Integer, List, Schema, Shape, Text, TextFormat, Unique};
use crate::{
    field_path::{FieldPath, Step},
    indexed::IndexedValue,
    intern::intern,
    text::TextLimits,
};

/// A type with a schema, convertible from and to JSON.
pub(crate) trait SchemaType: Sized {
    /// Whether the type can hold an [`IndexedValue`]. For other types, no code is generated to look for one.
    const IS_INDEXED: bool = false;

    fn schema() -> Schema;

    /// Decodes a value.
    fn read(value: Value) -> Result<Self, ReadError>;

    /// The value of an absent field, for types that have one.
    fn absent() -> Option<Self> {
        None
    }

    /// Encodes the value, or returns `None` if the field should be omitted.
    fn write(&self) -> Option<Value>;

    /// Encodes the value even if it is an empty list or map. This is for fields where empty and absent differ, such as a
    /// field with a default.
    fn write_present(&self) -> Option<Value> {
        self.write()
    }

    /// Calls `visit` with each [`IndexedValue`] that the value holds.
    fn visit_indexed<'a>(&'a self, _visit: &mut dyn FnMut(IndexedValue<'a>)) {}
}

/// A struct that is a JSON object, and so can be inlined in another.
pub(crate) trait ObjectType: Sized {
    /// Removes the type's own fields from an object and decodes them.
    fn take(fields: &mut Map<String, Value>) -> Result<Self, ReadError>;
}

/// Why JSON cannot be decoded, and where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadError {
    /// The path of the offending value.
    pub path: FieldPath,
    /// What is wrong with the value.
    pub message: String,
}

impl ReadError {
    pub(crate) fn new(message: impl fmt::Display) -> Self {
        Self { path: FieldPath::ROOT, message: message.to_string() }
    }

    pub(crate) fn mismatch(expected_type: &str, found: &Value) -> Self {
        Self::new(format_args!("must be {expected_type}, not {}", type_of(found)))
    }

    /// Prepends a step to the path.
    pub(crate) fn under(self, step: Step) -> Self {
        Self { path: self.path.under(vec![step]), message: self.message }
    }
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.is_root() {
            f.write_str(&self.message)
        } else {
            write!(f, "{}: {}", self.path, self.message)
        }
    }
}

impl std::error::Error for ReadError {}

/// The name of a value's JSON type, for messages.
pub(crate) fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(number) if number.is_f64() => "a number",
        Value::Number(_) => "an integer",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}

/// Removes a field from an object and decodes it.
pub(crate) fn read_field<T: SchemaType>(
    fields: &mut Map<String, Value>,
    name: &'static str,
) -> Result<T, ReadError> {
    let decoded = match fields.remove(name) {
        Some(Value::Null) | None => T::absent().ok_or_else(|| ReadError::new("is required")),
        Some(value) => T::read(value),
    };
    decoded.map_err(|error| error.under(Step::Field(Arc::from(name))))
}

/// Inserts a field into an object, unless it is to be omitted.
pub(crate) fn write_field(fields: &mut Map<String, Value>, name: &'static str, value: Option<Value>) {
    if let Some(value) = value {
        fields.insert(name.to_owned(), value);
    }
}

/// `Serialize` and `Deserialize` by way of [`SchemaType`].
macro_rules! serde_by_value {
    ($name:ident) => {
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let value = $crate::schema::SchemaType::write(self);
                serde::Serialize::serialize(&value, serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let value = <serde_json::Value as serde::Deserialize>::deserialize(deserializer)?;
                <Self as $crate::schema::SchemaType>::read(value).map_err(serde::de::Error::custom)
            }
        }
    };
}
pub(crate) use serde_by_value;

impl<T: SchemaType> SchemaType for Option<T> {
    const IS_INDEXED: bool = T::IS_INDEXED;

    fn schema() -> Schema {
        T::schema()
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        T::read(value).map(Some)
    }

    fn absent() -> Option<Self> {
        Some(None)
    }

    /// A present value is always written, even an empty list, which differs from an absent one.
    fn write(&self) -> Option<Value> {
        self.as_ref().and_then(T::write_present)
    }

    fn visit_indexed<'a>(&'a self, visit: &mut dyn FnMut(IndexedValue<'a>)) {
        if let Some(value) = self {
            value.visit_indexed(visit);
        }
    }
}

impl<T: SchemaType> SchemaType for Box<T> {
    const IS_INDEXED: bool = T::IS_INDEXED;

    fn schema() -> Schema {
        T::schema()
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        T::read(value).map(Box::new)
    }

    fn write(&self) -> Option<Value> {
        (**self).write()
    }

    fn visit_indexed<'a>(&'a self, visit: &mut dyn FnMut(IndexedValue<'a>)) {
        (**self).visit_indexed(visit);
    }
}

impl<T: SchemaType> SchemaType for Vec<T> {
    const IS_INDEXED: bool = T::IS_INDEXED;

    fn schema() -> Schema {
        Schema::new(Shape::List(List {
            items: Box::new(T::schema()),
            min_items: 0,
            max_items: None,
            unique: Unique::Nothing,
        }))
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        let Value::Array(items) = value else {
            return Err(ReadError::mismatch("a list", &value));
        };
        // `collect` would reserve capacity for four, while most lists have one item.
        let mut list = Self::with_capacity(items.len());
        for (index, item) in items.into_iter().enumerate() {
            list.push(T::read(item).map_err(|error| error.under(Step::Index(index)))?);
        }
        Ok(list)
    }

    fn absent() -> Option<Self> {
        Some(Self::new())
    }

    fn write(&self) -> Option<Value> {
        (!self.is_empty()).then(|| self.iter().filter_map(T::write).collect())
    }

    fn write_present(&self) -> Option<Value> {
        Some(self.iter().filter_map(T::write).collect())
    }

    fn visit_indexed<'a>(&'a self, visit: &mut dyn FnMut(IndexedValue<'a>)) {
        for item in self {
            item.visit_indexed(visit);
        }
    }
}

impl<T: SchemaType> SchemaType for BTreeMap<Arc<str>, T> {
    const IS_INDEXED: bool = T::IS_INDEXED;

    fn schema() -> Schema {
        Schema::new(Shape::Map { values: Box::new(T::schema()) })
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        let Value::Object(entries) = value else {
            return Err(ReadError::mismatch("an object", &value));
        };
        entries
            .into_iter()
            .map(|(key, value)| {
                let key = Arc::from(key);
                match T::read(value) {
                    Ok(value) => Ok((key, value)),
                    Err(error) => Err(error.under(Step::Key(key))),
                }
            })
            .collect()
    }

    fn absent() -> Option<Self> {
        Some(Self::new())
    }

    fn write(&self) -> Option<Value> {
        if self.is_empty() { None } else { self.write_present() }
    }

    fn write_present(&self) -> Option<Value> {
        let entries = self.iter().filter_map(|(key, value)| Some((key.to_string(), value.write()?)));
        Some(Value::Object(entries.collect()))
    }

    fn visit_indexed<'a>(&'a self, visit: &mut dyn FnMut(IndexedValue<'a>)) {
        for value in self.values() {
            value.visit_indexed(visit);
        }
    }
}

impl SchemaType for Arc<str> {
    fn schema() -> Schema {
        Schema::text(TextLimits::NONE)
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        match value {
            Value::String(text) => Ok(intern(&text)),
            other => Err(ReadError::mismatch("a string", &other)),
        }
    }

    fn write(&self) -> Option<Value> {
        Some(Value::from(&**self))
    }
}

impl SchemaType for bool {
    fn schema() -> Schema {
        Schema::new(Shape::Boolean)
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        value.as_bool().ok_or_else(|| ReadError::mismatch("a boolean", &value))
    }

    fn write(&self) -> Option<Value> {
        Some(Value::from(*self))
    }
}

/// A JSON number as an integer, whether it is written `80` or `80.0`.
pub(crate) fn integer(value: &Value) -> Option<i64> {
    // 2^53: up to here, `f64` holds every integer exactly.
    const MAX_EXACT_FLOAT: f64 = 9_007_199_254_740_992.0;
    value.as_i64().or_else(|| {
        let float = value.as_f64()?;
        #[allow(clippy::cast_possible_truncation, reason = "a whole number of this size is exact")]
        (float.fract() == 0.0 && float.abs() <= MAX_EXACT_FLOAT).then_some(float as i64)
    })
}

macro_rules! integer_schema_types {
    ($($type:ty: $int32:expr;)+) => {
        $(impl SchemaType for $type {
            fn schema() -> Schema {
                Schema::integer(Integer { int32: $int32, ..Integer::default() })
            }

            fn read(value: Value) -> Result<Self, ReadError> {
                let number =
                    integer(&value).ok_or_else(|| ReadError::mismatch("an integer", &value))?;
                Self::try_from(number)
                    .map_err(|_| ReadError::new(format_args!("{number} is out of range")))
            }

            fn write(&self) -> Option<Value> {
                Some(Value::from(*self))
            }
        })+
    };
}

// Each type, and whether its CRD format is `int32`.
integer_schema_types! {
    i64: false;
    u64: false;
    i32: true;
    u32: true;
    u16: true;
}

impl SchemaType for f64 {
    fn schema() -> Schema {
        Schema::new(Shape::Number)
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        value.as_f64().ok_or_else(|| ReadError::mismatch("a number", &value))
    }

    /// A whole number is written without a fraction, as Kubernetes does.
    fn write(&self) -> Option<Value> {
        let number = Value::from(*self);
        Some(integer(&number).map_or(number, Value::from))
    }
}

/// Any value, kept as it is.
impl SchemaType for Value {
    fn schema() -> Schema {
        Schema::new(Shape::Anything)
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        Ok(value)
    }

    fn write(&self) -> Option<Value> {
        Some(self.clone())
    }
}

impl SchemaType for Timestamp {
    fn schema() -> Schema {
        Schema::new(Shape::Text(Text {
            limits: TextLimits::NONE,
            values: None,
            format: Some(TextFormat::DateTime),
        }))
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        let text = <Arc<str> as SchemaType>::read(value)?;
        text.parse().map_err(ReadError::new)
    }

    /// In whole seconds, as Kubernetes writes times.
    fn write(&self) -> Option<Value> {
        serde_json::to_value(Time(*self)).ok()
    }
}

impl SchemaType for ObjectMeta {
    fn schema() -> Schema {
        Schema::new(Shape::Metadata)
    }

    fn read(value: Value) -> Result<Self, ReadError> {
        serde_path_to_error::deserialize(&value).map_err(|error| ReadError::from_serde(&error, &value))
    }

    fn absent() -> Option<Self> {
        Some(Self::default())
    }

    fn write(&self) -> Option<Value> {
        serde_json::to_value(self).ok()
    }
}

impl ReadError {
    /// Converts a serde error, with our path format and a message in YAML terms.
    fn from_serde(error: &serde_path_to_error::Error<serde_json::Error>, value: &Value) -> Self {
        use serde_path_to_error::Segment;
        let mut path = FieldPath::ROOT;
        for segment in error.path() {
            match segment {
                Segment::Seq { index } => path.push(Step::Index(*index)),
                Segment::Map { key } => path.push(Step::Field(Arc::from(key.as_str()))),
                Segment::Enum { variant } => path.push(Step::Field(Arc::from(variant.as_str()))),
                Segment::Unknown => {}
            }
        }

        let offending = path.steps().iter().try_fold(value, |value, step| match step {
            Step::Field(name) | Step::Key(name) => value.get(&**name),
            Step::Index(index) => value.get(index),
        });
        let message = type_error_message(&error.inner().to_string(), offending.unwrap_or(&Value::Null));
        Self { path, message }
    }
}
