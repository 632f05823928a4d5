//! Logs that a connection was closed because it exceeded a limit. An attack can cause that very often, so each limit is
//! logged at most once per interval, with the number of lines that were suppressed.

use std::net::SocketAddr;

use crate::clock::millis;
use crate::options::ProxyOptions;
use crate::reason::Reason;
use crate::upstream::FailureLog;

/// A limit that closes a whole connection.
#[derive(Clone, Copy)]
pub(crate) enum ClosingLimit {
    ConnectionsPerPort,
    PodConnections,
    HeadBytes,
    HeadTimeout,
    H2Resets,
    H2ControlFrames,
    H3Resets,
    H3ControlFrames,
}

/// The rate limiters of a proxy, one for each [`ClosingLimit`] and indexed by it. `H3ControlFrames` must remain the last
/// variant, because it gives the length.
#[derive(Default)]
pub(crate) struct LimitLog([FailureLog; ClosingLimit::H3ControlFrames as usize + 1]);

impl ClosingLimit {
    /// The limit's name, as `--limit` takes it.
    fn name(self) -> &'static str {
        match self {
            ClosingLimit::ConnectionsPerPort => "connections-per-port",
            ClosingLimit::PodConnections => "pod-connections",
            ClosingLimit::HeadBytes => "head-bytes",
            ClosingLimit::HeadTimeout => "head-timeout",
            ClosingLimit::H2Resets => "h2-resets",
            ClosingLimit::H2ControlFrames => "h2-control-frames",
            ClosingLimit::H3Resets => "h3-resets",
            ClosingLimit::H3ControlFrames => "h3-control-frames",
        }
    }

    /// The reason under which a connection that exceeds the limit is counted.
    pub(crate) fn reason(self) -> Reason {
        match self {
            ClosingLimit::ConnectionsPerPort | ClosingLimit::PodConnections => Reason::ConnectionLimit,
            ClosingLimit::HeadBytes | ClosingLimit::H2ControlFrames => Reason::Http2Protocol,
            ClosingLimit::HeadTimeout => Reason::ClientTimeout,
            ClosingLimit::H2Resets | ClosingLimit::H3Resets => Reason::StreamResets,
            ClosingLimit::H3ControlFrames => Reason::Http3Protocol,
        }
    }
}

impl LimitLog {
    /// Logs that a client's connection is closed for a limit, unless that was logged recently.
    pub(crate) fn log(&self, limit: ClosingLimit, client: SocketAddr, options: &ProxyOptions) {
        let interval = millis(options.limits.failure_log_interval);
        let Some(log) = self.0.get(limit as usize) else { return };
        let Some(suppressed) = log.admit(limit.reason(), options.clock.now(), interval) else { return };
        tracing::warn!(
            limit = %limit.name(),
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
        let per_request = [HeadBytes, HeadTimeout, H2Resets, H2ControlFrames, H3Resets, H3ControlFrames];
        for limit in [ConnectionsPerPort, PodConnections].into_iter().chain(per_request) {
            assert!(Limits::table().iter().any(|info| info.name == limit.name()), "{}", limit.name());
        }
    }
}
