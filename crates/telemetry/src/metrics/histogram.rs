//! Histograms of durations. All have the same buckets.
//!
//! A histogram counts in many narrow buckets, so that our own dashboard can estimate percentiles well. For export to
//! Prometheus or OTLP, those are merged into a few wide buckets, because each exported bucket is a time series.

use std::time::Duration;

use super::Counter;

/// Upper bounds of the exported buckets, in microseconds. One more bucket holds the rest. Each bound must also be in
/// [`BOUNDS`], so that the narrow buckets merge exactly.
const EXPORTED_BOUNDS: [u64; 12] = [
    1_000, 2_000, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 5_000_000, 30_000_000,
];

/// The first bounds, in microseconds. Each is at most a quarter above the one before. The later bounds are these times
/// a power of ten.
const FIRST_DECADE: [u64; 13] = [50, 60, 70, 85, 100, 120, 140, 170, 200, 250, 300, 350, 420];

/// Upper bounds of the narrow buckets, in microseconds: six decades from 50 µs, and then 50 s. One more bucket holds the rest.
#[expect(clippy::indexing_slicing, reason = "evaluated at compile time")]
const BOUNDS: [u64; 6 * FIRST_DECADE.len() + 1] = {
    let steps = FIRST_DECADE.len();
    let mut bounds = [0; _];
    let mut index = 0;
    while index < bounds.len() {
        bounds[index] = FIRST_DECADE[index % steps] * 10_u64.pow((index / steps) as u32);
        index += 1;
    }
    bounds
};

const BUCKETS: usize = BOUNDS.len() + 1;

/// A histogram with one writer.
#[derive(Debug)]
pub(crate) struct DurationHistogram {
    /// The sum of all observations.
    micros: Counter,
    buckets: [Counter; BUCKETS],
}

impl Default for DurationHistogram {
    fn default() -> DurationHistogram {
        DurationHistogram { micros: Counter::default(), buckets: std::array::from_fn(|_| Counter::default()) }
    }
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

/// A reading of a histogram of durations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Durations {
    /// The count of each bucket, not cumulative. The last bucket has no upper bound.
    buckets: [u64; BUCKETS],
    /// The sum of all observations.
    micros: u64,
}

impl Default for Durations {
    fn default() -> Durations {
        Durations { buckets: [0; BUCKETS], micros: 0 }
    }
}

impl Durations {
    /// The highest result of [`quantile`](Self::quantile). Any longer duration is reported as this one.
    pub const MAX_QUANTILE: Duration = Duration::from_secs(50);

    /// The upper bounds of the exported buckets, in seconds.
    pub fn bounds() -> impl Iterator<Item = f64> {
        EXPORTED_BOUNDS.into_iter().map(|micros| micros as f64 / 1e6)
    }

    /// The count of each exported bucket, not cumulative. The last has no upper bound.
    pub(crate) fn exported_buckets(&self) -> [u64; EXPORTED_BOUNDS.len() + 1] {
        let mut exported = [0; EXPORTED_BOUNDS.len() + 1];
        let upper_bounds = BOUNDS.into_iter().chain([u64::MAX]);
        for (upper, count) in upper_bounds.zip(self.buckets) {
            let index = EXPORTED_BOUNDS.partition_point(|bound| *bound < upper);
            if let Some(bucket) = exported.get_mut(index) {
                *bucket += count;
            }
        }
        exported
    }

    /// Builds a reading from buckets, each with its upper bound in microseconds, if any, and its count.
    ///
    /// The bounds need not be those of this histogram: each count goes to the bucket that includes its bound.
    #[must_use]
    pub fn from_buckets(
        buckets: impl IntoIterator<Item = (Option<u64>, u64)>,
        total_micros: u64,
    ) -> Durations {
        let mut durations = Durations { micros: total_micros, ..Durations::default() };
        for (upper, count) in buckets {
            let index = BOUNDS.partition_point(|bound| upper.is_none_or(|upper| *bound < upper));
            if let Some(bucket) = durations.buckets.get_mut(index) {
                *bucket = bucket.saturating_add(count);
            }
        }
        durations
    }

    /// The buckets that are not empty, as [`from_buckets`](Self::from_buckets) takes them.
    pub(crate) fn used_buckets(&self) -> impl Iterator<Item = (Option<u64>, u64)> {
        let bounds = BOUNDS.into_iter().map(Some).chain([None]);
        bounds.zip(self.buckets).filter(|(_, count)| *count > 0)
    }

