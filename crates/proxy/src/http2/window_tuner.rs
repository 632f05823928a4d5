//! Grows the receive windows of an HTTP/2 connection that carries large bodies.
//!
//! Streams count the bytes that they pass on, not those that arrive, so a slow next hop grows nothing. Credit that a
//! peer was given cannot be taken back (RFC 9113 §6.9), so windows never shrink: the connection is closed when it is
//! idle, and only that returns the growth to the budget.

use std::cell::Cell;
use std::task::Context;
use std::time::{Duration, Instant};

use super::Pinger;
use crate::timer::Timer;
use crate::window::{GrowingWindow, Progress};

/// The PINGs that measure a connection's round trip. gRPC servers take more than two without data as abuse.
const RTT_SAMPLES: u8 = 2;

/// Smaller DATA frames are not counted. `h2` closes a connection that buffers too many of them, which a larger
/// window would allow.
const MIN_FRAME_BYTES: usize = 256;

/// The bytes of large bodies that a connection's streams have passed on.
#[derive(Default)]
pub(crate) struct BodyMeter(Cell<u64>);

impl BodyMeter {
    /// Counts the payload of a DATA frame.
    pub(crate) fn count_frame(&self, bytes: usize) {
        if bytes >= MIN_FRAME_BYTES {
            self.0.set(self.0.get() + bytes as u64);
        }
    }

    pub(crate) fn total(&self) -> u64 {
        self.0.get()
    }
}

/// Measures a connection and grows its stream window. A connection has none until its first large body.
pub(crate) struct WindowTuner {
    window: GrowingWindow,
    rtt: RttProbe,
    /// The meter's total when it was last read.
    metered: u64,
    idle_timeout: Duration,
    idle_timer: Timer,
}

impl WindowTuner {
    pub(crate) fn new(window: GrowingWindow, idle_timeout: Duration, idle_timer: Timer) -> WindowTuner {
        let rtt = RttProbe { min: Duration::MAX, samples: 0, sent: None };
        WindowTuner { window, rtt, metered: 0, idle_timeout, idle_timer }
    }

    /// Measures, and grows the window. `buffers` and `apply` are those of [`GrowingWindow::update`].
    pub(crate) fn tune(
        &mut self,
        cx: &mut Context<'_>,
        pinger: &mut Pinger,
        meter: &BodyMeter,
        buffers: usize,
        apply: impl FnOnce(usize) -> bool,
    ) {
        let rtt = self.rtt.measure(cx, pinger);
        if std::mem::replace(&mut self.metered, meter.total()) == meter.total() {
            return;
        }
        self.idle_timer.set(self.idle_timeout);
        let Some(rtt) = rtt else { return };
        self.window.update(Progress::now(meter.total()), rtt, buffers, |size| {
            cx.waker().wake_by_ref(); // `h2` queues SETTINGS without waking its task
            apply(size)
        });
    }

    /// Whether the window has grown, and no large body has used it for the idle timeout. The task is woken for that.
    pub(crate) fn is_idle(&self, cx: &mut Context<'_>) -> bool {
        self.window.has_grown() && self.idle_timer.poll_expired(cx).is_ready()
    }
}

/// Measures the round-trip time with PING frames.
struct RttProbe {
    min: Duration,
    samples: u8,
    /// When its outstanding PING was sent.
    sent: Option<Instant>,
}

impl RttProbe {
    /// The shortest round trip, once all samples are taken.
    fn measure(&mut self, cx: &mut Context<'_>, pinger: &mut Pinger) -> Option<Duration> {
        while self.samples < RTT_SAMPLES {
            if pinger.poll_acknowledged(cx).is_pending() {
                return None;
            }
            match self.sent.take() {
                Some(sent) => (self.min, self.samples) = (self.min.min(sent.elapsed()), self.samples + 1),
                None => self.sent = Some(pinger.send().then(Instant::now)?),
            }
        }
        Some(self.min)
    }
}
