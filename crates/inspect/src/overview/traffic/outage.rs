//! Detects outages: a *subject*, such as a route, gets requests and none of them succeeds.
//!
//! The other checks need a percentage of many requests within a minute. A small site never has that many, so this check
//! instead follows the *run* of consecutive failures since the last success, however slowly they come.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use portcullis_model::Reason;
use portcullis_telemetry::{Outcome, add_by_reason};

use super::history::{Symptom, SymptomKind};
use super::intervals::{Counts, Period, Reasons, total};
use super::thresholds::{MIN_OUTAGE, MIN_SLOW, OUTAGE_LIFETIME, OUTAGE_MEMORY, WINDOW};
use super::{Moment, Subject};

/// The details of an outage: a symptom during which nothing has succeeded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outage {
    pub(super) last_failure: Timestamp,
    /// The configuration has changed since the last failure, and no request has come since. The change may have fixed
    /// the problem.
    pub(super) may_be_fixed: bool,
}

/// Follows one subject's failures since its last success.
#[derive(Default)]
pub(super) struct OutageWatch {
    failures: Option<FailureRun>,
    last_success: Option<Instant>,
    /// The responses that were streaming at the last reading.
    streams: u64,
    /// The latest median duration. It is kept because Envoy reports durations up to a reading later than their
    /// requests.
    duration: Duration,
}

/// The failures since the last success.
struct FailureRun {
    since: Timestamp,
    last: Moment,
    /// The longest time between two failures, which tells how often the subject gets requests.
    longest_gap: Duration,
    /// The failures of each kind, by their reason.
    kinds: Vec<(SymptomKind, Reasons)>,
}

impl OutageWatch {
    /// Adds an interval. A success ends the run of failures.
    pub(super) fn record(&mut self, subject: &Subject, period: Period, counts: &Counts) {
        let now = period.end;
        self.duration = counts.finished.durations.quantile(0.5).unwrap_or(self.duration);
        let failures = failures(counts, self.duration);
        let failed = total_failures(&failures);

        // A streaming response is only counted when it ends, which may be hours away. So count a new stream as a
        // success right away.
        let streams = counts.open.in_flight.saturating_sub(counts.open.waiting);
        let has_new_stream = period.has_waits && streams > self.streams && failed == 0;
        self.streams = streams;

        if successes(subject, counts) > 0 || has_new_stream {
            self.last_success = Some(now.instant);
            self.failures = None;
            return;
        }
        // A vulnerability scanner gets a few errors among many 404s. The 404s show that the application is responding,
        // so this is no outage.
        if inconclusive(subject, counts) > failed {
            self.failures = None;
            return;
        }

        if self.failures.as_ref().is_some_and(|run| run.silence(now) >= run_lifetime(subject)) {
            self.failures = None;
        }
        if failed == 0 {
            return;
        }

        // If the configuration has changed and requests now fail for a new reason, start a new run. Otherwise the many
        // earlier failures would outnumber the new reason, and the old one would still be reported.
        if self
            .failures
            .as_ref()
            .is_some_and(|run| run.precedes_change(period) && !run.has_all_reasons(&failures))
        {
            self.failures = None;
        }
        self.failures.get_or_insert_with(|| FailureRun::new(period)).add(failures, now);
    }

    /// The outage as a symptom, with its most frequent kind and reason. `None` if there are too few failures, or if the
    /// subject has had no request for too long.
    pub(super) fn symptom(&self, subject: &Subject, period: Period) -> Option<Symptom> {
        let run = self.failures.as_ref()?;
        let failed = total_failures(&run.kinds);
        // An outage is dropped after a time without requests. If the subject's requests are rare, wait at least twice
        // their longest gap.
        let max_silence = min_report_time(subject)?.max(run.longest_gap * 2);
        if failed < MIN_OUTAGE || run.silence(period.end) >= max_silence {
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
                may_be_fixed: run.precedes_change(period),
            }),
        })
    }

    pub(super) fn has_failures(&self) -> bool {
        self.failures.is_some()
    }

    /// Whether a request has succeeded recently, and none has failed since.
    pub(super) fn is_succeeding(&self, now: Moment) -> bool {
        let Some(success) = self.last_success else { return false };
        self.failures.is_none() && now.instant.saturating_duration_since(success) < OUTAGE_LIFETIME
    }
}

impl FailureRun {
    fn new(period: Period) -> FailureRun {
        FailureRun { since: period.start, last: period.end, longest_gap: Duration::ZERO, kinds: Vec::new() }
    }

    /// The time since the last failure.
    fn silence(&self, now: Moment) -> Duration {
        now.instant.saturating_duration_since(self.last.instant)
    }

