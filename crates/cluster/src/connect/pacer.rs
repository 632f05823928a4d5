//! [`Pacer`]: decides when a request may be sent to the API server, so that the API server rarely has to throttle us.
//!
//! The API server limits how many requests of a client it handles at once (API Priority and Fairness). We cannot read that
//! limit. A request beyond it is rejected with 429, and each rejection makes the `Retry-After` longer. So we keep a limit of our
//! own. It starts low, grows by one while requests are queueing, and is halved after a rejection.
//!
//! That alone is not enough. A rejection comes back at once, so even with one request at a time we could collect hundreds of
//! rejections in a second. Therefore requests also pause after each rejection.
//!
//! Once a watch is established, it no longer counts towards the API server's limit, and so it holds no `Slot` here either.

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

/// The message with which throttling is reported to the operator. A request that fails because of throttling has it too.
pub(super) const THROTTLED: &str = "the API server throttles this client (429 Too Many Requests)";

/// The order in which waiting requests are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Priority {
    /// A request for a Lease. It never waits, because a leader that cannot renew for 10 seconds steps down.
    Lease,
    /// A read of EndpointSlices. While our endpoints are outdated, the proxies send traffic to pods that are gone.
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
    /// The number of accepted requests since the limit last changed. Only counted while other requests are queueing.
    successes: usize,
    limit_changed_at: Instant,
    /// When the limit was last halved.
    halved_at: Option<Instant>,
    /// When a request was last rejected. Reset to `None` after [`THROTTLING_MEMORY`] without a rejection.
    throttled_at: Option<Instant>,
    /// The rejections since `throttled_at` was last `None`.
    rejections: u32,
    writes_paused_until: Instant,
    /// The state of the rate limit: the time at which the latest request would be sent, if all requests were spaced evenly at
    /// [`MAX_REQUESTS_PER_SECOND`].
    evenly_spaced_send_time: Instant,
    /// Reports throttling to the operator, in the log, the metrics and the list of current problems.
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
            evenly_spaced_send_time: now,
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

        // Besides the limit on concurrency, there is a rate limit and the pause after a rejection. A Lease skips both.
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

    /// Records a request that was not throttled. The limit rises by one once as many requests as the limit have been accepted
    /// while others were queueing.
    pub(super) fn accepted(&self) {
        let mut state = self.lock();
        let has_throttling_ended = state.throttled_at.is_some_and(|at| at.elapsed() >= THROTTLING_MEMORY);
        if has_throttling_ended {
            state.throttled_at = None;
            state.rejections = 0;
            state.report.succeeded();
        }

        // If no request is queueing, we are not using the full limit. A success then does not show that a higher one would work.
        if state.waiters.is_empty() {
            return;
        }
        state.successes += 1;

        // The more rejections we have had lately, the longer we wait before raising the limit. One rejection may be chance, but
        // several show that we are close to the API server's limit.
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

        // Requests that were sent together are rejected together. If this request was sent before the last halving, that
        // halving has already dealt with the cause.
        if state.halved_at.is_some_and(|halved_at| sent_at <= halved_at) {
            return;
        }
        state.halved_at = Some(Instant::now());

        // Fewer requests than the limit may be in flight, and even those were too many. So the smaller number is halved.
        let limit = (state.limit.min(state.in_flight) / 2).max(1);
        state.set_limit(limit);
    }

    /// Sends no write for this long. The callers retry failed writes on their own schedules, and do not know the `Retry-After`.
    /// This pause makes them honour it.
    pub(super) fn pause_writes(&self, duration: Duration) {
        let mut state = self.lock();
        state.writes_paused_until = state.writes_paused_until.max(Instant::now() + duration);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // A poisoned lock is safe to use, because each single operation leaves the state valid.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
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
            // Sending fails if the request is being cancelled. Dropping its `Slot` then undoes the increment above.
            let _ = first.remove().send(());
        }
    }

    fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
        self.successes = 0;
        self.limit_changed_at = Instant::now();
        self.grant_slots();
    }

    /// Counts a request against the rate limit, and returns when it may be sent. Requests may run up to one second ahead of the
    /// even spacing, which allows a burst.
    fn reserve_rate(&mut self) -> Instant {
        let second = Duration::from_secs(1);
        let now = Instant::now();
        self.evenly_spaced_send_time =
            self.evenly_spaced_send_time.max(now) + second / MAX_REQUESTS_PER_SECOND;
        now + (self.evenly_spaced_send_time - now).saturating_sub(second)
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

/// Sleeps until `time`. If that has passed, no timer is set, because even an expired timer takes up to a millisecond to fire.
async fn wait_until(time: Instant) {
    if time > Instant::now() {
        sleep_until(time).await;
    }
}
