//! Keeps the last minute of traffic statistics for one *subject*, such as a route or a backend, and finds its
//! *symptoms*: things that are wrong with enough of its requests to be reported.
//!
//! The history is a list of *steps*, one for each interval between two readings of the proxy's counters.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use portcullis_model::Reason;
use portcullis_telemetry::{OpenRequests, Outcome, add_by_reason};

use super::intervals::{Counts, Period, Reasons, max_count, total};
use super::latency::{UsualLatency, WaitEstimate};
use super::outage::{Outage, OutageWatch};
use super::rejections::RejectionWatch;
use super::thresholds::{
    CONNECTION_PERCENT, ERROR_PERCENT, HALF_LIFE, LONG_POLL, MIN_AFFECTED, MIN_OVERDUE, RECOVERY,
    REFUSAL_PERCENT, SLOW_PERCENT, WINDOW, reaches,
};
use super::{Moment, Subject};

/// What can be wrong with requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SymptomKind {
    /// Requests failed.
    Errors,
    /// A limit of the proxy refused requests.
    Refusals,
    /// Requests are waiting for a response now.
    Hanging,
    /// Clients left before a response.
    Abandoned,
    /// Requests ended well, but late.
    Slow,
    /// Requests matched no rule.
    Unmatched,
    /// Requests passed a filter that failed open.
    Unchecked,
    /// Nearly all requests are rejected.
    Rejected,
    /// Responses have begun and stopped, and their clients are waiting now.
    Stalled,
}

impl SymptomKind {
    /// The symptoms that are counted from finished requests, each with the percentage of requests that it must reach.
    ///
    /// A percentage of 0 means that the share is not checked here. Any `Unchecked` request is worth reporting, `Rejected`
    /// requests are only kept in a step once they have replaced the successes, and the share of `Unmatched` requests is
    /// checked later, because the total to compare them with depends on the configuration.
    const COUNTED: [(SymptomKind, u64); 7] = [
        (SymptomKind::Errors, ERROR_PERCENT),
        (SymptomKind::Refusals, REFUSAL_PERCENT),
        (SymptomKind::Abandoned, SLOW_PERCENT),
        (SymptomKind::Slow, SLOW_PERCENT),
        (SymptomKind::Unmatched, 0),
        (SymptomKind::Unchecked, 0),
        (SymptomKind::Rejected, 0),
    ];
}

/// Something that is wrong with enough requests of a subject.
#[derive(Clone, Debug)]
pub(super) struct Symptom {
    pub(super) kind: SymptomKind,
    pub(super) since: Timestamp,
    /// When the counts below start. That is `since`, unless the symptom has lasted longer than the history's one minute.
    pub(super) counted_from: Timestamp,
    pub(super) affected: u64,
    /// All requests since `counted_from`, including the affected ones.
    pub(super) requests: u64,
    /// The most frequent reason code.
    pub(super) reason: Option<String>,
    /// The longest wait if the requests hang, and the latest median if they are slow.
    pub(super) duration: Duration,
    /// The usual median.
    pub(super) usual: Option<Duration>,
    /// Set if the symptom was found because no request succeeds, although there are too few requests to judge by
    /// percentage.
    pub(super) outage: Option<Outage>,
}

impl Symptom {
    pub(super) fn outcome(&self) -> Option<Outcome> {
        Outcome::from_code(self.reason.as_deref()?)
    }
}

/// What is remembered of an interval with finished requests.
struct Step {
    start: Timestamp,
    end: Instant,
    requests: u64,
    errors: Reasons,
    refusals: Reasons,
    /// Rejected requests, such as failed logins. Some are normal, so this is empty unless they have replaced the usual
    /// successes.
    rejections: Reasons,
    unchecked: Reasons,
    abandoned: u64,
    unmatched: u64,
    /// The median duration of the requests, if that is far above the usual one.
    slow_median: Option<Duration>,
}

