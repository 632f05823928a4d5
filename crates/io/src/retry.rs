//! The state of one operation that is tried until it succeeds.

use std::fmt::Display;
use std::io;
use std::time::{Duration, Instant};

use crate::failures::FailureEntry;
use crate::{Failure, Operation, is_exhaustion};

/// The delay after the first failure. It doubles with each further one.
const FIRST_DELAY: Duration = Duration::from_millis(100);
/// The longest delay. It is short, because an attempt is local and cheap, and requests may be denied until it succeeds,
/// for example if it reads a file that an access rule needs.
const MAX_DELAY: Duration = Duration::from_secs(2);

/// Records the attempts at one operation. After a failed attempt, the operation is listed in
/// [`failures()`](crate::failures()) until an attempt succeeds or this is dropped.
#[derive(Debug)]
pub struct Retry {
    operation: Operation,
    subject: String,
    outage: Option<Outage>,
}

/// Consecutive failures.
#[derive(Debug)]
struct Outage {
    entry: FailureEntry,
    since: Instant,
    /// The delay after the next failure.
    next_delay: Duration,
    /// When to try again.
    due: Instant,
}

impl Retry {
    /// An operation that has not failed. `subject` is what it is done to, usually a path, or else empty. See
    /// [`Failure::subject`].
    pub fn new(operation: Operation, subject: impl Display) -> Retry {
        Retry { operation, subject: subject.to_string(), outage: None }
    }

    /// Records the result of an attempt.
    pub fn record<T>(&mut self, result: &io::Result<T>) {
        match result {
            Ok(_) => self.succeeded(),
            Err(error) => self.failed_with(error),
        }
    }

    /// Records an attempt that failed with an I/O error.
    pub fn failed_with(&mut self, error: &io::Error) {
        self.failed_at(error, Instant::now());
    }

    /// Like [`failed_with`](Self::failed_with), for a caller with its own clock.
    pub fn failed_at(&mut self, error: &io::Error, now: Instant) {
        self.record_failure(error.to_string(), is_exhaustion(error), now);
    }

    /// Records an attempt that failed for another cause.
    pub fn failed(&mut self, cause: impl Display) {
        let is_exhaustion = false; // only an I/O error can show that
        self.record_failure(cause.to_string(), is_exhaustion, Instant::now());
    }

    /// Schedules the next attempt, and updates the list of failures. Only the first failure of an outage is logged, even
    /// if the cause changes, because the cause may name a different temporary file each time.
    fn record_failure(&mut self, cause: String, is_exhaustion: bool, now: Instant) {
        if self.outage.is_none() && !self.operation.has_own_diagnostics() {
            tracing::warn!(
                subject = self.logged_subject(),
                "cannot {}: {cause}; retrying",
                self.operation.action()
            );
        }

        let outage = self.outage.get_or_insert_with(|| Outage {
            entry: FailureEntry::new(),
            since: now,
            next_delay: FIRST_DELAY,
            due: now,
        });
        outage.due = now + outage.next_delay;
        outage.next_delay = MAX_DELAY.min(outage.next_delay * 2);

        outage.entry.set(Failure {
            operation: self.operation,
            subject: self.subject.clone(),
            cause,
            is_exhaustion,
        });
    }

    /// Records an attempt that succeeded.
    pub fn succeeded(&mut self) {
        if let Some(outage) = self.outage.take() {
            let outage_seconds = outage.since.elapsed().as_secs();
            tracing::info!(
                subject = self.logged_subject(),
                outage_seconds,
                "can {} again",
                self.operation.action()
            );
        }
    }

    /// Ends the retries of an operation that is no longer needed.
    pub fn cancel(&mut self) {
        self.outage = None;
    }

    /// When to try again. `None` unless the last attempt failed.
    #[must_use]
    pub fn due(&self) -> Option<Instant> {
        self.outage.as_ref().map(|outage| outage.due)
    }

    /// Whether it is time to try again.
    #[must_use]
    pub fn is_due(&self) -> bool {
        self.due().is_some_and(|due| due <= Instant::now())
    }

    /// Waits until it is time to try again, which is never unless the last attempt failed. Cancel safe.
    pub async fn wait(&self) {
        match self.due() {
            Some(due) => tokio::time::sleep_until(due.into()).await,
            None => std::future::pending().await,
        }
    }

    /// Blocks the thread until it is time to try again. Returns at once unless the last attempt failed.
    pub fn sleep(&self) {
        if let Some(due) = self.due() {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
        }
    }

    /// The subject as a log field, which is left out if it is empty.
    fn logged_subject(&self) -> Option<&str> {
        if self.subject.is_empty() { None } else { Some(&self.subject) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failures;

    fn causes(subject: &str) -> Vec<String> {
        failures()
            .into_iter()
            .filter(|failure| failure.subject == subject)
            .map(|failure| failure.cause)
            .collect()
    }

    #[test]
    fn the_delay_doubles_up_to_two_seconds_and_starts_again_after_a_success() {
        let mut retry = Retry::new(Operation::OpenLog, "delays");
        for _ in 0..2 {
            for millis in [100, 200, 400, 800, 1600, 2000, 2000] {
                let before = Instant::now();
                retry.failed("no");
                let failed_at = retry.due().unwrap() - Duration::from_millis(millis);
                assert!((before..=Instant::now()).contains(&failed_at), "{millis}");
            }
            retry.succeeded();
            assert_eq!(retry.due(), None);
        }
    }

    #[test]
    fn a_failure_is_listed_with_its_last_cause_until_it_ends() {
        let endings: [fn(&mut Retry); 3] =
            [Retry::succeeded, Retry::cancel, |retry| *retry = Retry::new(Operation::OpenLog, "")];
        for end in endings {
            let mut retry = Retry::new(Operation::OpenLog, "listed");
            retry.failed("first");
            retry.failed("second");
            assert_eq!(causes("listed"), ["second"]);
            end(&mut retry);
            assert_eq!(causes("listed"), [""; 0]);
        }
    }
}
