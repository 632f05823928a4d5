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

/// Splits a claim's name into the keys that lead to the claim, from the outermost. Dots separate the keys.
///
/// A name that is a URL is a single key, because providers such as Auth0 name custom claims with URLs.
pub fn claim_keys(name: &str) -> impl Iterator<Item = &str> {
    let is_url = name.contains("://");
    let max_keys = if is_url { 1 } else { usize::MAX };
    name.splitn(max_keys, '.')
}

/// Requires a JSON Web Token that one of the providers verifies.
///
/// Source: `SecurityPolicy.spec.jwt`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JwtAuthentication {
    /// The policy that lists the providers. Human-readable output redacts HMAC secrets. If two filters differ only in such a
    /// secret, this field is all that tells them apart there.
    pub policy: Origin,
    /// The providers, which are tried in order. Never empty, and their names differ.
    pub providers: Vec<JwtProvider>,
    /// Which requests pass without a valid token.
    pub requirement: JwtRequirement,
}

/// Which requests pass without a valid token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum JwtRequirement {
    /// No request passes without a valid token.
    Required,
    /// Requests without any token pass.
    Optional,
    /// All requests pass.
    FailOpen,
}

/// An issuer of tokens, and what is done with them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JwtProvider {
    /// The provider's name, under which its tokens' claims are stored in [`JWT_METADATA_NAMESPACE`].
    pub name: Arc<str>,
    /// The required `iss`, if any.
    pub issuer: Option<Arc<str>>,
    /// The audiences, one of which a token's `aud` must have. An empty list allows any.
    pub audiences: Vec<Arc<str>>,
    /// The keys that verify the provider's tokens.
    pub jwks: JwksSource,
    /// Where tokens are read from. Never empty. If several locations hold a token, all these tokens must be valid.
    pub locations: Vec<TokenLocation>,
    /// Claims that are copied to request headers. The client's values of these headers are always removed.
    pub claim_headers: Vec<ClaimHeader>,
    /// Whether the request is matched against the rules again after the filter.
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

/// A key set that proxies fetch and cache in the background, before any request needs it.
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
    /// A token with an unknown key ID causes a fetch. This is the shortest time between two such fetches.
    pub const UNKNOWN_KEY_INTERVAL: Duration = Duration::from_secs(10);
}

/// A part of a request that may hold a token.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum TokenLocation {
    /// A header.
    Header {
        /// The header's name.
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
    /// The claim's name: see [`claim_keys`]. Empty if there is a `path`.
    ///
    /// An empty name is not serialized. An older proxy, which ignores `path`, then finds a required field missing. So
    /// it fails to decode the filter and fails closed, rather than silently not copying the claim.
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
        // If there is a path, the name is empty. Splitting it would still yield one empty key, so take none of its keys.
        let max_name_keys = if self.path.is_empty() { usize::MAX } else { 0 };
        let name_keys = claim_keys(&self.claim).take(max_name_keys);
        name_keys.chain(self.path.iter().map(|key| &**key))
    }
}

impl JwtAuthentication {
    /// The clusters from which the providers' key sets are fetched.
    pub fn clusters(&self) -> impl Iterator<Item = &ClusterKey> {
        self.providers.iter().filter_map(|provider| match &provider.jwks {
            JwksSource::Local(_) => None,
            JwksSource::Remote(remote) => Some(&remote.cluster),
        })
    }

    /// The headers that any provider copies claims to, possibly with duplicates.
    pub fn claim_headers(&self) -> impl Iterator<Item = &HeaderName> {
        self.providers
            .iter()
            .flat_map(|provider| &provider.claim_headers)
            .map(|claim_header| &claim_header.header)
    }

    /// Whether the request is matched against the rules again after the filter.
    ///
    /// If any provider asks for this, it happens for all requests, whichever provider verified the token. That is because
    /// the first match may have been based on a claim header that the client forged, and that the filter has since removed.
    #[must_use]
    pub fn recomputes_route(&self) -> bool {
        self.providers.iter().any(|provider| provider.recompute_route)
    }
}