impl Step {
    /// How many of the step's requests show this symptom.
    fn affected(&self, kind: SymptomKind) -> u64 {
        match kind {
            SymptomKind::Errors => total(&self.errors),
            SymptomKind::Refusals => total(&self.refusals),
            SymptomKind::Abandoned => self.abandoned,
            SymptomKind::Slow if self.slow_median.is_some() => self.requests,
            SymptomKind::Unmatched => self.unmatched,
            SymptomKind::Unchecked => max_count(&self.unchecked),
            SymptomKind::Rejected => total(&self.rejections),
            SymptomKind::Slow | SymptomKind::Hanging | SymptomKind::Stalled => 0,
        }
    }
}

/// The recent traffic of one subject.
#[derive(Default)]
pub(super) struct History {
    /// The intervals of the last minute that had finished requests, oldest first.
    steps: VecDeque<Step>,
    last_request: Option<Instant>,
    latency: UsualLatency,
    waits: WaitEstimate,
    rejections: RejectionWatch,
    outage: OutageWatch,
    is_succeeding: bool,
    /// The time since the subject's first request.
    age: Duration,
    /// The number of overdue requests that may be the subject's first long polls.
    undecided: u64,
    symptoms: Vec<Symptom>,
}

impl History {
    /// Adds an interval, and determines the symptoms again.
    pub(super) fn record(&mut self, subject: &Subject, period: Period, counts: Counts) {
        self.age += period.length;
        let stalled = counts.stalled;
        let now = period.end;

        // Not every proxy reports how long its open requests have waited.
        let estimate = self.waits.next(period, &counts);
        let open = if period.has_waits { counts.open } else { estimate };
        if counts.requests() > 0 || open.in_flight > 0 {
            self.last_request = Some(now.instant);
        }

        self.outage.record(subject, period, &counts);
        self.is_succeeding = self.outage.is_succeeding(now);
        self.add_step(period, counts);
        self.steps.retain(|step| now.instant.saturating_duration_since(step.end) < WINDOW);

        self.update_symptoms(subject, period, open, stalled);
    }

    fn update_symptoms(&mut self, subject: &Subject, period: Period, open: OpenRequests, stalled: u64) {
        let now = period.end;
        let mut symptoms = Vec::new();
        for (kind, usual_percent) in SymptomKind::COUNTED {
            let is_connection_error = kind == SymptomKind::Errors && matches!(subject, Subject::Port { .. });
            let percent = if is_connection_error { CONNECTION_PERCENT } else { usual_percent };
            symptoms.extend(self.counted_symptom(kind, percent, now));
        }

        self.undecided = 0;
        if let Some(hanging) = self.hanging(open, now) {
            if self.may_be_long_polls(&hanging) {
                self.undecided = hanging.affected;
            } else {
                symptoms.push(hanging);
            }
        }

        symptoms.extend(self.stalled(stalled, period));
        if let Some(outage) = self.outage.symptom(subject, period)
            && symptoms.iter().all(|symptom| symptom.kind != outage.kind)
        {
            symptoms.push(outage);
        }

        // A symptom that lasts keeps the time at which it began.
        for symptom in &mut symptoms {
            if let Some(lasting) = self.symptoms.iter().find(|earlier| earlier.kind == symptom.kind) {
                symptom.since = lasting.since;
            }
        }
        self.symptoms = symptoms;
    }

