//! Lets the requests of a busy worker take each step together: all read, then all route, then all write.
//!
//! The code of a whole request, the kernel's included, does not fit the processor's instruction cache and branch
//! predictor, but the code of one step does. Between two steps, a task therefore goes to the back of the run queue. The
//! tasks that take a step one after another in this way are a *batch*.
//!
//! Before a request is written to a pooled backend connection, we must know whether the backend has closed that
//! connection or sent something on it. A batch finds that out for all of its connections at once, by waiting for the
//! runtime's next poll for I/O. That poll never blocks, so a batch never waits for more requests to arrive.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use tokio::task::yield_now;

/// How many task polls may pass between two polls for I/O. Tokio's default is 61. Batching polls each task up to three
/// times instead of once, so the interval is three times as long.
pub(crate) const EVENT_INTERVAL: u32 = 3 * 61;

/// A worker counts as busy from this many recent steps on. With fewer, being polled again costs more than a batch
/// saves. A worker that serves one request at a time never reaches this number.
const MIN_STEPS: u32 = 8;

/// The cap on `RECENT_STEPS`. It bounds how long a worker keeps batching after a burst.
const MAX_STEPS: u32 = 128;

thread_local! {
    /// How many steps this worker has taken lately, as a measure of how busy it is. Halved whenever the worker is idle.
    static RECENT_STEPS: Cell<u32> = const { Cell::new(0) };
    /// The tasks that wait for the next poll for I/O, in the order of their arrival.
    static WAITING: RefCell<Vec<Waker>> = const { RefCell::new(Vec::new()) };
    /// Counts the polls for I/O that tasks have waited for.
    static IO_POLLS: Cell<u64> = const { Cell::new(0) };
}

/// Proves that the runtime has polled for I/O since a request was read. If data had arrived on a backend connection
/// before that request, the runtime now knows of it, so the socket need not be checked with a system call. The exception
/// is when more events were pending than the 1,024 that one poll returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IoPolled(());

/// Wakes [`WAITING`] after a poll for I/O.
struct AfterIoPoll;

impl AfterIoPoll {
    /// Arranges for `waker` to be woken after the runtime's next poll for I/O.
    fn enqueue(waker: &Waker) {
        let is_first = WAITING.with_borrow_mut(|waiting| {
            waiting.push(waker.clone());
            waiting.len() == 1
        });
        if is_first {
            // Tokio has no hook for "after a poll for I/O". But it wakes a task that has yielded after its next such
            // poll. So we poll a `yield_now` once with our own waker, which is then woken at the right moment. This is
            // needed only once for all waiting tasks. A test of the connection pool fails if Tokio changes this behaviour.
            let after_io_poll = Waker::from(Arc::new(AfterIoPoll));
            let _ = pin!(yield_now()).poll(&mut Context::from_waker(&after_io_poll));
        }
    }
}

impl Wake for AfterIoPoll {
    fn wake(self: Arc<Self>) {
        IO_POLLS.set(IO_POLLS.get() + 1);
        WAITING.with_borrow_mut(|waiting| waiting.drain(..).for_each(Waker::wake));
    }
}

/// Called when the worker has no task left to run, not even one that has yielded.
pub(crate) fn on_idle() {
    RECENT_STEPS.set(RECENT_STEPS.get() / 2);
}

/// Counts a step, and returns whether the worker is busy.
fn count_step() -> bool {
    let steps = RECENT_STEPS.get();
    RECENT_STEPS.set((steps + 1).min(MAX_STEPS));
    steps >= MIN_STEPS
}

/// Ends a step. If the worker is busy, requeues the task and returns true: the caller must then return `Pending`.
pub(crate) fn requeue(cx: &Context<'_>) -> bool {
    let is_busy = count_step();
    if is_busy {
        cx.waker().wake_by_ref();
    }
    is_busy
}

/// Ends a step, and completes when it is this task's turn again.
pub(crate) fn next_step() -> impl Future<Output = ()> {
    let mut was_polled = false;
    poll_fn(move |cx| {
        let is_first_poll = !std::mem::replace(&mut was_polled, true);
        if is_first_poll && requeue(cx) { Poll::Pending } else { Poll::Ready(()) }
    })
}

/// Ends a step. If the worker is busy, waits for its next poll for I/O.
///
/// Returns `None` if the worker is not busy, or if something else, such as a timer, wakes the task first.
pub(crate) fn next_io_poll() -> impl Future<Output = Option<IoPolled>> {
    let mut polls_before = None;
    poll_fn(move |cx| {
        let polls_now = IO_POLLS.get();
        if let Some(before) = polls_before.replace(polls_now) {
            // The task has waited, and has been woken.
            return Poll::Ready((polls_now > before).then_some(IoPolled(())));
        }

        let is_busy = count_step();
        if !is_busy {
            return Poll::Ready(None);
        }
        AfterIoPoll::enqueue(cx.waker());
        Poll::Pending
    })
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use super::*;

    /// The order in which tasks, named by number, take their two steps.
    async fn order_of_steps(tasks: u32) -> Vec<u32> {
        let order = Rc::new(RefCell::new(Vec::new()));
        let spawn = |task| {
            let order = Rc::clone(&order);
            tokio::task::spawn_local(async move {
                order.borrow_mut().push(task);
                next_step().await;
                order.borrow_mut().push(task);
            })
        };
        for task in (0..tasks).map(spawn).collect::<Vec<_>>() {
            task.await.unwrap();
        }
        order.take()
    }

    #[test]
    fn only_a_busy_worker_batches() {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.build_local(tokio::runtime::LocalOptions::default()).unwrap().block_on(async {
            assert_eq!(order_of_steps(3).await, [0, 0, 1, 1, 2, 2]);
            order_of_steps(1000).await;
            on_idle();
            assert_eq!(order_of_steps(3).await, [0, 1, 2, 0, 1, 2]);
            (0..4).for_each(|_| on_idle());
            assert_eq!(order_of_steps(3).await, [0, 0, 1, 1, 2, 2]);
        });
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_wakeup_before_the_poll_for_io_proves_nothing() {
        RECENT_STEPS.set(MAX_STEPS);
        let cx = &mut Context::from_waker(Waker::noop());
        for _ in 0..2 {
            let mut early = pin!(next_io_poll());
            assert_eq!([early.as_mut().poll(cx), early.poll(cx)], [Poll::Pending, Poll::Ready(None)]);
            assert_eq!(next_io_poll().await, Some(IoPolled(())));
        }
    }

    #[tokio::test(flavor = "current_thread")]
    async fn tasks_continue_after_a_poll_for_io_in_the_order_of_their_arrival() {
        RECENT_STEPS.set(MAX_STEPS);
        let mut tasks = tokio::task::JoinSet::new();
        for task in 0..3 {
            tasks.spawn(async move { next_io_poll().await.map(|_| task) });
        }
        assert_eq!(tasks.join_all().await, [Some(0), Some(1), Some(2)]);
    }

    /// A request has two steps before the worker waits for the backend, and one after.
    #[test]
    fn one_request_at_a_time_is_never_requeued() {
        let cx = Context::from_waker(Waker::noop());
        for steps in [2, 1].repeat(100) {
            assert_eq!((0..steps).filter(|_| requeue(&cx)).count(), 0);
            on_idle();
        }
    }
}
