//! HTTP filters: one module per filter, and the order in which they run ([`FilterChain`]).

mod body_limits;
mod chain;
mod compression;
mod cors;
mod credential;
mod custom_response;
mod dynamic_rewrite;
mod external_auth;
mod fault;
mod headers;
mod kind;
mod listener;
mod mirror;
mod rate_limit;
mod rate_limit_descriptor;
mod redirect;
mod rewrite;
mod session;

use serde::{Deserialize, Serialize};

pub use body_limits::{BandwidthLimit, RequestBuffer};
pub use chain::{FilterChain, FilterMove, FilterOrder, FilterPlace};
pub use compression::{Compression, Compressor, ContentCoding};
pub use cors::{Cors, Listed, OriginPattern, Origins};
pub use credential::{Credential, CredentialInjection};
pub use custom_response::{
    CustomResponse, OverrideAction, OverrideRule, ResponseBody, ResponseOverride, ResponseSource,
};
pub use dynamic_rewrite::{DynamicRewrite, HostSource};
pub use external_auth::{AuthProtocol, ExternalAuth};
pub use fault::{AbortStatus, FaultAbort, FaultDelay, FaultInjection};
pub use headers::HeaderModifier;
pub use kind::{FilterKind, FilterKinds};
pub use listener::ListenerFilters;
pub use mirror::{Mirror, MirrorShare};
pub use rate_limit::{
    ClientSelector, GlobalRateLimit, GlobalRateLimitRule, Invertible, LocalRateLimit, MetadataKey,
    RateLimitCost, RateLimitRule, RateLimitUnit, SourceSelector, ValueSelector,
};
pub use rate_limit_descriptor::{DescriptorEntry, EntrySource, RATE_LIMIT_DOMAIN};
pub use redirect::{Redirect, RedirectPortTooHigh, RedirectTarget};
pub use rewrite::{PathRewrite, RewriteUrl};
pub use session::{SessionCarrier, SessionPersistence};

use crate::{ClusterKey, Hostname};

/// A filter of a rule or of a backend. A rule has at most one of each kind that comes from a policy, except that
/// merged policies each add a global rate limit.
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
    /// Replaces some responses.
    ResponseOverride(ResponseOverride),
    /// Delays or aborts some requests.
    Fault(FaultInjection),
    /// Keeps a client on one endpoint.
    Session(SessionPersistence),
    /// Buffers the request body, up to a limit.
    RequestBuffer(RequestBuffer),
    /// Limits the rate of requests in each proxy.
    LocalRateLimit(LocalRateLimit),
    /// Limits the rate of requests over all proxies.
    GlobalRateLimit(Box<GlobalRateLimit>),
    /// Limits the speed of bodies.
    BandwidthLimit(BandwidthLimit),
    /// Adds a credential to the request.
    Credential(CredentialInjection),
    /// Rewrites the request's host and path, depending on the request.
    DynamicRewrite(Box<DynamicRewrite>),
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
            Filter::ResponseOverride(_) => FilterKind::ResponseOverride,
            Filter::Fault(_) => FilterKind::Fault,
            Filter::Session(_) => FilterKind::Session,
            Filter::RequestBuffer(_) => FilterKind::RequestBuffer,
            Filter::LocalRateLimit(_) => FilterKind::LocalRateLimit,
            Filter::GlobalRateLimit(_) => FilterKind::GlobalRateLimit,
            Filter::BandwidthLimit(_) => FilterKind::BandwidthLimit,
            Filter::Credential(_) => FilterKind::Credential,
            Filter::DynamicRewrite(_) => FilterKind::DynamicRewrite,
        }
    }

    /// The cluster that the filter itself sends requests to, if any.
    #[must_use]
    pub const fn cluster(&self) -> Option<&ClusterKey> {
        match self {
            Filter::Mirror(mirror) => Some(&mirror.cluster),
            Filter::Auth(auth) => Some(&auth.cluster),
            Filter::GlobalRateLimit(limit) => Some(&limit.cluster),
            Filter::RequestHeaders(_)
            | Filter::ResponseHeaders(_)
            | Filter::Rewrite(_)
            | Filter::Cors(_)
            | Filter::Compression(_)
            | Filter::ResponseOverride(_)
            | Filter::Fault(_)
            | Filter::Session(_)
            | Filter::RequestBuffer(_)
            | Filter::LocalRateLimit(_)
            | Filter::BandwidthLimit(_)
            | Filter::Credential(_)
            | Filter::DynamicRewrite(_) => None,
        }
    }

    /// The fixed Host that the filter sets on requests, if any.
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
            | Filter::Compression(_)
            | Filter::ResponseOverride(_)
            | Filter::Fault(_)
            | Filter::Session(_)
            | Filter::RequestBuffer(_)
            | Filter::LocalRateLimit(_)
            | Filter::GlobalRateLimit(_)
            | Filter::BandwidthLimit(_)
            | Filter::Credential(_)
            | Filter::DynamicRewrite(_) => None,
        }
    }
}
