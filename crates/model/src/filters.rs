//! HTTP filters: one module per filter, the table of all filters, and the order in which they run ([`FilterChain`]).

mod api_key_auth;
mod authorization;
mod basic_auth;
mod body_limits;
mod chain;
mod client_certificate;
mod compression;
mod cors;
mod credential;
mod csrf;
mod custom_response;
mod directives;
mod dynamic_module;
mod dynamic_rewrite;
mod endpoint_picker;
mod ext_proc;
mod external_auth;
mod fault;
mod forward_auth;
mod grpc_json_transcoder;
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
mod table;
mod wasm;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use api_key_auth::{ApiKey, ApiKeyAuthentication, ApiKeySource};
pub use authorization::{
    AuthorizationAction, AuthorizationRule, AuthorizationRules, CelCondition, ClaimCondition, ClientNetworks,
    GeoCondition, GeoDatabase, GeoField, GeoIpDatabases, GeoLocation, HeaderPrincipal, JwtPrincipal,
};
pub use basic_auth::{BasicAuthUser, BasicAuthentication, PasswordHash};
pub use body_limits::{BandwidthLimit, BodyLimit, RequestBuffer};
pub use chain::{FilterChain, FilterMove, FilterOrder, FilterPlace, ImpliedFilter};
pub use client_certificate::ClientCertificateCheck;
pub use compression::{Compression, Compressor, ContentCoding, EncoderOptions, EncoderStrategy};
pub use cors::{Cors, ListOrWildcard, OriginGlob, OriginPattern, Origins};
pub use credential::{Credential, CredentialInjection, SecretText};
pub use csrf::CsrfProtection;
pub use custom_response::{
    CustomResponse, OverrideAction, OverrideRule, ResponseBody, ResponseOverride, ResponseSource,
};
pub use directives::{
    BodyRewrite, Directive, Directives, ErrorPage, ErrorPages, GeoIpVariable, ResponseEdit, RewriteFlag,
    ValuePattern, ValueTest,
};
pub use dynamic_module::{DynamicModuleFilter, SharedLibrary};
pub use dynamic_rewrite::{DynamicRewrite, HostSource};
pub use endpoint_picker::EndpointPicker;
pub use ext_proc::{BodySendMode, ExternalProcessor, ProcessingOptions};
pub use external_auth::{
    AuthProtocol, ContextValue, ExtAuthOptions, ExternalAuth, RouteMetadata, X_FORWARDED_METHOD,
    X_FORWARDED_URI,
};
pub use fault::{AbortStatus, FaultAbort, FaultDelay, FaultInjection};
pub use forward_auth::ForwardAuth;
pub use grpc_json_transcoder::{GrpcJsonTranscoder, JsonFormat};
pub use headers::{HeaderModifier, ProxyHeaders};
pub use jwt::{
    ClaimHeader, EllipticCurve, JWT_METADATA_NAMESPACE, JWT_SCOPE_CLAIMS, JsonWebKey, JwksSource,
    JwtAuthentication, JwtProvider, JwtRequirement, KeyMaterial, KeySet, KeySetError, RemoteJwks,
    SignatureAlgorithm, TokenLocation, claim_keys,
};
pub use kind::{FilterKinds, ProtectionKind};
pub use listener::ListenerFilters;
pub use lua::{LuaScript, ScriptAccess};
pub use mirror::{Mirror, MirrorShare};
pub use module_code::ModuleCode;
pub use oidc::{
    OidcAuthentication, OidcCookieNames, OidcCookies, OidcProvider, PostLogoutRedirect, SameSite,
};
pub use rate_limit::{
    ClientConcurrencyLimit, ClientRateLimit, ClientSelector, GlobalRateLimit, GlobalRateLimitRule,
    Invertible, LocalRateLimit, MetadataKey, RateLimitCost, RateLimitRule, RateLimitUnit, SourceSelector,
    ValueSelector,
};
pub use rate_limit_descriptor::{DescriptorEntry, EntrySource, RATE_LIMIT_DOMAIN};
pub use redirect::{Redirect, RedirectHost, RedirectPortTooHigh, RedirectTarget};
pub use rewrite::{PathRewrite, RewriteUrl};
pub use session::{SessionCarrier, SessionPersistence};
pub use wasm::WasmModule;

use self::table::filter_table;
use crate::{ClusterKey, Hostname, ProtectionCategory};

