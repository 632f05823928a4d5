//! Metrics export, with the same names and labels as the Prometheus endpoint.

use std::time::{Duration, Instant};

use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value;
use opentelemetry_proto::tonic::metrics::v1::{
    AggregationTemporality, Gauge, Histogram, HistogramDataPoint, Metric, NumberDataPoint, Sum,
};
use portcullis_model::MetricSink;

use super::{ExportQueue, attribute, unix_nanos};
use crate::metrics::{Durations, MetricFamily, MetricValue, Series};
use crate::sinks::Sinks;

/// The export interval; the same as Envoy's.
const INTERVAL: Duration = Duration::from_secs(5);

/// Reads the metrics periodically. Some collectors want *deltas*, the increase since the last export, in place of
/// totals. The reader keeps the previous reading to compute those.
pub struct MetricReader {
    due: Instant,
    /// When counting began, in Unix nanoseconds.
    started: u64,
    /// When `last` was read, in Unix nanoseconds.
    last_read: u64,
    last: Vec<MetricFamily>,
}

impl MetricReader {
    /// Starts the first interval.
    #[must_use]
    pub fn start() -> MetricReader {
        let started = unix_nanos(Instant::now());
        MetricReader { due: Instant::now() + INTERVAL, started, last_read: started, last: Vec::new() }
    }

    /// Whether the interval has passed.
    #[must_use]
    pub fn is_due(&self) -> bool {
        self.due <= Instant::now()
    }

    /// Queues all metrics for each metric sink, which is a collector with its export settings. `collect` reads the
    /// metrics, and is called only if there is a sink.
    pub fn export<C>(
        &mut self,
        sinks: &Sinks<C>,
        queue: &ExportQueue<C>,
        collect: impl FnOnce() -> Vec<MetricFamily>,
    ) {
        self.due = Instant::now() + INTERVAL;
        if sinks.metrics.is_empty() {
            return;
        }

        let families = collect();
        let now = unix_nanos(Instant::now());
        for (sink, collector) in &sinks.metrics {
            for metric in families.iter().filter_map(|family| self.metric(family, sink, now)) {
                queue.push(collector, metric);
            }
        }

        self.last = families;
        self.last_read = now;
    }

    /// The increase of a family since the last reading. A family that is new keeps its whole value.
    fn delta(&self, family: &MetricFamily) -> MetricValue {
        match self.last.iter().find(|previous| previous.name == family.name) {
            Some(previous) => family.value.since(&previous.value),
            None => family.value.clone(),
        }
    }

    /// Converts a family for `sink`, as a delta if the sink asks for that. `None` if the family has no series.
    fn metric(&self, family: &MetricFamily, sink: &MetricSink, now: u64) -> Option<Metric> {
        let is_delta = match family.value {
            MetricValue::Counter(_) => sink.counter_deltas,
            MetricValue::Gauge(_) => false,
            MetricValue::Durations(_) => sink.histogram_deltas,
        };
        let (start, aggregation_temporality) = if is_delta {
            (self.last_read, AggregationTemporality::Delta.into())
        } else {
            (self.started, AggregationTemporality::Cumulative.into())
        };
        let value = if is_delta { self.delta(family) } else { family.value.clone() };
        let data = match value {
            MetricValue::Counter(series) => {
                let data_points = number_points(series, start, now)?;
                Data::Sum(Sum { data_points, aggregation_temporality, is_monotonic: true })
            }
            MetricValue::Gauge(series) => {
                Data::Gauge(Gauge { data_points: number_points(series, start, now)? })
            }
            MetricValue::Durations(series) if series.is_empty() => return None,
            MetricValue::Durations(series) => {
                let data_points =
                    series.into_iter().map(|series| histogram_point(series, start, now)).collect();
                Data::Histogram(Histogram { data_points, aggregation_temporality })
            }
        };

        let description = family.help.to_owned();
        let name = match &sink.prefix {
            Some(prefix) => format!("{prefix}.{}", family.full_name()),
            None => family.full_name(),
        };
        Some(Metric { name, description, data: Some(data), ..Metric::default() })
    }
}

/// A data point for each series of a counter or gauge. `None` if there is no series.
fn number_points(series: Vec<Series>, start: u64, now: u64) -> Option<Vec<NumberDataPoint>> {
    if series.is_empty() {
        return None;
    }

    let points = series.into_iter().map(|(labels, value)| NumberDataPoint {
        start_time_unix_nano: start,
        time_unix_nano: now,
        value: Some(Value::AsInt(i64::try_from(value).unwrap_or(i64::MAX))),
        attributes: labels.into_iter().map(|(name, value)| attribute(name, &*value)).collect(),
        ..NumberDataPoint::default()
    });
    Some(points.collect())
}

fn histogram_point((labels, durations): Series<Durations>, start: u64, now: u64) -> HistogramDataPoint {
    HistogramDataPoint {
        start_time_unix_nano: start,
        time_unix_nano: now,
        count: durations.count(),
        sum: Some(durations.seconds()),
        attributes: labels.into_iter().map(|(name, value)| attribute(name, &*value)).collect(),
        bucket_counts: durations.exported_buckets().into(),
        explicit_bounds: Durations::bounds().collect(),
        ..HistogramDataPoint::default()
    }
}
