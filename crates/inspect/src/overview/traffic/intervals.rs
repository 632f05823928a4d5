//! Works out what happened between two readings of the proxies' counters.
//!
//! The counters only ever grow, so an *interval* is the difference between two readings. Its counts are summed by
//! *subject*, such as a route, a backend or a port. A reading has two kinds of counter: *series*, which count requests
//! by route and backend with their statuses and durations, and *outcomes*, which count requests and connections by
//! reason code.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use jiff::Timestamp;
use portcullis_model::Reason;
use portcullis_model::is_bare_address;
use portcullis_telemetry::{
    MissingFigure, OpenRequests, Outcome, OutcomeClass, OutcomeKey, OutcomeReport, SeriesKey, SeriesReport,
    Stage, TrafficTotals, UnmatchedRequests, add_by_reason,
};

use super::thresholds::MIN_INTERVAL;
use super::{BackendId, Moment, Subject};

/// Counts by reason code.
pub(super) type Reasons = BTreeMap<String, u64>;

/// The traffic between two readings.
pub(super) struct Interval {
    pub(super) period: Period,
    /// The counts of each subject that had any request, finished or not.
    pub(super) counts: HashMap<Subject, Counts>,
}

/// The time of an interval, and what holds for all its subjects.
#[derive(Clone, Copy)]
pub(super) struct Period {
    pub(super) start: Timestamp,
    pub(super) end: Moment,
    pub(super) length: Duration,
    /// Whether the proxy reports how long its open requests have been waiting.
    pub(super) has_waits: bool,
    /// When the configuration last changed.
    pub(super) last_change: Option<Timestamp>,
}

/// The requests or connections of a subject in one interval.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) finished: TrafficTotals,
    /// The proxy's failures, and the backends' 5xx responses. The latter have the reason `ok`, as in the access log.
    pub(super) errors: Reasons,
    /// The requests that a limit of the proxy refused.
    pub(super) refusals: Reasons,
    /// The requests that a filter or the backend rejected. 4xx responses without a reason code count as `ok`.
    pub(super) rejections: Reasons,
    /// The requests that skipped a check, because its filter failed open.
    pub(super) unchecked: Reasons,
    /// What counts towards the total of requests, but is not in `finished`: connections, and requests for which this
    /// subject has no status or duration.
    untimed: u64,
    /// The connections and flows whose client left or fell silent. They are not among the requests.
    pub(super) abandoned_connections: u64,
    /// The responses that were stalled at the end of the interval.
    pub(super) stalled: u64,
    pub(super) unmatched: u64,
    /// See [`SeriesReport::response_heads`].
    pub(super) response_heads: u64,
    /// The requests that were open at the end of the interval.
    pub(super) open: OpenRequests,
}

impl Counts {
    fn add_series(&mut self, series: &SeriesReport) {
        self.finished.add(&series.totals);
        add_by_reason(&mut self.errors, &series.errors_by_reason());
        add_by_reason(&mut self.refusals, &series.refusals);
        self.response_heads = self.response_heads.saturating_add(series.response_heads);
        self.open.add(&series.open);
    }

    /// Sorts the counts into errors, refusals, rejections and so on. Returns their total without the abandoned
    /// connections, which say nothing about health.
    fn add_outcomes(&mut self, counts: &Reasons) -> u64 {
        let mut total_without_abandoned = total(counts);
        for (code, count) in counts {
            // A proxy of a later release may report codes that we do not know. To be safe, the last arm counts those as
            // errors.
            match Outcome::from_code(code).map(Outcome::class) {
                Some(OutcomeClass::Served) => {}
                Some(OutcomeClass::Abandoned) => {
                    total_without_abandoned = total_without_abandoned.saturating_sub(*count);
                    self.abandoned_connections = self.abandoned_connections.saturating_add(*count);
                }
                Some(OutcomeClass::Rejected | OutcomeClass::Unmatched) => {
                    add(&mut self.rejections, code, *count);
                }
                Some(OutcomeClass::Refused) => add(&mut self.refusals, code, *count),
                Some(OutcomeClass::Unchecked) => add(&mut self.unchecked, code, *count),
                _ => add(&mut self.errors, code, *count),
            }
        }
        total_without_abandoned
    }

    /// Adds the 4xx responses that have no reason code of the proxy, and so came from the application, to the
    /// rejections.
    fn add_other_rejections(&mut self) {
        // `responses` is indexed by status class, so the last two entries count 4xx and 5xx.
        let [.., client_errors, server_errors] = self.finished.responses;
        let mut unexplained = client_errors.saturating_add(server_errors);
        for reasons in [&self.errors, &self.refusals, &self.rejections] {
            unexplained = unexplained.saturating_sub(total(reasons));
        }
        add(&mut self.rejections, Reason::Ok.as_str(), unexplained.min(client_errors));
    }

    /// The number of finished requests. Envoy may count a failure under a different subject than the request itself. So
    /// the result is raised to at least the number of failures, which keeps percentages from exceeding 100.
    pub(super) fn requests(&self) -> u64 {
        let counted = self.finished.requests().saturating_add(self.untimed);
        counted.max(total(&self.errors)).max(max_count(&self.unchecked)).saturating_add(self.unmatched)
    }

    pub(super) fn rejected_with(&self, outcome: Outcome) -> u64 {
        self.rejections.get(outcome.as_str()).copied().unwrap_or_default()
    }