// `table.rs` describes the columns in full. In short:
// - `stage` says when the filter runs. `chain(rank, name)` filters run in ascending order of rank, and `name` is
//   Envoy's name for the filter. `router()` filters run after all of those, when the request is forwarded.
// - `protection` is set if the filter restricts which requests reach the backend.
// - `policy_field` is the field of an Envoy Gateway policy that configures the filter, if there is one.
// - `optional` says whether a proxy that lacks the filter may serve the rule without it.
//
// New filters go at the end.
filter_table! {
    /// Modifies request headers.
    RequestHeaders(HeaderModifier) {
        name: "requestHeaders", stage: router(), policy_field: None,
        protection: None, optional: false,
    }
    /// Modifies response headers.
    ResponseHeaders(HeaderModifier) {
        name: "responseHeaders", stage: router(), policy_field: None,
        protection: None, optional: false,
    }
    /// Rewrites the request's host and path.
    Rewrite(RewriteUrl) {
        name: "rewrite", stage: router(), policy_field: None,
        protection: None, optional: false,
    }
    /// Allows cross-origin requests from browsers. At most one per rule, and none on a backend.
    Cors(Cors) {
        name: "cors", stage: chain(40, "cors"), policy_field: Some("cors"),
        protection: None, optional: false,
    }
    /// Sends a copy of some requests, as modified by the rule's filters, to another backend.
    Mirror(Mirror) {
        name: "mirror", stage: router(), policy_field: None,
        protection: None, optional: false,
    }
    /// Asks an external service to authorize the request.
    Auth(ExternalAuth) {
        name: "auth", stage: chain(70, "ext_authz"), policy_field: Some("extAuth"),
        protection: Some(Authentication), optional: false,
    }
    /// Compresses response bodies. At most one per rule, and none on a backend.
    Compression(Compression) {
        name: "compression", stage: chain(260, "compressor"), policy_field: Some("compress"),
        protection: None, optional: true,
    }
    /// Replaces some responses.
    ResponseOverride(ResponseOverride) {
        name: "responseOverride", stage: chain(10, "custom_response"), policy_field: Some("responseOverride"),
        protection: None, optional: true,
    }
    /// Delays or aborts some requests.
    Fault(FaultInjection) {
        name: "fault", stage: chain(30, "fault"), policy_field: Some("faultInjection"),
        protection: None, optional: true,
    }
    /// Keeps a client on one endpoint.
    Session(SessionPersistence) {
        name: "session", stage: chain(120, "stateful_session"), policy_field: None,
        protection: None, optional: true,
    }
    /// Buffers the request body, up to a limit.
    RequestBuffer(RequestBuffer) {
        name: "requestBuffer", stage: chain(130, "buffer"), policy_field: Some("requestBuffer"),
        protection: None, optional: true,
    }
    /// Limits the rate of requests in each proxy.
    LocalRateLimit(LocalRateLimit) {
        name: "localRateLimit", stage: chain(200, "local_ratelimit"), policy_field: Some("rateLimit.local"),
        protection: Some(RateLimit), optional: true,
    }
    /// Limits the rate of requests over all proxies.
    GlobalRateLimit(Box<GlobalRateLimit>) {
        name: "globalRateLimit", stage: chain(210, "ratelimit"), policy_field: Some("rateLimit.global"),
        protection: Some(RateLimit), optional: true,
    }
    /// Limits the speed of bodies.
    BandwidthLimit(BandwidthLimit) {
        name: "bandwidthLimit", stage: chain(220, "bandwidth_limit"), policy_field: Some("bandwidthLimit"),
        protection: None, optional: true,
    }
    /// Adds a credential to the request.
    Credential(CredentialInjection) {
        name: "credential", stage: chain(250, "credential_injector"), policy_field: None,
        protection: None, optional: false,
    }
    /// Rewrites the request's host and path, depending on the request.
    DynamicRewrite(Box<DynamicRewrite>) {
        name: "dynamicRewrite", stage: router(), policy_field: None,
        protection: None, optional: false,
    }
    /// Rejects mutating requests from other origins.
    Csrf(Arc<CsrfProtection>) {
        name: "csrf", stage: chain(50, "csrf"), policy_field: Some("csrf"),
        protection: Some(CsrfCheck), optional: false,
    }
    /// Requires an API key.
    ApiKeyAuth(Arc<ApiKeyAuthentication>) {
        name: "apiKeyAuth", stage: chain(80, "api_key_auth"), policy_field: Some("apiKeyAuth"),
        protection: Some(Authentication), optional: false,
    }
    /// Requires a user name and password.
    BasicAuth(Arc<BasicAuthentication>) {
        name: "basicAuth", stage: chain(90, "basic_auth"), policy_field: Some("basicAuth"),
        protection: Some(Authentication), optional: false,
    }
    /// Requires a login with an OpenID Connect provider.
    Oidc(Arc<OidcAuthentication>) {
        name: "oidc", stage: chain(100, "oauth2"), policy_field: Some("oidc"),
        protection: Some(Authentication), optional: false,
    }
    /// Requires a JSON Web Token.
    Jwt(Arc<JwtAuthentication>) {
        name: "jwt", stage: chain(110, "jwt_authn"), policy_field: Some("jwt"),
        protection: Some(Authentication), optional: false,
    }
    /// Runs a Lua script.
    Lua(Arc<LuaScript>) {
        name: "lua", stage: chain(140, "lua"), policy_field: Some("lua"),
        protection: Some(Extension), optional: false,
    }
    /// Sends the request and response to an external service for processing.
    ExtProc(Arc<ExternalProcessor>) {
        name: "extProc", stage: chain(150, "ext_proc"), policy_field: Some("extProc"),
        protection: Some(Extension), optional: false,
    }
    /// Runs a Wasm module.
    Wasm(Arc<WasmModule>) {
        name: "wasm", stage: chain(160, "wasm"), policy_field: Some("wasm"),
        protection: Some(Extension), optional: false,
    }
    /// Runs a filter of one of Envoy's dynamic modules.
    DynamicModule(Arc<DynamicModuleFilter>) {
        name: "dynamicModule", stage: chain(170, "dynamic_modules"), policy_field: Some("dynamicModule"),
        protection: Some(Extension), optional: false,
    }
    /// Allows or denies the request by rules.
    Authorization(Arc<AuthorizationRules>) {
        name: "authorization", stage: chain(190, "rbac"), policy_field: Some("authorization"),
        protection: Some(Authorization), optional: false,
    }
    /// Limits the size of the request body.
    BodyLimit(BodyLimit) {
        name: "bodyLimit", stage: chain(62, "body_size_limit"), policy_field: None,
        protection: None, optional: false,
    }
    /// Limits the rate of each client's requests, before they are authenticated.
    ClientRateLimit(Arc<ClientRateLimit>) {
        name: "clientRateLimit", stage: chain(64, "client_ratelimit"), policy_field: None,
        protection: Some(RateLimit), optional: false,
    }
    /// Allows or denies the request by the client's address, before it is authenticated.
    AddressFilter(Arc<AuthorizationRules>) {
        name: "addressFilter", stage: chain(66, "address_filter"), policy_field: None,
        protection: Some(Authorization), optional: false,
    }
    /// Asks the service at a URL to authorize the request. It runs after the authorization rules of policies, because
    /// those rules must not trust the headers that this filter sets.
    ForwardAuth(Arc<ForwardAuth>) {
        name: "forwardAuth", stage: chain(290, "forward_auth"), policy_field: None,
        protection: Some(Authentication), optional: false,
    }
    /// Sets request headers to values that depend on the request.
    ProxyHeaders(Arc<ProxyHeaders>) {
        name: "proxyHeaders", stage: chain(300, "proxy_headers"), policy_field: None,
        protection: None, optional: false,
    }
    /// Runs the nginx directives from an Ingress's snippet annotations. It runs after the checks of policies.
    Directives(Arc<Directives>) {
        name: "directives", stage: chain(280, "directives"), policy_field: None,
        protection: Some(Snippet), optional: false,
    }
    /// Replaces some responses with a page from a service, or from an nginx named location (`@name`).
    ErrorPages(Arc<ErrorPages>) {
        name: "errorPages", stage: chain(12, "error_pages"), policy_field: None,
        protection: None, optional: true,
    }
    /// Requires a client certificate for the request's host.
    ClientCertificate(Arc<ClientCertificateCheck>) {
        name: "clientCertificate", stage: chain(61, "client_certificate"), policy_field: None,
        protection: Some(ClientCertificate), optional: false,
    }
    /// Limits each client's concurrent requests.
    ClientConcurrencyLimit(Arc<ClientConcurrencyLimit>) {
        name: "clientConcurrencyLimit", stage: chain(65, "client_concurrency_limit"), policy_field: None,
        protection: Some(RateLimit), optional: false,
    }
    /// Asks a service to choose the endpoint. It appears only on a backend, as the last filter.
    EndpointPicker(EndpointPicker) {
        name: "endpointPicker", stage: router(), policy_field: None,
        protection: None, optional: false,
    }
    /// Converts JSON requests to gRPC calls. At most one per rule, and none on a backend.
    GrpcJsonTranscoder(Arc<GrpcJsonTranscoder>) {
        name: "grpcJsonTranscoder", stage: chain(235, "grpc_json_transcoder"), policy_field: None,
        protection: None, optional: false,
    }
}

