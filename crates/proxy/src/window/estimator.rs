//! Estimates a transfer's bandwidth-delay product (BDP): the bytes that it moves in one round trip.

use std::time::{Duration, Instant};

/// Below this, a round trip is mostly the peers' own processing, which a larger window does not speed up.
const MIN_RTT: Duration = Duration::from_millis(5);
/// A longer round trip counts as this long, so that delayed acknowledgements cannot make a trickle look large.
const MAX_RTT: Duration = Duration::from_secs(1);
/// A burst that is read at once counts as having taken this long.
const MIN_BURST_TIME: Duration = Duration::from_millis(1);
/// The window as a multiple of the BDP. Credit is returned once up to a third of a window is used, and the rest leaves
/// room for the rate to double.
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

    /// A larger window in bytes, if an interval has ended in which the BDP was at least half of `window`.
    ///
    /// `rtt` is the path's minimum. A round-trip time that includes queueing would rise with the window, and so the
    /// window would grow without end.
    pub(super) fn wanted_window(&mut self, now: Progress, rtt: Duration, window: usize) -> Option<usize> {
        let rtt = rtt.min(MAX_RTT);
        let elapsed = now.at.saturating_duration_since(self.interval_start.at);
        if rtt < MIN_RTT || elapsed < rtt {
            return None;
        }

        let bytes = now.bytes.saturating_sub(self.interval_start.bytes);
        self.interval_start = now;
        let bdp = usize::try_from(u128::from(bytes) * rtt.as_micros() / elapsed.as_micros()).ok()?;
        (bdp >= window / 2).then(|| bdp.saturating_mul(GAIN))
    }
}

/// Estimates what a path could carry from how fast a window's worth arrives. A sender that the window limits sends a
/// burst in each round trip, at the speed of the path's slowest link. This finds the size at once that
/// [`BdpEstimator`] would take several round trips to reach.
pub(crate) struct BurstEstimator {
    burst_start: Progress,
    last: Progress,
}

impl BurstEstimator {
    pub(crate) fn new(start: Progress) -> BurstEstimator {
        BurstEstimator { burst_start: start, last: start }
    }

    /// A window for the path's BDP in bytes, if half of `window` has arrived in a burst that took at most a quarter of
    /// a round trip.
    pub(crate) fn wanted_window(
        &mut self,
        now: Progress,
        rtt: Option<Duration>,
        window: usize,
    ) -> Option<usize> {
        let last = std::mem::replace(&mut self.last, now);
        let rtt = rtt.filter(|rtt| *rtt >= MIN_RTT)?.min(MAX_RTT);

        // A pause of half a round trip starts a new burst.
        if now.at.saturating_duration_since(last.at) >= rtt / 2 {
            self.burst_start = Progress { at: now.at, bytes: last.bytes };
        }

        let elapsed = now.at.saturating_duration_since(self.burst_start.at).max(MIN_BURST_TIME);
        let bytes = now.bytes.saturating_sub(self.burst_start.bytes);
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
