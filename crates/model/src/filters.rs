//! HTTP filters: one module per filter, and the order in which they run ([`FilterChain`]).

mod api_key_auth;
mod authorization;
mod basic_auth;
mod body_limits;
mod chain;
mod compression;
mod cors;
mod credential;
mod csrf;
mod custom_response;
mod dynamic_module;
mod dynamic_rewrite;
mod ext_proc;
mod external_auth;
mod fault;
mod headers;
mod jwt;
mod kind;
mod listener;
mod lua;
mod mirror;
mod module_code;
mod oidc;
mod rate_limit;
mod rate_limit_descriptor;
mod redirect;
mod rewrite;
mod session;
mod wasm;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use api_key_auth::{ApiKey, ApiKeyAuthentication, ApiKeySource};
pub use authorization::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, CelCondition, ClaimCondition, ClientNetworks,
    GeoCondition, GeoDatabase, GeoField, GeoIpDatabases, GeoLocation, HeaderPrincipal, JwtPrincipal,
};
pub use basic_auth::{BasicAuthUser, BasicAuthentication, PasswordHash};
pub use body_limits::{BandwidthLimit, RequestBuffer};
pub use chain::{FilterChain, FilterMove, FilterOrder, FilterPlace, ImpliedFilter};
pub use compression::{Compression, Compressor, ContentCoding};
pub use cors::{Cors, ListOrWildcard, OriginGlob, OriginPattern, Origins};
pub use credential::{Credential, CredentialInjection, SecretText};
pub use csrf::CsrfProtection;
pub use custom_response::{
    CustomResponse, OverrideAction, OverrideRule, ResponseBody, ResponseOverride, ResponseSource,
};
pub use dynamic_module::{DynamicModuleFilter, SharedLibrary};
pub use dynamic_rewrite::{DynamicRewrite, HostSource};
pub use ext_proc::{BodySendMode, ExternalProcessor, ProcessingOptions};
pub use external_auth::{AuthProtocol, ContextValue, ExtAuthOptions, ExternalAuth, RouteMetadata};
pub use fault::{AbortStatus, FaultAbort, FaultDelay, FaultInjection};
pub use headers::HeaderModifier;
pub use jwt::{
    ClaimHeader, EllipticCurve, JWT_METADATA_NAMESPACE, JWT_SCOPE_CLAIMS, JsonWebKey, JwksSource,
    JwtAuthentication, JwtProvider, JwtRequirement, KeyMaterial, KeySet, KeySetError, RemoteJwks,
    SignatureAlgorithm, TokenLocation,
};
pub use kind::{FilterKind, FilterKinds};
pub use listener::ListenerFilters;
pub use lua::{LuaScript, ScriptAccess};
pub use mirror::{Mirror, MirrorShare};
pub use module_code::ModuleCode;
pub use oidc::{OidcAuthentication, OidcCookieNames, OidcCookies, OidcProvider, SameSite};
pub use rate_limit::{
    ClientSelector, GlobalRateLimit, GlobalRateLimitRule, Invertible, LocalRateLimit, MetadataKey,
    RateLimitCost, RateLimitRule, RateLimitUnit, SourceSelector, ValueSelector,
};
pub use rate_limit_descriptor::{DescriptorEntry, EntrySource, RATE_LIMIT_DOMAIN};
pub use redirect::{Redirect, RedirectPortTooHigh, RedirectTarget};
pub use rewrite::{PathRewrite, RewriteUrl};
pub use session::{SessionCarrier, SessionPersistence};
pub use wasm::WasmModule;

use crate::{ClusterKey, Hostname};

/// A filter of a rule or of a backend. A rule has at most one of each kind that comes from a policy, except that
/// merged policies each add a global rate limit, and that extensions are lists.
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
    /// Rejects mutating requests from other origins.
    Csrf(Arc<CsrfProtection>),
    /// Requires an API key.
    ApiKeyAuth(Arc<ApiKeyAuthentication>),
    /// Requires a user name and password.
    BasicAuth(Arc<BasicAuthentication>),
    /// Requires a login with an OpenID Connect provider.
    Oidc(Arc<OidcAuthentication>),
    /// Requires a JSON Web Token.
    Jwt(Arc<JwtAuthentication>),
    /// Runs a Lua script.
    Lua(Arc<LuaScript>),
    /// Has an external service process the request and response.
    ExtProc(Arc<ExternalProcessor>),
    /// Runs a Wasm module.
    Wasm(Arc<WasmModule>),
    /// Runs a filter of one of Envoy's dynamic modules.
    DynamicModule(Arc<DynamicModuleFilter>),
    /// Allows or denies the request by rules.
    Authorization(Arc<AuthorizationRules>),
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
            Filter::Csrf(_) => FilterKind::Csrf,
            Filter::ApiKeyAuth(_) => FilterKind::ApiKeyAuth,
            Filter::BasicAuth(_) => FilterKind::BasicAuth,
            Filter::Oidc(_) => FilterKind::Oidc,
            Filter::Jwt(_) => FilterKind::Jwt,
            Filter::Lua(_) => FilterKind::Lua,
            Filter::ExtProc(_) => FilterKind::ExtProc,
            Filter::Wasm(_) => FilterKind::Wasm,
            Filter::DynamicModule(_) => FilterKind::DynamicModule,
            Filter::Authorization(_) => FilterKind::Authorization,
        }
    }

    /// The clusters that the filter itself sends requests to.
    #[must_use]
    pub fn clusters(&self) -> Vec<&ClusterKey> {
        match self {
            Filter::Mirror(mirror) => vec![&mirror.cluster],
            Filter::Auth(auth) => vec![&auth.cluster],
            Filter::GlobalRateLimit(limit) => vec![&limit.cluster],
            Filter::Oidc(oidc) => oidc.clusters().collect(),
            Filter::Jwt(jwt) => jwt.clusters().collect(),
            Filter::ExtProc(processor) => processor.clusters().collect(),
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
            | Filter::DynamicRewrite(_)
            | Filter::Csrf(_)
            | Filter::ApiKeyAuth(_)
            | Filter::BasicAuth(_)
            | Filter::Lua(_)
            | Filter::Wasm(_)
            | Filter::DynamicModule(_)
            | Filter::Authorization(_) => Vec::new(),
        }
    }

    /// Whether rules are matched again after it, because they may match on headers that it sets.
    #[must_use]
    pub fn recomputes_route(&self) -> bool {
        matches!(self, Filter::Jwt(jwt) if jwt.recomputes_route())
            || matches!(self, Filter::Auth(auth) if auth.recomputes_route())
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
            | Filter::DynamicRewrite(_)
            | Filter::Csrf(_)
            | Filter::ApiKeyAuth(_)
            | Filter::BasicAuth(_)
            | Filter::Oidc(_)
            | Filter::Jwt(_)
            | Filter::Lua(_)
            | Filter::ExtProc(_)
            | Filter::Wasm(_)
            | Filter::DynamicModule(_)
            | Filter::Authorization(_) => None,
        }
    }
}
