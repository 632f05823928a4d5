//! Errors in reading the cluster.

use super::WatchCache;
use crate::batch::{ProblemSubject, ReadProblem};

impl WatchCache {
    /// Sets or clears a subject's error, and reports it if it changed.
    pub(super) fn set_problem(&mut self, subject: ProblemSubject, message: Option<String>) {
        let previous = match &message {
            Some(message) => self.problems.insert(subject.clone(), message.clone()),
            None => self.problems.remove(&subject),
        };
        if previous == message {
            return;
        }
        self.batch.problems.push(ReadProblem { subject, message });
    }
}
