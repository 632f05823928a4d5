//! A coarse timer wheel per worker, in which postponing a deadline costs one store.
//!
//! Timeouts are moved or cleared several times in each request, and almost never expire. So moving them must be cheap. A
//! connection has one [`Timer`] for its lifetime. The wheel schedules a *check* of that timer no later than its deadline.
//! If the deadline has been postponed by then, the check just schedules another. Changing a timeout therefore touches the
//! wheel only when the new deadline is earlier than the scheduled check.

mod clients;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use self::clients::ClientMark;
pub(crate) use self::clients::{ClientHash, ClientWait, WaitingClient};

/// The wheel's resolution. Timers fire up to one tick late, never early.
const TICK: Duration = Duration::from_millis(1000 / TICKS_PER_SECOND);
const TICKS_PER_SECOND: u64 = 200;

/// The maximum number of ticks until an entry is checked: one minute. Without this bound, the entry of a dropped timer
/// could stay until a distant deadline.
const HORIZON: u64 = 12_000;

/// No deadline.
const NEVER: u64 = u64::MAX;
/// A deadline that is never reached. Unlike `NEVER`, it keeps the timer scheduled, so that `wake_all` wakes its task.
const DISTANT: u64 = NEVER - 1;

/// The wheel of one worker.
pub(crate) struct Wheel {
    start: Instant,
    /// The tick at which timers were last fired. Polling a timer reads this instead of the clock.
    now: Cell<u64>,
    /// The entries, by the tick at which they are next checked.
    buckets: RefCell<BTreeMap<u64, Vec<Rc<Entry>>>>,
    /// The entries of dropped timers, for reuse. An entry stays in its bucket for up to a minute after its timer is dropped.
    /// If every HTTP/2 stream allocated a new entry, a busy worker would hold millions.
    spare: RefCell<Vec<Rc<Entry>>>,
    /// Notified when the earliest bucket changes.
    earliest_changed: Notify,
    /// Hashes client addresses, for [`ClientHash`].
    hasher: foldhash::fast::RandomState,
}

/// A deadline of one task.
pub(crate) struct Timer {
    wheel: Rc<Wheel>,
    entry: Rc<Entry>,
}

/// The state of a timer, which it shares with the wheel.
struct Entry {
    /// The tick at which the timer expires; `NEVER` if it is not set.
    deadline: Cell<u64>,
    /// The tick at which the wheel next checks this entry; [`NEVER`] if it is not scheduled.
    next_check: Cell<u64>,
    waker: RefCell<Option<Waker>>,
    /// Set if the timer is that of a client connection without a request. Under overload, such a timer may be made to
    /// expire early, to close the connection.
    wait: Cell<Option<ClientWait>>,
    /// The full length of that wait, in ticks. With the deadline, it tells how long the connection has waited so far.
    wait_ticks: Cell<u32>,
    /// The client and the port of that connection.
    client: Cell<ClientMark>,
}

impl Wheel {
    pub(crate) fn new() -> Rc<Wheel> {
        Rc::new(Wheel {
            start: Instant::now(),
            now: Cell::new(0),
            buckets: RefCell::new(BTreeMap::new()),
            spare: RefCell::default(),
            earliest_changed: Notify::new(),
            hasher: foldhash::fast::RandomState::default(),
        })
    }

    /// A timer without a deadline.
    pub(crate) fn timer(self: &Rc<Wheel>) -> Timer {
        let spare = self.spare.borrow_mut().pop();
        let entry = spare.unwrap_or_else(|| Rc::new(Entry::new()));
        Timer { wheel: Rc::clone(self), entry }
    }

    /// Fires timers. Runs for the lifetime of the worker.
    pub(crate) async fn run(self: Rc<Wheel>) {
        loop {
            let first = self.buckets.borrow().first_key_value().map(|(tick, _)| *tick);
            match first {
                None => self.earliest_changed.notified().await,
                Some(tick) => {
                    tokio::select! {
                        () = tokio::time::sleep_until(self.start_of(tick).into()) => self.fire_due(),
                        () = self.earliest_changed.notified() => {}
                    }
                }
            }
        }
    }

    /// Wakes every task that has a deadline, so that it notices a change such as draining.
    pub(crate) fn wake_all(&self) {
        for entry in self.buckets.borrow().values().flatten() {
            entry.wake();
        }
    }

    /// The tick that contains this instant.
    fn tick(&self, now: Instant) -> u64 {
        ticks_in(now.saturating_duration_since(self.start)).min(NEVER - 1)
    }

    fn start_of(&self, tick: u64) -> Instant {
        self.start + Duration::from_nanos_u128(TICK.as_nanos() * u128::from(tick))
    }

    /// Checks the entries of all buckets whose tick has come.
    fn fire_due(&self) {
        let now = self.tick(Instant::now());
        self.now.set(now);
        loop {
            let mut buckets = self.buckets.borrow_mut();
            let Some(bucket) = buckets.first_entry().filter(|bucket| *bucket.key() <= now) else { return };
            let (tick, entries) = bucket.remove_entry();
            drop(buckets);

            for entry in entries {
                self.check(&entry, tick, now);
            }
        }
    }

