//! A snapshot of the metrics, summed over the workers and independent of the output format.

use std::collections::HashMap;
use std::sync::Arc;

use super::Durations;

/// A metric with all its series.
#[derive(Debug)]
pub struct MetricFamily {
    /// The name, without the `_total` suffix of counters.
    pub(crate) name: String,
    pub(crate) help: &'static str,
    pub(crate) value: MetricValue,
}

impl MetricFamily {
    /// A family named `portcullis_` followed by `name`.
    pub(crate) fn new(name: &str, help: &'static str, value: MetricValue) -> MetricFamily {
        MetricFamily { name: format!("portcullis_{name}"), help, value }
    }

    /// A gauge without labels.
    pub(crate) fn gauge(name: &str, help: &'static str, value: u64) -> MetricFamily {
        MetricFamily::new(name, help, MetricValue::Gauge(vec![series(&[], value)]))
    }

    /// The name as Prometheus shows it.
    pub(crate) fn full_name(&self) -> String {
        let suffix = if matches!(self.value, MetricValue::Counter(_)) { "_total" } else { "" };
        format!("{}{suffix}", self.name)
    }
}

/// Names and values of labels. The metrics of one route share the values.
pub(crate) type Labels = Vec<(&'static str, Arc<str>)>;

/// Labels and a value.
pub(crate) type Series<T = u64> = (Labels, T);

/// One series of a metric: these label names and values, with its value.
pub(super) fn series<T>(labels: &[(&'static str, &str)], value: T) -> Series<T> {
    (labels.iter().map(|&(name, value)| (name, value.into())).collect(), value)
}

/// The type and current value of a metric.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MetricValue {
    Counter(Vec<Series>),
    Gauge(Vec<Series>),
    Durations(Vec<Series<Durations>>),
}

impl MetricValue {
    /// The increase since an earlier reading. Gauges keep their current value.
    pub(crate) fn since(&self, earlier: &MetricValue) -> MetricValue {
        match (self, earlier) {
            (MetricValue::Counter(now), MetricValue::Counter(previous)) => {
                MetricValue::Counter(deltas(now, previous, |now, previous| now.saturating_sub(*previous)))
            }
            (MetricValue::Durations(now), MetricValue::Durations(previous)) => {
                let subtract =
                    |now: &Durations, previous: &Durations| now.combine(previous, u64::saturating_sub);
                MetricValue::Durations(deltas(now, previous, subtract))
            }
            (now, _) => now.clone(),
        }
    }
}

/// Subtracts from each series the previous series with the same labels. A series that is new keeps its value.
fn deltas<T: Clone>(now: &[Series<T>], previous: &[Series<T>], subtract: fn(&T, &T) -> T) -> Vec<Series<T>> {
    let previous: HashMap<&Labels, &T> = previous.iter().map(|(labels, value)| (labels, value)).collect();
    let mut deltas = Vec::with_capacity(now.len());
    for (labels, value) in now {
        let delta = match previous.get(labels) {
            Some(previous_value) => subtract(value, previous_value),
            None => value.clone(),
        };
        deltas.push((labels.clone(), delta));
    }
    deltas
}
