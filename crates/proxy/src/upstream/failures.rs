//! Logs the failures of backends. A broken backend can fail thousands of requests a second, so each backend logs at most
//! one line per reason in each interval, with the number of failures that were suppressed.

use std::sync::atomic::{AtomicU64, Ordering};

use super::cluster::{Cluster, Target};
use crate::clock::millis;
use crate::options::ProxyOptions;
use crate::reason::Reason;

const WORD_BITS: usize = u64::BITS as usize;

/// The rate limiter of one backend's log lines, shared by all workers. It takes no lock: if workers race at the end of an
/// interval, the worst outcome is an extra line.
#[derive(Default)]
pub(crate) struct FailureLog {
    /// When the interval ends, in the clock's milliseconds.
    interval_end: AtomicU64,
    /// A bit for each reason that was logged in the interval.
    logged: [AtomicU64; Reason::ALL.len().div_ceil(WORD_BITS)],
    /// Failures since the last line.
    suppressed: AtomicU64,
}

impl FailureLog {
    /// Decides whether to log a failure. Returns how many were suppressed since the last line, or `None` if this one is
    /// suppressed too. Times are in milliseconds.
    pub(crate) fn admit(&self, reason: Reason, now: u64, interval: u64) -> Option<u64> {
        // The worker that starts a new interval forgets the reasons of the old one.
        let renew = |interval_end| (now >= interval_end).then(|| now.saturating_add(interval));
        if self.interval_end.try_update(Ordering::Relaxed, Ordering::Relaxed, renew).is_ok() {
            for word in &self.logged {
                word.store(0, Ordering::Relaxed);
            }
        }

        let word = self.logged.get(reason as usize / WORD_BITS)?;
        let bit = 1 << (reason as usize % WORD_BITS);
        let was_logged = word.fetch_or(bit, Ordering::Relaxed) & bit != 0;
        if was_logged {
            self.suppressed.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        Some(self.suppressed.swap(0, Ordering::Relaxed))
    }
}

impl Cluster {
    /// Logs a failed request, connection or flow, if this backend caused it.
    #[cold]
    pub(crate) fn log_failure(&self, target: Option<&Target>, reason: Reason, options: &ProxyOptions) {
        let Some(summary) = summary(reason) else { return };
        let interval = millis(options.limits.failure_log_interval);
        let Some(suppressed) = self.failures.admit(reason, options.clock.now(), interval) else { return };
        let cause = target.and_then(|target| target.connect_error(reason));
        tracing::warn!(
            backend = %self.key.endpoints,
            endpoint = target.map(|target| tracing::field::display(&target.label)),
            reason = %reason.as_str(),
            cause,
            suppressed = (suppressed > 0).then_some(suppressed),
            "backend failure: {summary}"
        );
    }
}

/// A description of the reason. `None` if it is not a backend failure.
fn summary(reason: Reason) -> Option<&'static str> {
    Some(match reason {
        Reason::NoEndpoint => "no ready endpoints",
        Reason::EndpointForbidden => "the endpoint's address is not allowed",
        Reason::UpstreamOverflow => "too many requests are pending",
        Reason::ResolveFailed => "the endpoint's name does not resolve",
        Reason::ConnectRefused => "connection refused",
        Reason::ConnectFailed => "cannot connect",
        Reason::ConnectTimeout => "timeout while connecting",
        Reason::UpstreamTls => "the TLS handshake failed",
        Reason::UpstreamCertificate => "the endpoint's certificate was rejected",
        Reason::UpstreamRefused => "the endpoint refused the stream",
        Reason::UpstreamReset => "the connection or stream was closed or reset",
        Reason::UpstreamProtocol => "protocol error",
        Reason::SendTimeout => "timeout while sending the request",
        Reason::RequestTimeout | Reason::BackendTimeout => "timeout while waiting for the response",
        Reason::AuthFailed => "timeout while waiting for the authorization service",
        Reason::ExtProcFailed => "the external processor returned an error or an invalid message",
        Reason::ExtProcTimeout => "timeout while waiting for the external processor",
        Reason::PickerFailed => "the endpoint picker sent an invalid message",
        Reason::PickerTimeout => "timeout while waiting for the endpoint picker",
        Reason::PickerNoEndpoint => "the endpoint picker listed no usable endpoint of the pool",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_is_logged_once_in_an_interval_and_the_rest_is_counted() {
        use Reason::{ConnectRefused, UpstreamTls};
        let log = FailureLog::default();
        for (reason, now, expected) in [
            (ConnectRefused, 0, Some(0)),
            (ConnectRefused, 1, None),
            (ConnectRefused, 2, None),
            (UpstreamTls, 3, Some(2)),
            (ConnectRefused, 29_999, None),
            (ConnectRefused, 30_000, Some(1)),
            (ConnectRefused, 30_001, None),
        ] {
            assert_eq!(log.admit(reason, now, 30_000), expected, "{reason:?} at {now}");
        }
    }

    #[test]
    fn without_an_interval_every_failure_is_logged() {
        let log = FailureLog::default();
        assert_eq!([0, 0, 1].map(|now| log.admit(Reason::NoEndpoint, now, 0)), [Some(0); 3]);
    }
}
