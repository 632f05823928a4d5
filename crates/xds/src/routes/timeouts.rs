//! The timeouts of a route.

use std::time::Duration;

use portcullis_model::{Listener, PathMatch, Rule};

use crate::settings::STREAM_IDLE_TIMEOUT;

/// The time that retries need beyond their timeouts, for connecting and for the backoff between attempts.
const RETRY_MARGIN: Duration = Duration::from_secs(30);
/// How much longer than a rule's own timeout its idle timeout is, so that the rule's expires first and gives its 504.
const IDLE_MARGIN: Duration = Duration::from_secs(60);
/// The longest timeout. Envoy rejects a duration whose nanoseconds overflow.
const MAX_TIMEOUT: Duration = Duration::from_secs(u32::MAX as u64);

/// The time for the whole response. Zero means no timeout; Envoy's default would be 15 s.
///
/// Envoy's per-try timeout ends with the response headers. So without retries, `backendRequest` is enforced here too.
pub(super) fn response(rule: &Rule) -> Duration {
    let only_attempt = if rule.retry.is_none() { rule.timeouts.backend_request } else { None };
    match (rule.timeouts.request, only_attempt) {
        (Some(request), Some(attempt)) => request.min(attempt),
        (Some(timeout), None) | (None, Some(timeout)) => timeout,
        (None, None) => Duration::ZERO,
    }
}

/// How long a stream may be silent. Zero means no timeout, and `None` that the connection manager's timeout applies.
pub(super) fn idle(rule: &Rule, path: &PathMatch, listener: &Listener) -> Option<Duration> {
    // The listener's setting is repeated on the route, because listeners may share a connection manager. A rule's
    // `timeouts` never raise what a policy has set.
    let rule_setting = rule.options.as_ref().and_then(|options| options.stream_idle_timeout);
    if let Some(configured) = rule_setting.or(listener.client.timeouts.stream_idle) {
        return Some(configured.max(time_for_all_attempts(rule).unwrap_or_default()));
    }

    // A GRPCRoute has no timeout fields that could raise the idle timeout, so it is off. Keepalive pings detect
    // dead peers.
    if matches!(path, PathMatch::Call(_)) {
        return Some(Duration::ZERO);
    }

    // The default idle timeout must not cut a longer timeout of the rule short.
    let longest = rule.timeouts.request.max(rule.timeouts.backend_request)?;
    (longest >= STREAM_IDLE_TIMEOUT).then(|| longest.saturating_add(IDLE_MARGIN))
}

/// Like [`idle`], for a backend with an endpoint picker. The [`response`] timeout starts only when the picker has
/// replied, so the rule's request timeout also limits the idle time.
pub(super) fn idle_with_picker(rule: &Rule, path: &PathMatch, listener: &Listener) -> Option<Duration> {
    let idle = idle(rule, path, listener);
    let shortest_limit =
        [idle, rule.timeouts.request].into_iter().flatten().filter(|limit| !limit.is_zero()).min();
    shortest_limit.or(idle)
}

/// How long all attempts of an Ingress's request may wait for a response. A retry does not restart the stream's idle
/// timeout, so that must outlast them all. `None` if timeouts are not retried.
fn time_for_all_attempts(rule: &Rule) -> Option<Duration> {
    let retry = rule.retry.as_ref()?;
    if !retry.options.resend.as_ref()?.after_timeout {
        return None;
    }

    // `attempts` counts only the retries.
    let waiting = rule.proxying()?.read_timeout.saturating_mul(retry.attempts.saturating_add(1));
    Some(waiting.saturating_add(RETRY_MARGIN).min(MAX_TIMEOUT))
}
