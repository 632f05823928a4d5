//! Divides a worker's CPU time between namespaces, so that the costly filters of one cannot starve the requests of the others.
//! The algorithm is deficit round robin.
//!
//! A *round* is one iteration of the worker's event loop, and each namespace gets one *time slice* per round. A namespace whose
//! filters have used their slice is *throttled*: its requests queue for a later round, and the worker serves other requests
//! meanwhile.
//!
//! Simply yielding after costly work would not be enough. A hundred requests of one namespace would still all run before the
//! worker next polls for I/O.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, Instant};

use portcullis_http1::RequestHead;
use portcullis_model::{CpuLimit, Reason};
use tokio::sync::Notify;

use super::by_namespace::ByNamespace;
use crate::{Host, Stop};

/// The fewest waiting requests of a namespace that a round wakes.
const MIN_WOKEN: usize = 4;

/// After a piece of work that took this long, its namespace is paused for [`PAUSE`].
///
/// Such work has delayed other requests, which now go to their backends. Waiting for a round would not protect them, because
/// an idle worker's rounds take only microseconds. The namespace's next piece of long work would start at once, and delay them
/// again when their backends respond.
const LONG_WORK: Duration = Duration::from_millis(8);
/// The length of that pause. It does not grow with the measured time of the work, because that time is unreliable: the kernel
/// may have preempted the thread.
const PAUSE: Duration = Duration::from_millis(8);

/// A worker's scheduler. The proxy calls [`start_round`](CpuScheduler::start_round) whenever it is
/// [`needed`](CpuScheduler::needed) and the worker has polled for I/O.
#[derive(Default)]
pub struct CpuScheduler {
    queues: ByNamespace<Queue>,
    throttled: Rc<ThrottledQueues>,
}

/// The namespaces whose requests have to queue.
#[derive(Default)]
struct ThrottledQueues {
    queues: RefCell<Vec<Rc<Queue>>>,
    /// Notified when a namespace is added.
    added: Notify,
    /// Whether throttling is off. That is so for a scheduler whose rounds nobody starts, where a request would wait for ever.
    is_disabled: bool,
}

/// The time account and the waiting requests of one namespace.
#[derive(Default)]
struct Queue {
    /// The time that the namespace has used, minus one slice for each round that has started since.
    used: Cell<Duration>,
    /// Whether the namespace is among the `ThrottledQueues`, so that its requests have to queue.
    is_throttled: Cell<bool>,
    /// The end of the pause after long work.
    paused_until: Cell<Option<Instant>>,
    /// The number of the current round.
    round: Cell<u64>,
    /// The requests that have left the queue in this round.
    admitted: Cell<usize>,
    /// The position that the next request to queue gets.
    next_position: Cell<u64>,
    /// The waiting requests by position. Waking a request removes it from here and reserves nothing for it. So a request that is
    /// woken but never polled again blocks no other.
    waiting: RefCell<BTreeMap<u64, Waker>>,
}

/// One request's access to the time of its namespace.
pub struct CpuShare {
    queue: Rc<Queue>,
    throttled: Rc<ThrottledQueues>,
    /// The request's position in the queue while it waits.
    position: Option<u64>,
    /// The round in which the request last left the queue.
    admitted_in: Option<u64>,
}

impl CpuScheduler {
    /// The time that a namespace's filters may use in one round.
    pub const TIME_SLICE: Duration = Duration::from_millis(2);

    /// A scheduler that makes no request wait, and so needs no rounds.
    pub(super) fn unlimited() -> CpuScheduler {
        let throttled = Rc::new(ThrottledQueues { is_disabled: true, ..ThrottledQueues::default() });
        CpuScheduler { throttled, ..CpuScheduler::default() }
    }

    /// Access to a namespace's time, for one request.
    pub fn share(&self, namespace: &str) -> CpuShare {
        let queue = self.queues.get_or_insert(namespace, Queue::default);
        CpuShare { queue, throttled: Rc::clone(&self.throttled), position: None, admitted_in: None }
    }

    /// Does work in a namespace's turn. `None` if it exceeds [`CpuLimit::Full`].
    pub async fn run_limited<T>(&self, namespace: &str, work: impl FnOnce() -> T) -> Option<T> {
        let mut share = self.share(namespace);
        poll_fn(|cx| share.poll_ready(cx)).await;
        share.run_limited(work)
    }

    /// Completes when a namespace waits for a round.
    pub async fn needed(&self) {
        while self.throttled.queues.borrow().is_empty() {
            self.throttling().await;
        }
    }

    /// If all throttled namespaces are paused, the time at which the first pause ends. No round is needed until then, unless
    /// another namespace is throttled, which [`throttling`](Self::throttling) signals.
    ///
    /// `None` if some namespace can go on now, or none is throttled.
    #[must_use]
    pub fn paused_until(&self) -> Option<Instant> {
        // `None` sorts before any time, so one namespace that is not paused makes the minimum `None`.
        self.throttled.queues.borrow().iter().map(|queue| queue.paused_until.get()).min()?
    }

    /// Completes when one more namespace waits for a round, or spuriously.
    pub async fn throttling(&self) {
        self.throttled.added.notified().await;
    }

