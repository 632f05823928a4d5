//! Remembers the traffic of the last minutes, by route and backend. The dashboard needs that for the current rates in
//! its tables, and to fill in the past of a chart that has just been opened.
//!
//! The proxy only has counters that grow, in one *series* for each combination of route and backend. A *reading* is a
//! copy of the counters, and an *interval* is the difference between two readings.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_inspect::overview::BackendId;
use portcullis_model::Origin;
use portcullis_telemetry::{SeriesKey, TrafficReport};

use crate::limits::{CHART_WINDOW, MIN_ROW_INTERVAL, REMEMBERED_SUBJECTS};
use crate::traffic::{ChartStep, FinishedRequests, Sample};

/// What traffic is summed for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Subject {
    All,
    Route(Origin),
    Backend(BackendId),
}

impl Subject {
    /// The subjects that a series counts towards: all traffic, and its route and its backend if it has them.
    pub(crate) fn for_series(key: &SeriesKey) -> impl Iterator<Item = Subject> {
        let backend = key.backend.clone().map(|(object, port)| Subject::Backend(BackendId { object, port }));
        [Some(Subject::All), key.route.clone().map(Subject::Route), backend].into_iter().flatten()
    }
}

/// The finished requests of a route to one backend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RouteCounts {
    pub(crate) requests: u64,
    /// The requests that got a 4xx status.
    pub(crate) rejections: u64,
    pub(crate) errors: u64,
}

impl RouteCounts {
    pub(crate) fn add(&mut self, other: RouteCounts) {
        self.requests = self.requests.saturating_add(other.requests);
        self.rejections = self.rejections.saturating_add(other.rejections);
        self.errors = self.errors.saturating_add(other.errors);
    }
}

/// A route's requests by backend. The key `None` has the requests that did not get as far as a backend.
type CountsByBackend = BTreeMap<Option<BackendId>, RouteCounts>;

/// The intervals that a chart covers.
pub(crate) struct Period(Vec<Arc<Interval>>);

impl Period {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A route's requests over all intervals.
    pub(crate) fn route(&self, route: &Origin) -> CountsByBackend {
        let mut sums = CountsByBackend::new();
        for (backend, counts) in self.0.iter().filter_map(|interval| interval.routes.get(route)).flatten() {
            sums.entry(backend.clone()).or_default().add(*counts);
        }
        sums
    }
}

/// The traffic between two readings, for the subjects that had any.
#[derive(Default)]
pub(crate) struct Interval {
    length: Duration,
    /// The requests that finished during the interval.
    added: HashMap<Subject, FinishedRequests>,
    /// Whether all but the busiest subjects have been dropped.
    is_truncated: bool,
    /// The requests of each route. This is never truncated, since it has no histograms and so is small.
    routes: Arc<HashMap<Origin, CountsByBackend>>,
}

impl Interval {
    /// The sample of a subject for this interval, at `time` on a chart. `None` if its traffic is not known.
    pub(crate) fn sample(&self, subject: &Subject, time: f64) -> Option<Sample> {
        Some(Sample::new(time, &self.finished(subject)?, self.length))
    }

    /// The requests of a subject that finished in this interval. `None` if they are not known.
    fn finished(&self, subject: &Subject) -> Option<FinishedRequests> {
        if let Some(finished) = self.added.get(subject) {
            return Some(finished.clone());
        }

        // A subject without an entry normally had no requests. But its traffic is unknown if the entry may have been
        // dropped, or if this is the empty interval that stands in before the first measurement.
        if self.is_truncated || self.length.is_zero() { None } else { Some(FinishedRequests::default()) }
    }

    /// A copy of this interval with only its busiest subjects, to limit the memory that the history takes.
    fn truncated(&self) -> Interval {
        let mut busiest: Vec<_> = self.added.iter().collect();
        busiest.sort_by_key(|(_, added)| Reverse(added.totals.requests()));
        let added = busiest
            .into_iter()
            .take(REMEMBERED_SUBJECTS)
            .map(|(subject, totals)| (subject.clone(), totals.clone()));
        Interval {
            length: self.length,
            added: added.collect(),
            is_truncated: true,
            routes: Arc::clone(&self.routes),
        }
    }
}

/// The intervals within the charts' window, and the reading at which the next one begins.
#[derive(Default)]
pub(crate) struct RecentTraffic {
    last_reading: Option<(Instant, TrafficReport)>,
    /// Each interval with the time of its end, oldest first.
    intervals: VecDeque<(Instant, Arc<Interval>)>,
}

impl RecentTraffic {
    /// Ends the current interval with the reading `report`, unless the interval would be too short to mean much.
    pub(crate) fn record(&mut self, report: &TrafficReport, now: Instant) {
        if self.last_reading.as_ref().is_some_and(|(time, _)| now.duration_since(*time) < MIN_ROW_INTERVAL) {
            return;
        }

        if let Some((time, earlier)) = &self.last_reading {
            let difference = report.since(earlier);
            let added = by_subject(&difference);
            let routes = Arc::new(by_route(&difference));
            let interval = Interval { length: now.duration_since(*time), added, routes, is_truncated: false };

            // Tables show the latest interval, so that one must have all subjects. Older ones are used only for charts,
            // and are cut down to save memory.
            if let Some((_, previous)) = self.intervals.back_mut()
                && previous.added.len() > REMEMBERED_SUBJECTS
            {
                *previous = Arc::new(previous.truncated());
            }
            self.intervals.retain(|(end, _)| now.duration_since(*end) <= CHART_WINDOW);
            self.intervals.push_back((now, Arc::new(interval)));
        }
        self.last_reading = Some((now, report.clone()));
    }

