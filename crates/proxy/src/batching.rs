//! Lets the requests of a busy worker take each step together: all read, then all route, then all write.
//!
//! The code of a whole request, the kernel's included, does not fit the processor's instruction cache and branch
//! predictor, but that of one step does. Between two steps, a task therefore goes to the back of the run queue. Unlike
//! `yield_now`, that does not wait for the next poll for I/O, so no request waits for one that has not arrived.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::{Context, Poll};

/// How many task polls may pass between two polls for I/O. Tokio's default is 61, and a batch polls each task up to
/// three times.
pub(crate) const EVENT_INTERVAL: u32 = 3 * 61;

/// With fewer recent steps, being polled again costs more than a batch saves. One request at a time never reaches it.
const MIN_STEPS: u32 = 8;

/// Bounds how long a worker keeps batching after a burst.
const MAX_STEPS: u32 = 128;

thread_local! {
    /// This worker's steps, halved whenever it waits for I/O.
    static RECENT_STEPS: Cell<u32> = const { Cell::new(0) };
}

/// Called when the worker has no task left to run, not even one that has yielded.
pub(crate) fn on_idle() {
    RECENT_STEPS.set(RECENT_STEPS.get() / 2);
}

/// Ends a step. If the worker is busy, requeues the task and returns true: the caller must then return `Pending`.
pub(crate) fn requeue(cx: &Context<'_>) -> bool {
    let steps = RECENT_STEPS.get();
    RECENT_STEPS.set((steps + 1).min(MAX_STEPS));
    let is_busy = steps >= MIN_STEPS;
    if is_busy {
        cx.waker().wake_by_ref();
    }
    is_busy
}

/// Ends a step, and completes when it is this task's turn again.
pub(crate) fn next_step() -> impl Future<Output = ()> {
    let mut is_resumed = false;
    poll_fn(move |cx| {
        if !std::mem::replace(&mut is_resumed, true) && requeue(cx) { Poll::Pending } else { Poll::Ready(()) }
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

    /// A request has two steps before the worker waits for the backend, and one after.
    #[test]
    fn one_request_at_a_time_is_never_requeued() {
        let cx = Context::from_waker(std::task::Waker::noop());
        for steps in [2, 1].repeat(100) {
            assert_eq!((0..steps).filter(|_| requeue(&cx)).count(), 0);
            on_idle();
        }
    }
}
