//! What happened between two readings, by subject.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use jiff::Timestamp;
use portcullis_model::Reason;
use portcullis_telemetry::{
    MissingFigure, OpenRequests, SeriesKey, SeriesReport, TrafficReport, TrafficTotals, UnmatchedRequests,
    add_by_reason,
};

use super::thresholds::MIN_INTERVAL;
use super::{BackendId, Moment, Subject};

/// Counts by reason code.
pub(super) type Reasons = BTreeMap<String, u64>;

pub(super) struct Interval {
    pub(super) period: Period,
    /// Of the subjects that had any request, finished or not.
    pub(super) counts: HashMap<Subject, Counts>,
}

#[derive(Clone, Copy)]
pub(super) struct Period {
    pub(super) start: Timestamp,
    pub(super) end: Moment,
    pub(super) length: Duration,
    /// Whether the engine tells which requests are waiting.
    pub(super) has_waits: bool,
}

/// The requests of a subject in one interval.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) finished: TrafficTotals,
    /// The proxy's failures, and the backends' 5xx responses. Those have the reason `ok`, as in the access log.
    pub(super) errors: Reasons,
    pub(super) refusals: Reasons,
    pub(super) unmatched: u64,
    /// See [`SeriesReport::response_heads`].
    pub(super) response_heads: u64,
    /// At its end.
    pub(super) open: OpenRequests,
}

impl Counts {
    fn between(before: &SeriesReport, now: &SeriesReport) -> Counts {
        let finished = now.totals.since(&before.totals);
        let errors = errors(before, now, &finished);
        let refusals = added(&before.refusals, &now.refusals);
        let response_heads = now.response_heads.saturating_sub(before.response_heads);
        Counts { finished, errors, refusals, unmatched: 0, response_heads, open: now.open }
    }

    fn add(&mut self, other: &Counts) {
        self.finished.add(&other.finished);
        add_by_reason(&mut self.errors, &other.errors);
        add_by_reason(&mut self.refusals, &other.refusals);
        self.unmatched = self.unmatched.saturating_add(other.unmatched);
        self.response_heads = self.response_heads.saturating_add(other.response_heads);
        self.open.add(&other.open);
    }

    /// Envoy may count a failure under another subject than its request.
    pub(super) fn requests(&self) -> u64 {
        self.finished.requests().max(total(&self.errors)).saturating_add(self.unmatched)
    }

    /// Those that failed, or that got no response.
    pub(super) fn unsuccessful(&self) -> u64 {
        let [abandoned, ..] = self.finished.responses;
        abandoned.saturating_add(total(&self.errors))
    }

    fn is_idle(&self) -> bool {
        self.requests() == 0 && self.open.in_flight == 0
    }
}

/// The latest reading.
#[derive(Default)]
pub(super) struct Readings {
    taken_at: Option<Moment>,
    series: HashMap<SeriesKey, SeriesReport>,
    unmatched: HashMap<Subject, u64>,
}

impl Readings {
    /// The interval that a report ends. `None` for the first, and for one that comes too soon.
    pub(super) fn next(&mut self, report: &TrafficReport, now: Moment) -> Option<Interval> {
        let since = |start: Moment| now.instant.saturating_duration_since(start.instant);
        if self.taken_at.is_some_and(|start| since(start) < MIN_INTERVAL) {
            return None;
        }
        let mut counts = HashMap::new();
        self.add_series(report, &mut counts);
        self.add_unmatched(report, &mut counts);
        let start = self.taken_at.replace(now)?;
        let has_waits = !report.coverage.missing.contains(&MissingFigure::Waits);
        let period = Period { start: start.timestamp, end: now, length: since(start), has_waits };
        Some(Interval { period, counts })
    }

    fn add_series(&mut self, report: &TrafficReport, counts: &mut HashMap<Subject, Counts>) {
        let mut earlier = std::mem::take(&mut self.series);
        for series in &report.series {
            let before = earlier.remove(&series.key).unwrap_or_default();
            let added = Counts::between(&before, series);
            if !added.is_idle() {
                for subject in subjects(&series.key) {
                    counts.entry(subject).or_default().add(&added);
                }
            }
            self.series.insert(series.key.clone(), series.clone());
        }
    }

    fn add_unmatched(&mut self, report: &TrafficReport, counts: &mut HashMap<Subject, Counts>) {
        let earlier = std::mem::take(&mut self.unmatched);
        for UnmatchedRequests { gateway, host, requests } in &report.unmatched {
            let subject = Subject::Unmatched { gateway: gateway.clone(), host: host.clone() };
            let unmatched = requests.saturating_sub(earlier.get(&subject).copied().unwrap_or_default());
            if unmatched > 0 {
                for subject in [Subject::All, subject.clone()] {
                    counts.entry(subject).or_default().add(&Counts { unmatched, ..Counts::default() });
                }
            }
            self.unmatched.insert(subject, *requests);
        }
    }
}

fn errors(before: &SeriesReport, now: &SeriesReport, finished: &TrafficTotals) -> Reasons {
    let mut errors = added(&before.failures, &now.failures);
    let without_5xx = now.failures_without_5xx.saturating_sub(before.failures_without_5xx);
    let refused = now.refusals_with_5xx.saturating_sub(before.refusals_with_5xx);
    let of_proxy = total(&errors).saturating_sub(without_5xx).saturating_add(refused);
    errors.insert(Reason::Ok.as_str().to_owned(), finished.errors().saturating_sub(of_proxy));
    // The idle timeout is how a forgotten stream ends.
    if let Some(idle) = errors.get_mut(Reason::Idle.as_str()) {
        *idle = idle.saturating_sub(without_5xx);
    }
    errors.retain(|_, count| *count > 0);
    errors
}

/// Those that a series counts towards.
fn subjects(key: &SeriesKey) -> Vec<Subject> {
    let backend = key.backend.clone().map(|(object, port)| BackendId { object, port });
    let mut subjects = match (key.route.clone(), backend) {
        (Some(route), Some(backend)) => vec![
            Subject::RouteBackend(route.clone(), backend.clone()),
            Subject::Route(route),
            Subject::Backend(backend),
        ],
        (Some(route), None) => vec![Subject::Route(route)],
        (None, Some(backend)) => vec![Subject::Backend(backend)],
        (None, None) => vec![key.gateway.clone().map_or(Subject::Overflow, Subject::Listeners)],
    };
    subjects.push(Subject::All);
    subjects
}

pub(super) fn total(reasons: &Reasons) -> u64 {
    reasons.values().fold(0, |sum, count| sum.saturating_add(*count))
}

fn added(before: &Reasons, now: &Reasons) -> Reasons {
    let mut added = Reasons::new();
    for (reason, count) in now {
        let increase = count.saturating_sub(before.get(reason).copied().unwrap_or_default());
        if increase > 0 {
            added.insert(reason.clone(), increase);
        }
    }
    added
}
