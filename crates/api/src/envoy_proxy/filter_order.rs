//! Changes to the order of HTTP filters.

use crate::{
    cel::envoy_proxies as rules,
    schema::{object, open_enum},
};

object! {
    /// A filter and its new position.
    #[derive(Eq)]
    pub struct FilterPosition {
        /// The filter.
        pub name: FilterName,
        /// The filter that `name` comes right before.
        pub before: Option<FilterName>,
        /// The filter that `name` comes right after.
        pub after: Option<FilterName>,
    }
    rules rules::FILTER_POSITION
}

open_enum! {
    /// HTTP filters of Envoy, by Envoy's names.
    pub enum FilterName {
        /// Replaces responses.
        CustomResponse = "envoy.filters.http.custom_response",
        /// Responds to health checks.
        HealthCheck = "envoy.filters.http.health_check",
        /// Injects faults.
        Fault = "envoy.filters.http.fault",
        /// Cross-origin requests.
        Cors = "envoy.filters.http.cors",
        /// Cross-site request forgery protection.
        Csrf = "envoy.filters.http.csrf",
        /// Changes headers.
        HeaderMutation = "envoy.filters.http.header_mutation",
        /// External authorization.
        ExtAuthz = "envoy.filters.http.ext_authz",
        /// Authentication by API key.
        ApiKeyAuth = "envoy.filters.http.api_key_auth",
        /// Authentication by password.
        BasicAuth = "envoy.filters.http.basic_auth",
        /// OAuth 2 and OpenID Connect.
        Oauth2 = "envoy.filters.http.oauth2",
        /// Authentication by JSON Web Token.
        JwtAuthn = "envoy.filters.http.jwt_authn",
        /// Session persistence.
        StatefulSession = "envoy.filters.http.stateful_session",
        /// Buffers whole requests.
        Buffer = "envoy.filters.http.buffer",
        /// Scripts.
        Lua = "envoy.filters.http.lua",
        /// External processing.
        ExtProc = "envoy.filters.http.ext_proc",
        /// WebAssembly.
        Wasm = "envoy.filters.http.wasm",
        /// Dynamic modules.
        DynamicModules = "envoy.filters.http.dynamic_modules",
        /// GeoIP lookup.
        GeoIp = "envoy.filters.http.geoip",
        /// Authorization.
        Rbac = "envoy.filters.http.rbac",
        /// Local rate limiting.
        LocalRateLimit = "envoy.filters.http.local_ratelimit",
        /// Global rate limiting.
        RateLimit = "envoy.filters.http.ratelimit",
        /// Bandwidth limiting.
        BandwidthLimit = "envoy.filters.http.bandwidth_limit",
        /// gRPC from browsers.
        GrpcWeb = "envoy.filters.http.grpc_web",
        /// Translates JSON requests to gRPC.
        GrpcJsonTranscoder = "envoy.filters.http.grpc_json_transcoder",
        /// gRPC metrics.
        GrpcStats = "envoy.filters.http.grpc_stats",
        /// Adds credentials to requests.
        CredentialInjector = "envoy.filters.http.credential_injector",
        /// Compresses responses.
        Compressor = "envoy.filters.http.compressor",
        /// Resolves the backend from the request's host.
        DynamicForwardProxy = "envoy.filters.http.dynamic_forward_proxy",
        /// Remembers which backends advertise HTTP/3.
        AlternateProtocolsCache = "envoy.filters.http.alternate_protocols_cache",
    }
}
