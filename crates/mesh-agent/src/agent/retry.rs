//! Decides when to try again to enrol a pod, that is, to set up the redirection of its connections to the proxy.
//!
//! An attempt can fail in two ways, and each has its own schedule: the pod has no process yet, or there is an error.

use std::time::{Duration, Instant};

use crate::limits::{MAX_SEARCH_INTERVAL, MIN_RETRY_INTERVAL};
use crate::pod::EnrolError;

/// The schedule of the attempts to enrol one pod.
pub(super) struct Retry {
    /// The time of the next attempt.
    pub(super) due: Instant,
    /// When the pod began to wait.
    since: Instant,
    /// The pause after the last error.
    error_interval: Duration,
    /// The last error that was reported to the proxy, so that the same error is not reported twice.
    pub(super) reported: Option<String>,
}

impl Retry {
    /// A schedule whose first attempt is due now.
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self { due: now, since: now, error_interval: MIN_RETRY_INTERVAL, reported: None }
    }

    /// Schedules the next attempt after the pod was found to have no process yet.
    ///
    /// The delay is a fiftieth of the time that the pod has waited, within two limits. It grows so slowly because the pod
    /// may start at any moment, and its connections then bypass the proxy until the next attempt.
    pub(super) fn after_no_process(&mut self) {
        let delay = (self.since.elapsed() / 50).clamp(MIN_RETRY_INTERVAL, MAX_SEARCH_INTERVAL);
        self.due = Instant::now() + delay;
    }

    /// Schedules the next attempt after an error. The delay doubles each time, up to the maximum for that error.
    pub(super) fn after_error(&mut self, error: &EnrolError) {
        self.error_interval = (self.error_interval * 2).min(error.max_retry_interval());
        self.due = Instant::now() + self.error_interval;
    }
}
