//! Estimates a transfer's bandwidth-delay product (BDP): the bytes that it moves in one round trip. A flow-control window
//! must be larger than that, or it slows the transfer down.

use std::time::{Duration, Instant};

/// With a shorter round trip than this, no window grows. Such a round trip is mostly the peers' own processing, which a
/// larger window does not speed up.
const MIN_RTT: Duration = Duration::from_millis(5);
/// A longer round trip counts as this long. Otherwise a peer could delay its acknowledgements to make a slow transfer seem
/// to need a large window.
const MAX_RTT: Duration = Duration::from_secs(1);
/// The least time that a burst counts as having taken. A burst that is read in one call would otherwise take no time.
const MIN_BURST_TIME: Duration = Duration::from_millis(1);
/// The wanted window, as a multiple of the BDP. Up to a third of a window may be used before the receiver returns its
/// credit. The other two thirds leave room for the rate to double.
pub(super) const GAIN: usize = 3;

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

    /// Takes a sample. At the end of an interval, if the transfer has used at least half of `window` per round trip, the
    /// window is what limits it. Then this returns a larger window, in bytes.
    ///
    /// `rtt` is the path's minimum. A round-trip time that includes queueing would rise with the window, and so the
    /// window would grow without end.
    pub(super) fn wanted_window(&mut self, sample: Progress, rtt: Duration, window: usize) -> Option<usize> {
        let rtt = rtt.min(MAX_RTT);
        let elapsed = sample.at.saturating_duration_since(self.interval_start.at);
        if rtt < MIN_RTT || elapsed < rtt {
            return None;
        }

        let bytes = sample.bytes.saturating_sub(self.interval_start.bytes);
        self.interval_start = sample;
        let bdp = usize::try_from(u128::from(bytes) * rtt.as_micros() / elapsed.as_micros()).ok()?;
        (bdp >= window / 2).then(|| bdp.saturating_mul(GAIN))
    }
}

/// Estimates what a path could carry, from how fast a burst of data arrives.
///
/// A sender that is limited by its window sends a burst at the speed of the path's slowest link, and then waits for the rest
/// of the round trip. So the speed within a burst shows the path's bandwidth. That finds the right window in one step, where
/// [`BdpEstimator`] would take several round trips.
pub(crate) struct BurstEstimator {
    burst_start: Progress,
    last: Progress,
}

impl BurstEstimator {
    pub(crate) fn new(start: Progress) -> BurstEstimator {
        BurstEstimator { burst_start: start, last: start }
    }

    /// Takes a sample. Returns a window for the path's BDP, in bytes, once the current burst is evidence enough: it has
    /// brought half of `window`, in at most a quarter of a round trip.
    pub(crate) fn wanted_window(
        &mut self,
        sample: Progress,
        rtt: Option<Duration>,
        window: usize,
    ) -> Option<usize> {
        let last = std::mem::replace(&mut self.last, sample);
        let rtt = rtt.filter(|rtt| *rtt >= MIN_RTT)?.min(MAX_RTT);

        // A pause of half a round trip starts a new burst.
        if sample.at.saturating_duration_since(last.at) >= rtt / 2 {
            self.burst_start = Progress { at: sample.at, bytes: last.bytes };
        }

        let elapsed = sample.at.saturating_duration_since(self.burst_start.at).max(MIN_BURST_TIME);
        let bytes = sample.bytes.saturating_sub(self.burst_start.bytes);
        let bdp = usize::try_from(u128::from(bytes) * rtt.as_micros() / elapsed.as_micros()).ok()?;
        let is_large_and_fast = bytes >= window as u64 / 2 && elapsed <= rtt / 4;
        is_large_and_fast.then(|| bdp.saturating_mul(GAIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_burst_of_half_a_window_shows_the_capacity_of_the_path() {
        // Milliseconds and total bytes of each sample, with a window of 1000 bytes.
        for (case, samples, rtt, expected) in [
            ("read at once", &[(100, 1000)][..], 100, Some(300_000)),
            ("over 10 ms", &[(100, 100), (105, 300), (110, 500)], 100, Some(15_000)),
            ("less than half", &[(100, 100), (110, 499)], 100, None),
            ("a steady rate", &[(100, 100), (120, 300), (140, 500)], 100, None),
            ("two small bursts", &[(100, 400), (200, 800)], 100, None),
            ("a nearby peer", &[(100, 1000)], 4, None),
        ] {
            let start = Progress::now(0);
            let (mut estimator, rtt) = (BurstEstimator::new(start), Some(Duration::from_millis(rtt)));
            let at = |&(millis, bytes)| Progress { at: start.at + Duration::from_millis(millis), bytes };
            let windows: Vec<_> =
                samples.iter().map(|sample| estimator.wanted_window(at(sample), rtt, 1000)).collect();
            assert_eq!(windows.last(), Some(&expected), "{case}");
        }
    }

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
