//! Token buckets with continuous refill.
//!
//! A bucket is one number, the time at which it will be full again (the generic cell rate algorithm). Times are counted
//! in ticks of `1 / requests` nanoseconds, so that a token takes a whole number of ticks and nothing is lost to
//! rounding.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::Quota;
use crate::limits::MAX_DISTINCT_BUCKETS;
use crate::state::lock;

type Ticks = u128;

/// The buckets of one rule: one for each combination of `Distinct` values, or a single one.
pub(crate) struct TokenBuckets {
    requests: u32,
    unit: Duration,
    epoch: Instant,
    /// Values are kept only as keyed hashes, so that their length costs no memory and collisions cannot be chosen.
    hasher: RandomState,
    used: Mutex<UsedBuckets>,
}

/// The buckets that tokens were taken from, by the hash of their values. A bucket that is not listed is full.
#[derive(Default)]
struct UsedBuckets {
    full_at: HashMap<u64, Ticks>,
    /// The same entries, the fullest first.
    by_fullness: BTreeSet<(Ticks, u64)>,
}

impl TokenBuckets {
    pub(super) fn new(requests: u32, unit: Duration, now: Instant) -> TokenBuckets {
        TokenBuckets { requests, unit, epoch: now, hasher: RandomState::new(), used: Mutex::default() }
    }

    /// Takes a token from the bucket of these values, if it has one.
    pub(super) fn take(&self, values: &impl Hash, now: Instant) -> Quota {
        // A token takes `unit / requests` to refill, which in ticks is the unit's nanoseconds.
        let (requests, token) = (Ticks::from(self.requests), self.unit.as_nanos());
        if requests == 0 {
            return Quota { limit: 0, remaining: 0, reset: self.unit.as_secs(), is_exceeded: true };
        }
        let (key, capacity) = (self.hasher.hash_one(values), requests * token);
        let now = now.saturating_duration_since(self.epoch).as_nanos() * requests;

        let mut used = lock(&self.used);
        // `missing` and `level` are amounts of tokens, measured in the ticks that they take to refill.
        let missing = used.full_at.get(&key).map_or(0, |full_at| full_at.saturating_sub(now));
        let mut level = capacity.saturating_sub(missing);
        let is_exceeded = level < token;
        if !is_exceeded {
            level -= token;
            used.update(key, now + missing + token, now);
        }
        drop(used);

        // Rounded down, as Envoy Gateway's tests expect. Envoy 1.40 rounds up.
        let reset = token.saturating_sub(level) / (requests * Duration::from_secs(1).as_nanos());
        Quota {
            limit: self.requests,
            remaining: u32::try_from(level / token).unwrap_or(u32::MAX),
            reset: u64::try_from(reset).unwrap_or(u64::MAX),
            is_exceeded,
        }
    }
}

impl UsedBuckets {
    fn update(&mut self, key: u64, full_at: Ticks, now: Ticks) {
        if let Some(previous) = self.full_at.insert(key, full_at) {
            self.by_fullness.remove(&(previous, key));
        } else {
            self.evict(now);
        }
        self.by_fullness.insert((full_at, key));
    }

    /// Drops the fullest buckets, if they are full or there are too many. A flood of new values thus cannot reset the
    /// bucket of a client that is being limited. Two at a time let the table shrink without holding the lock for long.
    fn evict(&mut self, now: Ticks) {
        for _ in 0..2 {
            let Some(&(full_at, key)) = self.by_fullness.first() else { return };
            if full_at > now && self.full_at.len() <= MAX_DISTINCT_BUCKETS {
                return;
            }
            self.by_fullness.pop_first();
            self.full_at.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_bucket_starts_full_and_is_refilled_continuously_up_to_its_size() {
        let start = Instant::now();
        let buckets = TokenBuckets::new(3, MINUTE, start);
        // One token is added every 20 seconds.
        for (millis, remaining, reset, is_exceeded) in [
            (0, 2, 0, false),
            (0, 1, 0, false),
            (0, 0, 20, false),
            (5_500, 0, 14, true),
            (19_999, 0, 0, true),
            (20_000, 0, 20, false),
            (70_000, 1, 0, false),
            (9_000_000, 2, 0, false),
        ] {
            let quota = buckets.take(&(), start + Duration::from_millis(millis));
            assert_eq!(quota, Quota { limit: 3, remaining, reset, is_exceeded }, "after {millis} ms");
        }
    }

    #[test]
    fn the_smallest_and_the_largest_limit_work() {
        let (now, year) = (Instant::now(), Duration::from_secs(365 * 86_400));
        let none = TokenBuckets::new(0, MINUTE, now).take(&(), now);
        assert_eq!(none, Quota { limit: 0, remaining: 0, reset: 60, is_exceeded: true });
        let most = TokenBuckets::new(u32::MAX, year, now).take(&(), now + year * 10);
        assert_eq!(most, Quota { limit: u32::MAX, remaining: u32::MAX - 1, reset: 0, is_exceeded: false });
    }

    #[test]
    fn a_flood_of_values_is_bounded_and_does_not_reset_an_empty_bucket() {
        let now = Instant::now();
        let buckets = TokenBuckets::new(2, MINUTE, now);
        assert_eq!([(); 3].map(|()| buckets.take(&"limited", now).is_exceeded), [false, false, true]);
        for value in 0..MAX_DISTINCT_BUCKETS * 2 {
            assert_eq!(buckets.take(&value, now).remaining, 1);
        }
        let sizes = |used: &UsedBuckets| (used.full_at.len(), used.by_fullness.len());
        assert_eq!(sizes(&lock(&buckets.used)), (MAX_DISTINCT_BUCKETS, MAX_DISTINCT_BUCKETS));
        assert!(buckets.take(&"limited", now).is_exceeded);

        buckets.take(&"later", now + MINUTE);
        assert_eq!(sizes(&lock(&buckets.used)), (MAX_DISTINCT_BUCKETS - 1, MAX_DISTINCT_BUCKETS - 1));
    }
}