    /// Learns what is usual from an interval, and keeps it as a step if any request finished in it.
    fn add_step(&mut self, period: Period, mut counts: Counts) {
        let rejections_replace_successes = self.rejections.next(period, &counts);
        if !rejections_replace_successes {
            counts.rejections.clear();
        }
        // `responses` is indexed by status class. Index 0 counts the requests that ended without any response.
        let [abandoned, ..] = counts.finished.responses;

        // Only count slowness if most requests succeeded. Timeouts are slow too, but they are already reported as
        // errors. Judge the interval before `learn` adds it to the usual latency, or it would be compared with itself.
        let went_well = counts.unsuccessful() <= counts.requests() / 2;
        let median = counts.finished.durations.quantile(0.5);
        let slow_median =
            if went_well { median.filter(|median| self.latency.is_slow(*median)) } else { None };
        self.latency.learn(period, &counts);

        let requests = counts.requests();
        if requests == 0 {
            return;
        }
        let Counts { errors, refusals, rejections, unchecked, unmatched, .. } = counts;
        self.steps.push_back(Step {
            start: period.start,
            end: period.end.instant,
            requests,
            errors,
            refusals,
            rejections,
            unchecked,
            abandoned,
            unmatched,
            slow_median,
        });
    }

    /// The symptom of this kind, if it affects at least `percent` of the requests and has not ended.
    ///
    /// The counts start at the first affected interval. Otherwise the healthy traffic before it would dilute the
    /// percentage, and hide an outage that has just begun.
    fn counted_symptom(&self, kind: SymptomKind, percent: u64, now: Moment) -> Option<Symptom> {
        let steps: Vec<&Step> = self.steps.iter().skip_while(|step| step.affected(kind) == 0).collect();
        let counted_from = steps.first()?.start;
        let affected = sum(steps.iter().map(|step| step.affected(kind)));
        let requests = sum(steps.iter().map(|step| step.requests));

        // Even one request that skipped a security check is worth reporting, so `Unchecked` has no minimum.
        let has_enough_requests = affected >= MIN_AFFECTED || kind == SymptomKind::Unchecked;
        if !has_enough_requests || !reaches(affected, requests, percent) || has_recovered(&steps, kind, now) {
            return None;
        }
        Some(Symptom {
            kind,
            since: counted_from,
            counted_from,
            affected,
            requests,
            reason: main_reason(&steps, kind),
            duration: steps.iter().rev().find_map(|step| step.slow_median).unwrap_or_default(),
            usual: self.latency.median(),
            outage: None,
        })
    }

    /// The symptom of open requests that have waited far longer than usual.
    fn hanging(&self, open: OpenRequests, now: Moment) -> Option<Symptom> {
        if !self.latency.is_hanging(open) {
            return None;
        }

        let since = now.timestamp.checked_sub(open.longest_wait).unwrap_or(now.timestamp);
        let steps_meanwhile = self.steps.iter().filter(|step| step.start >= since);
        let responses = steps_meanwhile.map(|step| step.requests - step.abandoned);
        Some(Symptom {
            kind: SymptomKind::Hanging,
            since,
            counted_from: since,
            affected: open.overdue,
            requests: sum(responses).saturating_add(open.overdue),
            reason: None,
            duration: open.longest_wait,
            usual: self.latency.median(),
            outage: None,
        })
    }

    /// Whether hanging requests may be long polls. A long poll looks like a hanging request until the first ones have
    /// ended, which shows that long waits are usual for the subject.
    ///
    /// So while both the subject and the longest wait are younger than `LONG_POLL`, waiting requests are only a symptom
    /// if the subject used to get responses and now gets none.
    fn may_be_long_polls(&self, hanging: &Symptom) -> bool {
        // `requests` also counts the responses since the wait began, so equal counts mean that there was none.
        let has_stopped = self.latency.median().is_some() && hanging.requests == hanging.affected;
        self.age.max(hanging.duration) < LONG_POLL && !has_stopped
    }

    pub(super) fn undecided(&self) -> u64 {
        self.undecided
    }

    /// The symptom of responses whose bodies have stopped, if there are enough of them.
    fn stalled(&self, stalled: u64, period: Period) -> Option<Symptom> {
        if stalled < MIN_OVERDUE {
            return None;
        }

        let since = period.start.checked_sub(OpenRequests::OVERDUE_AFTER).unwrap_or(period.start);
        Some(Symptom {
            kind: SymptomKind::Stalled,
            since,
            counted_from: period.start,
            affected: stalled,
            requests: self.requests_since(period.start).saturating_add(stalled),
            reason: Some(Outcome::BodyStalled.as_str().to_owned()),
            duration: OpenRequests::OVERDUE_AFTER,
            usual: None,
            outage: None,
        })
    }

