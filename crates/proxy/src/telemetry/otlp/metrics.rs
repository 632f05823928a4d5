//! Metrics as collectors are told them: under the names and labels that Prometheus sees.

use std::time::{Duration, Instant};

use portcullis_model::MetricSink;

use super::messages::{Histogram, HistogramPoint, KeyValue, Metric, NumberPoint, Numbers};
use super::unix_nanos;
use crate::telemetry::families::{self, Durations, Family, Reading, Series};
use crate::worker::Worker;

/// How often they are told: as often as by Envoy.
const INTERVAL: Duration = Duration::from_secs(5);

/// `AggregationTemporality`.
const DELTA: i32 = 1;
const CUMULATIVE: i32 = 2;

/// What was told last.
pub(super) struct Readings {
    due: Instant,
    /// When counting began, and when `last` was read.
    began: u64,
    read: u64,
    last: Vec<Family>,
}

impl Readings {
    pub(super) fn new() -> Readings {
        let began = unix_nanos(Instant::now());
        Readings { due: Instant::now() + INTERVAL, began, read: began, last: Vec::new() }
    }

    pub(super) fn are_due(&self) -> bool {
        self.due <= Instant::now()
    }

    /// Puts all metrics into the outbox, for each sink.
    pub(super) fn tell(&mut self, worker: &Worker) {
        self.due = Instant::now() + INTERVAL;
        let config = worker.config();
        if config.sinks().metrics.is_empty() {
            return;
        }
        let (families, now) = (families::read(&worker.shared), unix_nanos(Instant::now()));
        for (sink, collector) in &config.sinks().metrics {
            for metric in families.iter().filter_map(|family| self.metric(family, sink, now)) {
                worker.outbox.add(collector, &metric);
            }
        }
        (self.last, self.read) = (families, now);
    }

    /// None where a family has no series.
    fn metric(&self, family: &Family, sink: &MetricSink, time: u64) -> Option<Metric> {
        let is_delta = match family.reading {
            Reading::Counter(_) => sink.counter_deltas,
            Reading::Gauge(_) => false,
            Reading::Durations(_) => sink.histogram_deltas,
        };
        let (start, temporality) = if is_delta { (self.read, DELTA) } else { (self.began, CUMULATIVE) };
        let before = self.last.iter().find(|before| is_delta && before.name == family.name);
        let mut metric =
            Metric { name: family.name.clone(), description: family.help.to_owned(), ..Metric::default() };
        match before.map_or_else(|| family.reading.clone(), |before| family.reading.since(&before.reading)) {
            Reading::Counter(series) => {
                metric.sum =
                    Some(Numbers { temporality, is_monotonic: true, ..numbers(series, start, time)? });
            }
            Reading::Gauge(series) => metric.gauge = Some(numbers(series, start, time)?),
            Reading::Durations(durations) => {
                let (count, sum) = (durations.buckets.iter().sum(), durations.seconds());
                let (buckets, bounds) = (durations.buckets, Durations::bounds().collect());
                let point = HistogramPoint { start, time, count, sum, buckets, bounds };
                metric.histogram = Some(Histogram { point, temporality });
            }
        }
        Some(metric)
    }
}

fn numbers(series: Vec<Series>, start: u64, time: u64) -> Option<Numbers> {
    let point = |(labels, value): Series| NumberPoint {
        start,
        time,
        value: i64::try_from(value).unwrap_or(i64::MAX),
        attributes: labels.into_iter().map(|(name, value)| KeyValue::new(name, value)).collect(),
    };
    (!series.is_empty())
        .then(|| Numbers { points: series.into_iter().map(point).collect(), ..Numbers::default() })
}
