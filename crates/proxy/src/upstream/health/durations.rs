//! How long an endpoint's last requests took, and whether that is far longer than at the other endpoints.
//!
//! A duration is stored as a *level*: 1 is below 32 ms, and each further level ends at twice the time of the one before.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The bits of one level. Level 0 marks an unused place.
const BITS: u32 = 4;
const MAX_LEVEL: u64 = (1 << BITS) - 1;
/// Where level 1 ends, in milliseconds.
const FAST_MILLIS: u64 = 32;
/// The fewest requests that a verdict needs, of the slow endpoint and of the others together.
const MIN_REQUESTS: usize = 10;
/// By how many levels a slow endpoint must exceed the others. With two whole levels between them, one duration is at
/// least four times the other.
const MIN_DISTANCE: u64 = 3;

/// The last 16 durations, in one word that all workers share. While they are fast it does not change, and so is only read.
#[derive(Debug, Default)]
pub(crate) struct RecentDurations(AtomicU64);

/// An endpoint that is far slower than the others.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SlowEndpoint {
    pub(super) index: usize,
    /// Nearly all of the endpoint's requests took at least this long.
    pub(super) own_millis: u64,
    /// Two thirds of the other endpoints' requests took less than this.
    pub(super) others_millis: u64,
}

impl RecentDurations {
    /// Records the duration of a request. A race between workers may lose one, which does no harm.
    #[inline]
    pub(crate) fn record(&self, duration: Duration) {
        let level = if duration < Duration::from_millis(FAST_MILLIS) { 1 } else { slow_level(duration) };
        let before = self.0.load(Ordering::Relaxed);
        let after = (before << BITS) | level;
        if after != before {
            self.0.store(after, Ordering::Relaxed);
        }
    }

    /// The levels of the recorded durations, newest first.
    fn levels(&self) -> impl Iterator<Item = u64> {
        let word = self.0.load(Ordering::Relaxed);
        (0..u64::BITS / BITS)
            .map(move |place| (word >> (place * BITS)) & MAX_LEVEL)
            .take_while(|level| *level > 0)
    }

    /// The highest level that all of the endpoint's requests but one have reached. `None` if it has had too few.
    fn floor(&self) -> Option<u64> {
        let requests = self.levels().count();
        if requests < MIN_REQUESTS {
            return None;
        }
        let requests_reaching = |floor: u64| self.levels().filter(|level| *level >= floor).count();
        (1..=MAX_LEVEL).take_while(|floor| requests_reaching(*floor) + 1 >= requests).last()
    }
}

/// The level of a duration of at least `FAST_MILLIS`.
#[inline(never)]
fn slow_level(duration: Duration) -> u64 {
    let doublings = (duration.as_millis() / u128::from(FAST_MILLIS)).checked_ilog2().unwrap_or(0);
    MAX_LEVEL.min(u64::from(doublings) + 2)
}

/// Where a level ends, in milliseconds.
fn end_of(level: u64) -> u64 {
    (FAST_MILLIS << level) / 2
}

/// The slowest endpoint, if nearly all of its requests took far longer than two thirds of the others'.
pub(super) fn slowest(endpoints: &[&RecentDurations]) -> Option<SlowEndpoint> {
    let floors =
        endpoints.iter().enumerate().filter_map(|(index, endpoint)| Some((endpoint.floor()?, index)));
    let (floor, index) = floors.max()?;
    if floor <= MIN_DISTANCE {
        return None; // no level is that far below it
    }

    let others = endpoints.iter().enumerate().filter(|(other, _)| *other != index);
    let mut levels: Vec<u64> = others.flat_map(|(_, endpoint)| endpoint.levels()).collect();
    levels.sort_unstable();
    let usual = *levels.get(levels.len() * 2 / 3)?;

    let is_slow = levels.len() >= MIN_REQUESTS && floor >= usual + MIN_DISTANCE;
    is_slow.then(|| SlowEndpoint { index, own_millis: end_of(floor - 1), others_millis: end_of(usual) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(requests: usize, millis: &[u64]) -> RecentDurations {
        let durations = RecentDurations::default();
        for millis in millis.iter().cycle().take(requests) {
            durations.record(Duration::from_millis(*millis));
        }
        durations
    }

    #[test]
    fn an_endpoint_is_slow_if_nearly_all_of_its_requests_take_four_times_as_long() {
        for (own, other, expected) in [
            (endpoint(10, &[300]), endpoint(10, &[2]), Some((256, 32))),
            (endpoint(99, &[128]), endpoint(99, &[2, 2, 2, 5_000]), Some((128, 32))),
            (endpoint(99, &[u64::MAX]), endpoint(99, &[900]), Some((262_144, 1_024))),
            (endpoint(99, &[127]), endpoint(99, &[2]), None),
            (endpoint(9, &[300]), endpoint(99, &[2]), None),
            (endpoint(99, &[300]), endpoint(9, &[2]), None),
            (endpoint(99, &[3_000]), endpoint(99, &[1_000]), None),
            (endpoint(99, &[30_000, 30_000, 30_000, 2]), endpoint(99, &[2]), None),
        ] {
            let expected = expected.map(|(own_millis, others_millis)| SlowEndpoint {
                index: 1,
                own_millis,
                others_millis,
            });
            assert_eq!(slowest(&[&other, &own]), expected);
        }
    }
}
