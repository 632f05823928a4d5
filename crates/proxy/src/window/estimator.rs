//! Estimates a transfer's bandwidth-delay product (BDP): the bytes that it moves in one round trip.

use std::time::{Duration, Instant};

/// Below this, a round trip is mostly the peers' own processing, which a larger window does not speed up.
const MIN_RTT: Duration = Duration::from_millis(5);
/// A longer round trip counts as this long, so that delayed acknowledgements cannot make a trickle look large.
const MAX_RTT: Duration = Duration::from_secs(1);
/// The window as a multiple of the BDP. `h2` returns credit only once a third of a window is used, and the rest leaves
/// room for the rate to double.
const GAIN: usize = 3;

/// How many bytes a transfer had moved at an instant.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    pub(crate) at: Instant,
    pub(crate) bytes: u64,
}

impl Progress {
    pub(crate) fn now(bytes: u64) -> Progress {
        Progress { at: Instant::now(), bytes }
    }
}

/// Samples the rate over consecutive intervals of at least one round trip.
pub(super) struct BdpEstimator {
    interval_start: Progress,
}

impl BdpEstimator {
    pub(super) fn new(start: Progress) -> BdpEstimator {
        BdpEstimator { interval_start: start }
    }

    /// A larger window in bytes, if an interval has ended in which the BDP was at least half of `window`.
    ///
    /// `rtt` is the path's minimum. One that includes queueing would rise with the window, and so without end.
    pub(super) fn wanted_window(&mut self, now: Progress, rtt: Duration, window: usize) -> Option<usize> {
        let (rtt, elapsed) = (rtt.min(MAX_RTT), now.at.saturating_duration_since(self.interval_start.at));
        if rtt < MIN_RTT || elapsed < rtt {
            return None;
        }
        let bytes = now.bytes.saturating_sub(self.interval_start.bytes);
        self.interval_start = now;
        let bdp = usize::try_from(u128::from(bytes) * rtt.as_micros() / elapsed.as_micros()).ok()?;
        (bdp >= window / 2).then(|| bdp.saturating_mul(GAIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_too_small_if_half_of_it_moves_in_a_round_trip() {
        for (case, bytes, elapsed, rtt, expected) in [
            ("limited by the window", 1000, 100, 100, Some(3000)),
            ("half the window", 500, 100, 100, Some(1500)),
            ("less than half", 499, 100, 100, None),
            ("an interval of several round trips", 3200, 400, 100, Some(2400)),
            ("a slow reader", 1000, 400, 100, None),
            ("a burst within a round trip", 9000, 99, 100, None),
            ("a nearby peer", 9000, 5, 4, None),
            ("no time at all", 9000, 0, 0, None),
            ("a trickle with delayed acknowledgements", 1000, 20_000, 20_000, None),
        ] {
            let start = Progress::now(7);
            let end = Progress { at: start.at + Duration::from_millis(elapsed), bytes: 7 + bytes };
            let wanted = BdpEstimator::new(start).wanted_window(end, Duration::from_millis(rtt), 1000);
            assert_eq!(wanted, expected, "{case}");
        }
    }
}
