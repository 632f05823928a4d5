//! Translates Envoy's response flags, such as `UF` for a failed connection, to our own reason codes for why a request failed.
//!
//! Source: Envoy's documentation of `%RESPONSE_FLAGS%`.

use portcullis_model::Reason;

/// The flags that mean that a request failed, each with our reason. The HTTP status is not looked at, because a failed gRPC call has the status 200. If several
/// flags are set, the first in this list counts.
const REASONS: [(&str, Reason); 15] = [
    ("RL", Reason::RateLimited),
    ("UO", Reason::UpstreamOverflow),
    ("OM", Reason::Overloaded),
    ("UT", Reason::RequestTimeout),
    ("UMSDR", Reason::RequestTimeout),
    ("DT", Reason::RequestTimeout),
    ("SI", Reason::Idle),
    ("UH", Reason::NoEndpoint),
    ("NC", Reason::BackendInvalid),
    ("DF", Reason::ResolveFailed),
    ("UF", Reason::ConnectFailed),
    ("UPE", Reason::UpstreamProtocol),
    ("UC", Reason::UpstreamReset),
    ("UR", Reason::UpstreamReset),
    ("LR", Reason::UpstreamReset),
];

/// The flags that mean a failure only with a 5xx status.
const REASONS_OF_5XX: [(&str, Reason); 3] =
    [("UAEX", Reason::AuthFailed), ("FI", Reason::FaultAbort), ("RLSE", Reason::RateLimitFailed)];

/// The flags of filters that respond before a backend is chosen.
const BEFORE_BACKEND: [&str; 5] = ["RL", "RLSE", "UAEX", "FI", "OM"];

/// The flags of a response, separated by commas.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseFlags<'t>(pub(super) &'t str);

impl ResponseFlags<'_> {
    fn has(self, flag: &str) -> bool {
        self.0.split(',').any(|set_flag| set_flag == flag)
    }

    /// Whether no flag is set, which Envoy writes as a dash.
    pub(super) fn is_empty(self) -> bool {
        self.0 == "-"
    }

    /// Why the request ended, if a flag says that it failed.
    pub(super) fn reason(self, is_5xx: bool) -> Option<Reason> {
        let reasons_for_5xx = if is_5xx { REASONS_OF_5XX.as_slice() } else { &[] };
        REASONS.iter().chain(reasons_for_5xx).find(|(flag, _)| self.has(flag)).map(|(_, reason)| *reason)
    }

    /// Whether external authorization has ended the request.
    pub(super) fn is_from_authorizer(self) -> bool {
        self.has("UAEX")
    }

    /// Whether the request ended before a backend was chosen.
    pub(super) fn precedes_backend(self) -> bool {
        BEFORE_BACKEND.iter().any(|flag| self.has(flag))
    }
}
