//! Grows the receive windows of an HTTP/2 connection that carries large bodies.
//!
//! Streams count the bytes that they pass on, not those that arrive, so a slow next hop grows nothing. Credit that a
//! peer was given cannot be taken back (RFC 9113 §6.9), so windows never shrink: the connection is closed when it is
//! idle, and only that returns the growth to the budget.

use std::cell::Cell;
use std::task::Context;
use std::time::{Duration, Instant};

use portcullis_http2::Connection;

use crate::timer::Timer;
use crate::window::{BurstEstimator, GrowingWindow, Progress};

/// The PINGs that measure a connection's round trip. gRPC servers take more than two without data as abuse.
const RTT_SAMPLES: u8 = 2;

/// The bytes of large bodies that a connection's streams have passed on.
#[derive(Default)]
pub(crate) struct BodyMeter {
    total: Cell<u64>,
    /// A body has been passed on beyond what the buffers towards the next hop hold, which shows that the next hop reads.
    has_reader: Cell<bool>,
}

impl BodyMeter {
    /// Counts a part of a body that lies beyond what the buffers towards the next hop hold.
    pub(crate) fn count(&self, bytes: usize) {
        self.has_reader.set(true);
        self.count_early(bytes);
    }

    /// Counts an earlier part of a body that is declared to be large. It is measured, and grows nothing yet.
    pub(crate) fn count_early(&self, bytes: usize) {
        self.total.set(self.total.get() + bytes as u64);
    }

    pub(crate) fn total(&self) -> u64 {
        self.total.get()
    }
}

/// Measures a connection and grows its stream window. A connection has none until its first large body.
pub(crate) struct WindowTuner {
    window: GrowingWindow,
    rtt: RttProbe,
    bursts: BurstEstimator,
    /// The meter's total when it was last read.
    metered: u64,
    idle_timeout: Duration,
    idle_timer: Timer,
}

impl WindowTuner {
    pub(crate) fn new(window: GrowingWindow, idle_timeout: Duration, idle_timer: Timer) -> WindowTuner {
        let rtt = RttProbe::default();
        let bursts = BurstEstimator::new(Progress::now(0));
        WindowTuner { window, rtt, bursts, metered: 0, idle_timeout, idle_timer }
    }

    /// Measures, and returns the new size of the stream window in bytes if it grows. The growth is reserved once for
    /// each of `buffers` that can fill independently.
    pub(crate) fn tune(
        &mut self,
        connection: &Connection,
        meter: &BodyMeter,
        buffers: usize,
    ) -> Option<usize> {
        let rtt = self.rtt.measure(connection);
        if self.metered == meter.total() {
            return None; // no large body has moved since the last call
        }
        self.metered = meter.total();
        self.idle_timer.set(self.idle_timeout);

        // The burst estimator sees every sample, even before the round trip is known.
        let progress = Progress::now(meter.total());
        let size_before = self.window.size();
        let wanted = self.bursts.wanted_window(progress, rtt, size_before);
        let rtt = rtt?;

        let may_grow = meter.has_reader.get();
        self.window.update(progress, rtt, buffers, |_| may_grow);
        if may_grow && let Some(wanted) = wanted {
            self.window.grow_ahead(wanted, buffers);
        }

        let size = self.window.size();
        (size > size_before).then_some(size)
    }

    /// Whether the window has grown, and no large body has used it for the idle timeout. The task is woken for that.
    pub(crate) fn is_idle(&self, cx: &mut Context<'_>) -> bool {
        self.window.has_grown() && self.idle_timer.poll_expired(cx).is_ready()
    }
}

/// Measures the round-trip time with PING frames.
#[derive(Default)]
struct RttProbe {
    min: Option<Duration>,
    pings: u8,
    /// When the outstanding PING was sent.
    sent: Option<Instant>,
}

impl RttProbe {
    /// Takes a sample if a PING has been answered, and sends the next one. Returns the shortest round trip so far.
    fn measure(&mut self, connection: &Connection) -> Option<Duration> {
        if connection.is_ping_outstanding() {
            return self.min;
        }
        if let Some(rtt) = self.sent.take().map(|sent| sent.elapsed()) {
            self.min = Some(self.min.map_or(rtt, |min| min.min(rtt)));
        }
        if self.pings < RTT_SAMPLES {
            connection.ping();
            self.pings += 1;
            self.sent = Some(Instant::now());
        }
        self.min
    }
}
