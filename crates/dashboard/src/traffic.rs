//! Turns the proxy's request counters into the figures that the dashboard shows: totals by route and backend, and the
//! points of live charts.
//!
//! The counters only grow, in one *series* for each combination of route and backend. A *reading* is a copy of them. A
//! *sample* has the rates and latencies between two readings, for one *subject*: a route, a backend, or all traffic.
//!
//! An open chart gets one sample each second. When it is opened, its past comes from the coarser samples that
//! [`recent`](crate::recent) keeps.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use portcullis_model::Origin;
use portcullis_telemetry::{OpenRequests, SeriesKey, SeriesReport, TrafficReport, TrafficTotals};
use serde::Serialize;

use crate::limits::{CHART_WINDOW, MAX_CHARTED_ROUTES, MAX_SAMPLE_INTERVAL, MIN_SAMPLE_INTERVAL};
use crate::recent::Subject;

/// The requests of a route or backend since the process started, and those in flight.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RequestCounts {
    pub(crate) requests: u64,
    /// The requests with a 5xx status, a gRPC error or an incomplete response.
    pub(crate) errors: u64,
    pub(crate) open: OpenRequests,
}

/// The counts of every route and backend that has had traffic.
#[derive(Debug)]
pub(crate) struct CurrentTraffic {
    counts: HashMap<Subject, RequestCounts>,
    /// Whether some requests were counted without their route, because the limit on series was reached.
    pub(crate) has_overflow: bool,
}

impl CurrentTraffic {
    /// Sums the series of a reading by subject.
    pub(crate) fn new(report: &TrafficReport) -> CurrentTraffic {
        let mut counts: HashMap<Subject, RequestCounts> = HashMap::new();
        for series in &report.series {
            for subject in Subject::for_series(&series.key) {
                let sum = counts.entry(subject).or_default();
                sum.requests = sum.requests.saturating_add(series.totals.requests());
                sum.errors = sum.errors.saturating_add(series.failed_requests());
                sum.open.add(&series.open);
            }
        }

        // Once the limit on series is reached, further requests are counted in a series without a route or backend.
        let has_overflow = report.series.iter().any(|series| series.key == SeriesKey::default());
        CurrentTraffic { counts, has_overflow }
    }

    /// The counts of a subject, which are zero if it has had no traffic.
    pub(crate) fn counts(&self, subject: &Subject) -> RequestCounts {
        self.counts.get(subject).copied().unwrap_or_default()
    }
}

/// The finished requests of a subject between two readings.
#[derive(Clone, Default)]
pub(crate) struct FinishedRequests {
    pub(crate) totals: TrafficTotals,
    failed: u64,
}

impl FinishedRequests {
    /// All requests in `added`, the difference of two readings. Those that matched no rule count as the 404 responses
    /// that they got.
    pub(crate) fn total(added: &TrafficReport) -> FinishedRequests {
        let mut all = FinishedRequests::default();
        for series in &added.series {
            all.add(series);
        }
        for unmatched in &added.unmatched {
            // The responses are counted by the first digit of their status.
            all.totals.responses[4] = all.totals.responses[4].saturating_add(unmatched.requests);
        }
        all
    }

    pub(crate) fn add(&mut self, series: &SeriesReport) {
        self.totals.add(&series.totals);
        self.failed = self.failed.saturating_add(series.failed_requests());
    }

    pub(crate) fn merge(&mut self, other: &FinishedRequests) {
        self.totals.add(&other.totals);
        self.failed = self.failed.saturating_add(other.failed);
    }
}

/// The raw counts for one sample of a chart. A chart also shows percentiles over its whole period, and those cannot be
/// computed from the percentiles of its samples. So it keeps these counts, with their histograms.
#[derive(Clone, Default)]
pub(crate) struct ChartStep {
    /// When the step ended, in seconds since the chart was opened. Negative for a step from before that.
    pub(crate) time: f64,
    pub(crate) length: Duration,
    pub(crate) finished: FinishedRequests,
}

/// What the script draws.
#[derive(Debug, Serialize)]
pub(crate) struct Chart {
    /// The samples, oldest first.
    pub(crate) samples: Vec<Sample>,
    /// The traffic of all samples together. Its `time` is the length of the period. `None` without samples.
    period: Option<Sample>,
}

impl Chart {
    /// A chart with a sample for each step, and one for all of them together.
    fn new(steps: &VecDeque<ChartStep>) -> Chart {
        let mut all = FinishedRequests::default();
        let mut length = Duration::ZERO;
        for step in steps {
            all.merge(&step.finished);
            length += step.length;
        }
        Chart {
            samples: steps.iter().map(|step| Sample::new(step.time, &step.finished, step.length)).collect(),
            period: (!length.is_zero()).then(|| Sample::new(length.as_secs_f64(), &all, length)),
        }
    }
}

