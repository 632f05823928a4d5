//! The RequestHeaderModifier and ResponseHeaderModifier filters.

use serde::{Deserialize, Serialize};

use crate::{HeaderName, HeaderValue};

/// Header changes, applied as `set`, then `add`, then `remove`. A name appears in at most one of the lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HeaderModifier {
    /// Replaces all headers with this name.
    pub set: Vec<(HeaderName, HeaderValue)>,
    /// Appends to the header with this name (`a,b`), or adds it.
    pub add: Vec<(HeaderName, HeaderValue)>,
    /// Removes all headers with this name.
    pub remove: Vec<HeaderName>,
}
