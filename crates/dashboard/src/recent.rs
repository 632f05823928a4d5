//! The traffic of the last minutes, by route and backend: the current figures of table rows, and the start of a chart.

use std::cmp::Reverse;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_inspect::overview::BackendId;
use portcullis_model::Origin;
use portcullis_telemetry::{SeriesKey, TrafficReport};

use crate::limits::{CHART_WINDOW, MIN_ROW_INTERVAL, REMEMBERED_SUBJECTS};
use crate::traffic::{Finished, Sample};

/// What traffic is summed for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Subject {
    All,
    Route(Origin),
    Backend(BackendId),
}

impl Subject {
    /// Those that a series counts towards.
    pub(crate) fn all_of(key: &SeriesKey) -> impl Iterator<Item = Subject> {
        let backend = key.backend.clone().map(|(object, port)| Subject::Backend(BackendId { object, port }));
        [Some(Subject::All), key.route.clone().map(Subject::Route), backend].into_iter().flatten()
    }
}

/// The traffic between two readings, for the subjects that had any.
#[derive(Default)]
pub(crate) struct Interval {
    length: Duration,
    added: HashMap<Subject, Finished>,
    /// Whether all but the busiest subjects have been dropped.
    is_truncated: bool,
}

impl Interval {
    /// `None` if that is not known.
    pub(crate) fn sample(&self, subject: &Subject, time: f64) -> Option<Sample> {
        let idle = (!self.is_truncated && !self.length.is_zero()).then(Finished::default);
        self.added.get(subject).or(idle.as_ref()).map(|added| Sample::new(time, added, self.length))
    }

    fn truncated(&self) -> Interval {
        let mut busiest: Vec<_> = self.added.iter().collect();
        busiest.sort_by_key(|(_, added)| Reverse(added.totals.requests()));
        let added = busiest
            .into_iter()
            .take(REMEMBERED_SUBJECTS)
            .map(|(subject, totals)| (subject.clone(), totals.clone()));
        Interval { length: self.length, added: added.collect(), is_truncated: true }
    }
}

#[derive(Default)]
pub(crate) struct RecentTraffic {
    last_reading: Option<(Instant, TrafficReport)>,
    /// Each with its end, oldest first.
    intervals: VecDeque<(Instant, Arc<Interval>)>,
}

impl RecentTraffic {
    /// Ends an interval, unless that would be too short to mean much.
    pub(crate) fn record(&mut self, report: &TrafficReport, now: Instant) {
        if self.last_reading.as_ref().is_some_and(|(time, _)| now.duration_since(*time) < MIN_ROW_INTERVAL) {
            return;
        }
        if let Some((time, earlier)) = &self.last_reading {
            let added = by_subject(&report.since(earlier));
            let interval = Interval { length: now.duration_since(*time), added, is_truncated: false };
            if let Some((_, previous)) =
                self.intervals.back_mut().filter(|(_, it)| it.added.len() > REMEMBERED_SUBJECTS)
            {
                *previous = Arc::new(previous.truncated());
            }
            self.intervals.retain(|(end, _)| now.duration_since(*end) <= CHART_WINDOW);
            self.intervals.push_back((now, Arc::new(interval)));
        }
        self.last_reading = Some((now, report.clone()));
    }

    pub(crate) fn latest(&self) -> Arc<Interval> {
        self.intervals.back().map(|(_, interval)| Arc::clone(interval)).unwrap_or_default()
    }

    /// The samples of a subject, with times relative to `now`.
    pub(crate) fn samples(&self, subject: &Subject, now: Instant) -> VecDeque<Sample> {
        self.intervals
            .iter()
            .filter_map(|(end, interval)| interval.sample(subject, -now.duration_since(*end).as_secs_f64()))
            .collect()
    }
}

fn by_subject(added: &TrafficReport) -> HashMap<Subject, Finished> {
    let mut sums: HashMap<Subject, Finished> = HashMap::new();
    for series in added.series.iter().filter(|series| series.totals.requests() > 0) {
        for subject in Subject::all_of(&series.key) {
            sums.entry(subject).or_default().add(series);
        }
    }
    sums.insert(Subject::All, Finished::of(added));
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
            recent.samples(&Subject::Route(route(name)), at(20)).iter().map(|it| (it.time, it.rate)).collect()
        };
        assert_eq!(rates(300), [(-10.0, 300.0), (0.0, 600.0)]);
        assert_eq!((rates(1), rates(0)), (vec![(0.0, 2.0)], vec![(0.0, 0.0)]));
        recent.record(&entries(count, 30), at(140));
        assert_eq!(recent.intervals.len(), 2);
    }
}
