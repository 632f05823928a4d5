//! Reason codes: why a request, connection or flow ended. Access logs, metrics and the debug header report them.

/// Defines the enum `Reason` from a list of variants with their codes, so that `ALL` and `as_str` cannot miss one.
macro_rules! reasons {
    ($($(#[doc = $doc:literal])* $variant:ident = $code:literal,)*) => {
        /// A reason code. Its text is stable, because users' alerts depend on it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[repr(u8)]
        pub enum Reason {
            $($(#[doc = $doc])* $variant,)*
        }

        impl Reason {
            /// Every reason.
            pub const ALL: &'static [Reason] = &[$(Reason::$variant,)*];

            /// The code.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Reason::$variant => $code,)*
                }
            }
        }
    };
}

// Each entry is `Variant = "code as reported"`.
reasons! {
    /// The backend responded.
    Ok = "ok",
    /// The rule responded with a redirect.
    Redirect = "redirect",
    /// The CORS filter responded to a preflight request.
    Preflight = "cors_preflight",
    /// The authorization service denied the request.
    AuthDenied = "auth_denied",
    /// The authorization service gave no valid response.
    AuthFailed = "auth_failed",
    /// An authorization rule, or the default action, denied the request or connection.
    AccessDenied = "access_denied",
    /// A GeoIP database that an authorization rule needs cannot be read (500).
    GeoIpFailed = "geoip_failed",
    /// The request has no OIDC session. It is redirected to the provider, or gets 401 if `denyRedirect` matches.
    OidcLoginRequired = "oidc_login_required",
    /// An OIDC login succeeded, and the browser is redirected to the URL that it first requested.
    OidcLogin = "oidc_login",
    /// An OIDC session was ended.
    OidcLogout = "oidc_logout",
    /// The OIDC callback reports an error, or does not belong to a current login of this browser (401).
    OidcBadCallback = "oidc_bad_callback",
    /// The OIDC provider is unreachable or refused to issue tokens (401).
    OidcProviderFailed = "oidc_provider_failed",
    /// The OIDC provider's tokens are unusable, or not for this client and login (401).
    OidcInvalidToken = "oidc_invalid_token",
    /// No listener of the port matches the host.
    NoListener = "no_listener",
    /// The listener has no rule for the request.
    NoRule = "no_rule",
    /// The connection's certificate belongs to another listener than the host's (421).
    Misdirected = "misdirected",
    /// A backend may read the path as that of a rule with a protection that the matched rule lacks (400).
    AmbiguousPath = "ambiguous_path",
    /// The rule is invalid.
    RuleInvalid = "rule_invalid",
    /// A filter of the rule or of its listener cannot run, or has an unusable reference.
    FilterUnresolved = "filter_unresolved",
    /// The route that a filter had recomputed is on another listener, or changed a second time.
    RouteRecomputation = "route_recomputation",
    /// The selected backend does not exist, is not permitted, or has no supported protocol.
    BackendInvalid = "backend_invalid",
    /// The selected backend has a protection that cannot be enforced.
    BackendGuarded = "backend_guarded",
    /// The rule names no backend.
    NoBackends = "no_backends",
    /// All weights are zero.
    ZeroWeight = "zero_weight",
    /// The backend has no usable endpoint.
    NoEndpoint = "no_endpoint",
    /// The endpoint's address is not allowed, for example because it is the proxy's own admin address.
    EndpointForbidden = "endpoint_forbidden",
    /// The endpoint's name does not resolve.
    ResolveFailed = "resolve_failed",
    /// The endpoint refused the connection.
    ConnectRefused = "connect_refused",
    /// Connecting to the endpoint timed out.
    ConnectTimeout = "connect_timeout",
    /// The endpoint stopped reading the request and did not respond in time.
    SendTimeout = "send_timeout",
    /// The endpoint could not be reached.
    ConnectFailed = "connect_failed",
    /// The TLS handshake with the endpoint failed.
    UpstreamTls = "upstream_tls",
    /// The endpoint's certificate is not trusted, or not that of the backend.
    UpstreamCertificate = "upstream_certificate",
    /// Too many requests are pending for the backend.
    UpstreamOverflow = "upstream_overflow",
    /// The endpoint refused the stream without processing it, and a retry was not possible or was refused too.
    UpstreamRefused = "upstream_refused",
    /// The endpoint closed the connection before or during its response.
    UpstreamReset = "upstream_reset",
    /// The endpoint's response violates HTTP.
    UpstreamProtocol = "upstream_protocol",
    /// The rule's `timeouts.request` expired.
    RequestTimeout = "request_timeout",
    /// The rule's `timeouts.backendRequest` expired.
    BackendTimeout = "backend_timeout",
    /// The client's request violates HTTP.
    BadRequest = "bad_request",
    /// The request's head exceeds a limit.
    HeadTooLarge = "head_too_large",
    /// The request's body exceeds a limit.
    BodyTooLarge = "body_too_large",
    /// The response headers exceed the client's limit.
    AnswerTooLarge = "answer_too_large",
    /// The client did not send its head or body in time.
    ClientTimeout = "client_timeout",
    /// The connection or flow was idle for too long.
    Idle = "idle",
    /// A configuration change routes the flow elsewhere.
    Rerouted = "rerouted",
    /// The port has reached its limit of UDP flows.
    FlowLimit = "flow_limit",
    /// The client closed the connection or reset the stream.
    ClientClosed = "client_closed",
    /// An unsupported method, upgrade or expectation.
    Unsupported = "unsupported",
    /// The port has reached its connection limit.
    ConnectionLimit = "connection_limit",
    /// The system has no file descriptor or memory left.
    OutOfDescriptors = "out_of_descriptors",
    /// The client's PROXY header is missing or malformed.
    ProxyHeader = "proxy_header",
    /// The port expects PROXY headers, and the client is not a trusted proxy.
    UntrustedProxy = "untrusted_proxy",
    /// No listener matches the SNI of the TLS handshake.
    UnknownServerName = "unknown_server_name",
    /// The listener has no usable certificate.
    NoCertificate = "no_certificate",
    /// A CA validated a TLS-ALPN-01 challenge, which ends with the handshake.
    AcmeChallenge = "acme_challenge",
    /// The TLS handshake failed.
    TlsHandshake = "tls_handshake",
    /// The client presented no certificate that the listener trusts.
    ClientCertificate = "client_certificate",
    /// Too many streams of the HTTP/2 or 3 connection were reset.
    StreamResets = "stream_resets",
    /// The client violated HTTP/2 or flooded the connection.
    Http2Protocol = "http2_protocol",
    /// The client violated HTTP/3 or flooded the connection.
    Http3Protocol = "http3_protocol",
    /// The proxy shut down before the exchange ended.
    Shutdown = "shutdown",
    /// An internal error.
    Internal = "internal",
    /// The rule responded with a direct response.
    DirectResponse = "direct_response",
    /// The listener responded to a request for its health check path.
    HealthCheck = "health_check",
    /// A Lua script responded.
    LuaResponse = "lua_response",
    /// A Lua script raised an error or exceeded a limit (500).
    LuaFailed = "lua_failed",
    /// Fault injection aborted the request.
    FaultAbort = "fault_abort",
    /// A rate limit was exceeded (429).
    RateLimited = "rate_limited",
    /// The rate limit service failed, and the policy fails closed.
    RateLimitFailed = "rate_limit_failed",
    /// Admission control rejected the request, because too many others failed.
    AdmissionRejected = "admission_rejected",
    /// The retry budget or the circuit breaker allowed no retry.
    RetryLimit = "retry_limit",
    /// The header that must hold the client's address does not (403).
    ClientIpUnknown = "client_ip_unknown",
    /// The request or connection reached its maximum duration.
    MaxDuration = "max_duration",
    /// An external processor responded in place of the backend.
    ExtProcResponse = "ext_proc_response",
    /// An external processor could not be reached, failed, or sent an invalid message.
    ExtProcFailed = "ext_proc_failed",
    /// An external processor did not respond to a message in time (504).
    ExtProcTimeout = "ext_proc_timeout",
    /// The request has no JSON Web Token (401).
    JwtMissing = "jwt_missing",
    /// The request's JSON Web Token is not valid (401), or is for another audience (403).
    JwtInvalid = "jwt_invalid",
    /// The keys of the token's provider have not been fetched (401).
    JwksUnavailable = "jwks_unavailable",
    /// A mutating request comes from an origin that is not allowed (403).
    CsrfDenied = "csrf_denied",
    /// The request has no valid API key (401).
    ApiKeyDenied = "api_key_denied",
    /// The request has no valid user name and password (401).
    BasicAuthDenied = "basic_auth_denied",
    /// Too many passwords are waiting to be verified (503).
    BasicAuthOverflow = "basic_auth_overflow",
    /// The namespace's share of the memory for buffered bodies is used up (503).
    BufferOverflow = "buffer_overflow",
    /// The namespace's share of the memory for Lua scripts has no room for another one (503).
    LuaOverflow = "lua_overflow",
    /// A Lua script is suspended, because it kept exceeding a limit (503).
    LuaSuspended = "lua_suspended",
    /// Regular expressions or token verification took too long for this request (400), or for its response (500).
    CpuLimit = "cpu_limit",
    /// The proxy is short of memory or file descriptors, and the route or client is among the heaviest users (503).
    Overloaded = "overloaded",
    /// The endpoint reset a gRPC call whose `grpc-timeout` had expired.
    DeadlineExceeded = "deadline_exceeded",
    /// The backend of an Ingress responded with `X-Accel-Redirect`, which is not followed (502).
    AccelRedirect = "accel_redirect",
    /// An endpoint picker responded in place of the backend.
    PickerResponse = "picker_response",
    /// An endpoint picker could not be reached, failed, or sent an invalid message (503).
    PickerFailed = "picker_failed",
    /// An endpoint picker did not respond in time (504).
    PickerTimeout = "picker_timeout",
    /// An endpoint picker listed no usable endpoint of its pool (503).
    PickerNoEndpoint = "picker_no_endpoint",
}

impl From<crate::FailureReason> for Reason {
    fn from(reason: crate::FailureReason) -> Reason {
        use crate::FailureReason;
        match reason {
            FailureReason::RuleInvalid => Reason::RuleInvalid,
            FailureReason::FilterUnresolved => Reason::FilterUnresolved,
            FailureReason::BackendInvalid => Reason::BackendInvalid,
            FailureReason::BackendGuarded => Reason::BackendGuarded,
            FailureReason::NoBackends => Reason::NoBackends,
            FailureReason::ZeroWeight => Reason::ZeroWeight,
            FailureReason::NoRule => Reason::NoRule,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_distinct_snake_case() {
        let mut seen = std::collections::BTreeSet::new();
        for (index, reason) in Reason::ALL.iter().enumerate() {
            assert_eq!(*reason as usize, index);
            assert!(
                reason.as_str().bytes().all(|b| b.is_ascii_lowercase() || b == b'_' || b.is_ascii_digit())
            );
            assert!(seen.insert(reason.as_str()));
        }
    }
}
