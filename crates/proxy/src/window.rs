//! Flow-control windows that grow when they slow a transfer down, within a worker's memory budget.
//!
//! A window limits how many bytes may be under way, and so how much memory a connection can take. But a transfer reaches
//! full speed only if the window exceeds the path's bandwidth-delay product. So windows start small, and grow on demand.
//!
//! [`estimator`] says how large a window should be, and [`GrowingWindow`] reserves the memory for the growth. The protocols
//! measure the transfer and apply the new size: `http2::WindowTuner` for received HTTP/2 bodies, and HTTP/3's `send_window`
//! for responses. A [`WindowExtension`] enlarges a window for another reason, and comes from the same budget.

mod estimator;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use portcullis_telemetry::WorkerMetrics;

use self::estimator::BdpEstimator;
pub(crate) use self::estimator::{BurstEstimator, Progress};
use crate::budget::{Budget, Reservation};
use crate::limits::Limits;

/// The first bytes of a body, which are not used to measure its speed. Buffers accept them even if the receiver reads nothing,
/// so they would make any transfer look fast. This is more than those buffers can take.
pub(crate) const UNMEASURED_BYTES: u64 = 512 << 10;

/// What all windows of a worker may grow by.
pub(crate) struct WindowBudget {
    bytes: Rc<Budget>,
    /// The part of the budget, in bytes, that speculative growth may not use. It is left for windows that have been
    /// measured to be too small.
    held_back: usize,
    max_window: usize,
    /// How long a connection keeps grown receive windows without using them, before it is closed.
    pub(crate) idle_timeout: Duration,
    /// While this is set, no window grows.
    pub(crate) is_short_of_memory: Cell<bool>,
    metrics: Arc<WorkerMetrics>,
}

impl WindowBudget {
    pub(crate) fn new(limits: &Limits, metrics: &Arc<WorkerMetrics>) -> Rc<WindowBudget> {
        Rc::new(WindowBudget {
            bytes: Budget::new(limits.window_growth_bytes.0),
            held_back: limits.window_growth_bytes.0 / 2,
            max_window: limits.max_window_bytes.0,
            idle_timeout: limits.window_idle_timeout,
            is_short_of_memory: Cell::new(false),
            metrics: Arc::clone(metrics),
        })
    }

    /// Whether a window of this many bytes is allowed, and would leave half of the budget to others.
    pub(crate) fn has_room_for(&self, window: usize) -> bool {
        // An empty reservation takes nothing. It is made only to ask how much of the budget is left.
        let available = Reservation::new(&self.bytes).available().saturating_sub(self.held_back);
        window <= self.max_window.min(available) && !self.is_short_of_memory.get()
    }
}

/// The size of one connection's window. Its growth returns to the budget on drop.
pub(crate) struct GrowingWindow {
    budget: Rc<WindowBudget>,
    reservation: Reservation,
    /// The most that this window reserves, in bytes.
    max_reservation: usize,
    estimator: BdpEstimator,
    initial: usize,
    size: usize,
}

impl GrowingWindow {
    /// A window of `initial` bytes, measured from `start`.
    pub(crate) fn new(budget: &Rc<WindowBudget>, initial: usize, start: Progress) -> GrowingWindow {
        GrowingWindow {
            budget: Rc::clone(budget),
            reservation: Reservation::new(&budget.bytes),
            max_reservation: usize::MAX,
            estimator: BdpEstimator::new(start),
            initial,
            size: initial,
        }
    }

    /// Limits this window's part of the budget to this many bytes.
    pub(crate) fn reserving_at_most(mut self, bytes: usize) -> GrowingWindow {
        self.max_reservation = bytes;
        self
    }