    /// Handles an entry from the bucket of `tick`: wakes its task if its deadline has passed, and otherwise schedules
    /// it again, unless it was cleared.
    fn check(&self, entry: &Rc<Entry>, tick: u64, now: u64) {
        if entry.next_check.get() != tick {
            // The entry was rescheduled for an earlier tick, and is not removed from its old bucket when that happens.
            return;
        }

        entry.next_check.set(NEVER);
        let deadline = entry.deadline.get();
        if deadline <= now {
            entry.wake();
        } else if deadline != NEVER {
            self.schedule(entry, deadline);
        }
    }

    /// Puts an entry into the bucket of its deadline, or of the horizon if that is earlier.
    fn schedule(&self, entry: &Rc<Entry>, deadline: u64) {
        let tick = deadline.min(self.tick(Instant::now()).saturating_add(HORIZON));
        entry.next_check.set(tick);

        let mut buckets = self.buckets.borrow_mut();
        let is_earliest = buckets.first_key_value().is_none_or(|(first, _)| tick < *first);
        buckets.entry(tick).or_default().push(Rc::clone(entry));
        if is_earliest {
            self.earliest_changed.notify_one();
        }
    }
}

/// The whole ticks in a duration.
fn ticks_in(duration: Duration) -> u64 {
    let whole_seconds = duration.as_secs().saturating_mul(TICKS_PER_SECOND);
    whole_seconds.saturating_add((duration.subsec_nanos() / TICK.subsec_nanos()).into())
}

impl Entry {
    fn new() -> Entry {
        Entry {
            deadline: Cell::new(NEVER),
            next_check: Cell::new(NEVER),
            waker: RefCell::new(None),
            wait: Cell::new(None),
            wait_ticks: Cell::new(0),
            client: Cell::default(),
        }
    }

    fn wake(&self) {
        if let Some(waker) = self.waker.borrow().as_ref() {
            waker.wake_by_ref();
        }
    }
}

impl Timer {
    /// Another timer of the same wheel.
    pub(crate) fn new_timer(&self) -> Timer {
        self.wheel.timer()
    }

    /// Moves the deadline to `timeout` from now. A timeout of zero clears the deadline.
    pub(crate) fn set(&self, timeout: Duration) {
        match timeout {
            Duration::ZERO => self.clear(),
            _ => self.set_at(Instant::now() + timeout),
        }
    }

    /// Moves the deadline to an instant.
    pub(crate) fn set_at(&self, deadline: Instant) {
        let tick = self.wheel.tick(deadline).saturating_add(1); // rounded up, so that the timer never fires early
        self.entry.deadline.set(tick);
        self.entry.wait.set(None);
        if tick < self.entry.next_check.get() {
            self.wheel.schedule(&self.entry, tick);
        }
    }

    /// Sets a deadline that never passes. Unlike after [`Timer::clear`], [`Wheel::wake_all`] still wakes the task.
    pub(crate) fn set_distant(&self) {
        self.entry.deadline.set(DISTANT);
        self.entry.wait.set(None);
        if self.entry.next_check.get() == NEVER {
            self.wheel.schedule(&self.entry, DISTANT);
        }
    }

    /// Clears the deadline.
    pub(crate) fn clear(&self) {
        self.entry.deadline.set(NEVER);
    }

    /// Ready once the deadline has passed.
    pub(crate) fn poll_expired(&self, cx: &mut Context<'_>) -> Poll<()> {
        let deadline = self.entry.deadline.get();
        if deadline == NEVER {
            return Poll::Pending;
        }
        if self.wheel.now.get() >= deadline {
            return Poll::Ready(());
        }

        let mut waker = self.entry.waker.borrow_mut();
        if waker.as_ref().is_none_or(|waker| !waker.will_wake(cx.waker())) {
            *waker = Some(cx.waker().clone());
        }
        Poll::Pending
    }
}

/// The wheel may keep the entry for up to a minute. The waker is dropped now, because it would keep the task's memory alive.
impl Drop for Timer {
    fn drop(&mut self) {
        self.clear();
        self.entry.waker.take();
        self.wheel.spare.borrow_mut().push(Rc::clone(&self.entry));
    }
}

