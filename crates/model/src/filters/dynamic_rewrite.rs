//! Rewrites that depend on the request or on the endpoint.

use serde::{Deserialize, Serialize};

use crate::{HeaderName, Substitution};

/// A rewrite of host and path that depends on the request or on the endpoint. A rule never rewrites the same part with
/// a [`RewriteUrl`](crate::RewriteUrl) too.
///
/// Source: `HTTPRouteFilter.spec.urlRewrite`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DynamicRewrite {
    /// The substitution that is applied to the path. The query is kept.
    pub path: Option<Substitution>,
    /// The Host that the backend sees.
    pub host: Option<HostSource>,
    /// Whether a replaced Host is appended to X-Forwarded-Host.
    pub append_forwarded_host: bool,
}

/// Where a rewritten Host comes from. If the source yields no value, the Host is kept.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum HostSource {
    /// This request header.
    Header(HeaderName),
    /// The hostname of the selected endpoint.
    Endpoint,
    /// The result of applying this substitution to the path as it was matched.
    Path(Substitution),
}
