//! The deadlines and idle timeouts of an exchange.

use std::time::{Duration, Instant};

use crate::reason::Reason;

/// The deadlines of an attempt.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deadlines {
    request: Option<Instant>,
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
        let request = self.request.map(|at| (at, Reason::RequestTimeout));
        let attempt = self.attempt.map(|at| (at, Reason::BackendTimeout));
        [request, attempt].into_iter().flatten().min_by_key(|(at, _)| *at)
    }

    pub(super) fn expired(&self) -> bool {
        self.first().is_some_and(|(at, _)| at <= Instant::now())
    }
}

/// A timeout that runs while the exchange waits for one side and that side makes no progress.
pub(super) struct IdleTimeout<P> {
    /// Zero disables it.
    timeout: Duration,
    progress: P,
    until: Option<Instant>,
}

impl<P: PartialEq> IdleTimeout<P> {
    pub(super) fn new(timeout: Duration, progress: P) -> IdleTimeout<P> {
        IdleTimeout { timeout, progress, until: None }
    }

    /// Changes its length. A different one restarts it.
    pub(super) fn set_timeout(&mut self, timeout: Duration) {
        if timeout != self.timeout {
            self.timeout = timeout;
            self.restart();
        }
    }

    pub(super) fn restart(&mut self) {
        self.until = None;
    }

    /// When it expires. `None` while the exchange does not wait for this side. Any change of `progress` restarts
    /// it.
    pub(super) fn until(&mut self, is_waiting: bool, progress: P) -> Option<Instant> {
        if !is_waiting || progress != self.progress {
            (self.until, self.progress) = (None, progress);
        }
        let timeout = self.timeout;
        (is_waiting && !timeout.is_zero())
            .then(|| *self.until.get_or_insert_with(|| Instant::now() + timeout))
    }
}
