//! Conditions on a string, as Envoy Gateway's policies write them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Pattern;

/// A case-sensitive condition on a string.
///
/// Source: Envoy Gateway's `StringMatch`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum StringMatch {
    /// Exactly this text.
    Exact(Arc<str>),
    /// Starts with this text.
    Prefix(Arc<str>),
    /// Ends with this text.
    Suffix(Arc<str>),
    /// The whole text matches.
    Regex(Pattern),
}

impl StringMatch {
    /// Whether a text matches.
    #[must_use]
    pub fn matches(&self, text: &[u8]) -> bool {
        match self {
            StringMatch::Exact(exact) => text == exact.as_bytes(),
            StringMatch::Prefix(prefix) => text.starts_with(prefix.as_bytes()),
            StringMatch::Suffix(suffix) => text.ends_with(suffix.as_bytes()),
            StringMatch::Regex(pattern) => pattern.matches(text),
        }
    }
}