/// Runs a future until the timer expires; `None` if it does.
pub(crate) async fn with_timeout<F: Future>(timer: &Timer, future: F) -> Option<F::Output> {
    let mut future = std::pin::pin!(future);
    std::future::poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => timer.poll_expired(cx).map(|()| None),
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_a_worker<T>(test: impl AsyncFnOnce(Rc<Wheel>) -> T) -> T {
        let options = tokio::runtime::LocalOptions::default();
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build_local(options).unwrap();
        runtime.block_on(async {
            let wheel = Wheel::new();
            tokio::task::spawn_local(Rc::clone(&wheel).run());
            test(wheel).await
        })
    }

    #[test]
    fn a_timer_never_fires_early() {
        on_a_worker(async |wheel| {
            let timer = wheel.timer();
            let before = Instant::now();
            timer.set(Duration::from_millis(30));
            assert_eq!(with_timeout(&timer, std::future::pending::<()>()).await, None);
            assert!(before.elapsed() >= Duration::from_millis(30));
        });
    }

    #[test]
    fn a_deadline_in_the_past_fires() {
        on_a_worker(async |wheel| {
            let timer = wheel.timer();
            timer.set_at(wheel.start);
            assert_eq!(with_timeout(&timer, std::future::pending::<()>()).await, None);
        });
    }

    #[test]
    fn moving_a_deadline_later_does_not_touch_the_wheel() {
        on_a_worker(async |wheel| {
            let timer = wheel.timer();
            timer.set(Duration::from_millis(20));
            let before = Instant::now();
            for _ in 0..1000 {
                timer.set(Duration::from_millis(60));
            }
            assert_eq!(wheel.buckets.borrow().values().map(Vec::len).sum::<usize>(), 1);
            assert_eq!(with_timeout(&timer, std::future::pending::<()>()).await, None);
            assert!(before.elapsed() >= Duration::from_millis(60));
        });
    }

    #[test]
    fn an_earlier_deadline_replaces_a_later_one() {
        on_a_worker(async |wheel| {
            let (late, early) = (wheel.timer(), wheel.timer());
            late.set(Duration::from_secs(60));
            early.set(Duration::from_secs(60));
            tokio::task::yield_now().await;
            early.set(Duration::from_millis(10));
            assert_eq!(with_timeout(&early, std::future::pending::<()>()).await, None);
            late.clear();
            assert_eq!(with_timeout(&late, std::future::ready(7)).await, Some(7));
        });
    }

    #[test]
    fn a_dropped_timer_leaves_the_wheel() {
        on_a_worker(async |wheel| {
            let (timer, other) = (wheel.timer(), wheel.timer());
            timer.set(Duration::from_millis(5));
            drop(timer);
            other.set(Duration::from_millis(20));
            with_timeout(&other, std::future::pending::<()>()).await;
            assert!(wheel.buckets.borrow().is_empty());
        });
    }

    #[test]
    fn successive_timers_reuse_one_entry_without_its_deadline() {
        on_a_worker(async |wheel| {
            (0..1000).for_each(|_| wheel.timer().set(Duration::from_millis(5)));
            assert_eq!(wheel.buckets.borrow().values().map(Vec::len).sum::<usize>(), 1);
            let (next, before) = (wheel.timer(), Instant::now());
            assert_eq!(next.entry.deadline.get(), NEVER);
            next.set(Duration::from_millis(40));
            assert_eq!(with_timeout(&next, std::future::pending::<()>()).await, None);
            assert!(before.elapsed() >= Duration::from_millis(40));
        });
    }

    /// After 248 days the tick count exceeds 32 bits.
    #[test]
    fn the_wheel_keeps_time_for_years() {
        let wheel = Wheel::new();
        let later = wheel.start + Duration::from_secs(1000 * 24 * 3600);
        assert_eq!(wheel.start_of(wheel.tick(later)), later);
    }

    /// A closed connection's memory must not be kept alive by the wheel.
    #[test]
    fn a_dropped_timer_releases_its_waker() {
        struct Task;
        #[expect(clippy::manual_noop_waker, reason = "the test counts the references to the task")]
        impl std::task::Wake for Task {
            fn wake(self: std::sync::Arc<Self>) {}
        }
        let task = std::sync::Arc::new(Task);
        let waker = Waker::from(std::sync::Arc::clone(&task));
        let wheel = Wheel::new();
        let timer = wheel.timer();
        timer.set(Duration::from_secs(75));
        assert!(timer.poll_expired(&mut Context::from_waker(&waker)).is_pending());
        drop((timer, waker));
        assert_eq!(std::sync::Arc::strong_count(&task), 1);
    }

    #[test]
    fn a_distant_deadline_is_checked_within_a_minute() {
        let wheel = Wheel::new();
        let timer = wheel.timer();
        timer.set(Duration::from_secs(100 * 24 * 3600));
        let ticks: Vec<u64> = wheel.buckets.borrow().keys().copied().collect();
        assert!(matches!(ticks[..], [tick] if tick <= HORIZON + 1000), "{ticks:?}");
        let entries = wheel.buckets.borrow_mut().remove(&ticks[0]).unwrap();
        wheel.check(&entries[0], ticks[0], ticks[0]);
        assert_eq!(wheel.buckets.borrow().len(), 1, "the entry is rescheduled");
        drop(timer);
        let (tick, entries) = wheel.buckets.borrow_mut().pop_first().unwrap();
        wheel.check(&entries[0], tick, tick);
        assert!(wheel.buckets.borrow().is_empty());
    }
}
