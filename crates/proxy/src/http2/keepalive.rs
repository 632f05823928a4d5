//! HTTP/2 keepalive: detects a dead peer with PING frames.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::Pinger;
use crate::timer::Timer;

/// Sends a PING after a period of silence and waits for the reply.
pub(crate) struct Keepalive {
    /// Neither duration is zero.
    interval: Duration,
    timeout: Duration,
    timer: Timer,
    /// A PING is unacknowledged.
    ping_pending: bool,
}

impl Keepalive {
    /// `None` if either duration is zero, which disables keepalive.
    pub(crate) fn new(interval: Duration, timeout: Duration, timer: Timer) -> Option<Keepalive> {
        if interval.is_zero() || timeout.is_zero() {
            return None;
        }
        timer.set(interval);
        Some(Keepalive { interval, timeout, timer, ping_pending: false })
    }

    /// Sends a PING without waiting for the interval, unless one is unacknowledged.
    pub(crate) fn ping_now(&mut self, pinger: &mut Pinger) {
        if !self.ping_pending && pinger.send() {
            self.ping_pending = true;
            self.timer.set(self.timeout);
        }
    }

    /// Ready when the peer is dead. `silent_for` returns how long it has been silent, or `None` if nothing is expected
    /// from it.
    pub(crate) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        pinger: &mut Pinger,
        silent_for: impl Fn() -> Option<Duration>,
    ) -> Poll<()> {
        loop {
            if self.ping_pending && pinger.poll_acknowledged(cx).is_ready() {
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
            } else if pinger.send() {
                self.ping_pending = true;
                self.timer.set(self.timeout);
            } else {
                return Poll::Ready(()); // the connection has ended
            }
        }
    }
}