    /// Gives each waiting namespace that is not paused another time slice, and forgets those that no longer wait.
    pub fn start_round(&self, now: Instant) {
        self.throttled.queues.borrow_mut().retain(|queue| {
            let is_paused = queue.paused_until.get().is_some_and(|end| now < end);
            if !is_paused {
                queue.paused_until.set(None);
                queue.start_round();
            }
            queue.is_throttled.get()
        });
    }
}

/// Does work for a request hook in a namespace's turn, as [`CpuScheduler::run_limited`] does. Fails with 400 if the
/// work exceeds the CPU limit.
pub(crate) async fn run_limited<T>(
    host: &mut impl Host,
    namespace: &str,
    work: impl FnOnce(&RequestHead) -> T,
) -> Result<T, Stop> {
    let mut share = host.budgets().cpu.share(namespace);
    share.ready(host).await?;
    share.run_limited(|| work(host.request())).ok_or(Stop::Error { status: 400, reason: Reason::CpuLimit })
}

impl Queue {
    fn has_time(&self) -> bool {
        self.used.get() < CpuScheduler::TIME_SLICE
    }

    /// Credits a time slice, and wakes some waiting requests if the namespace then has time.
    fn start_round(&self) {
        self.used.set(self.used.get().saturating_sub(CpuScheduler::TIME_SLICE));
        self.round.set(self.round.get() + 1);
        if !self.has_time() {
            return;
        }

        let mut waiting = self.waiting.borrow_mut();
        self.is_throttled.set(!waiting.is_empty());

        // Waking all requests would be wasteful, because most would find the slice used up again. So wake twice as many as got
        // to run in the last round.
        let wake_count = (2 * self.admitted.take()).max(MIN_WOKEN);
        for _ in 0..wake_count {
            let Some((_, waker)) = waiting.pop_first() else { break };
            waker.wake();
        }
    }

    /// The position at the end of the queue.
    fn take_position(&self) -> u64 {
        let position = self.next_position.get();
        self.next_position.set(position + 1);
        position
    }
}

impl CpuShare {
    /// Ready when the request may [`run`](CpuShare::run) something.
    #[doc(hidden)]
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let queue = &*self.queue;

