//! [`Packed`]: JSON that is kept for long and seldom looked at.

use std::sync::Arc;

use serde_json::Value;

/// A value as text, which takes an eighth of the memory of its tree. A writer keeps two statuses of every route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packed(Arc<str>);

impl Packed {
    /// Packs a value.
    #[must_use]
    pub fn new(value: &Value) -> Packed {
        Packed(value.to_string().into())
    }

    /// The value again.
    #[must_use]
    pub fn value(&self) -> Value {
        serde_json::from_str(&self.0).unwrap_or_default()
    }
}
