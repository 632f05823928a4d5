//! Histograms of durations. All have the same buckets.

use std::time::Duration;

use super::Counter;

/// Upper bounds of the buckets, in microseconds. One more bucket holds the rest.
const BOUNDS: [u64; 12] = [
    1_000, 2_000, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 5_000_000, 30_000_000,
];

const BUCKETS: usize = BOUNDS.len() + 1;

/// A histogram with one writer.
#[derive(Debug, Default)]
pub(crate) struct DurationHistogram {
    buckets: [Counter; BUCKETS],
    micros: Counter,
}

impl DurationHistogram {
    #[inline]
    pub(crate) fn observe(&self, elapsed: Duration) {
        let micros = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        if let Some(bucket) = self.buckets.get(BOUNDS.partition_point(|bound| *bound < micros)) {
            bucket.add(1);
        }
        self.micros.add(micros);
    }

    pub(crate) fn read(&self) -> Durations {
        Durations { buckets: self.buckets.each_ref().map(Counter::get), micros: self.micros.get() }
    }
}

/// A reading of a histogram of durations, with buckets from 1 ms to 30 s.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Durations {
    /// The count of each bucket, not cumulative. The last bucket has no upper bound.
    pub(crate) buckets: [u64; BUCKETS],
    micros: u64,
}

impl Durations {
    /// The upper bounds of the buckets, in seconds.
    pub fn bounds() -> impl Iterator<Item = f64> {
        BOUNDS.into_iter().map(|micros| micros as f64 / 1e6)
    }

    /// The number of observations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// The sum of all observations.
    pub(crate) fn seconds(&self) -> f64 {
        self.micros as f64 / 1e6
    }

    /// The mean. `None` without observations.
    #[must_use]
    pub fn mean(&self) -> Option<Duration> {
        self.micros.checked_div(self.count()).map(Duration::from_micros)
    }

    /// Estimates a quantile from 0 to 1 as PromQL's `histogram_quantile` does: linearly within its bucket, and at most
    /// the highest bound. `None` without observations.
    #[must_use]
    pub fn quantile(&self, quantile: f64) -> Option<Duration> {
        let mut rank = quantile.clamp(0.0, 1.0) * self.count() as f64;
        let mut lower = 0.0;
        for (upper, count) in Durations::bounds().zip(self.buckets.map(|count| count as f64)) {
            if count > 0.0 && rank <= count {
                return Duration::try_from_secs_f64(lower + (upper - lower) * rank / count).ok();
            }
            (rank, lower) = (rank - count, upper);
        }
        (self.count() > 0).then(|| Duration::from_secs_f64(lower))
    }

    /// Combines each count with its counterpart in another reading.
    pub(crate) fn combine(&self, other: &Durations, operation: fn(u64, u64) -> u64) -> Durations {
        Durations {
            buckets: combine(self.buckets, other.buckets, operation),
            micros: operation(self.micros, other.micros),
        }
    }
}

impl FromIterator<Duration> for Durations {
    fn from_iter<I: IntoIterator<Item = Duration>>(observations: I) -> Durations {
        let histogram = DurationHistogram::default();
        observations.into_iter().for_each(|elapsed| histogram.observe(elapsed));
        histogram.read()
    }
}

/// Applies an operation to the counts with the same index.
pub(super) fn combine<const N: usize>(
    mut counts: [u64; N],
    others: [u64; N],
    operation: fn(u64, u64) -> u64,
) -> [u64; N] {
    counts.iter_mut().zip(others).for_each(|(count, other)| *count = operation(*count, other));
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_micros(observations: &[u64]) -> Durations {
        observations.iter().copied().map(Duration::from_micros).collect()
    }

    #[test]
    fn a_bucket_includes_its_bound_and_nothing_above() {
        let durations = of_micros(&[0, 1_000, 1_001, 2_000, 30_000_000, 30_000_001]);
        assert_eq!(durations.buckets, [2, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1]);
    }

    #[test]
    fn quantiles_are_interpolated_within_their_bucket() {
        let cases: [(&[u64], f64, Option<u64>); 5] = [
            (&[], 0.5, None),
            (&[300], 0.5, Some(500)),
            (&[300, 300, 60_000, 60_000], 0.75, Some(75_000)),
            (&[60_000], 0.0, Some(50_000)),
            (&[300, 60_000_000], 0.99, Some(30_000_000)),
        ];
        for (observations, quantile, micros) in cases {
            assert_eq!(of_micros(observations).quantile(quantile), micros.map(Duration::from_micros));
        }
        assert_eq!(of_micros(&[100, 300]).mean(), Some(Duration::from_micros(200)));
        assert_eq!(of_micros(&[]).mean(), None);
    }
}