    /// The sum of all observations, in microseconds.
    pub(crate) fn total_micros(&self) -> u64 {
        self.micros
    }

    /// The number of observations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// The sum of all observations, in seconds.
    pub(crate) fn seconds(&self) -> f64 {
        self.micros as f64 / 1e6
    }

    /// The mean. `None` without observations.
    #[must_use]
    pub fn mean(&self) -> Option<Duration> {
        self.micros.checked_div(self.count()).map(Duration::from_micros)
    }

    /// Estimates a quantile, given from 0 to 1, by linear interpolation within its bucket. For results from 50 µs to
    /// [`MAX_QUANTILE`](Self::MAX_QUANTILE), the estimate is within 25 % of the true value. `None` without observations.
    #[must_use]
    pub fn quantile(&self, quantile: f64) -> Option<Duration> {
        // `rank` is the position of the wanted observation in sorted order. As the loop passes a bucket, it subtracts that
        // bucket's count, so `rank` is then the position among the remaining observations.
        let mut rank = quantile.clamp(0.0, 1.0) * self.count() as f64;
        let mut lower = 0.0;
        for (upper_micros, count) in BOUNDS.into_iter().zip(self.buckets) {
            let upper = upper_micros as f64 / 1e6;
            let count = count as f64;
            if count > 0.0 && rank <= count {
                return Duration::try_from_secs_f64(lower + (upper - lower) * rank / count).ok();
            }
            rank -= count;
            lower = upper;
        }

        // The observation is in the last bucket, which has no upper bound.
        (self.count() > 0).then_some(Durations::MAX_QUANTILE)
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
        for elapsed in observations {
            histogram.observe(elapsed);
        }
        histogram.read()
    }
}

/// Applies an operation to the counts with the same index.
pub(super) fn combine<const N: usize>(
    mut counts: [u64; N],
    others: [u64; N],
    operation: fn(u64, u64) -> u64,
) -> [u64; N] {
    for (count, other) in counts.iter_mut().zip(others) {
        *count = operation(*count, other);
    }
    counts
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of_micros(observations: &[u64]) -> Durations {
        observations.iter().copied().map(Duration::from_micros).collect()
    }

    #[test]
    fn a_bucket_includes_its_bound_and_nothing_above() {
        let durations = of_micros(&[0, 1_000, 1_001, 2_000, 30_000_000, 30_000_001]);
        assert_eq!(durations.exported_buckets(), [2, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1]);
    }

    #[test]
    fn quantiles_are_interpolated_within_their_bucket() {
        let cases: [(&[u64], f64, Option<u64>); 5] = [
            (&[], 0.5, None),
            (&[300], 0.5, Some(275)),
            (&[300, 300, 60_000, 60_000], 0.75, Some(55_000)),
            (&[60_000], 0.0, Some(50_000)),
            (&[300, 60_000_000], 0.99, Some(50_000_000)),
        ];
        for (observations, quantile, micros) in cases {
            assert_eq!(of_micros(observations).quantile(quantile), micros.map(Duration::from_micros));
        }
        assert_eq!(of_micros(&[100, 300]).mean(), Some(Duration::from_micros(200)));
        assert_eq!(of_micros(&[]).mean(), None);
    }

    #[test]
    fn exported_buckets_are_unions_of_buckets() {
        assert_eq!(EXPORTED_BOUNDS.map(|bound| BOUNDS.contains(&bound)), [true; EXPORTED_BOUNDS.len()]);
        assert_eq!(BOUNDS.last().copied().map(Duration::from_micros), Some(Durations::MAX_QUANTILE));
    }

    proptest! {
        #[test]
        fn a_percentile_is_within_a_quarter_of_the_exact_one(
            exponents in prop::collection::vec(1.71..7.69f64, 1..200),
            quantile in prop::sample::select(vec![0.5, 0.95, 0.99]),
        ) {
            let mut micros: Vec<u64> = exponents.iter().map(|exponent| 10f64.powf(*exponent) as u64).collect();
            micros.sort_unstable();
            let exact = micros[(quantile * micros.len() as f64).ceil() as usize - 1] as f64;
            let estimate = of_micros(&micros).quantile(quantile).unwrap().as_secs_f64() * 1e6;
            prop_assert!((estimate / exact - 1.0).abs() <= 0.25, "{estimate} for {exact}");
        }
    }
}
