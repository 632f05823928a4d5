//! [`PackedJson`]: JSON that is kept for long and rarely read.

use std::sync::Arc;

use serde_json::Value;

/// A serialized JSON value, which needs an eighth of the memory of a parsed one. The writer keeps two statuses per
/// route.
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
