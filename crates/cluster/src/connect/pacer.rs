//! [`Pacer`]: decides when a request may be sent to the API server.
//!
//! API Priority and Fairness gives us a number of seats that we cannot read, and rejects a request that finds none.
//! Each rejection makes its `Retry-After` longer. So we begin with few concurrent requests, add one at a time while
//! others wait, and halve the number after a rejection.
//!
//! A rejection takes no time, so even one request at a time could collect hundreds of them in a second. Therefore all
//! requests pause after one. An open watch holds no seat in the API server, and no `Slot` here.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::{Method, Uri};
use portcullis_io::{Operation, Retry};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use crate::limits::{
    INITIAL_CONCURRENCY, MAX_CONCURRENCY, MAX_GROWTH_INTERVAL, MAX_REQUESTS_PER_SECOND, THROTTLED_PAUSE,
    THROTTLING_MEMORY,
};

/// The message of the problem that throttling is reported as, and of a request that fails by it.
pub(super) const THROTTLED: &str = "the API server throttles this client (429 Too Many Requests)";

/// The order in which waiting requests are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    /// A request for a Lease. It never waits, because a leader that cannot renew for 10 seconds steps down.
    Lease,
    /// A read of EndpointSlices. Clients' requests are lost while endpoints are outdated.
    Endpoints,
    Read,
    Write,
}

impl Priority {
    pub(super) fn for_request(method: &Method, uri: &Uri) -> Priority {
        if uri.path().starts_with("/apis/coordination.k8s.io/") {
            Priority::Lease
        } else if method != Method::GET {
            Priority::Write
        } else if uri.path().starts_with("/apis/discovery.k8s.io/") {
            Priority::Endpoints
        } else {
            Priority::Read
        }
    }
}

/// A place in the queue: by priority, and then by arrival.
type Ticket = (Priority, u64);

/// Paces the requests of one client.
pub(super) struct Pacer(Mutex<State>);

struct State {
    /// How many requests may await their responses at once.
    limit: usize,
    in_flight: usize,
    waiters: BTreeMap<Ticket, oneshot::Sender<()>>,
    last_ticket: u64,
    /// The requests that were not rejected since the limit last changed.
    successes: usize,
    limit_changed_at: Instant,
    /// When the limit was last halved.
    halved_at: Option<Instant>,
    /// When a request was last rejected. `None` once that is [`THROTTLING_MEMORY`] ago.
    throttled_at: Option<Instant>,
    /// The rejections since `throttled_at` was last `None`.
    rejections: u32,
    writes_paused_until: Instant,
    /// When all requests so far would have been sent, if they were spaced evenly at [`MAX_REQUESTS_PER_SECOND`].
    paid_until: Instant,
    /// Puts throttling into the log, the metrics and the problems.
    report: Retry,
}

/// The right to have one request in flight, until this is dropped.
pub(super) struct Slot<'p> {
    pacer: &'p Pacer,
    ticket: Ticket,
}

impl Pacer {
    pub(super) fn new() -> Pacer {
        let now = Instant::now();
        Pacer(Mutex::new(State {
            limit: INITIAL_CONCURRENCY,
            in_flight: 0,
            waiters: BTreeMap::new(),
            last_ticket: 0,
            successes: 0,
            limit_changed_at: now,
            halved_at: None,
            throttled_at: None,
            rejections: 0,
            writes_paused_until: now,
            paid_until: now,
            report: Retry::new(Operation::ThrottledRequests, ""),
        }))
    }

    /// Waits for a request's turn. Cancellation safe.
    pub(super) async fn acquire(&self, priority: Priority) -> Slot<'_> {
        if priority == Priority::Write {
            let paused_until = self.lock().writes_paused_until;
            wait_until(paused_until).await;
        }

        let (grant, granted) = oneshot::channel();
        let slot = Slot { pacer: self, ticket: self.lock().enqueue(priority, grant) };
        // Receiving cannot fail: only dropping the slot removes a waiter without a grant.
        let _ = granted.await;

