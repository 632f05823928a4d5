//! Converts Envoy's histograms of request durations to the form that the dashboard reads, which has narrower buckets.

use std::collections::BTreeMap;

use portcullis_telemetry::Durations;

use super::add_count;

/// The most buckets that are read. Envoy has 20, unless a bootstrap says otherwise.
const MAX_BUCKETS: usize = 64;
/// Each of Envoy's buckets is split into this many equal parts. That lets percentiles fall within a bucket, instead of jumping to its upper bound.
const PARTS: u64 = 8;
/// The upper bound of the last bucket.
const UNBOUNDED: u64 = u64::MAX;
const MICROS_PER_MILLI: u64 = 1_000;

/// The durations for one route and backend. Envoy has a histogram for each rule and match of the route, and this is their sum.
#[derive(Default)]
pub(super) struct Histogram {
    /// The cumulative count for each upper bound in microseconds.
    buckets: BTreeMap<u64, u64>,
    total_millis: u64,
}

impl Histogram {
    /// Adds a bucket whose Prometheus label `le` is in milliseconds, or `+Inf`.
    ///
    /// Envoy rounds each duration down to whole milliseconds. So the bucket `le="5"` holds all durations below 6 ms, which is why 1 is added.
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
    /// The dashboard subtracts one reading from a later one to get recent figures. That works because a part's count never decreases when its bucket's count grows.
    pub(super) fn durations(&self) -> Durations {
        let mut parts = Vec::new();
        let mut lower = 0;
        let mut count_below = 0;
        for (&upper, &cumulative_count) in &self.buckets {
            let count = cumulative_count.saturating_sub(count_below);
            // Part 0 is the highest. Each part gets `count / PARTS`, and the first `count % PARTS` parts get one more.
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
