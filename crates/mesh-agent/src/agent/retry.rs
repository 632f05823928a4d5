//! When a desired pod that is not enrolled is tried again.

use std::time::{Duration, Instant};

use crate::limits::{MAX_SEARCH_INTERVAL, MIN_RETRY_INTERVAL};
use crate::pod::EnrolError;

pub(super) struct Retry {
    pub(super) due: Instant,
    since: Instant,
    error_interval: Duration,
    /// The failure that the proxy knows of.
    pub(super) reported: Option<String>,
}

impl Retry {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        Self { due: now, since: now, error_interval: MIN_RETRY_INTERVAL, reported: None }
    }

    /// The delay grows slowly, because it adds to the time in which a new pod's connections bypass the proxy.
    pub(super) fn after_no_process(&mut self) {
        self.due =
            Instant::now() + (self.since.elapsed() / 50).clamp(MIN_RETRY_INTERVAL, MAX_SEARCH_INTERVAL);
    }

    pub(super) fn after_error(&mut self, error: &EnrolError) {
        self.error_interval = (self.error_interval * 2).min(error.max_retry_interval());
        self.due = Instant::now() + self.error_interval;
    }
}
