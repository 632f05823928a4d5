//! Authentication by JSON Web Token (JWT).

use std::sync::Arc;

use serde_json::json;

use crate::{
    backend_cluster::BackendCluster,
    cel::security as rules,
    duration::Duration,
    references::LocalObjectRef,
    schema::{RequiredField, object},
    value_source::ValueSource,
};

object! {
    /// Authentication by JSON Web Token.
    pub struct Jwt {
        /// Whether a request without a token passes.
        pub optional: Option<bool>,
        /// Whether a request passes even with an invalid token.
        pub fail_open as "failOpen": Option<bool>,
        /// The token issuers. A valid token of any one suffices.
        pub providers: Vec<JwtProvider> [.items(1, 16)] = RequiredField,
    }
    rules &[&rules::OPTIONAL_OR_FAIL_OPEN]
}

object! {
    /// An issuer of tokens. Exactly one of `remoteJWKS` and `localJWKS` is set.
    pub struct JwtProvider {
        /// The name that authorization rules refer to.
        pub name: Arc<str> [.lengths(1, 253)],
        /// The required `iss` claim.
        pub issuer: Option<Arc<str>> [.max_length(253)],
        /// The `aud` claim must have one of these, if there are any.
        pub audiences: Vec<Arc<str>> [.max_items(8)],
        /// Public keys that are fetched.
        pub remote_jwks as "remoteJWKS": Option<RemoteJwks>,
        /// Public keys in the configuration.
        pub local_jwks as "localJWKS": Option<LocalJwks>,
        /// Claims that are copied to request headers.
        pub claim_to_headers as "claimToHeaders": Vec<ClaimToHeader>,
        /// Whether the route is matched again after claims were copied to headers.
        pub recompute_route as "recomputeRoute": Option<bool>,
        /// Where requests carry the token; `Authorization: Bearer` or `?access_token=` if absent.
        pub extract_from as "extractFrom": Option<JwtExtractor>,
    }
    rules rules::JWT_PROVIDER
}

object! {
    /// A JSON Web Key Set that is fetched over HTTP.
    pub struct RemoteJwks {
        /// The URL of the key set.
        pub uri: Arc<str> [.sensitive().lengths(1, 253)],
        /// The time between fetches.
        pub cache_duration as "cacheDuration": Option<Duration> = json!("300s"),
        /// The time until a failed fetch is repeated.
        pub failed_refetch_duration as "failedRefetchDuration": Option<Duration>,
    }
    inline {
        /// The server, if it is not the URL's host.
        pub backend: BackendCluster,
    }
    rules rules::IDENTITY_SERVICE
}

object! {
    /// A JSON Web Key Set, inline or from a ConfigMap.
    #[derive(Eq)]
    pub struct LocalJwks {
        /// Which of the fields applies.
        pub source_type as "type": ValueSource = json!("Inline"),
        /// The key set itself.
        pub inline: Option<Arc<str>> [.sensitive()],
        /// The ConfigMap that holds the key set, under the key `jwks` or else its first key.
        pub value_ref as "valueRef": Option<LocalObjectRef>,
    }
    rules &[&rules::INLINE_OR_REFERENCE]
}

object! {
    /// A claim that is copied to a request header. Exactly one of `claim` and `claimPath` is set.
    #[derive(Eq)]
    pub struct ClaimToHeader {
        /// The header's name.
        pub header: Arc<str>,
        /// The claim's name. Dots separate the names of nested claims.
        pub claim: Option<Arc<str>>,
        /// The keys that lead to the claim, from the outermost. They may have dots.
        pub claim_path as "claimPath": Vec<Arc<str>> [.min_items(1).min_length(1)],
    }
    rules &[&rules::CLAIM_OR_PATH]
}

object! {
    /// Where requests carry a token.
    #[derive(Eq)]
    pub struct JwtExtractor {
        /// Headers.
        pub headers: Vec<JwtHeaderExtractor>,
        /// Cookie names.
        pub cookies: Vec<Arc<str>>,
        /// Query parameter names.
        pub params: Vec<Arc<str>>,
    }
}

object! {
    /// A header that carries a token.
    #[derive(Eq)]
    pub struct JwtHeaderExtractor {
        /// The name of the header.
        pub name: Arc<str>,
        /// The text before the token, such as `Bearer `.
        pub value_prefix as "valuePrefix": Option<Arc<str>>,
    }
}
