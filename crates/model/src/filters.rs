//! HTTP filters: one module per filter, and the order in which they run ([`FilterChain`]).

mod chain;
mod compression;
mod cors;
mod external_auth;
mod headers;
mod kind;
mod listener;
mod mirror;
mod redirect;
mod rewrite;

use serde::{Deserialize, Serialize};

pub use chain::{FilterChain, FilterMove, FilterOrder, FilterPlace};
pub use compression::{Compression, ContentCoding};
pub use cors::{Cors, Listed, OriginPattern, Origins};
pub use external_auth::{AuthProtocol, ExternalAuth};
pub use headers::HeaderModifier;
pub use kind::{FilterKind, FilterKinds};
pub use listener::ListenerFilters;
pub use mirror::{Mirror, MirrorShare};
pub use redirect::{Redirect, RedirectPortTooHigh, RedirectTarget};
pub use rewrite::{PathRewrite, RewriteUrl};

use crate::{ClusterKey, Hostname};

/// A filter of a rule or of a backend.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Filter {
    /// Modifies request headers.
    RequestHeaders(HeaderModifier),
    /// Modifies response headers.
    ResponseHeaders(HeaderModifier),
    /// Rewrites the request's host and path.
    Rewrite(RewriteUrl),
    /// Allows cross-origin requests from browsers. At most one per rule, and none on a backend.
    Cors(Cors),
    /// Sends a copy of some requests, as modified by the rule's filters, to another backend.
    Mirror(Mirror),
    /// Has an external service authorize the request.
    Auth(ExternalAuth),
    /// Compresses response bodies. At most one per rule, and none on a backend.
    Compression(Compression),
}

impl Filter {
    /// Its kind.
    #[must_use]
    pub const fn kind(&self) -> FilterKind {
        match self {
            Filter::RequestHeaders(_) => FilterKind::RequestHeaders,
            Filter::ResponseHeaders(_) => FilterKind::ResponseHeaders,
            Filter::Rewrite(_) => FilterKind::Rewrite,
            Filter::Cors(_) => FilterKind::Cors,
            Filter::Mirror(_) => FilterKind::Mirror,
            Filter::Auth(_) => FilterKind::Auth,
            Filter::Compression(_) => FilterKind::Compression,
        }
    }

    /// The cluster that the filter itself sends requests to, if any.
    #[must_use]
    pub const fn cluster(&self) -> Option<&ClusterKey> {
        match self {
            Filter::Mirror(mirror) => Some(&mirror.cluster),
            Filter::Auth(auth) => Some(&auth.cluster),
            Filter::RequestHeaders(_)
            | Filter::ResponseHeaders(_)
            | Filter::Rewrite(_)
            | Filter::Cors(_)
            | Filter::Compression(_) => None,
        }
    }

    /// The Host that the filter sets on requests, if any.
    #[must_use]
    pub fn host(&self) -> Option<&str> {
        match self {
            Filter::Rewrite(rewrite) => rewrite.hostname.as_ref().map(Hostname::as_str),
            Filter::RequestHeaders(modifier) => {
                let (_, host) = modifier.set.iter().find(|(name, _)| name.as_str() == "host")?;
                std::str::from_utf8(host.as_bytes()).ok()
            }
            Filter::ResponseHeaders(_)
            | Filter::Cors(_)
            | Filter::Mirror(_)
            | Filter::Auth(_)
            | Filter::Compression(_) => None,
        }
    }
}