    /// The window's current size, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    pub(crate) fn has_grown(&self) -> bool {
        self.size > self.initial
    }

    /// Measures the transfer, and grows the window if it is what limits the transfer, as far as the budget allows.
    ///
    /// `independent_buffers` is how many buffers can each fill up to the window's size, such as the streams of a
    /// connection. The growth is reserved that many times. `apply` is given the new size in bytes, and returns whether it
    /// took effect.
    pub(crate) fn update(
        &mut self,
        progress: Progress,
        rtt: Duration,
        independent_buffers: usize,
        apply: impl FnOnce(usize) -> bool,
    ) {
        if let Some(wanted) = self.estimator.wanted_window(progress, rtt, self.size) {
            self.grow(wanted, self.reservation.available(), independent_buffers, apply);
        }
    }

    /// Grows speculatively, to a size that is only an estimate of what the path could carry. This is done only if the result
    /// is larger than the next step that `update` would make. The estimate may be too high, so half of the budget is left to
    /// other windows.
    pub(crate) fn grow_ahead(&mut self, wanted: usize, independent_buffers: usize) {
        let available = self.reservation.available().saturating_sub(self.budget.held_back);
        let next_step = self.size.saturating_mul(estimator::GAIN);
        self.grow(wanted, available, independent_buffers, |size| size > next_step);
    }

    /// Grows towards `wanted`, reserving at most `available` more bytes. `apply` may decline the new size.
    fn grow(
        &mut self,
        wanted: usize,
        available: usize,
        independent_buffers: usize,
        apply: impl FnOnce(usize) -> bool,
    ) {
        let independent_buffers = independent_buffers.max(1);
        let reserved = self.reservation.reserved();
        let affordable_growth = (reserved + available).min(self.max_reservation) / independent_buffers;
        let size = wanted.min(self.budget.max_window).min(self.initial.saturating_add(affordable_growth));
        if size <= self.size || self.budget.is_short_of_memory.get() {
            return;
        }

        let extra_bytes = ((size - self.initial) * independent_buffers).saturating_sub(reserved);
        if apply(size) && self.reservation.grow(extra_bytes) {
            self.size = size;
            self.budget.metrics.window_bytes_reserved.add(extra_bytes as u64);
        }
    }
}

impl Drop for GrowingWindow {
    fn drop(&mut self) {
        self.budget.metrics.window_bytes_returned.add(self.reservation.reserved() as u64);
    }
}

/// An addition to a connection's receive window. Request bodies that are not being read can fill that window, and would block
/// the connection's other requests. The addition makes up for them. It returns to the budget on drop.
pub(crate) struct WindowExtension {
    budget: Rc<WindowBudget>,
    reservation: Reservation,
}

impl WindowExtension {
    pub(crate) fn new(budget: &Rc<WindowBudget>) -> WindowExtension {
        WindowExtension { budget: Rc::clone(budget), reservation: Reservation::new(&budget.bytes) }
    }

    /// The extension's current size, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.reservation.reserved()
    }

    /// Shrinks to `wanted` bytes, or grows towards that. It takes at most three quarters of what the other connections
    /// have left of the budget, so that some remains for the next connection.
    pub(crate) fn resize(&mut self, wanted: usize) {
        let size = self.size();
        if wanted < size {
            self.reservation.shrink(size - wanted);
            self.budget.metrics.window_bytes_returned.add((size - wanted) as u64);
            return;
        }

        let share = size.saturating_add(self.reservation.available()) / 4 * 3;
        let extra_bytes = wanted.min(share).saturating_sub(size);
        if !self.budget.is_short_of_memory.get() && self.reservation.grow(extra_bytes) {
            self.budget.metrics.window_bytes_reserved.add(extra_bytes as u64);
        }
    }
}

impl Drop for WindowExtension {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use proptest::prelude::*;

    use super::*;
    use crate::limits::Bytes;

    const INITIAL: usize = 256 << 10;
    const RTT: Duration = Duration::from_millis(100);

    fn budget(growth: usize, max_window: usize) -> Rc<WindowBudget> {
        let (window_growth_bytes, max_window_bytes) = (Bytes(growth), Bytes(max_window));
        WindowBudget::new(
            &Limits { window_growth_bytes, max_window_bytes, ..Limits::default() },
            &Arc::default(),
        )
    }

    /// A window, and the transfer that it measures.
    struct Transfer {
        window: GrowingWindow,
        progress: Progress,
    }

    impl Transfer {
        fn new(budget: &Rc<WindowBudget>) -> Transfer {
            let progress = Progress { at: Instant::now(), bytes: 0 };
            Transfer { window: GrowingWindow::new(budget, INITIAL, progress), progress }
        }

