//! A snapshot of the metrics, summed over the workers and independent of the output format.

use super::counters::DURATION_BUCKETS;

/// A metric with all its series.
#[derive(Debug)]
pub struct MetricFamily {
    /// Without the `_total` suffix of counters.
    pub(crate) name: String,
    pub(crate) help: &'static str,
    pub(crate) value: MetricValue,
}

impl MetricFamily {
    /// The name as Prometheus shows it.
    pub(crate) fn full_name(&self) -> String {
        let suffix = if matches!(self.value, MetricValue::Counter(_)) { "_total" } else { "" };
        format!("{}{suffix}", self.name)
    }
}

/// Labels and a value.
pub(crate) type Series = (Vec<(&'static str, String)>, u64);

/// The type and current value of a metric.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MetricValue {
    Counter(Vec<Series>),
    Gauge(Vec<Series>),
    Durations(Durations),
}

/// A histogram of durations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Durations {
    /// The count of each bucket, not cumulative. The last bucket has no upper bound.
    pub(crate) buckets: Vec<u64>,
    pub(super) micros: u64,
}

impl Durations {
    /// The upper bounds of the buckets, in seconds.
    pub(crate) fn bounds() -> impl Iterator<Item = f64> {
        DURATION_BUCKETS.into_iter().map(|millis| millis as f64 / 1e3)
    }

    /// The number of observations.
    pub(crate) fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// The sum of all observations.
    pub(crate) fn seconds(&self) -> f64 {
        self.micros as f64 / 1e6
    }
}

impl MetricValue {
    /// The increase since an earlier reading. Gauges keep their current value.
    pub(crate) fn since(&self, earlier: &MetricValue) -> MetricValue {
        match (self, earlier) {
            (MetricValue::Counter(now), MetricValue::Counter(previous)) => {
                let delta = |(labels, value): &Series| {
                    let before = previous
                        .iter()
                        .find(|(other_labels, _)| other_labels == labels)
                        .map_or(0, |(_, before)| *before);
                    (labels.clone(), value.saturating_sub(before))
                };
                MetricValue::Counter(now.iter().map(delta).collect())
            }
            (MetricValue::Durations(now), MetricValue::Durations(previous)) => {
                MetricValue::Durations(Durations {
                    buckets: now
                        .buckets
                        .iter()
                        .zip(&previous.buckets)
                        .map(|(now, previous)| now.saturating_sub(*previous))
                        .collect(),
                    micros: now.micros.saturating_sub(previous.micros),
                })
            }
            (now, _) => now.clone(),
        }
    }
}