impl Filter {
    /// The common prefix of the paths of the policy fields that configure this filter, such as `rateLimit.local`.
    /// `None` if the filter comes from no policy.
    #[must_use]
    pub fn policy_field(&self) -> Option<&'static str> {
        // An `Auth` or `Cors` filter can come from a policy or from the route's own filters. Its contents tell which: an
        // `Auth` has `options` only if it is from a policy, and only a route's own `Cors` uses `Any` or `Matching`.
        match self {
            Filter::Auth(auth) if auth.options.is_none() => None,
            Filter::Cors(cors) if matches!(cors.origins, Origins::Any | Origins::Matching(_)) => None,
            _ => self.kind().policy_field(),
        }
    }

    /// The clusters that the filter itself sends requests to.
    #[must_use]
    pub fn clusters(&self) -> Vec<&ClusterKey> {
        match self {
            Filter::Mirror(mirror) => vec![&mirror.cluster],
            Filter::Auth(auth) => vec![&auth.cluster],
            Filter::GlobalRateLimit(limit) => vec![&limit.cluster],
            Filter::ForwardAuth(auth) => vec![&auth.cluster],
            Filter::EndpointPicker(picker) => vec![&picker.cluster],
            Filter::ErrorPages(pages) => pages.clusters().collect(),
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
            | Filter::BodyLimit(_)
            | Filter::ClientRateLimit(_)
            | Filter::AddressFilter(_)
            | Filter::ProxyHeaders(_)
            | Filter::Directives(_)
            | Filter::ClientCertificate(_)
            | Filter::ClientConcurrencyLimit(_)
            | Filter::ApiKeyAuth(_)
            | Filter::BasicAuth(_)
            | Filter::Lua(_)
            | Filter::Wasm(_)
            | Filter::GrpcJsonTranscoder(_)
            | Filter::DynamicModule(_)
            | Filter::Authorization(_) => Vec::new(),
        }
    }

    /// Whether route matching is repeated after this filter. The filter may set headers, so another rule may match then.
    #[must_use]
    pub fn recomputes_route(&self) -> bool {
        match self {
            Filter::Jwt(jwt) => jwt.recomputes_route(),
            Filter::Auth(auth) => auth.recomputes_route(),
            _ => false,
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
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(is_selected: impl Fn(FilterKind) -> bool) -> String {
        let kinds = FilterKind::VARIANTS.iter().copied().filter(|kind| is_selected(*kind));
        kinds.map(FilterKind::name).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_default_order_is_that_of_envoy_gateway() {
        let order: Vec<_> = FilterOrder::default().kinds().into_iter().map(FilterKind::name).collect();
        assert_eq!(
            order.join(" "),
            "responseOverride errorPages fault cors csrf clientCertificate bodyLimit clientRateLimit \
             clientConcurrencyLimit addressFilter auth apiKeyAuth basicAuth oidc jwt \
             session requestBuffer lua extProc wasm dynamicModule authorization localRateLimit globalRateLimit \
             bandwidthLimit grpcJsonTranscoder credential compression directives forwardAuth proxyHeaders"
        );
    }

    #[test]
    fn security_filters_and_extensions_are_access_controls() {
        assert_eq!(
            names(FilterKind::is_access_control),
            "auth csrf apiKeyAuth basicAuth oidc jwt lua extProc wasm dynamicModule authorization clientRateLimit \
             addressFilter forwardAuth directives clientCertificate clientConcurrencyLimit"
        );
    }

    #[test]
    fn only_filters_that_neither_authorize_nor_modify_requests_are_optional() {
        assert_eq!(
            names(FilterKind::is_optional),
            "compression responseOverride fault session requestBuffer localRateLimit globalRateLimit bandwidthLimit \
             errorPages"
        );
    }
}
