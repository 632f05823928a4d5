//! The one rule that needs no rate: a subject that is being asked, and where nothing succeeds, has a problem.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use portcullis_model::Reason;
use portcullis_telemetry::{Outcome, add_by_reason};

use super::history::{Symptom, SymptomKind};
use super::intervals::{Counts, Period, Reasons, total};
use super::thresholds::{MIN_OUTAGE, MIN_SLOW, OUTAGE_LIFETIME, OUTAGE_MEMORY, WINDOW};
use super::{Moment, Subject};

/// What a symptom has if nothing has succeeded since it began.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outage {
    pub(super) last_failure: Timestamp,
    /// The configuration has changed since the last failure, and nobody has tried the change.
    pub(super) may_be_mended: bool,
}

#[derive(Default)]
pub(super) struct OutageWatch {
    failures: Option<FailureRun>,
    last_success: Option<Instant>,
    /// The responses that were streaming at the last reading.
    streams: u64,
    /// The latest median. Envoy reports durations up to a reading after their requests.
    duration: Duration,
}

/// The failures since the last success.
struct FailureRun {
    since: Timestamp,
    last: Moment,
    /// The longest time between two failures, which tells how often the subject is asked.
    longest_gap: Duration,
    /// The failures of each kind, by their reason.
    kinds: Vec<(SymptomKind, Reasons)>,
}

impl OutageWatch {
    pub(super) fn record(&mut self, subject: &Subject, period: Period, counts: &Counts) {
        let now = period.end;
        self.duration = counts.finished.durations.quantile(0.5).unwrap_or(self.duration);
        let failures = failures(counts, self.duration);
        let failed = failures.iter().map(|(_, reasons)| total(reasons)).fold(0, u64::saturating_add);

        // A stream is counted only at its end, which may be hours away.
        let streams = counts.open.in_flight.saturating_sub(counts.open.waiting);
        let has_new_stream = period.has_waits && streams > self.streams && failed == 0;
        self.streams = streams;

        if successes(subject, counts) > 0 || has_new_stream {
            self.last_success = Some(now.instant);
            self.failures = None;
            return;
        }
        // A scanner gets a few errors among its many 404s.
        if inconclusive(subject, counts) > failed {
            self.failures = None;
            return;
        }

        self.failures.take_if(|run| run.silence(now) >= memory(subject));
        if failed > 0 {
            // The many failures before a change must not hide the reason of those after it.
            self.failures.take_if(|run| run.precedes_change(period) && !run.has_all_reasons(&failures));
            self.failures.get_or_insert_with(|| FailureRun::new(period)).add(failures, now);
        }
    }

    /// The outage, while the subject counts as being asked.
    pub(super) fn symptom(&self, subject: &Subject, period: Period) -> Option<Symptom> {
        let run = self.failures.as_ref()?;
        let failed = run.kinds.iter().map(|(_, reasons)| total(reasons)).fold(0, u64::saturating_add);
        let silence = run.silence(period.end);
        if failed < MIN_OUTAGE || silence >= lifetime(subject)?.max(run.longest_gap * 2) {
            return None;
        }

        let (kind, reasons) = run.kinds.iter().max_by_key(|(_, reasons)| total(reasons))?;
        let (reason, _) = reasons.iter().max_by_key(|(_, count)| **count)?;
        Some(Symptom {
            kind: *kind,
            since: run.since,
            counted_from: run.since,
            affected: failed,
            requests: failed,
            reason: Some(reason.clone()),
            duration: Duration::ZERO,
            usual: None,
            outage: Some(Outage {
                last_failure: run.last.timestamp,
                may_be_mended: run.precedes_change(period),
            }),
        })
    }

    pub(super) fn has_failures(&self) -> bool {
        self.failures.is_some()
    }

    /// Whether a request has succeeded of late, and none has failed since.
    pub(super) fn is_succeeding(&self, now: Moment) -> bool {
        let is_recent = |success| now.instant.saturating_duration_since(success) < OUTAGE_LIFETIME;
        self.failures.is_none() && self.last_success.is_some_and(is_recent)
    }
}

impl FailureRun {
    fn new(period: Period) -> FailureRun {
        FailureRun { since: period.start, last: period.end, longest_gap: Duration::ZERO, kinds: Vec::new() }
    }

