//! The URLRewrite filter.

use serde::{Deserialize, Serialize};

use crate::{Hostname, ReplacementPath};

/// A rewrite of host and path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RewriteUrl {
    /// The Host that the backend sees.
    pub hostname: Option<Hostname>,
    /// The path that the backend sees. The query is kept.
    pub path: Option<PathRewrite>,
}

/// A path replacement.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum PathRewrite {
    /// Replaces the whole path.
    Full(ReplacementPath),
    /// Replaces the prefix that the rule matched. Never yields `//` or an empty path.
    Prefix(ReplacementPath),
    /// Removes the final slash of a path other than `/`, unless a query follows. Only for redirects.
    WithoutFinalSlash,
}
