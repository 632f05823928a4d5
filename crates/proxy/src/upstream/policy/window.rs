//! Counts events over a sliding period.

use std::collections::VecDeque;
use std::time::Duration;

use crate::clock::millis;

/// The number of steps in which a period slides.
const BUCKETS: u64 = 20;

/// The number of events in the last period, such as the last ten seconds. To bound the memory, events are grouped into
/// buckets of a twentieth of the period. A bucket expires as a whole, so an event may be forgotten that much early.
#[derive(Debug, Default)]
pub(super) struct SlidingCount {
    /// The start of each bucket, in the clock's milliseconds, and its events. Oldest first.
    buckets: VecDeque<(u64, u64)>,
    total: u64,
}

impl SlidingCount {
    /// The events of the period that ends now.
    pub(super) fn get(&mut self, now: u64, period: Duration) -> u64 {
        let has_expired = |(start, _): &mut (u64, u64)| now.saturating_sub(*start) >= millis(period);
        while let Some((_, events)) = self.buckets.pop_front_if(has_expired) {
            self.total -= events;
        }
        self.total
    }

    /// Counts an event.
    pub(super) fn add(&mut self, now: u64, period: Duration) {
        // `get` also drops the expired buckets.
        self.total = self.get(now, period) + 1;
        match self.buckets.back_mut() {
            Some((start, events)) if now.saturating_sub(*start) <= millis(period) / BUCKETS => *events += 1,
            _ => self.buckets.push_back((now, 1)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_forgotten_after_the_period_and_take_bounded_memory() {
        let (mut count, period) = (SlidingCount::default(), Duration::from_secs(1));
        [0, 10, 500].into_iter().for_each(|now| count.add(now, period));
        assert_eq!([999, 1000, 1499, 1500].map(|now| count.get(now, period)), [3, 1, 1, 0]);
        (2000..9000).for_each(|now| count.add(now, period));
        assert!(count.buckets.len() <= BUCKETS as usize);
    }
}
