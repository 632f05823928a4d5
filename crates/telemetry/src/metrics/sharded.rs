//! The counters of a metric series, shared by all workers until the series becomes busy.
//!
//! With one set of counters for each worker, workers never contend, but memory grows with the number of workers. Most series
//! are quiet. So a series starts with a single set behind a lock, and gets a set for each worker only once it is busy.

use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// A series is busy once it has been written this often within [`BUSY_PERIOD`]. Below that rate, workers hardly ever
/// contend for its lock.
const BUSY_WRITES: u32 = 1000;
const BUSY_PERIOD: Duration = Duration::from_secs(1);

/// The counters of a series, for a type `T` that allows one writer at a time.
#[derive(Debug)]
pub(super) struct Sharded<T> {
    /// The number of workers.
    workers: usize,
    /// A set for each worker, once the series is busy.
    per_worker: OnceLock<Box<[T]>>,
    /// The set that all workers write until the series is busy. A set is aligned to cache lines, and is boxed so that this
    /// struct does not get the same alignment and padding.
    shared: Box<T>,
    /// How often `shared` is written. This lock is held during each such write.
    rate: Mutex<WriteRate>,
}

/// The number of writes since a point in time.
#[derive(Debug)]
struct WriteRate {
    writes: u32,
    since: Instant,
}

impl WriteRate {
    /// Counts a write, and returns whether the series is busy. The clock is read only once in `BUSY_WRITES` writes.
    fn count(&mut self, now: impl FnOnce() -> Instant) -> bool {
        self.writes += 1;
        if self.writes < BUSY_WRITES {
            return false;
        }

        let now = now();
        let is_busy = now.duration_since(self.since) <= BUSY_PERIOD;
        *self = WriteRate { writes: 0, since: now };
        is_busy
    }
}

/// A set of counters.
pub(super) trait Shard {
    /// Another set for the same series, at zero.
    fn sibling(&self) -> Self;
}

impl<T: Shard> Sharded<T> {
    pub(super) fn new(workers: usize, shared: T) -> Sharded<T> {
        let rate = Mutex::new(WriteRate { writes: 0, since: Instant::now() });
        Sharded { workers, per_worker: OnceLock::new(), shared: Box::new(shared), rate }
    }

    /// Calls `write` with counters that no other worker writes meanwhile.
    #[inline]
    pub(super) fn write(&self, worker: usize, write: impl FnOnce(&T)) {
        // With a single worker there is never a second writer, so no lock is needed.
        if self.workers == 1 {
            write(&self.shared);
        } else if let Some(worker_counters) = self.per_worker.get().and_then(|sets| sets.get(worker)) {
            write(worker_counters);
        } else {
            self.write_shared(write);
        }
    }

    /// Writes the shared set under its lock, and gives each worker its own set if the series has become busy.
    #[inline(never)]
    fn write_shared(&self, write: impl FnOnce(&T)) {
        let mut rate = self.rate.lock().unwrap_or_else(PoisonError::into_inner);
        write(&self.shared);
        if rate.count(Instant::now) {
            self.split();
        }
    }

    /// Gives each worker its own counters, and returns them. The shared set keeps the counts so far.
    pub(super) fn split(&self) -> &[T] {
        self.per_worker.get_or_init(|| (0..self.workers).map(|_| self.shared.sibling()).collect())
    }

    /// The sets whose sum is the series.
    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        std::iter::once(&*self.shared).chain(self.per_worker.get().into_iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Counter;

    impl Shard for Counter {
        fn sibling(&self) -> Counter {
            Counter::default()
        }
    }

    #[test]
    fn a_quiet_series_has_one_set_for_all_workers() {
        let series = Sharded::new(64, Counter::default());
        (0..64).for_each(|worker| series.write(worker, |counter| counter.add(1)));
        assert_eq!(series.iter().map(Counter::get).collect::<Vec<_>>(), [64]);
    }

    #[test]
    fn a_thousand_writes_within_a_second_are_busy() {
        let start = Instant::now();
        let mut rate = WriteRate { writes: 0, since: start };
        let busy_at = [1001, 5000, 6000]
            .map(|millis| (1..=1000).find(|_| rate.count(|| start + Duration::from_millis(millis))));
        assert_eq!(busy_at, [None, None, Some(1000)]);
    }

    #[test]
    fn no_count_is_lost_before_or_after_the_split() {
        let series = &Sharded::new(4, Counter::default());
        let count = |worker| (0..50_000).for_each(|_| series.write(worker, |counter| counter.add(1)));
        std::thread::scope(|scope| {
            for worker in 0..4 {
                scope.spawn(move || {
                    count(worker);
                    series.split();
                    count(worker);
                });
            }
        });
        assert_eq!((series.iter().count(), series.iter().map(Counter::get).sum()), (5, 400_000_u64));
    }
}
