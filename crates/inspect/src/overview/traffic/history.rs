//! The last minute of one subject, and the symptoms that it shows.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use portcullis_model::Reason;
use portcullis_telemetry::{OpenRequests, Outcome, add_by_reason};

use super::intervals::{Counts, Period, Reasons, most, total};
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
    Errors,
    Refusals,
    /// They are waiting now.
    Hanging,
    /// Their clients left before a response.
    Abandoned,
    /// They ended well, but late.
    Slow,
    Unmatched,
    /// They passed a filter that failed open.
    Unchecked,
    /// Nearly all are rejected.
    Rejected,
    /// Their responses have stopped, and they are waiting now.
    Stalled,
}

impl SymptomKind {
    /// Those of finished requests, each with the percentage that makes it a symptom. Which requests the unmatched ones are a
    /// share of depends on the configuration.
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
    /// Where the counts start: at `since`, or later once that has left the window.
    pub(super) counted_from: Timestamp,
    pub(super) affected: u64,
    /// Including the affected ones.
    pub(super) requests: u64,
    /// The most frequent reason code.
    pub(super) reason: Option<String>,
    /// The longest wait if they hang, and the latest median if they are slow.
    pub(super) duration: Duration,
    /// The usual median.
    pub(super) usual: Option<Duration>,
    /// Present if the requests are too few for a share, but none succeeds.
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
    /// Only if they have taken the place of successes.
    rejections: Reasons,
    unchecked: Reasons,
    abandoned: u64,
    unmatched: u64,
    /// Their median, if that is far above the usual one.
    slow_median: Option<Duration>,
}

impl Step {
    fn affected(&self, kind: SymptomKind) -> u64 {
        match kind {
            SymptomKind::Errors => total(&self.errors),
            SymptomKind::Refusals => total(&self.refusals),
            SymptomKind::Abandoned => self.abandoned,
            SymptomKind::Slow if self.slow_median.is_some() => self.requests,
            SymptomKind::Unmatched => self.unmatched,
            SymptomKind::Unchecked => most(&self.unchecked),
            SymptomKind::Rejected => total(&self.rejections),
            SymptomKind::Slow | SymptomKind::Hanging | SymptomKind::Stalled => 0,
        }
    }
}

#[derive(Default)]
pub(super) struct History {
    /// Oldest first.
    steps: VecDeque<Step>,
    last_request: Option<Instant>,
    latency: UsualLatency,
    waits: WaitEstimate,
    rejections: RejectionWatch,
    outage: OutageWatch,
    is_succeeding: bool,
    /// The time since its first request.
    age: Duration,
    /// The overdue requests that may be its first long polls.
    undecided: u64,
    symptoms: Vec<Symptom>,
}

impl History {
    pub(super) fn record(&mut self, subject: &Subject, period: Period, counts: Counts) {
        self.age += period.length;
        let stalled = counts.stalled;
        let now = period.end;
        let estimate = self.waits.next(period, &counts);
        let open = if period.has_waits { counts.open } else { estimate };
        if counts.requests() > 0 || open.in_flight > 0 {
            self.last_request = Some(now.instant);
        }
        self.outage.record(subject, period, &counts);
        self.is_succeeding = self.outage.is_succeeding(now);
        self.add_step(period, counts);
        self.steps.retain(|step| now.instant.saturating_duration_since(step.end) < WINDOW);

        let counted = SymptomKind::COUNTED.into_iter().map(|(kind, percent)| match (kind, subject) {
            (SymptomKind::Errors, Subject::Port { .. }) => (kind, CONNECTION_PERCENT),
            _ => (kind, percent),
        });
        let mut symptoms: Vec<Symptom> =
            counted.filter_map(|(kind, percent)| self.counted(kind, percent, now)).collect();
        let mut hanging = self.hanging(open, now);
        self.undecided =
            hanging.take_if(|hanging| self.may_be_long_polls(hanging)).map_or(0, |polls| polls.affected);
        symptoms.extend(hanging);
        symptoms.extend(self.stalled(stalled, period));
        if let Some(outage) = self.outage.symptom(subject, period)
            && symptoms.iter().all(|symptom| symptom.kind != outage.kind)
        {
            symptoms.push(outage);
        }

        for symptom in &mut symptoms {
            if let Some(lasting) = self.symptoms.iter().find(|known| known.kind == symptom.kind) {
                symptom.since = lasting.since;
            }
        }
        self.symptoms = symptoms;
    }