    /// Whether the configuration has changed since the last failure.
    fn precedes_change(&self, period: Period) -> bool {
        period.last_change.is_some_and(|change| change >= self.last.timestamp)
    }

    /// Whether the run already has every reason code of these failures.
    fn has_all_reasons(&self, failures: &[(SymptomKind, Reasons)]) -> bool {
        let mut codes = failures.iter().flat_map(|(_, reasons)| reasons.keys());
        codes.all(|code| self.kinds.iter().any(|(_, earlier)| earlier.contains_key(code)))
    }

    fn add(&mut self, failures: Vec<(SymptomKind, Reasons)>, now: Moment) {
        self.longest_gap = self.longest_gap.max(self.silence(now));
        self.last = now;
        for (kind, reasons) in failures {
            match self.kinds.iter_mut().find(|(earlier, _)| *earlier == kind) {
                Some((_, sums)) => add_by_reason(sums, &reasons),
                None => self.kinds.push((kind, reasons)),
            }
        }
    }
}

/// The least time for which an outage is still reported after its last failure. `None` for the subjects that are not
/// checked for outages, which are those that are not a host, a route or a port.
fn min_report_time(subject: &Subject) -> Option<Duration> {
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

/// How long a run of failures is remembered without a further failure. Clients can make up any number of unmatched
/// hosts, so those are forgotten sooner, to limit memory.
fn run_lifetime(subject: &Subject) -> Duration {
    if matches!(subject, Subject::Unmatched { .. }) { OUTAGE_LIFETIME } else { OUTAGE_MEMORY }
}

fn total_failures(failures: &[(SymptomKind, Reasons)]) -> u64 {
    failures.iter().map(|(_, reasons)| total(reasons)).fold(0, u64::saturating_add)
}

/// The counts of only those reasons that can mean an outage.
fn outage_reasons(reasons: &Reasons) -> Reasons {
    let mut kept = reasons.clone();
    kept.retain(|code, _| Outcome::from_code(code).is_some_and(Outcome::can_be_outage));
    kept
}

/// The requests or connections that count towards an outage, without empty kinds. `duration` is the latest median.
fn failures(counts: &Counts, duration: Duration) -> Vec<(SymptomKind, Reasons)> {
    let with_reason = |reason: Reason, count| Reasons::from([(reason.as_str().to_owned(), count)]);

    let mut failures = vec![
        (SymptomKind::Errors, counts.errors.clone()),
        (SymptomKind::Refusals, outage_reasons(&counts.refusals)),
        (SymptomKind::Rejected, outage_reasons(&counts.rejections)),
        (SymptomKind::Unmatched, with_reason(Reason::NoRule, counts.unmatched)),
    ];
    // Count the clients that left only if requests are slow. A client that leaves at once has not been kept waiting.
    if duration >= MIN_SLOW {
        // The first entry of `responses` counts the requests that ended without any response.
        let [abandoned, ..] = counts.finished.responses;
        failures.push((SymptomKind::Abandoned, with_reason(Reason::ClientClosed, abandoned)));
    }
    failures.retain(|(_, reasons)| total(reasons) > 0);
    failures
}

/// The requests that have certainly succeeded: all but those that failed, were turned away or got a 4xx response.
fn successes(subject: &Subject, counts: &Counts) -> u64 {
    let successes = counts
        .requests()
        .saturating_sub(counts.unsuccessful())
        .saturating_sub(total(&counts.refusals))
        .saturating_sub(total(&counts.rejections))
        .saturating_sub(counts.unmatched);

    // For a route, `rejections` already includes the application's 4xx responses, so do not subtract them twice.
    if matches!(subject, Subject::Route(_)) {
        return successes;
    }
    successes.saturating_sub(other_client_errors(subject, counts))
}

/// How many requests reached the application, and are neither a success nor a failure: its 4xx responses, and L4
/// sessions without a reply.
fn inconclusive(subject: &Subject, counts: &Counts) -> u64 {
    match subject {
        Subject::L4Route(_) => counts.abandoned_connections,
        _ => other_client_errors(subject, counts),
    }
}

/// The application's 4xx responses. For a route, 400s are left out: they are counted separately, because they can mean
/// an outage.
fn other_client_errors(subject: &Subject, counts: &Counts) -> u64 {
    if matches!(subject, Subject::Route(_)) {
        return counts
            .rejected_with(Reason::Ok.into())
            .saturating_add(counts.rejected_with(Outcome::BackendNotFound));
    }

    // `responses` is indexed by status class, so the entry before the last counts 4xx.
    let [.., client_errors, _] = counts.finished.responses;
    client_errors.saturating_sub(total(&counts.refusals))
}