    /// The number of requests that failed, or that got no response.
    pub(super) fn unsuccessful(&self) -> u64 {
        // The first entry of `responses` counts the requests that ended without any response.
        let [abandoned, ..] = self.finished.responses;
        abandoned.saturating_add(total(&self.errors))
    }
}

/// The latest reading and its time, from which the next interval is measured.
#[derive(Default)]
pub(super) struct Readings(Option<(Moment, OutcomeReport)>);

impl Readings {
    /// The interval that ends with this report. `None` for the first report, and for one that comes too soon.
    pub(super) fn next(
        &mut self,
        report: &OutcomeReport,
        now: Moment,
        last_change: Option<Timestamp>,
    ) -> Option<Interval> {
        let since = |start: Moment| now.instant.saturating_duration_since(start.instant);
        if self.0.as_ref().is_some_and(|(start, _)| since(*start) < MIN_INTERVAL) {
            return None;
        }

        let (start, earlier) = self.0.replace((now, report.clone()))?;
        let has_waits = !report.traffic.coverage.missing.contains(&MissingFigure::Waits);
        let period =
            Period { start: start.timestamp, end: now, length: since(start), has_waits, last_change };

        let added = report.since(&earlier);
        let mut interval = Interval { period, counts: HashMap::new() };
        interval.add_series(&added);
        interval.add_outcomes(&added);
        interval.add_unmatched(&added);
        Some(interval)
    }
}

impl Interval {
    fn counts_of(&mut self, subject: Subject) -> &mut Counts {
        self.counts.entry(subject).or_default()
    }

    fn add_untimed(&mut self, subject: Subject, count: u64) {
        let counts = self.counts_of(subject);
        counts.untimed = counts.untimed.saturating_add(count);
    }

    /// Adds the requests that are counted by route and backend.
    fn add_series(&mut self, added: &OutcomeReport) {
        for series in &added.traffic.series {
            let requests = series.totals.requests();
            if requests == 0 && series.failures.is_empty() && series.open.in_flight == 0 {
                continue;
            }
            for subject in subjects(&series.key) {
                self.counts_of(subject).add_series(series);
            }

            // The failures of requests without a route are judged as a percentage of all requests, of the process and
            // of their Gateway. So every request counts towards the totals of the `Unrouted` subjects.
            self.add_untimed(Subject::Unrouted(None), requests);
            if series.key.gateway.is_some() {
                self.add_untimed(Subject::Unrouted(series.key.gateway.clone()), requests);
            }
        }

        for (key, stalled) in &added.stalled {
            for subject in subjects(key) {
                let counts = self.counts_of(subject);
                counts.stalled = counts.stalled.saturating_add(*stalled);
            }
        }
    }

    /// Adds the outcomes that are counted by reason code.
    fn add_outcomes(&mut self, added: &OutcomeReport) {
        for (key, counts) in &added.counts {
            let Some(subject) = subject_of_outcomes(key) else { continue };
            let total_without_abandoned = self.counts_of(subject.clone()).add_outcomes(counts);

            // Add to the subject's total, unless `add_series` has already counted these requests.
            let is_in_series = key.stage == Stage::Call || matches!(subject, Subject::Route(_));
            if !is_in_series {
                self.add_untimed(subject, total_without_abandoned);
            }
        }

        for (subject, counts) in &mut self.counts {
            if matches!(subject, Subject::Route(_)) {
                counts.add_other_rejections();
            }
        }
    }

    /// Adds the requests that match no rule. Those for IP addresses are left out, because scanners send them all day.
    fn add_unmatched(&mut self, added: &OutcomeReport) {
        for UnmatchedRequests { gateway, host, requests } in &added.traffic.unmatched {
            let for_addresses = match host {
                Some(host) if is_bare_address(host) => *requests,
                Some(_) => 0,
                // The proxy does not report the host, but it counts requests for IP addresses as a separate outcome.
                None => {
                    self.counts_of(Subject::Unrouted(gateway.clone())).rejected_with(Outcome::BareAddress)
                }
            };
            for subject in [Subject::All, Subject::Unmatched { gateway: gateway.clone(), host: host.clone() }]
            {
                let counts = self.counts_of(subject);
                counts.unmatched = counts.unmatched.saturating_add(requests.saturating_sub(for_addresses));
            }
        }
    }
}

/// The subject that outcomes with this key count towards. `None` for a stage that was added in a later release.
fn subject_of_outcomes(key: &OutcomeKey) -> Option<Subject> {
    let SeriesKey { gateway, route, backend } = key.series.clone();
    Some(match (key.stage, route, backend) {
        (Stage::Session, Some(route), _) => Subject::L4Route(route),
        (Stage::Connection | Stage::Handshake | Stage::Session, ..) => {
            Subject::Port { gateway, port: key.port, host: key.host.clone() }
        }
        (Stage::Request | Stage::Call, Some(route), _) => Subject::Route(route),
        (Stage::Call, None, Some((object, port))) => Subject::Backend(BackendId { object, port }),
        (Stage::Request | Stage::Call, None, _) => Subject::Unrouted(gateway),
        _ => return None,
    })
}

/// The subjects that a series counts towards.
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

/// The highest count of any one reason. Use this instead of `total` if one request can count under several reasons, as
/// a request that skips several checks does.
pub(super) fn max_count(reasons: &Reasons) -> u64 {
    reasons.values().copied().max().unwrap_or_default()
}

fn add(reasons: &mut Reasons, code: &str, count: u64) {
    if count > 0 {
        let sum = reasons.entry(code.to_owned()).or_default();
        *sum = sum.saturating_add(count);
    }
}
