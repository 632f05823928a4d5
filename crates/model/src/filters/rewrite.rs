//! The URLRewrite filter.

use serde::{Deserialize, Serialize};

use crate::{Hostname, ReplacementPath};

/// A rewrite of host and path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RewriteUrl {
    /// The Host that the backend sees.
    pub hostname: Option<Hostname>,
    /// The path that the backend sees; the query stays.
    pub path: Option<PathRewrite>,
}

/// A change of path.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PathRewrite {
    /// The whole path.
    Full(ReplacementPath),
    /// The prefix that the rule's match took. Never yields `//` or an empty path.
    Prefix(ReplacementPath),
}