    /// The latest complete interval. Before there is one, an empty interval of no length.
    pub(crate) fn latest(&self) -> Arc<Interval> {
        self.intervals.back().map_or_default(|(_, interval)| Arc::clone(interval))
    }

    /// All intervals that are remembered.
    pub(crate) fn period(&self) -> Period {
        Period(self.intervals.iter().map(|(_, interval)| Arc::clone(interval)).collect())
    }

    /// The past of a subject's chart, for when the chart is opened. The times of the steps are in seconds relative to
    /// `now`, and so are negative or zero.
    ///
    /// The last step ends with `reading`, which was taken `now` and has only the subject's series.
    pub(crate) fn steps(
        &self,
        subject: &Subject,
        reading: &TrafficReport,
        now: Instant,
    ) -> VecDeque<ChartStep> {
        let mut steps = VecDeque::new();
        for (end, interval) in &self.intervals {
            if let Some(finished) = interval.finished(subject) {
                let time = -now.duration_since(*end).as_secs_f64();
                steps.push_back(ChartStep { time, length: interval.length, finished });
            }
        }

        // The time since the last reading may be too short for a meaningful rate. So it is added to the last step,
        // instead of becoming its own.
        let Some((read_at, earlier)) = &self.last_reading else { return steps };
        let mut last = steps.pop_back().unwrap_or_default();
        last.time = 0.0;
        last.length += now.duration_since(*read_at);
        last.finished.merge(&FinishedRequests::total(&reading.since(earlier)));
        if !last.length.is_zero() {
            steps.push_back(last);
        }
        steps
    }
}

/// Sums the difference of two readings by route and backend.
fn by_route(difference: &TrafficReport) -> HashMap<Origin, CountsByBackend> {
    let mut routes: HashMap<Origin, CountsByBackend> = HashMap::new();
    for series in difference.series.iter().filter(|series| series.totals.requests() > 0) {
        let Some(route) = series.key.route.clone() else { continue };
        let backend = series.key.backend.clone().map(|(object, port)| BackendId { object, port });
        let counts = RouteCounts {
            requests: series.totals.requests(),
            // `responses` is indexed by the first digit of the status, so this is 4xx.
            rejections: series.totals.responses[4],
            errors: series.failed_requests(),
        };
        routes.entry(route).or_default().entry(backend).or_default().add(counts);
    }
    routes
}

/// Sums the difference of two readings by subject.
fn by_subject(difference: &TrafficReport) -> HashMap<Subject, FinishedRequests> {
    let mut sums: HashMap<Subject, FinishedRequests> = HashMap::new();
    for series in difference.series.iter().filter(|series| series.totals.requests() > 0) {
        for subject in Subject::for_series(&series.key) {
            sums.entry(subject).or_default().add(series);
        }
    }

    // The total also has the requests that matched no rule, which are in no series.
    sums.insert(Subject::All, FinishedRequests::total(difference));
    sums
}

#[cfg(test)]
mod tests {
    use portcullis_telemetry::{SeriesReport, TrafficTotals};

    use super::*;

    fn route(name: usize) -> Origin {
        Origin { kind: "HTTPRoute".into(), namespace: "a".into(), name: name.to_string().into() }
    }

    /// Route `n` has had `n * factor` requests.
    fn entries(routes: usize, factor: u64) -> TrafficReport {
        let series = |name| SeriesReport {
            key: SeriesKey { route: Some(route(name)), ..SeriesKey::default() },
            totals: TrafficTotals {
                responses: [0, 0, name as u64 * factor, 0, 0, 0],
                ..TrafficTotals::default()
            },
            ..SeriesReport::default()
        };
        TrafficReport { series: (0..routes).map(series).collect(), ..TrafficReport::default() }
    }

    #[test]
    fn every_route_has_its_current_rate_and_only_the_busiest_keep_their_history() {
        let (mut recent, start, count) = (RecentTraffic::default(), Instant::now(), 2 * REMEMBERED_SUBJECTS);
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(recent.latest().sample(&Subject::All, 0.0), None);
        for (seconds, factor) in [(0, 0), (10, 10), (11, 15), (20, 30)] {
            recent.record(&entries(count, factor), at(seconds));
        }
        let rates = |name| -> Vec<_> {
            let steps = recent.steps(&Subject::Route(route(name)), &entries(count, 30), at(20));
            steps.iter().map(|it| (it.time, Sample::new(it.time, &it.finished, it.length).rate)).collect()
        };
        assert_eq!(rates(300), [(-10.0, 300.0), (0.0, 600.0)]);
        assert_eq!((rates(1), rates(0)), (vec![(0.0, 2.0)], vec![(0.0, 0.0)]));
        assert_eq!(recent.period().route(&route(1))[&None].requests, 30);
        recent.record(&entries(count, 30), at(140));
        assert_eq!(recent.intervals.len(), 2);
    }

    #[test]
    fn a_new_chart_has_the_requests_since_the_last_interval() {
        let (mut recent, start) = (RecentTraffic::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        recent.record(&entries(2, 0), at(0));
        recent.record(&entries(2, 5), at(5));
        let steps = recent.steps(&Subject::All, &entries(2, 17), at(7));
        let steps: Vec<_> =
            steps.iter().map(|it| (it.time, it.length.as_secs(), it.finished.totals.requests())).collect();
        assert_eq!(steps, [(0.0, 7, 17)]);
    }
}