    /// The symptoms to report. While requests hang, abandoned and slow requests have the same cause, and are left out.
    pub(super) fn symptoms(&self) -> impl Iterator<Item = &Symptom> {
        let is_hanging = self.symptoms.iter().any(|symptom| symptom.kind == SymptomKind::Hanging);
        self.symptoms.iter().filter(move |symptom| {
            let follows_from_hanging =
                is_hanging && matches!(symptom.kind, SymptomKind::Abandoned | SymptomKind::Slow);
            !follows_from_hanging
        })
    }

    /// Whether a request has succeeded recently, and none has failed since.
    pub(super) fn is_succeeding(&self) -> bool {
        self.is_succeeding
    }

    pub(super) fn requests_since(&self, since: Timestamp) -> u64 {
        sum(self.steps.iter().filter(|step| step.start >= since).map(|step| step.requests))
    }

    /// Whether the history is still needed. An idle route's history is kept for a long time, so that its usual latency is
    /// not forgotten. An unmatched host's history is dropped soon: it has no latency to remember, and clients can make up
    /// any number of such hosts.
    pub(super) fn is_worth_keeping(&self, subject: &Subject, now: Moment) -> bool {
        if self.outage.has_failures() {
            return true;
        }
        let lifetime = if matches!(subject, Subject::Unmatched { .. }) { WINDOW } else { HALF_LIFE };
        self.last_request.is_some_and(|last| now.instant.saturating_duration_since(last) < lifetime)
    }
}

/// Whether a symptom has ended: it has not been seen for a while, and enough requests have gone well since.
fn has_recovered(steps: &[&Step], kind: SymptomKind, now: Moment) -> bool {
    let Some(last_affected) = steps.iter().rfind(|step| step.affected(kind) > 0) else { return true };
    let quiet = now.instant.saturating_duration_since(last_affected.end);
    if quiet < RECOVERY {
        return false;
    }

    // The history of an unmatched host only has unmatched requests, so there are no good requests to count. Instead,
    // the symptom has ended if the quiet time would have brought enough unmatched requests at the earlier rate.
    if kind == SymptomKind::Unmatched {
        let unmatched = sum(steps.iter().map(|step| step.unmatched));
        return unmatched.saturating_mul(quiet.as_secs()) / WINDOW.as_secs() >= MIN_AFFECTED;
    }

    let later = steps.iter().filter(|step| step.end > last_affected.end);
    sum(later.map(|step| step.requests)) >= MIN_AFFECTED
}

/// The most frequent reason code of a symptom in these steps. `None` for the kinds that have no reason.
fn main_reason(steps: &[&Step], kind: SymptomKind) -> Option<String> {
    let mut reasons = Reasons::new();
    for step in steps {
        match kind {
            SymptomKind::Errors => add_by_reason(&mut reasons, &step.errors),
            SymptomKind::Refusals => add_by_reason(&mut reasons, &step.refusals),
            SymptomKind::Abandoned => return Some(Reason::ClientClosed.as_str().to_owned()),
            SymptomKind::Unmatched => return Some(Reason::NoRule.as_str().to_owned()),
            SymptomKind::Unchecked => add_by_reason(&mut reasons, &step.unchecked),
            SymptomKind::Rejected => add_by_reason(&mut reasons, &step.rejections),
            SymptomKind::Hanging | SymptomKind::Slow | SymptomKind::Stalled => return None,
        }
    }
    reasons.into_iter().max_by_key(|(_, count)| *count).map(|(reason, _)| reason)
}

fn sum(counts: impl Iterator<Item = u64>) -> u64 {
    counts.fold(0, u64::saturating_add)
}
