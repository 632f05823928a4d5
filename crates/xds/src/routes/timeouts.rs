//! The timeouts of a route.

use std::time::Duration;

use portcullis_model::{Listener, PathMatch, Rule};

use crate::settings::STREAM_IDLE_TIMEOUT;

/// Time for the connections and the backoff between attempts.
const RETRY_MARGIN: Duration = Duration::from_secs(30);
/// Envoy rejects a duration whose nanoseconds overflow.
const MAX_TIMEOUT: Duration = Duration::from_secs(u32::MAX as u64);

/// The time for the whole response. Zero means no timeout; Envoy's default would be 15 s.
///
/// Envoy's per-try timeout ends with the response headers. So without retries, `backendRequest` is enforced here too.
pub(super) fn response(rule: &Rule) -> Duration {
    let only_attempt = rule.timeouts.backend_request.filter(|_| rule.retry.is_none());
    rule.timeouts.request.into_iter().chain(only_attempt).min().unwrap_or_default()
}

/// How long a stream may be silent, if the connection manager's timeout does not apply. Zero means no timeout.
pub(super) fn idle(rule: &Rule, path: &PathMatch, listener: &Listener) -> Option<Duration> {
    let configured = rule.options.as_ref().and_then(|options| options.stream_idle_timeout);
    // Listeners may share a connection manager, and a rule's timeouts never raise what a policy has set.
    if let Some(configured) = configured.or(listener.client.timeouts.stream_idle) {
        return Some(configured.max(idle_attempts(rule).unwrap_or_default()));
    }
    // A GRPCRoute has no timeout fields that could raise the idle timeout, so it is off. Keepalive pings detect
    // dead peers.
    if matches!(path, PathMatch::Call(_)) {
        return Some(Duration::ZERO);
    }
    let longest = rule.timeouts.request.max(rule.timeouts.backend_request)?;
    // With a margin, so that the rule's timeout expires first and gives its 504.
    (longest >= STREAM_IDLE_TIMEOUT).then(|| longest.saturating_add(Duration::from_secs(60)))
}

/// Like [`idle`], for a backend with an endpoint picker. The [`response`] timeout starts only when that has replied.
pub(super) fn idle_with_picker(rule: &Rule, path: &PathMatch, listener: &Listener) -> Option<Duration> {
    let idle = idle(rule, path, listener);
    let limits = idle.into_iter().chain(rule.timeouts.request);
    limits.filter(|limit| !limit.is_zero()).min().or(idle)
}

/// How long all attempts of an Ingress's request may wait for a response. A retry does not restart the stream's idle timeout,
/// which so must outlast them. `None` if timeouts are not retried.
fn idle_attempts(rule: &Rule) -> Option<Duration> {
    let retry = rule.retry.as_ref()?;
    retry.options.resend.as_ref().filter(|resend| resend.after_timeout)?;
    let attempts = rule.proxying()?.read_timeout.saturating_mul(retry.attempts.saturating_add(1));
    Some(attempts.saturating_add(RETRY_MARGIN).min(MAX_TIMEOUT))
}