    fn silence(&self, now: Moment) -> Duration {
        now.instant.saturating_duration_since(self.last.instant)
    }

    fn precedes_change(&self, period: Period) -> bool {
        period.last_change.is_some_and(|change| change >= self.last.timestamp)
    }

    fn has_all_reasons(&self, failures: &[(SymptomKind, Reasons)]) -> bool {
        let mut codes = failures.iter().flat_map(|(_, reasons)| reasons.keys());
        codes.all(|code| self.kinds.iter().any(|(_, known)| known.contains_key(code)))
    }

    fn add(&mut self, failures: Vec<(SymptomKind, Reasons)>, now: Moment) {
        self.longest_gap = self.longest_gap.max(self.silence(now));
        self.last = now;
        for (kind, reasons) in failures {
            match self.kinds.iter_mut().find(|(known, _)| *known == kind) {
                Some((_, sums)) => add_by_reason(sums, &reasons),
                None => self.kinds.push((kind, reasons)),
            }
        }
    }
}

/// The least time for which an outage outlasts its last failure. `None` for the subjects that are no host, route or listener.
fn lifetime(subject: &Subject) -> Option<Duration> {
    match subject {
        // A session is counted only at its end, so a recovery may not show for hours.
        Subject::L4Route(_) => Some(WINDOW),
        Subject::Route(_)
        | Subject::RouteBackend(..)
        | Subject::Port { .. }
        | Subject::Unmatched { host: Some(_), .. } => Some(OUTAGE_LIFETIME),
        Subject::All
        | Subject::Backend(_)
        | Subject::Listeners(_)
        | Subject::Unrouted(_)
        | Subject::Overflow
        | Subject::Unmatched { host: None, .. } => None,
    }
}

/// How long failures wait for the next one. Clients choose the unmatched hosts, so those must not pile up.
fn memory(subject: &Subject) -> Duration {
    if matches!(subject, Subject::Unmatched { .. }) { OUTAGE_LIFETIME } else { OUTAGE_MEMORY }
}

/// The requests or connections that count towards an outage, without empty kinds.
fn failures(counts: &Counts, duration: Duration) -> Vec<(SymptomKind, Reasons)> {
    let of_outage = |reasons: &Reasons| {
        let mut kept = reasons.clone();
        kept.retain(|code, _| Outcome::from_code(code).is_some_and(Outcome::can_be_outage));
        kept
    };
    let with_reason = |reason: Reason, count| Reasons::from([(reason.as_str().to_owned(), count)]);

    let mut failures = vec![
        (SymptomKind::Errors, counts.errors.clone()),
        (SymptomKind::Refusals, of_outage(&counts.refusals)),
        (SymptomKind::Rejected, of_outage(&counts.rejections)),
        (SymptomKind::Unmatched, with_reason(Reason::NoRule, counts.unmatched)),
    ];
    // A client that leaves at once has not waited for a response.
    if duration >= MIN_SLOW {
        let [abandoned, ..] = counts.finished.responses;
        failures.push((SymptomKind::Abandoned, with_reason(Reason::ClientClosed, abandoned)));
    }
    failures.retain(|(_, reasons)| total(reasons) > 0);
    failures
}

fn successes(subject: &Subject, counts: &Counts) -> u64 {
    let mut others =
        vec![counts.unsuccessful(), total(&counts.refusals), total(&counts.rejections), counts.unmatched];
    // A route has the application's 4xx responses among its rejections.
    if !matches!(subject, Subject::Route(_)) {
        others.push(other_client_errors(subject, counts));
    }
    others.into_iter().fold(counts.requests(), u64::saturating_sub)
}

/// What has reached the application, and is neither a success nor a failure: its 4xx responses, and sessions without a reply.
fn inconclusive(subject: &Subject, counts: &Counts) -> u64 {
    match subject {
        Subject::L4Route(_) => counts.abandoned_connections,
        _ => other_client_errors(subject, counts),
    }
}

/// The application's 4xx responses, other than the 400s of a route.
fn other_client_errors(subject: &Subject, counts: &Counts) -> u64 {
    if matches!(subject, Subject::Route(_)) {
        return counts
            .rejected_with(Reason::Ok.into())
            .saturating_add(counts.rejected_with(Outcome::BackendNotFound));
    }
    let [.., client_errors, _] = counts.finished.responses;
    client_errors.saturating_sub(total(&counts.refusals))
}
