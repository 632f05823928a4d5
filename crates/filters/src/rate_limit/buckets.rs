//! Token buckets with continuous refill.
//!
//! A bucket is one number, the time at which it will be full again (the generic cell rate algorithm). The time that a
//! token takes to refill is rounded up to whole nanoseconds, which lowers a rate of 100,000 a second by at most 0.01 %.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::Quota;
use crate::limits::{MAX_DISTINCT_BUCKETS, NAMESPACE_BUCKETS};
use crate::state::{SharedState, StateKey, lock};

/// A duration, or a time since the `epoch` of the buckets, in nanoseconds. It is enough for 584 years.
type Nanos = u64;

/// The buckets of one rate limit rule. A rule with `Distinct` selectors counts each combination of their values (such
/// as each client address) in its own bucket. Any other rule has a single bucket.
pub(crate) struct TokenBuckets {
    /// The tokens that a full bucket holds.
    requests: u32,
    /// The time that one token takes to refill. If the rule allows no requests, it is the rule's unit.
    token_time: Nanos,
    epoch: Instant,
    /// When the single bucket will be full.
    full_at: AtomicU64,
    /// Hashes the `Distinct` values, of which only the hash is kept. A long value thus costs no extra memory. The hash
    /// has a random key, so a client cannot choose a value that shares another client's bucket.
    hasher: RandomState,
    used: Mutex<UsedBuckets>,
}

/// The buckets that tokens were taken from, by the hash of their values. A bucket that is not listed is full.
struct UsedBuckets {
    full_at: HashMap<u64, Nanos>,
    /// The same entries, the fullest first.
    by_fullness: BTreeSet<(Nanos, u64)>,
    namespace_count: BucketCount,
}

/// The number of used buckets of all rules in a Kubernetes namespace, which share a budget of `NAMESPACE_BUCKETS`. Each
/// rule holds one reference, so the reference count is the number of rules.
type BucketCount = Arc<SharedState<BucketCountKey>>;

/// The namespace of a [`BucketCount`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct BucketCountKey(pub(super) Arc<str>);

impl StateKey for BucketCountKey {
    type State = AtomicUsize;
}

impl TokenBuckets {
    pub(super) fn new(
        requests: u32,
        unit: Duration,
        now: Instant,
        namespace_count: BucketCount,
    ) -> TokenBuckets {
        TokenBuckets {
            requests,
            token_time: nanos(unit).div_ceil(requests.max(1).into()).max(1),
            epoch: now,
            full_at: AtomicU64::new(0),
            hasher: RandomState::new(),
            used: Mutex::new(UsedBuckets {
                full_at: HashMap::new(),
                by_fullness: BTreeSet::new(),
                namespace_count,
            }),
        }
    }

    /// Takes a token from the single bucket, if it has one.
    pub(super) fn take(&self, now: Instant) -> Quota {
        let now = nanos(now.saturating_duration_since(self.epoch));

        // `try_update` returns the value from before the update, whether or not a token was taken.
        let (Ok(full_at) | Err(full_at)) =
            self.full_at.try_update(Relaxed, Relaxed, |full_at| self.after_taking(full_at, now));
        self.quota(full_at, now)
    }

    /// Takes a token from the bucket of these values, if it has one.
    pub(super) fn take_distinct(&self, values: &impl Hash, now: Instant) -> Quota {
        let key = self.hasher.hash_one(values);
        let now = nanos(now.saturating_duration_since(self.epoch));
        let mut used = lock(&self.used);
        let full_at = used.full_at.get(&key).copied().unwrap_or(0);
        if let Some(new_full_at) = self.after_taking(full_at, now) {
            used.update(key, new_full_at, now);
        }
        drop(used);
        self.quota(full_at, now)
    }

    /// The tokens in a bucket, measured in the time that they take to refill.
    fn level(&self, full_at: Nanos, now: Nanos) -> Nanos {
        (Nanos::from(self.requests) * self.token_time).saturating_sub(full_at.saturating_sub(now))
    }

    /// When a bucket will be full once a token is taken from it. `None` if it has none.
    fn after_taking(&self, full_at: Nanos, now: Nanos) -> Option<Nanos> {
        (self.level(full_at, now) >= self.token_time).then(|| full_at.max(now) + self.token_time)
    }

    /// The outcome for a request that found a bucket in this state.
    fn quota(&self, full_at: Nanos, now: Nanos) -> Quota {
        let after = self.after_taking(full_at, now);
        let level = self.level(after.unwrap_or(full_at), now);
        Quota {
            limit: self.requests,
            remaining: u32::try_from(level / self.token_time).unwrap_or(u32::MAX),
            // Rounded down, as Envoy Gateway's tests expect. Envoy 1.40 rounds up.
            reset: Duration::from_nanos(self.token_time.saturating_sub(level)).as_secs(),
            is_exceeded: after.is_none(),
        }
    }
}

fn nanos(duration: Duration) -> Nanos {
    Nanos::try_from(duration.as_nanos()).unwrap_or(Nanos::MAX)
}

impl UsedBuckets {
    /// Records when a bucket will be full. A new bucket may evict others.
    fn update(&mut self, key: u64, full_at: Nanos, now: Nanos) {
        if let Some(previous) = self.full_at.insert(key, full_at) {
            self.by_fullness.remove(&(previous, key));
        } else {
            self.namespace_count.fetch_add(1, Relaxed);
            self.evict(now);
        }
        self.by_fullness.insert((full_at, key));
    }

