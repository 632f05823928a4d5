//! How long an endpoint's last requests took, and whether that is far longer than at the other endpoints. This is used to
//! report a slow endpoint to the operator.
//!
//! Recording must be nearly free, so a duration is stored as a 4-bit *level*. Level 1 is below 32 ms, level 2 is below
//! 64 ms, level 3 is below 128 ms, and so on.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The bits of one level. Level 0 means that no request has been recorded in those bits yet.
const LEVEL_BITS: u32 = 4;
const MAX_LEVEL: u64 = (1 << LEVEL_BITS) - 1;
/// Where level 1 ends, in milliseconds.
const FAST_MILLIS: u64 = 32;
/// An endpoint is called slow only if it has had this many requests, and the other endpoints together have too.
const MIN_REQUESTS: usize = 10;
/// By how many levels a slow endpoint must exceed the others. A distance of 3 leaves two whole levels between them, so
/// the slow duration is at least four times the other.
const MIN_DISTANCE: u64 = 3;

/// The levels of the last 16 requests, packed into one word that all workers share. While all requests are fast the word
/// does not change, so recording only reads it.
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
        let after = (before << LEVEL_BITS) | level;
        if after != before {
            self.0.store(after, Ordering::Relaxed);
        }
    }

    /// The levels of the recorded durations, newest first.
    fn levels(&self) -> impl Iterator<Item = u64> {
        let word = self.0.load(Ordering::Relaxed);
        (0..u64::BITS / LEVEL_BITS)
            .map(move |place| (word >> (place * LEVEL_BITS)) & MAX_LEVEL)
            .take_while(|level| *level > 0)
    }

    /// The highest level that nearly all of the endpoint's requests have reached: one faster request is tolerated. `None` if
    /// the endpoint has had too few requests.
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

    // Level 2 starts at `FAST_MILLIS`, and each doubling adds one.
    MAX_LEVEL.min(u64::from(doublings) + 2)
}

/// Where a level ends, in milliseconds.
fn end_of(level: u64) -> u64 {
    (FAST_MILLIS << level) / 2
}

/// The slowest endpoint, if it is an outlier: nearly all of its requests took far longer than two thirds of the requests
/// of the other endpoints did.
pub(super) fn slowest(endpoints: &[&RecentDurations]) -> Option<SlowEndpoint> {
    let floors =
        endpoints.iter().enumerate().filter_map(|(index, endpoint)| Some((endpoint.floor()?, index)));
    let (floor, index) = floors.max()?;
    if floor <= MIN_DISTANCE {
        return None; // the other endpoints cannot be `MIN_DISTANCE` levels faster, because level 1 is the fastest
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
