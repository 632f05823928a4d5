//! Grows the receive windows of an HTTP/2 connection that carries large bodies.
//!
//! A larger window helps only if the window is what slows a body down, and not the next hop. So streams count the bytes
//! that they pass on to the next hop, not the bytes that arrive. With a slow next hop, nothing grows.
//!
//! The growth is reserved in a memory budget of the worker. Flow-control credit cannot be taken back (RFC 9113 §6.9), so a
//! window never shrinks. To return the growth to the budget, the connection is closed once it is idle.

use std::cell::Cell;
use std::task::Context;
use std::time::{Duration, Instant};

use portcullis_http2::Connection;

use crate::timer::Timer;
use crate::window::{BurstEstimator, GrowingWindow, Progress};

/// How many PINGs measure a connection's round-trip time. gRPC servers treat more than two PINGs without data as abuse.
const RTT_SAMPLES: u8 = 2;

/// The bytes of large bodies that a connection's streams have passed on.
#[derive(Default)]
pub(crate) struct BodyMeter {
    total: Cell<u64>,
    /// Whether the next hop has been seen to read. The first bytes of a body only fill the buffers towards it, so this is
    /// set once a body has been passed on beyond those. Until then, no window grows.
    is_next_hop_reading: Cell<bool>,
}

impl BodyMeter {
    /// Counts bytes of a body that come after the first ones, which only fill the buffers towards the next hop.
    pub(crate) fn count(&self, bytes: usize) {
        self.is_next_hop_reading.set(true);
        self.count_early(bytes);
    }

    /// Counts some of the first bytes of a body that is declared to be large. This starts the measurement early, but does
    /// not allow a window to grow yet.
    pub(crate) fn count_early(&self, bytes: usize) {
        self.total.set(self.total.get() + bytes as u64);
    }

    pub(crate) fn total(&self) -> u64 {
        self.total.get()
    }
}

/// Measures a connection and grows its stream window. A connection gets a tuner only with its first large body.
pub(crate) struct WindowTuner {
    window: GrowingWindow,
    rtt: RttProbe,
    /// Estimates the needed window from how the data arrives in bursts, so that the window can grow in larger steps.
    bursts: BurstEstimator,
    /// The meter's total when it was last read.
    last_meter_total: u64,
    idle_timeout: Duration,
    idle_timer: Timer,
}

impl WindowTuner {
    pub(crate) fn new(window: GrowingWindow, idle_timeout: Duration, idle_timer: Timer) -> WindowTuner {
        let rtt = RttProbe::default();
        let bursts = BurstEstimator::new(Progress::now(0));
        WindowTuner { window, rtt, bursts, last_meter_total: 0, idle_timeout, idle_timer }
    }

    /// Measures, and returns the new size of the stream window in bytes if it grows. `independent_buffers` is how many
    /// buffers can each fill up to the window's size. The growth is reserved in the budget that many times.
    pub(crate) fn tune(
        &mut self,
        connection: &Connection,
        meter: &BodyMeter,
        independent_buffers: usize,
    ) -> Option<usize> {
        let rtt = self.rtt.measure(connection);
        if self.last_meter_total == meter.total() {
            return None; // no large body has moved since the last call
        }
        self.last_meter_total = meter.total();
        self.idle_timer.set(self.idle_timeout);

        // The burst estimator sees every sample, even before the round trip is known.
        let progress = Progress::now(meter.total());
        let size_before = self.window.size();
        let wanted = self.bursts.wanted_window(progress, rtt, size_before);
        let rtt = rtt?;

        let may_grow = meter.is_next_hop_reading.get();

        // `update` proposes a size to the closure, which returns whether that size takes effect.
        self.window.update(progress, rtt, independent_buffers, |_| may_grow);
        if may_grow && let Some(wanted) = wanted {
            self.window.grow_ahead(wanted, independent_buffers);
        }

        let size = self.window.size();
        (size > size_before).then_some(size)
    }

    /// Whether the window has grown, and no large body has used it for the idle timeout. If the window has grown and is
    /// not idle yet, the task is woken when it is.
    pub(crate) fn is_idle(&self, cx: &mut Context<'_>) -> bool {
        self.window.has_grown() && self.idle_timer.poll_expired(cx).is_ready()
    }
}

/// Measures the round-trip time with PING frames.
#[derive(Default)]
struct RttProbe {
    min: Option<Duration>,
    pings_sent: u8,
    /// When the outstanding PING was sent.
    sent_at: Option<Instant>,
}

impl RttProbe {
    /// Takes a sample if a PING has been answered, and sends the next one. Returns the shortest round trip so far.
    fn measure(&mut self, connection: &Connection) -> Option<Duration> {
        if connection.is_ping_outstanding() {
            return self.min;
        }
        if let Some(rtt) = self.sent_at.take().map(|sent_at| sent_at.elapsed()) {
            self.min = Some(self.min.map_or(rtt, |min| min.min(rtt)));
        }
        if self.pings_sent < RTT_SAMPLES {
            connection.ping();
            self.pings_sent += 1;
            self.sent_at = Some(Instant::now());
        }
        self.min
    }
}
