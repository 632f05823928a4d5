//! The RequestHeaderModifier and ResponseHeaderModifier filters.

use serde::{Deserialize, Serialize};

use crate::{HeaderName, HeaderValue};

/// What happens to headers: `set`, then `add`, then `remove`; a name stands in one of them only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HeaderModifier {
    /// Replaces every field of the name.
    pub set: Vec<(HeaderName, HeaderValue)>,
    /// Appends to the field of the name (`a,b`), or adds one.
    pub add: Vec<(HeaderName, HeaderValue)>,
    /// Removes every field of the name.
    pub remove: Vec<HeaderName>,
}
