//! Decides which failures to read the cluster are logged.
//!
//! In an *outage*, the API server does not respond or says that it is unavailable. Every watch then fails at every retry, which would
//! flood the log. So an outage is logged as one event, and other errors are logged only when they change.
//!
//! [`ReadLog`] does this for the main watches, those of the configuration. Each of the other watches has only a [`FailureFilter`], and
//! leaves it to `ReadLog` to report outages.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::batch::ProblemSubject;
use crate::limits::{OUTAGE_REMINDER_INTERVAL, OUTAGE_SETTLING_TIME};
use crate::message::ReadError;

/// Picks out those failures of one watch that are worth reporting. A failure *passes* unless it is part of an outage or repeats the
/// last reported failure.
#[derive(Debug, Default)]
pub(crate) struct FailureFilter {
    /// When the watch last failed because of an outage. `None` if it never did, or once the outage is over for this watch.
    last_outage: Option<Instant>,
    /// The last failure that passed.
    reported: Option<ReadError>,
}

impl FailureFilter {
    /// Records a failure. Returns whether to report it.
    pub(crate) fn passes(&mut self, now: Instant, failure: &ReadError) -> bool {
        if failure.is_outage() {
            self.last_outage = Some(now);
            return false;
        }

        // An expired resource version is routine. The watch just lists again.
        if failure.is_expired() {
            return false;
        }

        // An API server that has just restarted denies requests for a moment. So a new error soon after an outage still counts as part
        // of the outage. But if the error is the one that we reported before the outage, things are back to how they were, and the
        // outage is over.
        let is_repeated = self.reported.as_ref() == Some(failure);
        let has_settled =
            self.last_outage.is_some_and(|last| now.duration_since(last) >= OUTAGE_SETTLING_TIME);
        if is_repeated || has_settled {
            self.last_outage = None;
        }

        if is_repeated || self.last_outage.is_some() {
            return false;
        }
        self.reported = Some(failure.clone());
        true
    }
}

/// A line of the log.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LogLine {
    Failed { subject: ProblemSubject, cause: String },
    Recovered { subject: ProblemSubject },
    OutageLasts { subject: ProblemSubject, cause: String, duration: Duration },
    OutageEnded { duration: Duration },
}

impl LogLine {
    pub(crate) fn write(self) {
        match self {
            LogLine::Failed { subject, cause } => log_failure(&subject, &cause),
            LogLine::Recovered { subject } => tracing::info!(%subject, "cluster reads have recovered"),
            LogLine::OutageLasts { subject, cause, duration } => log_reminder(&subject, &cause, duration),
            LogLine::OutageEnded { duration } => {
                tracing::info!(outage_seconds = duration.as_secs(), "cluster reads have recovered");
            }
        }
    }
}

fn log_failure(subject: &ProblemSubject, cause: &str) {
    tracing::warn!(%subject, "cannot read the cluster: {cause}");
}

fn log_reminder(subject: &ProblemSubject, cause: &str, outage: Duration) {
    tracing::warn!(%subject, outage_seconds = outage.as_secs(), "still cannot read the cluster: {cause}");
}

/// Turns failures and successes into lines of the log. Each has a *subject*, which says what was being read, such as a kind.
#[derive(Debug, Default)]
pub(crate) struct ReadLog {
    failing: BTreeMap<ProblemSubject, FailureFilter>,
    outage: Option<Outage>,
}

#[derive(Debug)]
struct Outage {
    since: Instant,
    /// When the last line about the outage was logged.
    last_line: Instant,
    /// Whether that line said that the API server does not respond at all. If the line only reported an error response, and
    /// the API server then stops responding, another line is logged at once.
    is_unreachable: bool,
}

impl ReadLog {
    /// Records a failure, and returns the lines to log for it.
    pub(crate) fn failed(
        &mut self,
        now: Instant,
        subject: &ProblemSubject,
        failure: &ReadError,
    ) -> Vec<LogLine> {
        let passes = self.failing.entry(subject.clone()).or_default().passes(now, failure);
        if failure.is_outage() {
            return Vec::from_iter(self.continue_outage(now, subject, failure));
        }

        let mut lines = Vec::from_iter(self.end_outage(now));
        if passes {
            lines.push(LogLine::Failed { subject: subject.clone(), cause: failure.message.clone() });
        }
        lines
    }

    /// Records a success, and returns the lines to log if it ends a failure.
    pub(crate) fn succeeded(&mut self, now: Instant, subject: &ProblemSubject) -> Vec<LogLine> {
        let Some(filter) = self.failing.remove(subject) else { return Vec::new() };
        let mut lines = Vec::from_iter(self.end_outage(now));
        if filter.reported.is_some() {
            lines.push(LogLine::Recovered { subject: subject.clone() });
        }
        lines
    }

