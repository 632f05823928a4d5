//! The timeouts of a route.

use std::time::Duration;

use portcullis_model::{Listener, PathMatch, Rule};

use crate::settings::STREAM_IDLE_TIMEOUT;

/// The time that retries need beyond their timeouts, for connecting and for the backoff between attempts.
const RETRY_MARGIN: Duration = Duration::from_secs(30);
/// How much longer a route's idle timeout is than the rule's request timeout. The request timeout must expire first, so
/// that the client gets its 504.
const IDLE_MARGIN: Duration = Duration::from_secs(60);
/// The longest timeout. Envoy rejects a duration whose nanoseconds overflow.
const MAX_TIMEOUT: Duration = Duration::from_secs(u32::MAX as u64);

/// The time for the whole response. Zero means no timeout; Envoy's default would be 15 s.
///
/// `backendRequest` becomes Envoy's per-try timeout, which ends when the response headers arrive, and so does not cover the
/// body. If the rule has no retries, there is only one attempt, and `backendRequest` can be enforced here too.
pub(super) fn response(rule: &Rule) -> Duration {
    let single_attempt_timeout = if rule.retry.is_none() { rule.timeouts.backend_request } else { None };
    match (rule.timeouts.request, single_attempt_timeout) {
        (Some(request), Some(attempt)) => request.min(attempt),
        (Some(timeout), None) | (None, Some(timeout)) => timeout,
        (None, None) => Duration::ZERO,
    }
}

/// How long a stream may be silent. Zero means no timeout, and `None` that the connection manager's timeout applies.
pub(super) fn idle(rule: &Rule, path: &PathMatch, listener: &Listener) -> Option<Duration> {
    // A policy's idle timeout takes precedence. The rule's `timeouts` do not raise it; only the retries of an Ingress do. The
    // listener's value is repeated on the route, because the connection manager may be shared with other listeners and have
    // their value.
    let rule_setting = rule.options.as_ref().and_then(|options| options.stream_idle_timeout);
    if let Some(configured) = rule_setting.or(listener.client.timeouts.stream_idle) {
        return Some(configured.max(time_for_all_attempts(rule).unwrap_or_default()));
    }

    // gRPC streams may be silent for long, and a GRPCRoute has no timeout fields with which to allow that. So the idle
    // timeout is off, and keepalive pings detect dead peers instead.
    if matches!(path, PathMatch::Call(_)) {
        return Some(Duration::ZERO);
    }

    // The default idle timeout must not cut a longer timeout of the rule short.
    let longest = rule.timeouts.request.max(rule.timeouts.backend_request)?;
    (longest >= STREAM_IDLE_TIMEOUT).then(|| longest.saturating_add(IDLE_MARGIN))
}

/// Like [`idle`], for a backend with an endpoint picker. Envoy starts the [`response`] timeout only when the picker has
/// replied, so that timeout does not limit the wait for the picker. The idle timeout is therefore capped at the rule's
/// request timeout.
pub(super) fn idle_with_picker(rule: &Rule, path: &PathMatch, listener: &Listener) -> Option<Duration> {
    let idle = idle(rule, path, listener);
    let shortest_limit =
        [idle, rule.timeouts.request].into_iter().flatten().filter(|limit| !limit.is_zero()).min();
    shortest_limit.or(idle)
}

/// How long all attempts of an Ingress's request may wait for a response. A retry does not restart the stream's idle
/// timeout, so the idle timeout must be at least this long. `None` if timeouts are not retried, or the rule is not an
/// Ingress's.
fn time_for_all_attempts(rule: &Rule) -> Option<Duration> {
    let retry = rule.retry.as_ref()?;
    if !retry.options.resend.as_ref()?.after_timeout {
        return None;
    }

    // `attempts` counts only the retries.
    let waiting = rule.proxying()?.read_timeout.saturating_mul(retry.attempts.saturating_add(1));
    Some(waiting.saturating_add(RETRY_MARGIN).min(MAX_TIMEOUT))
}