        /// Moves these bytes in one round trip.
        fn round_trip(&mut self, bytes: usize, rtt: Duration, buffers: usize, applies: bool) {
            self.progress =
                Progress { at: self.progress.at + rtt, bytes: self.progress.bytes + bytes as u64 };
            self.window.update(self.progress, rtt, buffers, |_| applies);
        }
    }

    #[test]
    fn a_window_grows_until_the_path_the_maximum_or_the_budget_limits_it() {
        // In KiB: the path's product, the budget, the maximum and the buffers; the window after each round trip.
        for (path, growth, max, buffers, expected) in [
            (100_000, 65_536, 16_384, 1, [768, 2304, 6912, 16_384, 16_384]),
            (1000, 65_536, 16_384, 1, [768, 2304, 2304, 2304, 2304]),
            (100, 65_536, 16_384, 1, [256; 5]),
            (100_000, 1000, 16_384, 1, [768, 1256, 1256, 1256, 1256]),
            (100_000, 1000, 16_384, 4, [506; 5]),
            (100_000, 0, 16_384, 1, [256; 5]),
            (100_000, 65_536, 64, 1, [256; 5]),
        ] {
            let mut transfer = Transfer::new(&budget(growth << 10, max << 10));
            let sizes = expected.map(|_| {
                transfer.round_trip(transfer.window.size.min(path << 10), RTT, buffers, true);
                transfer.window.size >> 10
            });
            assert_eq!(sizes, expected, "{path} {growth} {max} {buffers}");
        }
    }

    #[test]
    fn growth_ahead_of_the_need_leaves_half_of_the_budget() {
        let budget = budget(6 << 20, INITIAL + (2 << 20));
        let mut transfers = [(); 3].map(|()| Transfer::new(&budget));
        transfers.iter_mut().for_each(|transfer| transfer.window.grow_ahead(usize::MAX, 1));
        assert_eq!(
            transfers.each_ref().map(|transfer| transfer.window.size - INITIAL),
            [2 << 20, 1 << 20, 0]
        );
        transfers[2].round_trip(INITIAL, RTT, 1, true);
        assert_eq!(transfers[2].window.size, 3 * INITIAL);
    }

    #[test]
    fn an_extension_leaves_a_quarter_of_what_it_finds() {
        let budget = budget(64, INITIAL);
        let mut extensions = [(); 3].map(|()| WindowExtension::new(&budget));
        extensions.iter_mut().for_each(|extension| extension.resize(usize::MAX));
        assert_eq!(extensions.each_ref().map(WindowExtension::size), [48, 12, 3]);
        extensions[0].resize(1);
        assert_eq!(budget.metrics.window_growth(), 16);
        drop(extensions);
        assert_eq!(budget.metrics.window_growth(), 0);
    }

    proptest! {
        /// A peer controls the round-trip time and the rate that are measured, but not the budget.
        #[test]
        fn windows_stay_within_the_budget_whatever_is_measured(
            growth in 0..8usize << 20,
            steps in prop::collection::vec(
                (0..4usize, 0..64usize << 20, 0..60_000u64, 0..5usize, any::<bool>(), any::<bool>()),
                0..60,
            ),
        ) {
            let budget = budget(growth, 4 << 20);
            let mut transfers = [(); 4].map(|()| Transfer::new(&budget));
            for (index, bytes, millis, buffers, applies, reconnects) in steps {
                if reconnects {
                    transfers[index] = Transfer::new(&budget);
                }
                transfers[index].round_trip(bytes, Duration::from_millis(millis), buffers, applies);
                let grown: usize = transfers.iter().map(|one| one.window.size - INITIAL).sum();
                let reserved = budget.metrics.window_growth();
                prop_assert!(grown as u64 <= reserved && reserved <= growth as u64);
                prop_assert!(transfers[index].window.size <= 4 << 20);
            }
            drop(transfers);
            prop_assert_eq!(budget.metrics.window_growth(), 0);
            prop_assert_eq!(Reservation::new(&budget.bytes).available(), growth);
        }
    }
}
