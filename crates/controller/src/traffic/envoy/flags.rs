//! Envoy's response flags as reason codes.
//!
//! Source: Envoy's documentation of `%RESPONSE_FLAGS%`.

/// Why Envoy itself ended a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// It responded with 5xx, or cut the response short.
    Failure(&'static str),
    /// One of its limits refused the request.
    Refusal(&'static str),
}

/// The code of a 5xx response by Envoy whose flags do not say more.
pub(super) const LOCAL_REPLY: &str = "local_reply";

/// The code of a request that an authorization service did not decide.
pub(super) const AUTH_FAILED: &str = "auth_failed";

/// The code of a 429 response for an InferencePool. No flag says whether its picker or a model server sent it.
pub(super) const POOL_OVERLOADED: &str = "pool_overloaded";

/// The flags that say why a request ended, whatever its status: a gRPC call fails with 200. The first that is set counts.
const REASONS: [(&str, Reason); 15] = [
    ("RL", Reason::Refusal("rate_limited")),
    ("UO", Reason::Refusal("upstream_overflow")),
    ("OM", Reason::Refusal("overloaded")),
    ("UT", Reason::Failure("request_timeout")),
    ("UMSDR", Reason::Failure("request_timeout")),
    ("DT", Reason::Failure("request_timeout")),
    ("SI", Reason::Failure("idle")),
    ("UH", Reason::Failure("no_endpoint")),
    ("NC", Reason::Failure("backend_invalid")),
    ("DF", Reason::Failure("resolve_failed")),
    ("UF", Reason::Failure("connect_failed")),
    ("UPE", Reason::Failure("upstream_protocol")),
    ("UC", Reason::Failure("upstream_reset")),
    ("UR", Reason::Failure("upstream_reset")),
    ("LR", Reason::Failure("upstream_reset")),
];

/// The flags that mean a failure only with a 5xx status.
const REASONS_OF_5XX: [(&str, Reason); 3] = [
    ("UAEX", Reason::Failure(AUTH_FAILED)),
    ("FI", Reason::Failure("fault_abort")),
    ("RLSE", Reason::Failure(LOCAL_REPLY)),
];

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

    pub(super) fn precedes_backend(self) -> bool {
        BEFORE_BACKEND.iter().any(|flag| self.has(flag))
    }
}
