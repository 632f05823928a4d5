//! Every way in which a connection, a request or a call to a service can end, and the class of each such outcome.
//!
//! Metrics, the dashboard's list of problems and the alerts all use the class to tell a failure from normal traffic.
//! So every outcome needs a class: a new [`Reason`] does not compile until the module `table` has a row for it.

mod table;

use portcullis_model::{FilterKind, Reason};

/// What an outcome says about the health of a route or a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutcomeClass {
    /// The connection, request or call was served as configured.
    Served,
    /// The client left, or had nothing more to send.
    Abandoned,
    /// The client was denied, or sent something invalid. Scanners cause this all day.
    Rejected,
    /// Nothing is configured for what the client asked for.
    Unmatched,
    /// A limit of the proxy refused the connection or request.
    Refused,
    /// The proxy, its configuration, a backend or a service caused a failure.
    Failed,
    /// A filter's service, such as an authorization service, failed, and the filter let the request pass unchecked.
    /// This is called *failing open*.
    Unchecked,
}

impl OutcomeClass {
    /// The value of the `class` label.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Served => "served",
            Self::Abandoned => "abandoned",
            Self::Rejected => "rejected",
            Self::Unmatched => "unmatched",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Unchecked => "unchecked",
        }
    }
}

macro_rules! outcomes {
    ($($(#[doc = $doc:literal])* $variant:ident = $code:literal,)*) => {
        /// How a connection, a request or a call ended.
        ///
        /// Most outcomes are just the reason code that the access log shows. The other variants are finer distinctions
        /// that exist only in the counts. Logs and the tap (the live view of requests) show a broader reason for them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Outcome {
            /// The outcome is what the reason code says.
            Reason(Reason),
            $($(#[doc = $doc])* $variant,)*
        }

        impl Outcome {
            /// Every outcome.
            pub fn all() -> impl Iterator<Item = Outcome> {
                Reason::ALL.iter().copied().map(Outcome::Reason).chain([$(Outcome::$variant,)*])
            }

            /// The outcome's code, which is stable across releases.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    Outcome::Reason(reason) => reason.as_str(),
                    $(Outcome::$variant => $code,)*
                }
            }
        }
    };
}

outcomes! {
    /// The client ended the handshake with an alert about the listener's certificate.
    CertificateRejected = "certificate_rejected",
    /// The client presented a certificate, and the listener did not accept that certificate.
    ClientCertificateInvalid = "client_certificate_invalid",
    /// An authorization service responded with a 4xx status that is no usual denial, such as 404.
    AuthUnexpectedStatus = "auth_unexpected_status",
    /// The backend responded with 400.
    BackendBadRequest = "backend_bad_request",
    /// The backend responded with 404.
    BackendNotFound = "backend_not_found",
    /// The backend redirected a GET to its own URL, without setting a cookie.
    RedirectLoop = "redirect_loop",
    /// A PROXY header arrived on a port that expects none.
    UnexpectedProxyHeader = "unexpected_proxy_header",
    /// A request for an IP address matched no rule.
    BareAddress = "bare_address",
    /// The client or a timeout gave up on a response that the backend had stopped sending.
    BodyStalled = "body_stalled",
    /// An authorization service failed open.
    AuthSkipped = "auth_skipped",
    /// An external processor failed open.
    ExtProcSkipped = "ext_proc_skipped",
    /// An endpoint picker failed open.
    PickerSkipped = "picker_skipped",
    /// A rate limit service failed open.
    RateLimitSkipped = "rate_limit_skipped",
    /// The backend ended a gRPC call with UNKNOWN.
    GrpcUnknown = "grpc_unknown",
    /// The backend ended a gRPC call with DEADLINE_EXCEEDED.
    GrpcDeadlineExceeded = "grpc_deadline_exceeded",
    /// The backend ended a gRPC call with UNIMPLEMENTED.
    GrpcUnimplemented = "grpc_unimplemented",
    /// The backend ended a gRPC call with INTERNAL.
    GrpcInternal = "grpc_internal",
    /// The backend ended a gRPC call with UNAVAILABLE.
    GrpcUnavailable = "grpc_unavailable",
    /// The backend ended a gRPC call with DATA_LOSS.
    GrpcDataLoss = "grpc_data_loss",
    /// The backend ended a gRPC call with UNAUTHENTICATED or PERMISSION_DENIED.
    GrpcDenied = "grpc_denied",
    /// Envoy responded with a 5xx status, and its flags do not say why.
    LocalReply = "local_reply",
    /// Envoy responded with 429 for an InferencePool. No flag says whether its picker or a model server sent it.
    PoolOverloaded = "pool_overloaded",
}

impl From<Reason> for Outcome {
    fn from(reason: Reason) -> Outcome {
        Outcome::Reason(reason)
    }
}

impl Outcome {
    /// The outcome with this code. `None` for an unknown code, such as one of a later release.
    #[must_use]
    pub fn from_code(code: &str) -> Option<Outcome> {
        Outcome::all().find(|outcome| outcome.as_str() == code)
    }

    /// The outcome of a gRPC call with this status. `None` for the statuses that are an application's ordinary results,
    /// such as NOT_FOUND.
    ///
    /// Source: OpenTelemetry's semantic conventions for gRPC list the statuses that are errors of a server.
    #[must_use]
    pub fn of_grpc_status(status: u8) -> Option<Outcome> {
        match status {
            // 2 is UNKNOWN. gRPC defines no status above 16, so those count as unknown too.
            2 | 17.. => Some(Outcome::GrpcUnknown),
            4 => Some(Outcome::GrpcDeadlineExceeded),
            // 7 is PERMISSION_DENIED, and 16 is UNAUTHENTICATED.
            7 | 16 => Some(Outcome::GrpcDenied),
            12 => Some(Outcome::GrpcUnimplemented),
            13 => Some(Outcome::GrpcInternal),
            14 => Some(Outcome::GrpcUnavailable),
            15 => Some(Outcome::GrpcDataLoss),
            _ => None,
        }
    }

    /// The outcome of a request to which the backend has responded with this status.
    #[doc(hidden)]
    #[must_use]
    pub const fn of_backend_status(status: u16) -> Outcome {
        match status {
            400 => Outcome::BackendBadRequest,
            404 => Outcome::BackendNotFound,
            _ => Outcome::Reason(Reason::Ok),
        }
    }

    /// The outcome of a request that an authorization service has ended with this status.
    #[doc(hidden)]
    #[must_use]
    pub const fn of_auth_denial(status: u16) -> Outcome {
        match status {
            // The usual ways to deny a request.
            401 | 403 | 407 | 429 => Outcome::Reason(Reason::AuthDenied),
            // Another 4xx, such as 404, suggests that the service is called wrongly, and has not judged the request.
            400..500 => Outcome::AuthUnexpectedStatus,
            // For example, a redirect to a login page.
            _ => Outcome::Reason(Reason::AuthDenied),
        }
    }

    /// The outcome of the call of a filter that has failed open. `None` for the kinds of filter that never fail open in
    /// the native proxy.
    #[must_use]
    pub fn of_skipped(filter: FilterKind) -> Option<Outcome> {
        use FilterKind::*;
        match filter {
            Auth => Some(Outcome::AuthSkipped),
            ExtProc => Some(Outcome::ExtProcSkipped),
            EndpointPicker => Some(Outcome::PickerSkipped),
            GlobalRateLimit => Some(Outcome::RateLimitSkipped),
            RequestHeaders
            | ResponseHeaders
            | Rewrite
            | DynamicRewrite
            | Cors
            | Compression
            | ResponseOverride
            | Fault
            | Session
            | RequestBuffer
            | LocalRateLimit
            | BandwidthLimit
            | Credential
            | Csrf
            | ApiKeyAuth
            | BasicAuth
            | Lua
            | Wasm
            | DynamicModule
            | Authorization
            | BodyLimit
            | ClientRateLimit
            | AddressFilter
            | ProxyHeaders
            | Directives
            | ClientCertificate
            | ClientConcurrencyLimit
            | GrpcJsonTranscoder
            | Mirror
            | Oidc
            | Jwt
            | ForwardAuth
            | ErrorPages => None,
        }
    }

    /// What the outcome says about the health of a route or a port.
    #[must_use]
    pub const fn class(self) -> OutcomeClass {
        table::row(self).class
    }

    /// Whether a route or listener must be taken to be out of service if all its requests end with this outcome.
    ///
    /// In general that is true of the classes `Failed` and `Refused`. It is not true of what a healthy route may send
    /// to all its current clients: a challenge to log in, a denial by an allow list, or the rejection of a scanner.
    #[doc(hidden)]
    #[must_use]
    pub const fn can_be_outage(self) -> bool {
        use Reason::{BodyTooLarge, ClientIpUnknown, CsrfDenied, JwtInvalid, OidcBadCallback, RateLimited};
        match self {
            // These are `Refused`, but by a limit that single clients run into, while the route works for others.
            Outcome::Reason(RateLimited | BodyTooLarge) => false,
            // These are `Rejected`. But if every client gets one of them, the configuration is the likely cause.
            Outcome::Reason(JwtInvalid | OidcBadCallback | CsrfDenied | ClientIpUnknown)
            | Outcome::ClientCertificateInvalid
            | Outcome::AuthUnexpectedStatus
            | Outcome::BackendBadRequest => true,
            _ => matches!(self.class(), OutcomeClass::Failed | OutcomeClass::Refused),
        }
    }

    /// What to check if the outcome is frequent, worded as the hint of a diagnostic.
    #[must_use]
    pub const fn advice(self) -> &'static str {
        table::row(self).advice
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_names_one_outcome() {
        for outcome in Outcome::all() {
            assert_eq!(Outcome::from_code(outcome.as_str()), Some(outcome));
        }
    }
}
