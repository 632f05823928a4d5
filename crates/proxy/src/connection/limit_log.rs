//! Rate-limited logging of the limits that close HTTP/2 and HTTP/3 connections: one line per limit and interval.

use std::net::SocketAddr;

use crate::clock::millis;
use crate::reason::Reason;
use crate::upstream::FailureLog;
use crate::worker::Worker;

/// A limit that closes a whole connection.
#[derive(Clone, Copy)]
pub(super) enum ClosingLimit {
    HeadBytes,
    HeadTimeout,
    H2Resets,
    H2ControlFrames,
    H3Resets,
    H3ControlFrames,
}

/// The rate limiters of a proxy, one for each [`ClosingLimit`].
#[derive(Default)]
pub(crate) struct LimitLog([FailureLog; ClosingLimit::H3ControlFrames as usize + 1]);

impl ClosingLimit {
    /// As `--limit` takes it.
    fn name(self) -> &'static str {
        match self {
            ClosingLimit::HeadBytes => "head-bytes",
            ClosingLimit::HeadTimeout => "head-timeout",
            ClosingLimit::H2Resets => "h2-resets",
            ClosingLimit::H2ControlFrames => "h2-control-frames",
            ClosingLimit::H3Resets => "h3-resets",
            ClosingLimit::H3ControlFrames => "h3-control-frames",
        }
    }

    fn reason(self) -> Reason {
        match self {
            ClosingLimit::HeadBytes | ClosingLimit::H2ControlFrames => Reason::Http2Protocol,
            ClosingLimit::HeadTimeout => Reason::ClientTimeout,
            ClosingLimit::H2Resets | ClosingLimit::H3Resets => Reason::StreamResets,
            ClosingLimit::H3ControlFrames => Reason::Http3Protocol,
        }
    }

    /// Counts and logs that a client's connection is closed for this limit.
    #[cold]
    pub(super) fn report(self, worker: &Worker, client: SocketAddr) {
        worker.metrics.refused(self.reason());
        let options = &worker.shared.options;
        let interval = millis(options.limits.failure_log_interval);
        let Some(log) = worker.shared.limit_log.0.get(self as usize) else { return };
        let Some(suppressed) = log.admit(self.reason(), options.clock.now(), interval) else { return };
        tracing::warn!(
            limit = %self.name(),
            %client,
            suppressed = (suppressed > 0).then_some(suppressed),
            "closing a connection that exceeds a limit"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::ClosingLimit::*;
    use crate::limits::Limits;

    #[test]
    fn the_log_names_limits_that_can_be_set() {
        for limit in [HeadBytes, HeadTimeout, H2Resets, H2ControlFrames, H3Resets, H3ControlFrames] {
            assert!(Limits::table().iter().any(|info| info.name == limit.name()), "{}", limit.name());
        }
    }
}