        // In a throttled namespace, a request may run only after a round has woken it, which removes it from `waiting`.
        // Being polled is not enough, because a request's upload and download share this `CpuShare`. If one had just
        // queued and the other took the request out of the queue, the first would never be woken.
        let was_woken = self.position.is_some_and(|position| !queue.waiting.borrow().contains_key(&position));
        let has_waited_its_turn = was_woken || self.admitted_in == Some(queue.round.get());
        let may_run = !queue.is_throttled.get() || (has_waited_its_turn && queue.has_time());
        if !may_run {
            // A request that was woken, but finds the slice used up, goes back to its earlier position.
            let position = *self.position.get_or_insert_with(|| queue.take_position());
            queue.waiting.borrow_mut().insert(position, cx.waker().clone());
            return Poll::Pending;
        }
        if let Some(position) = self.position.take() {
            queue.waiting.borrow_mut().remove(&position);
            queue.admitted.set(queue.admitted.get() + 1);
            self.admitted_in = Some(queue.round.get());
        }
        Poll::Ready(())
    }

    /// Waits for [`poll_ready`](CpuShare::poll_ready), unless the client disconnects.
    pub(crate) async fn ready(&mut self, host: &mut impl Host) -> Result<(), Stop> {
        if self.queue.is_throttled.get() {
            // Boxed, so that it does not enlarge the future of every chain.
            Box::pin(host.wait_for(poll_fn(|cx| self.poll_ready(cx)))).await?;
        }
        Ok(())
    }

    /// Does work, and counts its time against the namespace.
    pub(crate) fn run<T>(&self, work: impl FnOnce() -> T) -> T {
        let started = Instant::now();
        let output = work();
        self.charge(started.elapsed());
        output
    }

    /// Does work as [`run`](CpuShare::run) does. `None` if the work exceeds [`CpuLimit::Full`].
    pub(crate) fn run_limited<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        self.run(|| CpuLimit::Full.run(work))
    }

    /// Polls something in the namespace's turn, and counts the time.
    pub fn poll_in_turn<T>(
        &mut self,
        cx: &mut Context<'_>,
        poll: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        ready!(self.poll_ready(cx));
        self.run(|| poll(cx))
    }

    /// Awaits a future, and polls it only in the namespace's turns.
    pub async fn in_turns<F: Future>(mut self, mut future: Pin<&mut F>) -> F::Output {
        poll_fn(|cx| self.poll_in_turn(cx, |cx| future.as_mut().poll(cx))).await
    }

    /// Does long work in steps: calls `step` in the namespace's turns until it returns a result.
    pub(crate) fn poll_slices<T>(
        &mut self,
        cx: &mut Context<'_>,
        mut step: impl FnMut() -> Result<Option<T>, Stop>,
    ) -> Poll<Result<T, Stop>> {
        loop {
            ready!(self.poll_ready(cx));
            if let Some(output) = self.run(&mut step)? {
                return Poll::Ready(Ok(output));
            }
        }
    }

    /// Does the same as [`poll_slices`](CpuShare::poll_slices), as a future that fails if the client disconnects.
    pub(crate) async fn run_slices<T>(
        &mut self,
        host: &mut impl Host,
        mut step: impl FnMut() -> Result<Option<T>, Stop>,
    ) -> Result<T, Stop> {
        loop {
            self.ready(host).await?;
            if let Some(output) = self.run(&mut step)? {
                return Ok(output);
            }
        }
    }

    /// Counts the time of some work. Work that took `LONG_WORK` or more is not counted in full. It pauses the namespace
    /// instead, and sets its used time to exactly one time slice, which throttles it.
    fn charge(&self, time: Duration) {
        if time >= LONG_WORK {
            self.queue.paused_until.set(Some(Instant::now() + PAUSE));
            self.queue.used.set(Duration::ZERO);
            return self.count(CpuScheduler::TIME_SLICE);
        }
        self.count(time);
    }

    /// Counts time against the namespace, and throttles the namespace if its slice is used up. Unlike `charge`, this never
    /// pauses it.
    #[doc(hidden)]
    pub fn count(&self, time: Duration) {
        self.queue.used.set(self.queue.used.get() + time);
        if self.queue.has_time() || self.throttled.is_disabled || self.queue.is_throttled.get() {
            return;
        }

        self.queue.is_throttled.set(true);
        self.throttled.queues.borrow_mut().push(Rc::clone(&self.queue));
        self.throttled.added.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};
    use std::task::Wake;

    use super::*;

    const SLICE: Duration = CpuScheduler::TIME_SLICE;

    fn is_ready(share: &mut CpuShare) -> bool {
        share.poll_ready(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn a_request_that_has_just_been_queued_is_not_admitted_by_asking_again() {
        let scheduler = CpuScheduler::default();
        let cx = &mut Context::from_waker(Waker::noop());
        let mut first = scheduler.share("a");
        first.count(CpuScheduler::TIME_SLICE);
        assert!(first.poll_ready(cx).is_pending());
        scheduler.start_round(Instant::now());

        let mut second = scheduler.share("a");
        assert_eq!([second.poll_ready(cx), second.poll_ready(cx)], [Poll::Pending; 2]);
        scheduler.start_round(Instant::now());
        assert!(second.poll_ready(cx).is_ready());
    }

    #[test]
    fn a_namespace_waits_one_round_for_each_slice_that_it_used_and_others_do_not() {
        let scheduler = CpuScheduler::default();
        let mut noisy = scheduler.share("noisy");
        noisy.charge(SLICE / 2);
        assert!(is_ready(&mut noisy));
        noisy.charge(SLICE * 3);
        for _ in 0..3 {
            assert_eq!([is_ready(&mut noisy), is_ready(&mut scheduler.share("quiet"))], [false, true]);
            scheduler.start_round(Instant::now());
        }
        assert!(is_ready(&mut noisy));
        scheduler.start_round(Instant::now());
        assert!(is_ready(&mut scheduler.share("noisy")));
        assert_eq!(scheduler.throttled.queues.borrow().len(), 0);
    }

    #[test]
    fn long_work_pauses_only_its_own_namespace() {
        let scheduler = CpuScheduler::default();
        let [mut noisy, mut busy] = ["noisy", "busy"].map(|namespace| scheduler.share(namespace));
        noisy.charge(SLICE * 1000);
        let end = scheduler.paused_until().unwrap();
        busy.charge(SLICE);
        assert_eq!(scheduler.paused_until(), None);
        scheduler.start_round(end.checked_sub(SLICE).unwrap());
        assert_eq!([is_ready(&mut noisy), is_ready(&mut busy)], [false, true]);
        scheduler.start_round(end);
        assert!(is_ready(&mut noisy));
    }

    #[test]
    fn without_a_limit_no_request_waits_for_a_round() {
        let mut share = CpuScheduler::unlimited().share("noisy");
        share.charge(SLICE * 3);
        assert!(is_ready(&mut share));
    }

    struct Task(usize, Arc<Mutex<Vec<usize>>>);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.1.lock().unwrap().push(self.0);
        }
    }

    #[test]
    fn requests_take_turns_in_order_even_if_one_is_never_polled_again() {
        const ABANDONED: usize = 2;
        let (scheduler, woken) = (CpuScheduler::default(), Arc::new(Mutex::new(Vec::from_iter(0..7))));
        let mut shares = [(); 7].map(|()| scheduler.share("noisy"));
        let mut served = Vec::new();
        for round in 0..8 {
            let tasks = std::mem::take(&mut *woken.lock().unwrap());
            for task in tasks.into_iter().filter(|task| round == 0 || *task != ABANDONED) {
                let waker = Waker::from(Arc::new(Task(task, Arc::clone(&woken))));
                while shares[task].poll_ready(&mut Context::from_waker(&waker)).is_ready() {
                    shares[task].charge(SLICE);
                    served.push(task);
                }
            }
            scheduler.start_round(Instant::now());
        }
        assert_eq!(served, [0, 0, 1, 3, 4, 5, 6, 0]);
    }
}