/// The traffic between two readings. An interval without requests has no error share and no latency.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Sample {
    /// When the interval ended, in seconds since the chart was opened. Negative for an interval from before that.
    pub(crate) time: f64,
    /// Requests per second.
    pub(crate) rate: f64,
    /// The percentage of 4xx responses.
    pub(crate) rejections: Option<f64>,
    /// The percentage of 5xx responses, gRPC errors and incomplete responses.
    pub(crate) errors: Option<f64>,
    /// The median duration, in milliseconds.
    pub(crate) p50: Option<f64>,
    /// The 95th percentile of the durations, in milliseconds.
    #[serde(rename = "latency")]
    pub(crate) p95: Option<f64>,
    /// The 99th percentile of the durations, in milliseconds.
    pub(crate) p99: Option<f64>,
}

impl Sample {
    /// The sample at `time` for the requests that finished within an `interval`.
    pub(crate) fn new(
        time: f64,
        FinishedRequests { totals: added, failed }: &FinishedRequests,
        interval: Duration,
    ) -> Sample {
        let requests = added.requests() as f64;
        let share = |count: u64| (requests > 0.0).then(|| 100.0 * count as f64 / requests);
        let millis =
            |quantile| added.durations.quantile(quantile).map(|duration| duration.as_micros() as f64 / 1e3);
        Sample {
            time,
            rate: requests / interval.as_secs_f64(),
            // `responses` is indexed by the first digit of the status, so this is 4xx.
            rejections: share(added.responses[4]),
            errors: share(added.requests().min(*failed)),
            p50: millis(0.5),
            p95: millis(0.95),
            p99: millis(0.99),
        }
    }
}

/// The recent samples of the routes whose charts are open. The key `None` is all routes together.
#[derive(Default)]
pub(crate) struct TrafficHistory(HashMap<Option<Origin>, OpenChart>);

/// The state of one open chart.
struct OpenChart {
    started_at: Instant,
    /// When `reading`, the last one, was taken.
    read_at: Instant,
    reading: TrafficReport,
    steps: VecDeque<ChartStep>,
}

impl TrafficHistory {
    /// Records a reading for the chart of `route`, and returns the chart so far.
    ///
    /// If the chart is new, `earlier_steps` gives the steps that it starts with.
    pub(crate) fn sample(
        &mut self,
        route: Option<Origin>,
        reading: TrafficReport,
        now: Instant,
        earlier_steps: impl FnOnce(&TrafficReport) -> VecDeque<ChartStep>,
    ) -> Chart {
        let reading = restricted_to_route(reading, route.as_ref());

        // The browser does not say when a chart is closed. A chart that has not been requested for a while is taken to
        // be closed.
        self.0.retain(|_, open| now.duration_since(open.read_at) <= MAX_SAMPLE_INTERVAL);
        if let Some(open) = self.0.get_mut(&route) {
            open.record(reading, now);
            return Chart::new(&open.steps);
        }

        // If too many charts are open, forget the one that was requested least recently.
        if self.0.len() >= MAX_CHARTED_ROUTES
            && let Some((stalest, _)) = self.0.iter().min_by_key(|(_, open)| open.read_at)
        {
            let stalest = stalest.clone();
            self.0.remove(&stalest);
        }

        let steps = earlier_steps(&reading);
        let chart = Chart::new(&steps);
        self.0.insert(route, OpenChart { started_at: now, read_at: now, reading, steps });
        chart
    }
}

/// Reduces a reading to the series of `route`. For `None`, the reading stays whole.
fn restricted_to_route(mut reading: TrafficReport, route: Option<&Origin>) -> TrafficReport {
    if route.is_none() {
        return reading;
    }
    let series = reading.series.extract_if(.., |series| series.key.route.as_ref() == route).collect();
    TrafficReport { series, ..TrafficReport::default() }
}

impl OpenChart {
    /// Adds the step since the last reading, unless that is too recent, and drops the steps that have left the window.
    fn record(&mut self, reading: TrafficReport, now: Instant) {
        let interval = now.duration_since(self.read_at);
        if interval < MIN_SAMPLE_INTERVAL {
            return;
        }

        let time = now.duration_since(self.started_at).as_secs_f64();
        let finished = FinishedRequests::total(&reading.since(&self.reading));
        self.steps.push_back(ChartStep { time, length: interval, finished });
        self.steps.retain(|step| time - step.time <= CHART_WINDOW.as_secs_f64());

        self.reading = reading;
        self.read_at = now;
    }
}

