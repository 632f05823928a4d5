//! The deadlines and idle timeouts of a request that is being forwarded. An *attempt* is one try at an endpoint; a retry
//! is a new attempt.

use std::time::{Duration, Instant};

use crate::reason::Reason;

/// The deadlines of an attempt.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deadlines {
    /// The deadline of the whole request, across all attempts.
    request: Option<Instant>,
    /// The deadline of this attempt alone.
    attempt: Option<Instant>,
}

impl Deadlines {
    pub(super) fn new(request: Option<Instant>, attempt: Option<Duration>) -> Deadlines {
        Deadlines { request, attempt: attempt.map(|timeout| Instant::now() + timeout) }
    }

    /// Starts the attempt's timeout, unless it is running.
    pub(super) fn start_attempt_timeout(&mut self, timeout: Duration) {
        self.attempt.get_or_insert_with(|| Instant::now() + timeout);
    }

    pub(super) fn stop_attempt_timeout(&mut self) {
        self.attempt = None;
    }

    /// The earlier deadline, and the reason code for exceeding it.
    pub(super) fn first(&self) -> Option<(Instant, Reason)> {
        let request = self.request.map(|deadline| (deadline, Reason::RequestTimeout));
        let attempt = self.attempt.map(|deadline| (deadline, Reason::BackendTimeout));
        [request, attempt].into_iter().flatten().min_by_key(|(deadline, _)| *deadline)
    }

    pub(super) fn expired(&self) -> bool {
        self.first().is_some_and(|(deadline, _)| deadline <= Instant::now())
    }
}

/// A timeout that runs while the proxy waits for one side, the client or the endpoint, and that side makes no progress.
/// `P` is a measure of the progress, such as a byte count.
pub(super) struct IdleTimeout<P> {
    /// Zero disables the timeout.
    timeout: Duration,
    /// The side's progress when it was last checked.
    progress: P,
    /// When the timeout expires. `None` while it is not running.
    deadline: Option<Instant>,
}

impl<P: PartialEq> IdleTimeout<P> {
    pub(super) fn new(timeout: Duration, progress: P) -> IdleTimeout<P> {
        IdleTimeout { timeout, progress, deadline: None }
    }

    /// Changes the length of the timeout. A different length restarts it.
    pub(super) fn set_timeout(&mut self, timeout: Duration) {
        if timeout != self.timeout {
            self.timeout = timeout;
            self.restart();
        }
    }

    /// Forgets the deadline. The next call of `until` starts the timeout afresh.
    pub(super) fn restart(&mut self) {
        self.deadline = None;
    }

    /// When the timeout expires. `None` while the exchange does not wait for this side, or if the timeout is disabled.
    /// Any change of `progress` restarts the timeout.
    pub(super) fn until(&mut self, is_waiting: bool, progress: P) -> Option<Instant> {
        if !is_waiting || progress != self.progress {
            self.deadline = None;
            self.progress = progress;
        }
        if !is_waiting || self.timeout.is_zero() {
            return None;
        }
        Some(*self.deadline.get_or_insert_with(|| Instant::now() + self.timeout))
    }
}
