//! Converts Envoy's histograms of durations to those that views read, whose buckets are narrower.

use std::collections::BTreeMap;

use portcullis_telemetry::Durations;

use super::add_count;

/// The most buckets that are read. Envoy has 20, unless a bootstrap says otherwise.
const MAX_BUCKETS: usize = 64;
/// The equal parts that a bucket is spread over, so that percentiles are interpolated within it.
const PARTS: u64 = 8;
/// The upper bound of the last bucket.
const UNBOUNDED: u64 = u64::MAX;
const MICROS_PER_MILLI: u64 = 1_000;

/// The sum of the histograms of a series' rules and matches.
#[derive(Default)]
pub(super) struct Histogram {
    /// The cumulative count for each upper bound in microseconds.
    buckets: BTreeMap<u64, u64>,
    total_millis: u64,
}

impl Histogram {
    /// Adds a bucket whose Prometheus label `le` is in milliseconds, or `+Inf`. Envoy rounds a duration down to
    /// milliseconds, so a bucket ends at the millisecond after its `le`.
    pub(super) fn add_bucket(&mut self, le: &str, cumulative_count: u64) {
        let millis = le.split('.').next().and_then(|whole| whole.parse::<u32>().ok());
        let upper = millis.map_or(UNBOUNDED, |millis| (u64::from(millis) + 1) * MICROS_PER_MILLI);
        if self.buckets.len() < MAX_BUCKETS {
            add_count(self.buckets.entry(upper).or_default(), cumulative_count);
        }
    }

    pub(super) fn add_sum(&mut self, millis: u64) {
        add_count(&mut self.total_millis, millis);
    }

    /// The histogram with each bucket spread evenly over `PARTS` narrower ones.
    ///
    /// No part's count decreases when its bucket's increases, so two readings can be subtracted.
    pub(super) fn durations(&self) -> Durations {
        let mut parts = Vec::new();
        let mut lower = 0;
        let mut count_below = 0;
        for (&upper, &cumulative_count) in &self.buckets {
            let count = cumulative_count.saturating_sub(count_below);
            // Part 0 is the highest. The remainder of the division goes to the highest parts, one to each.
            for part in 0..PARTS {
                let bound =
                    if upper == UNBOUNDED { None } else { Some(upper - (upper - lower) * part / PARTS) };
                let part_count = (count + PARTS - 1 - part) / PARTS;
                parts.push((bound, part_count));
            }
            lower = upper;
            count_below = cumulative_count;
        }
        Durations::from_buckets(parts, self.total_millis * MICROS_PER_MILLI)
    }
}