#[cfg(test)]
mod tests {
    use portcullis_telemetry::UnmatchedRequests;

    use super::*;

    fn totals(successes: u64, errors: u64) -> TrafficReport {
        let totals = TrafficTotals { responses: [0, 0, successes, 0, 0, errors], ..TrafficTotals::default() };
        TrafficReport {
            series: vec![SeriesReport { totals, ..SeriesReport::default() }],
            ..TrafficReport::default()
        }
    }

    #[test]
    fn unmatched_requests_are_4xx_even_if_another_host_has_left_the_report() {
        let reading = |successes, hosts: &[(&str, u64)]| {
            let hosts = hosts.iter().map(|(host, requests)| UnmatchedRequests {
                gateway: None,
                host: Some((*host).to_owned()),
                requests: *requests,
            });
            TrafficReport { unmatched: hosts.collect(), ..totals(successes, 0) }
        };
        let added = reading(30, &[("a", 15)]).since(&reading(10, &[("a", 5), ("gone", 100)]));
        assert_eq!(FinishedRequests::total(&added).totals.responses, [0, 0, 20, 0, 10, 0]);
    }

    #[test]
    fn a_sample_is_the_difference_between_readings_and_a_gap_starts_again() {
        let (mut history, start) = (TrafficHistory::default(), Instant::now());
        let mut read = |millis, totals| {
            history.sample(None, totals, start + Duration::from_millis(millis), |_| VecDeque::new()).samples
        };
        let (p50, p95, p99) = (None, None, None);
        let busy = Sample { time: 2.0, rate: 20.0, rejections: Some(0.0), errors: Some(25.0), p50, p95, p99 };
        let idle = Sample { time: 3.0, rate: 0.0, rejections: None, errors: None, ..busy };
        assert_eq!(read(0, totals(100, 0)), []);
        assert_eq!(read(2_000, totals(130, 10)), [busy]);
        assert_eq!(read(2_100, totals(130, 10)), [busy], "a second browser adds no sample");
        assert_eq!(read(3_000, totals(130, 10)), [busy, idle]);
        assert_eq!(read(60_000, totals(900, 10)), []);
    }

    #[test]
    fn the_period_weighs_each_sample_by_its_requests() {
        let (mut history, start) = (TrafficHistory::default(), Instant::now());
        let mut read = |seconds, totals| {
            let chart =
                history.sample(None, totals, start + Duration::from_secs(seconds), |_| VecDeque::new());
            chart.period.map(|period| (period.time, period.rate, period.errors))
        };
        assert_eq!(read(0, totals(0, 0)), None);
        assert_eq!(read(1, totals(0, 10)), Some((1.0, 10.0, Some(100.0))));
        assert_eq!(read(4, totals(30, 10)), Some((4.0, 10.0, Some(25.0))));
        assert_eq!(read(10, totals(30, 10)), Some((10.0, 4.0, Some(25.0))));
    }

    #[test]
    fn rejections_are_no_errors_and_a_fast_route_shows_its_own_latency() {
        let durations = (1..=100).map(|tens| Duration::from_micros(10 * tens)).collect();
        let added = TrafficTotals { responses: [0, 0, 25, 0, 75, 0], durations, ..TrafficTotals::default() };
        let Sample { rejections, errors, p50, p95, p99, .. } =
            Sample::new(0.0, &FinishedRequests { totals: added, failed: 0 }, Duration::from_secs(1));
        assert_eq!([rejections, errors, p50, p95, p99], [75.0, 0.0, 0.5, 0.95, 0.99].map(Some));
    }

    #[test]
    fn the_history_is_bounded() {
        let (mut history, start) = (TrafficHistory::default(), Instant::now());
        for second in 0..200 {
            let samples = history
                .sample(None, totals(0, 0), start + Duration::from_secs(second), |_| VecDeque::new())
                .samples;
            assert_eq!(samples.len() as u64, second.min(121));
        }
        for index in 0..100 {
            let route =
                Origin { kind: "HTTPRoute".into(), namespace: "a".into(), name: index.to_string().into() };
            history.sample(Some(route), totals(0, 0), start + Duration::from_secs(200), |_| VecDeque::new());
        }
        assert_eq!(history.0.len(), MAX_CHARTED_ROUTES);
    }

    #[test]
    fn grpc_errors_are_errors_and_idle_streams_are_not() {
        let mut report = totals(10, 0);
        report.series[0].failures = [("grpc_unavailable".to_owned(), 4), ("idle".to_owned(), 1)].into();
        report.series[0].failures_without_5xx = 5;
        assert_eq!(
            Sample::new(0.0, &FinishedRequests::total(&report), Duration::from_secs(1)).errors,
            Some(40.0)
        );
    }
}
