//! [`PackedJson`]: JSON that is kept for a long time and rarely read.

use std::sync::Arc;

use serde_json::Value;

/// A JSON value that is stored as text, which needs an eighth of the memory of a parsed `Value`. That matters because the status writer
/// keeps two statuses for every route: the desired one and the live one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PackedJson(Arc<str>);

impl PackedJson {
    /// Serializes a value.
    #[must_use]
    pub fn new(value: &Value) -> PackedJson {
        PackedJson(value.to_string().into())
    }

    /// Parses the value.
    #[must_use]
    pub fn value(&self) -> Value {
        serde_json::from_str(&self.0).unwrap_or_default()
    }
}
