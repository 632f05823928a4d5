//! Errors in reading the cluster.

use super::WatchCache;
use crate::batch::{ProblemSubject, ReadProblem};
use crate::message::ReadError;

impl WatchCache {
    /// Sets or clears a subject's error, and reports it if it changed.
    pub(super) fn set_problem(&mut self, subject: ProblemSubject, failure: Option<ReadError>) {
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

    /// Logs a failure that is not retried. It is not reported as a problem, because nothing would ever clear that.
    pub(super) fn log_failure(&mut self, subject: &ProblemSubject, failure: &ReadError) {
        for line in self.log.failed(self.now, subject, failure) {
            line.write();
        }
    }
}
