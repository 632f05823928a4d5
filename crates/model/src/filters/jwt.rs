//! JWT authentication.

mod key_set;

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use key_set::{EllipticCurve, JsonWebKey, KeyMaterial, KeySet, KeySetError, SignatureAlgorithm};

use crate::{ClusterKey, HeaderName, Origin, Retry};

/// The namespace of dynamic metadata in which a verified token's claims are stored, under its provider's name.
pub const JWT_METADATA_NAMESPACE: &str = "envoy.filters.http.jwt_authn";

/// Claims whose text is split at spaces, and stored as a list in dynamic metadata.
pub const JWT_SCOPE_CLAIMS: [&str; 2] = ["scope", "scp"];

/// The keys that lead to a claim, from the outermost. Dots separate them, but not in a URL, which is how providers such as
/// Auth0 name custom claims.
pub fn claim_keys(name: &str) -> impl Iterator<Item = &str> {
    name.splitn(if name.contains("://") { 1 } else { usize::MAX }, '.')
}

/// Requires a JSON Web Token that one of the providers verifies.
///
/// Source: `SecurityPolicy.spec.jwt`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JwtAuthentication {
    /// The policy that lists the providers. It tells apart filters that differ only in a secret.
    pub policy: Origin,
    /// Tried in order. Never empty, and their names differ.
    pub providers: Vec<JwtProvider>,
    /// Which requests pass without a valid token.
    pub requirement: JwtRequirement,
}

/// Which requests pass without a valid token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum JwtRequirement {
    /// None.
    Required,
    /// Those without any token.
    Optional,
    /// All.
    FailOpen,
}

/// An issuer of tokens, and what is done with them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JwtProvider {
    /// The key of its claims in [`JWT_METADATA_NAMESPACE`].
    pub name: Arc<str>,
    /// The required `iss`, if any.
    pub issuer: Option<Arc<str>>,
    /// `aud` must have one of these, unless there are none.
    pub audiences: Vec<Arc<str>>,
    /// Its keys.
    pub jwks: JwksSource,
    /// Where tokens are read from. Never empty. If several have a token, all must be valid.
    pub locations: Vec<TokenLocation>,
    /// Claims that are copied to request headers. The client's values of these headers are always removed.
    pub claim_headers: Vec<ClaimHeader>,
    /// Whether rules are matched again afterwards.
    pub recompute_route: bool,
}

/// Where a provider's keys come from.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum JwksSource {
    /// The configuration.
    Local(KeySet),
    /// An HTTP server.
    Remote(Box<RemoteJwks>),
}

/// A key set that proxies fetch ahead of requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RemoteJwks {
    /// The server. Whether TLS is used is a property of the cluster.
    pub cluster: ClusterKey,
    /// The request's Host.
    pub authority: Arc<str>,
    /// The request's path and query. Human-readable serialization redacts the query, which may have a token.
    #[serde(serialize_with = "crate::serial::with_secret_query")]
    pub target: Arc<str>,
    /// The time allowed for a fetch.
    #[serde(with = "crate::serial::time")]
    pub timeout: Duration,
    /// The retries within a fetch.
    pub retry: Option<Retry>,
    /// The time from a successful fetch to the next.
    #[serde(with = "crate::serial::time")]
    pub cache_duration: Duration,
    /// The time from a failed fetch to the next.
    #[serde(with = "crate::serial::time")]
    pub failed_refetch_duration: Duration,
}

impl RemoteJwks {
    /// The shortest time between two fetches that tokens with an unknown key ID cause.
    pub const UNKNOWN_KEY_INTERVAL: Duration = Duration::from_secs(10);
}

/// A part of a request that may hold a token.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum TokenLocation {
    /// A header.
    Header {
        /// Its name.
        name: HeaderName,
        /// The token follows this text, which is case-sensitive and may be empty.
        prefix: Arc<str>,
    },
    /// A query parameter.
    QueryParameter(Arc<str>),
    /// A cookie.
    Cookie(Arc<str>),
}

/// A claim that is copied to a request header.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClaimHeader {
    /// The claim's name: see [`claim_keys`]. Empty if there is a `path`. It is then left out, so that a proxy which
    /// knows no paths cannot decode the filter, and fails closed.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub claim: Arc<str>,
    /// The keys that lead to the claim, if it is not given by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub path: Vec<Arc<str>>,
    /// The header.
    pub header: HeaderName,
}

impl ClaimHeader {
    /// The keys that lead to the claim, from the outermost.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        let of_name = claim_keys(&self.claim).filter(|_| self.path.is_empty());
        of_name.chain(self.path.iter().map(|key| &**key))
    }
}

impl JwtAuthentication {
    /// The clusters that it sends requests to.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        self.providers.iter().filter_map(|provider| match &provider.jwks {
            JwksSource::Local(_) => None,
            JwksSource::Remote(remote) => Some(&remote.cluster),
        })
    }

    /// The headers that any provider copies claims to, possibly with duplicates.
    pub fn claim_headers(&self) -> impl Iterator<Item = &HeaderName> {
        self.providers.iter().flat_map(|provider| &provider.claim_headers).map(|copied| &copied.header)
    }

    /// Whether rules are matched again after it. That does not depend on the provider that verified the token, because
    /// the first match may have used a claim header that the client sent.
    #[must_use]
    pub fn recomputes_route(&self) -> bool {
        self.providers.iter().any(|provider| provider.recompute_route)
    }
}
