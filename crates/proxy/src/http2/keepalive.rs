//! HTTP/2 keepalive: detects a dead peer with PING frames.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use h2::{Ping, PingPong};

use crate::timer::Timer;

/// Sends a PING after a period of silence and waits for the reply.
pub(crate) struct Keepalive {
    pings: PingPong,
    /// Neither duration is zero.
    interval: Duration,
    timeout: Duration,
    timer: Timer,
    /// A PING is unacknowledged.
    ping_pending: bool,
}

impl Keepalive {
    /// `None` if either duration is zero, which disables keepalive.
    pub(crate) fn new(
        pings: Option<PingPong>,
        interval: Duration,
        timeout: Duration,
        timer: Timer,
    ) -> Option<Keepalive> {
        let pings = pings.filter(|_| !interval.is_zero() && !timeout.is_zero())?;
        timer.set(interval);
        Some(Keepalive { pings, interval, timeout, timer, ping_pending: false })
    }

    /// Sends a PING without waiting for the interval, unless one is unacknowledged.
    pub(crate) fn ping_now(&mut self) {
        if !self.ping_pending && self.pings.send_ping(Ping::opaque()).is_ok() {
            self.ping_pending = true;
            self.timer.set(self.timeout);
        }
    }

    /// Ready when the peer is dead. `silent_for` returns how long it has been silent, or `None` if nothing is expected
    /// from it.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        silent_for: impl Fn() -> Option<Duration>,
    ) -> Poll<()> {
        loop {
            if self.ping_pending && matches!(self.pings.poll_pong(cx), Poll::Ready(Ok(_))) {
                self.ping_pending = false;
                self.timer.set(self.interval);
            }
            ready!(self.timer.poll_expired(cx));
            if self.ping_pending {
                return Poll::Ready(());
            }
            let silent_for = silent_for().unwrap_or_default();
            if silent_for < self.interval {
                self.timer.set(self.interval.saturating_sub(silent_for));
            } else if self.pings.send_ping(Ping::opaque()).is_ok() {
                self.ping_pending = true;
                self.timer.set(self.timeout);
            } else {
                return Poll::Ready(()); // the connection has ended
            }
        }
    }
}