    fn add_step(&mut self, period: Period, mut counts: Counts) {
        if !self.rejections.next(period, &counts) {
            counts.rejections.clear();
        }
        let [abandoned, ..] = counts.finished.responses;
        // Timeouts are slow too, but they are a symptom already.
        let went_well = counts.unsuccessful() <= counts.requests() / 2;
        let median = counts.finished.durations.quantile(0.5);
        let slow_median = median.filter(|median| went_well && self.latency.is_slow(*median));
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

    /// The counts start at the first affected interval, so that earlier traffic does not hide an outage.
    fn counted(&self, kind: SymptomKind, percent: u64, now: Moment) -> Option<Symptom> {
        let steps: Vec<&Step> = self.steps.iter().skip_while(|step| step.affected(kind) == 0).collect();
        let counted_from = steps.first()?.start;
        let affected = sum(steps.iter().map(|step| step.affected(kind)));
        let requests = sum(steps.iter().map(|step| step.requests));
        // One request without its check is already too many.
        if (affected < MIN_AFFECTED && kind != SymptomKind::Unchecked)
            || !reaches(affected, requests, percent)
            || has_recovered(&steps, kind, now)
        {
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

    fn hanging(&self, open: OpenRequests, now: Moment) -> Option<Symptom> {
        if !self.latency.is_hanging(open) {
            return None;
        }
        let since = now.timestamp.checked_sub(open.longest_wait).unwrap_or(now.timestamp);
        let is_meanwhile = |step: &&Step| step.start >= since;
        let responses = self.steps.iter().filter(is_meanwhile).map(|step| step.requests - step.abandoned);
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

    /// Long polls look like a backend that hangs until the first ones end. So in a subject's first minute, waiting requests are a
    /// symptom only if responses had been coming and have stopped.
    fn may_be_long_polls(&self, hanging: &Symptom) -> bool {
        let has_stopped = self.latency.median().is_some() && hanging.requests == hanging.affected;
        self.age.max(hanging.duration) < LONG_POLL && !has_stopped
    }

    pub(super) fn undecided(&self) -> u64 {
        self.undecided
    }

    fn stalled(&self, stalled: u64, period: Period) -> Option<Symptom> {
        let since = period.start.checked_sub(OpenRequests::OVERDUE_AFTER).unwrap_or(period.start);
        (stalled >= MIN_OVERDUE).then(|| Symptom {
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

    /// Requests that are abandoned while others hang are the same trouble.
    pub(super) fn symptoms(&self) -> impl Iterator<Item = &Symptom> {
        let is_hanging = self.symptoms.iter().any(|symptom| symptom.kind == SymptomKind::Hanging);
        let is_implied = |kind| matches!(kind, SymptomKind::Abandoned | SymptomKind::Slow);
        self.symptoms.iter().filter(move |symptom| !(is_hanging && is_implied(symptom.kind)))
    }

    /// Whether a request has succeeded of late, and none has failed since.
    pub(super) fn is_succeeding(&self) -> bool {
        self.is_succeeding
    }

    pub(super) fn requests_since(&self, since: Timestamp) -> u64 {
        sum(self.steps.iter().filter(|step| step.start >= since).map(|step| step.requests))
    }

    /// A route is remembered for its usual latency. Hosts are chosen by clients, and have none.
    pub(super) fn is_worth_keeping(&self, subject: &Subject, now: Moment) -> bool {
        if self.outage.has_failures() {
            return true;
        }
        let lifetime = if matches!(subject, Subject::Unmatched { .. }) { WINDOW } else { HALF_LIFE };
        self.last_request.is_some_and(|last| now.instant.saturating_duration_since(last) < lifetime)
    }
}

fn has_recovered(steps: &[&Step], kind: SymptomKind, now: Moment) -> bool {
    let Some(last_affected) = steps.iter().rfind(|step| step.affected(kind) > 0) else { return true };
    let quiet = now.instant.saturating_duration_since(last_affected.end);
    if quiet < RECOVERY {
        return false;
    }
    // The history of an unmatched host has none of its other requests, so the rate so far stands for them.
    if kind == SymptomKind::Unmatched {
        let unmatched = sum(steps.iter().map(|step| step.unmatched));
        return unmatched.saturating_mul(quiet.as_secs()) / WINDOW.as_secs() >= MIN_AFFECTED;
    }
    let later = steps.iter().filter(|step| step.end > last_affected.end);
    sum(later.map(|step| step.requests)) >= MIN_AFFECTED
}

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