    /// Begins or continues the outage. Returns a line at its start, when the API server stops responding altogether, and
    /// as a periodic reminder.
    fn continue_outage(
        &mut self,
        now: Instant,
        subject: &ProblemSubject,
        failure: &ReadError,
    ) -> Option<LogLine> {
        let subject = subject.clone();
        let cause = failure.message.clone();
        let is_unreachable = failure.code.is_none();
        let Some(outage) = &mut self.outage else {
            self.outage = Some(Outage { since: now, last_line: now, is_unreachable });
            return Some(LogLine::Failed { subject, cause });
        };

        let has_worsened = is_unreachable && !outage.is_unreachable;
        if !has_worsened && now.duration_since(outage.last_line) < OUTAGE_REMINDER_INTERVAL {
            return None;
        }
        outage.last_line = now;
        outage.is_unreachable = is_unreachable;
        Some(LogLine::OutageLasts { subject, cause, duration: now.duration_since(outage.since) })
    }

    /// Ends the outage if no subject is part of it any more.
    fn end_outage(&mut self, now: Instant) -> Option<LogLine> {
        if self.failing.values().any(|filter| filter.last_outage.is_some()) {
            return None;
        }
        let outage = self.outage.take()?;
        Some(LogLine::OutageEnded { duration: now.duration_since(outage.since) })
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use portcullis_api::Kind;

    use super::*;

    const GATEWAYS: ProblemSubject = ProblemSubject::Kind(Kind::Gateway);
    const SECRETS: ProblemSubject = ProblemSubject::Kind(Kind::Secret);

    /// What a request gets.
    #[derive(Clone, Copy)]
    enum Outcome {
        Success,
        NoResponse,
        Status(u16),
    }
    use Outcome::{NoResponse, Status, Success};

    /// The lines, each with its second, if Gateways and Secrets are read once a second with these outcomes.
    fn lines(periods: &[(Range<u64>, [Outcome; 2])]) -> Vec<(u64, LogLine)> {
        let (start, mut log, mut lines) = (Instant::now(), ReadLog::default(), Vec::new());
        for (seconds, outcomes) in periods {
            for second in seconds.clone() {
                let now = start + Duration::from_secs(second);
                for (subject, outcome) in [GATEWAYS, SECRETS].iter().zip(outcomes) {
                    let error = |message: String, code| ReadError { message, code, throttled_for: None };
                    let written = match outcome {
                        Success => log.succeeded(now, subject),
                        NoResponse => log.failed(now, subject, &error("refused".into(), None)),
                        Status(code) => log.failed(now, subject, &error(code.to_string(), Some(*code))),
                    };
                    lines.extend(written.into_iter().map(|line| (second, line)));
                }
            }
        }
        lines
    }

    fn failed(subject: ProblemSubject, cause: &str) -> LogLine {
        LogLine::Failed { subject, cause: cause.into() }
    }

    fn lasts(seconds: u64) -> LogLine {
        LogLine::OutageLasts {
            subject: GATEWAYS,
            cause: "refused".into(),
            duration: Duration::from_secs(seconds),
        }
    }

    fn ended(seconds: u64) -> LogLine {
        LogLine::OutageEnded { duration: Duration::from_secs(seconds) }
    }

    #[test]
    fn an_outage_with_the_errors_of_a_restart_is_two_lines_and_a_reminder_every_five_minutes() {
        let logged = lines(&[
            (0..700, [NoResponse; 2]),
            (700..703, [Status(403); 2]),
            (703..705, [Status(429), Status(503)]),
            (705..708, [Success, Status(504)]),
            (708..720, [Success; 2]),
        ]);
        assert_eq!(
            logged,
            [(0, failed(GATEWAYS, "refused")), (300, lasts(300)), (600, lasts(600)), (708, ended(708))]
        );
    }

    #[test]
    fn a_missing_permission_is_logged_once_and_neither_hides_nor_prolongs_an_outage() {
        let logged = lines(&[
            (0..10, [Success, Status(403)]),
            (10..20, [NoResponse; 2]),
            (20..100, [Success, Status(403)]),
            (100..110, [Success; 2]),
        ]);
        let recovered = LogLine::Recovered { subject: SECRETS };
        assert_eq!(
            logged,
            [
                (0, failed(SECRETS, "403")),
                (10, failed(GATEWAYS, "refused")),
                (20, ended(10)),
                (100, recovered)
            ]
        );
    }

    #[test]
    fn a_denial_that_outlasts_an_outage_is_logged_30_seconds_later() {
        let logged = lines(&[(0..11, [NoResponse; 2]), (11..100, [Success, Status(403)])]);
        assert_eq!(logged, [(0, failed(GATEWAYS, "refused")), (40, ended(40)), (40, failed(SECRETS, "403"))]);
    }

    #[test]
    fn an_unavailable_kind_does_not_hide_the_loss_of_the_connection() {
        let logged = lines(&[(0..10, [Success, Status(429)]), (10..20, [NoResponse; 2])]);
        assert_eq!(logged, [(0, failed(SECRETS, "429")), (10, lasts(10))]);
    }
}
