//! Retry policies.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::serial::is_default;

/// Which requests are retried, and how often.
///
/// Source: HTTPRouteRetry, GEP-1731. Connection failures and requests that a backend refuses to process are always
/// retried, unless [`RetryOptions::triggers`] is set.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Retry {
    /// The response statuses to retry, 400 to 599, for any method.
    pub codes: Vec<u16>,
    /// The maximum number of retries after the first attempt.
    pub attempts: u32,
    /// The base interval of the exponential backoff.
    #[serde(with = "crate::serial::time")]
    pub backoff: Duration,
    /// Additional settings from a policy.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: RetryOptions,
}

/// Retry settings that an HTTPRoute's `retry` lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RetryOptions {
    /// The failures that are retried, besides the statuses in `codes`. With `None`, connection failures and refused
    /// requests are retried.
    pub triggers: Option<Vec<RetryTrigger>>,
    /// The maximum backoff. `None` means ten times the base interval.
    #[serde(with = "crate::serial::time::optional")]
    pub max_backoff: Option<Duration>,
    /// After this many attempts, a request moves on to the fallback backends. With zero, the number of attempts plays no
    /// part: fallbacks are used only when too few of the primary endpoints are healthy.
    pub attempts_per_priority: u32,
    /// Additional retries, for requests that an endpoint has received and may already have processed.
    #[serde(skip_serializing_if = "is_default")]
    pub resend: Option<ResendPolicy>,
    /// What [`Timeouts::backend_request`](crate::Timeouts::backend_request) measures. If `true`, it runs from the end of
    /// the request until the response head arrives, as Envoy's per-try timeout does. Otherwise it covers the whole
    /// attempt. An older proxy does not know this field, and always times the whole attempt.
    #[serde(skip_serializing_if = "is_default")]
    pub times_only_response_head: bool,
}

/// When a request is retried although an endpoint has received it.
///
/// Source: nginx's `proxy_next_upstream`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ResendPolicy {
    /// Whether to retry if the endpoint closes the connection, or resets the stream, without a response.
    pub after_reset: bool,
    /// Whether to retry if a timeout of [`IngressProxying`](crate::IngressProxying) expires before the response.
    pub after_timeout: bool,
    /// The response statuses that are retried.
    pub codes: Vec<u16>,
    /// Whether these retries apply to every method, and not only to the idempotent ones (RFC 9110 §9.2.2).
    pub any_method: bool,
}

/// A kind of failure that is retried.
///
/// Source: Envoy's `x-envoy-retry-on` and `x-envoy-retry-grpc-on`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum RetryTrigger {
    /// Any 5xx status, or no response.
    ServerError,
    /// 502, 503 or 504, or no response.
    GatewayError,
    /// No response: a disconnect, a reset or a timeout.
    Reset,
    /// A disconnect, a reset or a timeout, but only before the request was sent.
    ResetBeforeRequest,
    /// The connection could not be established.
    ConnectFailure,
    /// 409.
    Conflict,
    /// The endpoint refused the stream.
    RefusedStream,
    /// This gRPC status in the response head: `CANCELLED` (1), `DEADLINE_EXCEEDED` (4), `RESOURCE_EXHAUSTED` (8),
    /// `INTERNAL` (13) or `UNAVAILABLE` (14).
    GrpcStatus(u8),
}

impl Retry {
    /// The default base interval: longer than most reconnections take, and short enough to go unnoticed.
    pub const DEFAULT_BACKOFF: Duration = Duration::from_millis(25);
    /// The most retries of one request. With the default backoff they take 25 s.
    pub const MAX_ATTEMPTS: u32 = 100;
    /// The maximum backoff, as a multiple of the base interval.
    const MAX_BACKOFF_FACTOR: u32 = 10;

    /// The backoff before a retry, where `retry_index` counts from 0. `random` adds up to 50 % of jitter, so that
    /// requests that failed together are not retried together. The result never exceeds the maximum backoff, even with
    /// jitter.
    #[must_use]
    pub fn pause(&self, retry_index: u32, random: u64) -> Duration {
        let max_backoff =
            self.options.max_backoff.unwrap_or(self.backoff.saturating_mul(Retry::MAX_BACKOFF_FACTOR));
        let exponential = self.backoff.saturating_mul(2u32.saturating_pow(retry_index)).min(max_backoff);

        // From 0 to 500 thousandths, inclusive.
        let jitter_thousandths = u32::try_from(random % 501).unwrap_or(0);
        let jitter = exponential / 1000 * jitter_thousandths;
        exponential.saturating_add(jitter).min(max_backoff)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pauses(backoff: u64, random: u64) -> Vec<u128> {
        let retry = Retry {
            codes: vec![],
            attempts: 9,
            backoff: Duration::from_millis(backoff),
            options: RetryOptions::default(),
        };
        (0..6).map(|number| retry.pause(number, random).as_millis()).collect()
    }

    /// HTTPRouteRetry.backoff: the base interval of an exponential strategy, with jitter and a maximum.
    #[test]
    fn the_backoff_doubles_up_to_ten_times_the_base() {
        assert_eq!(pauses(1000, 0), [1000, 2000, 4000, 8000, 10_000, 10_000]);
        assert_eq!(pauses(1000, 500), [1500, 3000, 6000, 10_000, 10_000, 10_000]);
        assert_eq!(pauses(0, 500), [0; 6]);
        let retry =
            Retry { codes: vec![], attempts: 9, backoff: Duration::MAX, options: RetryOptions::default() };
        assert_eq!(retry.pause(u32::MAX, 3), Duration::MAX);
    }
}
