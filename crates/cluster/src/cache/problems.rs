//! Logs errors in reading the cluster, and reports them to the control loop as *problems*.
//!
//! A problem has a subject, such as a kind or one object. It lasts until a later read of that subject succeeds.

use super::WatchCache;
use crate::batch::{ProblemSubject, ReadProblem};
use crate::message::ReadError;

impl WatchCache {
    /// Sets or clears a subject's error, and reports it if it changed.
    pub(super) fn set_problem(&mut self, subject: ProblemSubject, failure: Option<ReadError>) {
        // `self.log` decides which lines to write, if any, so that a lasting failure does not flood the log.
        let lines = match &failure {
            Some(failure) => self.log.failed(self.now, &subject, failure),
            None => self.log.succeeded(self.now, &subject),
        };
        for line in lines {
            line.write();
        }

        let message = failure.map(|failure| failure.message);
        let previous = match &message {
            Some(message) => self.problems.insert(subject.clone(), message.clone()),
            None => self.problems.remove(&subject),
        };
        if previous == message {
            return;
        }
        self.batch.problems.push(ReadProblem { subject, message });
    }

    /// Logs the failure of a read that is not retried. It is not reported as a problem, because no later success would clear it.
    pub(super) fn log_failure(&mut self, subject: &ProblemSubject, failure: &ReadError) {
        for line in self.log.failed(self.now, subject, failure) {
            line.write();
        }
    }
}
