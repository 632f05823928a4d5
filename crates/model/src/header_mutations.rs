//! Header changes whose values may have command operators.

use serde::{Deserialize, Serialize};

use crate::serial::is_default;
use crate::{FormatString, HeaderName, StringMatch};

/// Header changes of Envoy Gateway's own kinds. Unlike in a [`HeaderModifier`](crate::HeaderModifier), `%OPERATOR%` is
/// expanded in values. They are applied in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HeaderMutations {
    /// Adds a header, beside any with this name.
    #[serde(skip_serializing_if = "is_default")]
    pub add: Vec<(HeaderName, FormatString)>,
    /// Replaces all headers with this name.
    #[serde(skip_serializing_if = "is_default")]
    pub set: Vec<(HeaderName, FormatString)>,
    /// Adds a header unless one has this name.
    #[serde(skip_serializing_if = "is_default")]
    pub add_if_absent: Vec<(HeaderName, FormatString)>,
    /// Removes all headers with this name.
    #[serde(skip_serializing_if = "is_default")]
    pub remove: Vec<HeaderName>,
    /// Removes all headers whose lower-case name matches.
    #[serde(skip_serializing_if = "is_default")]
    pub remove_matching: Vec<StringMatch>,
}

impl HeaderMutations {
    /// Whether it changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        is_default(self)
    }
}
