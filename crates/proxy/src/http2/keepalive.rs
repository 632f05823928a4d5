//! HTTP/2 keepalive: detects a dead peer with PING frames.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use portcullis_http2::Connection;

use crate::timer::Timer;

/// Sends a PING after a period of silence and waits for the reply.
pub(crate) struct Keepalive {
    /// The period of silence after which a PING is sent. Never zero.
    interval: Duration,
    /// How long the reply may take. Never zero.
    timeout: Duration,
    timer: Timer,
    /// A PING is unacknowledged.
    ping_pending: bool,
    /// The last value that we saw of [`Connection::resumed_writes`], the number of blocked writes that have continued.
    resumed_writes: u32,
}

impl Keepalive {
    /// `None` if either duration is zero, which disables keepalive.
    pub(crate) fn new(interval: Duration, timeout: Duration, timer: Timer) -> Option<Keepalive> {
        if interval.is_zero() || timeout.is_zero() {
            return None;
        }
        timer.set(interval);
        Some(Keepalive { interval, timeout, timer, ping_pending: false, resumed_writes: 0 })
    }

    /// Sends a PING without waiting for the interval, unless one is unacknowledged.
    pub(crate) fn ping_now(&mut self, connection: &Connection) {
        if self.ping_pending {
            return;
        }
        self.ping_pending = true;
        connection.ping();
        self.resumed_writes = connection.resumed_writes();
        self.timer.set(self.timeout);
    }

    /// Ready when the peer is dead. A connection without streams is checked only if `pings_when_idle`.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        connection: &Connection,
        pings_when_idle: bool,
    ) -> Poll<()> {
        loop {
            if self.ping_pending && !connection.is_ping_outstanding() {
                self.ping_pending = false;
                self.timer.set(self.interval);
            }
            ready!(self.timer.poll_expired(cx));

            // If a blocked write has continued, the peer is reading, and so is alive. It must not be judged by a PING: a
            // peer that reads a large body slowly would find the PING only behind megabytes of that body.
            let resumed_writes = connection.resumed_writes();
            if self.resumed_writes != resumed_writes {
                self.resumed_writes = resumed_writes;
                self.timer.set(self.interval.max(self.timeout));
                continue;
            }
            if self.ping_pending {
                return Poll::Ready(());
            }

            let is_checked = pings_when_idle || connection.has_streams();

            // A connection that is not checked counts as never silent, so its timer is just set again.
            let silent_for = if is_checked { connection.last_received().elapsed() } else { Duration::ZERO };
            if silent_for < self.interval {
                self.timer.set(self.interval.saturating_sub(silent_for));
            } else {
                self.ping_now(connection);
            }
        }
    }
}