    /// Makes room for a new bucket. It drops buckets that have refilled, or any bucket while the rule has too many.
    ///
    /// Dropping a bucket forgets the tokens that were taken from it, so the fullest go first. A flood of new values thus
    /// cannot reset the bucket of a client that is being limited. Dropping up to two for each new one lets the table
    /// shrink without holding the lock for long.
    fn evict(&mut self, now: Nanos) {
        for _ in 0..2 {
            let Some(&(full_at, key)) = self.by_fullness.first() else { return };
            if full_at > now && self.full_at.len() <= self.limit() {
                return;
            }

            self.by_fullness.pop_first();
            self.full_at.remove(&key);
            self.namespace_count.fetch_sub(1, Relaxed);

            // Give memory back, but leave room for four times the entries, so that the map rarely reallocates.
            self.full_at.shrink_to(4 * self.full_at.len());
        }
    }

    /// The number of buckets that the rule may have. While the namespace is within its budget, one rule may use much of
    /// it. Once the budget is exceeded, each rule is limited to an equal share.
    ///
    /// A rule gets its share even if that keeps the namespace over budget. Rules only evict when they add a bucket, so
    /// idle rules may hold on to theirs, and must not starve an active rule.
    fn limit(&self) -> usize {
        let is_exhausted = self.namespace_count.load(Relaxed) > NAMESPACE_BUCKETS;
        let sharing_rules = if is_exhausted { Arc::strong_count(&self.namespace_count) } else { 1 };
        (NAMESPACE_BUCKETS / sharing_rules).min(MAX_DISTINCT_BUCKETS)
    }
}

impl Drop for UsedBuckets {
    fn drop(&mut self) {
        self.namespace_count.fetch_sub(self.full_at.len(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StateRegistry;

    const MINUTE: Duration = Duration::from_secs(60);

    fn new_buckets(requests: u32, unit: Duration, now: Instant) -> TokenBuckets {
        TokenBuckets::new(requests, unit, now, count(&StateRegistry::default(), "shop"))
    }

    fn count(registry: &StateRegistry, namespace: &str) -> BucketCount {
        registry.get_or_insert(BucketCountKey(namespace.into()), AtomicUsize::default)
    }

    #[test]
    fn a_bucket_starts_full_and_is_refilled_continuously_up_to_its_size() {
        let start = Instant::now();
        let buckets = new_buckets(3, MINUTE, start);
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
            let now = start + Duration::from_millis(millis);
            let quotas = [buckets.take(now), buckets.take_distinct(&"value", now)];
            assert_eq!(quotas, [Quota { limit: 3, remaining, reset, is_exceeded }; 2], "after {millis} ms");
        }
    }

    #[test]
    fn the_smallest_and_the_largest_limit_work() {
        let (now, year) = (Instant::now(), Duration::from_secs(365 * 86_400));
        let none = new_buckets(0, MINUTE, now).take(now);
        assert_eq!(none, Quota { limit: 0, remaining: 0, reset: 60, is_exceeded: true });
        let most = new_buckets(u32::MAX, year, now).take(now + year * 10);
        assert_eq!(most, Quota { limit: u32::MAX, remaining: u32::MAX - 1, reset: 0, is_exceeded: false });
    }

    #[test]
    fn threads_that_share_a_bucket_take_each_token_once() {
        let now = Instant::now();
        let buckets = new_buckets(70_001, MINUTE, now);
        let take = || (0..50_000).filter(|_| !buckets.take(now).is_exceeded).count();
        let taken =
            std::thread::scope(|scope| [(); 2].map(|()| scope.spawn(take)).map(|it| it.join().unwrap()));
        assert_eq!(taken[0] + taken[1], 70_001);
    }

    #[test]
    fn a_flood_of_values_is_bounded_and_does_not_reset_an_empty_bucket() {
        let now = Instant::now();
        let buckets = new_buckets(2, MINUTE, now);
        assert_eq!(
            [(); 3].map(|()| buckets.take_distinct(&"limited", now).is_exceeded),
            [false, false, true]
        );
        for value in 0..MAX_DISTINCT_BUCKETS * 2 {
            assert_eq!(buckets.take_distinct(&value, now).remaining, 1);
        }
        let sizes = |used: &UsedBuckets| (used.full_at.len(), used.by_fullness.len());
        assert_eq!(sizes(&lock(&buckets.used)), (MAX_DISTINCT_BUCKETS, MAX_DISTINCT_BUCKETS));
        assert!(buckets.take_distinct(&"limited", now).is_exceeded);

        buckets.take_distinct(&"later", now + MINUTE);
        assert_eq!(sizes(&lock(&buckets.used)), (MAX_DISTINCT_BUCKETS - 1, MAX_DISTINCT_BUCKETS - 1));
    }

    #[test]
    fn the_rules_of_a_namespace_that_has_too_many_buckets_get_equal_parts() {
        let (registry, now) = (StateRegistry::default(), Instant::now());
        let rule = |namespace| TokenBuckets::new(2, MINUTE, now, count(&registry, namespace));
        let mut noisy: Vec<_> = (0..1000).map(|_| rule("noisy")).collect();
        count(&registry, "noisy").store(NAMESPACE_BUCKETS - 700, Relaxed);
        let flood = |buckets: &TokenBuckets| {
            (0..900).for_each(|value| _ = buckets.take_distinct(&value, now));
            lock(&buckets.used).full_at.len()
        };
        assert_eq!([&noisy[1], &noisy[2], &rule("quiet")].map(flood), [700, 500, 900]);
        noisy.truncate(1);
        assert_eq!(count(&registry, "noisy").load(Relaxed), NAMESPACE_BUCKETS - 700);
    }
}