        if priority != Priority::Lease {
            let allowed_at = self.lock().reserve_rate();
            wait_until(allowed_at).await;

            let throttled_at = self.lock().throttled_at;
            if let Some(throttled_at) = throttled_at {
                wait_until(throttled_at + THROTTLED_PAUSE).await;
            }
        }
        slot
    }

    /// Records a request that was not throttled, and raises the limit by one if that is due.
    pub(super) fn accepted(&self) {
        let mut state = self.lock();
        let has_throttling_ended = state.throttled_at.is_some_and(|at| at.elapsed() >= THROTTLING_MEMORY);
        if has_throttling_ended {
            state.throttled_at = None;
            state.rejections = 0;
            state.report.succeeded();
        }

        // A limit that nobody waits for has not been put to the test.
        if state.waiters.is_empty() {
            return;
        }
        state.successes += 1;

        // One rejection may be chance, but several show where the limit is.
        let growth_interval = THROTTLED_PAUSE.saturating_mul(state.rejections).min(MAX_GROWTH_INTERVAL);
        let is_too_soon = state.limit_changed_at.elapsed() < growth_interval;
        if state.successes >= state.limit && state.limit < MAX_CONCURRENCY && !is_too_soon {
            let limit = state.limit + 1;
            state.set_limit(limit);
        }
    }

    /// Records that a request was throttled, and halves the limit.
    pub(super) fn throttled(&self, sent_at: Instant) {
        let mut state = self.lock();
        state.throttled_at = Some(Instant::now());
        state.rejections = state.rejections.saturating_add(1);
        state.report.failed(THROTTLED);

        // Requests that were sent together are rejected together, for one cause.
        if state.halved_at.is_some_and(|halved_at| sent_at <= halved_at) {
            return;
        }
        state.halved_at = Some(Instant::now());
        let limit = (state.limit.min(state.in_flight) / 2).max(1);
        state.set_limit(limit);
    }

    /// Sends no write for this long. The writers retry by schedules of their own, which know no `Retry-After`.
    pub(super) fn pause_writes(&self, duration: Duration) {
        let mut state = self.lock();
        state.writes_paused_until = state.writes_paused_until.max(Instant::now() + duration);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner) // valid after every single change
    }
}

impl State {
    fn enqueue(&mut self, priority: Priority, grant: oneshot::Sender<()>) -> Ticket {
        self.last_ticket += 1;
        let ticket = (priority, self.last_ticket);
        self.waiters.insert(ticket, grant);
        self.grant_slots();
        ticket
    }

    /// Lets the first waiters go, as far as the limit allows. A request for a Lease may exceed the limit.
    fn grant_slots(&mut self) {
        while let Some(first) = self.waiters.first_entry() {
            let (priority, _) = *first.key();
            if self.in_flight >= self.limit && priority != Priority::Lease {
                return;
            }
            self.in_flight += 1;
            // If the waiter is being cancelled, its slot gives the grant back.
            let _ = first.remove().send(());
        }
    }

    fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
        self.successes = 0;
        self.limit_changed_at = Instant::now();
        self.grant_slots();
    }

    /// Counts a request against the rate, and returns when it may be sent. A second's worth may be sent at once.
    fn reserve_rate(&mut self) -> Instant {
        let second = Duration::from_secs(1);
        let now = Instant::now();
        self.paid_until = self.paid_until.max(now) + second / MAX_REQUESTS_PER_SECOND;
        now + (self.paid_until - now).saturating_sub(second)
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let mut state = self.pacer.lock();
        let was_granted = state.waiters.remove(&self.ticket).is_none();
        if was_granted {
            state.in_flight -= 1;
            state.grant_slots();
        }
    }
}

/// Sleeps until `time`. Returns at once if that has passed, since even a timer in the past takes up to a millisecond.
async fn wait_until(time: Instant) {
    if time > Instant::now() {
        sleep_until(time).await;
    }
}
