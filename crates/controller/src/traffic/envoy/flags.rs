//! Envoy's response flags as reason codes.
//!
//! Source: Envoy's documentation of `%RESPONSE_FLAGS%`.

use portcullis_model::Reason;

/// The flags that say why a request ended, whatever its status: a gRPC call fails with 200. The first that is set counts.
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
        self.0.split(',').any(|one| one == flag)
    }

    pub(super) fn reason(self, is_5xx: bool) -> Option<Reason> {
        let of_5xx = if is_5xx { REASONS_OF_5XX.as_slice() } else { &[] };
        REASONS.iter().chain(of_5xx).find(|(flag, _)| self.has(flag)).map(|(_, reason)| *reason)
    }

    pub(super) fn is_from_authorizer(self) -> bool {
        self.has("UAEX")
    }

    pub(super) fn precedes_backend(self) -> bool {
        BEFORE_BACKEND.iter().any(|flag| self.has(flag))
    }
}
