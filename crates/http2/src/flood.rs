//! Limits on what costs a peer next to nothing and this end much more, such as resetting streams (CVE-2023-44487 Rapid
//! Reset, CVE-2025-8671 MadeYouReset) or sending PING frames (CVE-2019-9512).

use std::time::{Duration, Instant};

/// The period in which events are counted.
const PERIOD: Duration = Duration::from_secs(10);

/// Counts events in periods of ten seconds, each of which starts with an event.
#[derive(Debug)]
pub struct FloodCounter {
    limit: usize,
    since: Option<Instant>,
    count: usize,
}

impl FloodCounter {
    /// Allows `limit` events in a period.
    #[must_use]
    pub fn new(limit: usize) -> FloodCounter {
        FloodCounter { limit, since: None, count: 0 }
    }

    /// Counts an event.
    pub fn count(&mut self, now: Instant) {
        if self.since.is_none_or(|since| now.saturating_duration_since(since) > PERIOD) {
            (self.since, self.count) = (Some(now), 0);
        }
        self.count += 1;
    }

    /// Whether the period of the last event has more than the limit.
    #[must_use]
    pub fn is_exceeded(&self) -> bool {
        self.count > self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_counted_per_period() {
        let (mut counter, start) = (FloodCounter::new(2), Instant::now());
        let exceeded = [0, 1, 10, 11, 12, 13].map(|seconds| {
            counter.count(start + Duration::from_secs(seconds));
            counter.is_exceeded()
        });
        assert_eq!(exceeded, [false, false, true, false, false, true]);
    }
}
