//! Bidirectional streaming gRPC calls that filters make, such as the call to an external processor.
//!
//! Such a call stays open after the filter that started it has returned, and must make progress while the request waits for
//! something else. So the call is forwarded by a task of its own, `run`. That task and the request's task exchange messages
//! through two bounded queues.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use portcullis_filters::{CallFailed, StreamingCall};
use portcullis_http1::{Fields, Framing, Known, RequestHead, ResponseHead, Version};

use super::{Client, ConnectionContext, Downstream, Exchange};
use crate::error::ProxyError;
use crate::outgoing::Outgoing;
use crate::overload::{Account, Descriptors, Priority};
use crate::reason::Reason;
use crate::tables::rule::{Backend, CompiledTarget, RoutePolicy};
use crate::telemetry::Record;
use crate::timer::Timer;
use crate::worker::Worker;

/// The bytes in a queue at which its writer has to wait.
const HIGH_WATER: usize = 64 << 10;

/// How long a service has to end its side of a call after the proxy has ended its own. It is the default
/// `deferred_close_timeout` of Envoy's `ext_proc` filter.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The request's side of a call. Dropping it half-closes the call.
pub(super) struct CallHandle {
    state: Rc<RefCell<CallState>>,
    /// What the call's task needs to start. `None` once it has started.
    start: Option<CallStart>,
}

struct CallStart {
    worker: Rc<Worker>,
    /// The account of the request's route, which the call's memory and connection are charged to.
    account: Option<Rc<Account>>,
    backend: Arc<Backend>,
    head: RequestHead,
}

/// What the request and the call's task share.
#[derive(Default)]
struct CallState {
    to_service: ChunkQueue,
    from_service: ChunkQueue,
    /// Whether the request has dropped its `CallHandle`, which half-closes the call.
    is_handle_dropped: bool,
    /// Set if the request has given up on the service.
    abort_reason: Option<Reason>,
    /// Set when the service has ended the call, or cannot be reached.
    outcome: Option<Result<(), CallFailed>>,
    /// Whether the call was *shed*: it has failed because the proxy itself is overloaded.
    is_shed: bool,
    request_waker: Option<Waker>,
    task_waker: Option<Waker>,
}

#[derive(Default)]
struct ChunkQueue {
    chunks: VecDeque<Bytes>,
    bytes: usize,
}

impl ChunkQueue {
    fn push(&mut self, data: Bytes) {
        self.bytes += data.len();
        self.chunks.push_back(data);
    }

    fn pop(&mut self) -> Option<Bytes> {
        let data = self.chunks.pop_front()?;
        self.bytes -= data.len();
        Some(data)
    }

    fn is_full(&self) -> bool {
        self.bytes >= HIGH_WATER
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

impl CallHandle {
    /// A call that starts with its first message. Without a backend it has already failed.
    pub(super) fn new(
        worker: &Rc<Worker>,
        account: Option<Rc<Account>>,
        backend: Option<&Arc<Backend>>,
        head: RequestHead,
    ) -> CallHandle {
        let outcome = if backend.is_none() { Some(Err(CallFailed)) } else { None };
        let state = CallState { outcome, ..CallState::default() };
        let start = backend.map(|backend| CallStart {
            worker: Rc::clone(worker),
            account,
            backend: Arc::clone(backend),
            head,
        });
        CallHandle { state: Rc::new(RefCell::new(state)), start }
    }
}

impl StreamingCall for CallHandle {
    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.state.borrow_mut();
        if state.outcome.is_some() || !state.to_service.is_full() {
            return Poll::Ready(());
        }
        state.request_waker = Some(cx.waker().clone());
        Poll::Pending
    }

    fn send(&mut self, data: Bytes) {
        let mut state = self.state.borrow_mut();
        if state.outcome.is_none() {
            state.to_service.push(data);
            wake(&mut state.task_waker);
        }

        // The first message starts the task.
        if let Some(start) = self.start.take() {
            let state = Rc::clone(&self.state);
            let tasks = start.worker.tasks.clone();
            tasks.spawn(async move { run(start, &state).await });
        }
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, CallFailed>> {
        let mut state = self.state.borrow_mut();

        // The task may be waiting for the room that this makes.
        if state.from_service.is_full() {
            wake(&mut state.task_waker);
        }
        match (state.from_service.pop(), state.outcome) {
            (Some(data), _) => Poll::Ready(Ok(Some(data))),
            (None, Some(outcome)) => Poll::Ready(outcome.map(|()| None)),
            (None, None) => {
                state.request_waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    fn is_shed(&self) -> bool {
        let state = self.state.borrow();

        // A call that has not ended counts as shed while the proxy is short of file descriptors, because it may be
        // waiting for one.
        if state.outcome.is_some() { state.is_shed } else { Descriptors::are_connections_delayed() }
    }

    fn abort(self: Box<Self>, reason: Reason) {
        // The handle is dropped on return, which wakes the task.
        self.state.borrow_mut().abort_reason = Some(reason);
    }
}

impl Drop for CallHandle {
    fn drop(&mut self) {
        let mut state = self.state.borrow_mut();
        state.is_handle_dropped = true;
        state.from_service = ChunkQueue::default();
        wake(&mut state.task_waker);
    }
}

/// Forwards a call until it ends, is aborted, or outlasts its handle by [`CLOSE_TIMEOUT`].
async fn run(start: CallStart, state: &RefCell<CallState>) {
    let CallStart { ref worker, account, ref backend, head } = start;
    let timer = worker.timer();
    let close_timer = worker.timer();
    let client = Client::internal();
    let ctx = ConnectionContext::new(worker, &timer, &client);

    let mut scratch = worker.scratches.take();
    scratch.request = head;
    // Lift the limit on a request body's size: the call may carry both the client's request body and the response body.
    let usual_body_limit = scratch.outgoing.replace_body_limit(u64::MAX);
    let mut caller = CallClient { state, head: None, progress: 0 };
    let mut record = Record::new(client.address, Version::Http2);
    let policy = RoutePolicy::default();
    let mut exchange = Exchange::new(&ctx, &mut scratch, &mut caller, &mut record);

    let is_forwarded = if exchange.admit_for(account, Priority::Required).is_err() {
        state.borrow_mut().is_shed = true;
        false
    } else {
        let mut forwarding = pin!(exchange.forward(&policy, backend, None));
        let mut is_closing = false;
        poll_fn(|cx| {
            if should_give_up(cx, state, &close_timer, &mut is_closing) {
                return Poll::Ready(false);
            }
            let forwarded = ready!(forwarding.as_mut().poll(cx));
            if let Err(error) = &forwarded {
                state.borrow_mut().is_shed = error.is_overload();
            }
            Poll::Ready(forwarded.is_ok())
        })
        .await
    };

    // A call that the service has not ended has failed.
    let mut state = state.borrow_mut();
    let outcome = *state.outcome.get_or_insert(Err(CallFailed));
    wake(&mut state.request_waker);

    // Log an abort, or a call that the service ended with an error. `forward` has already logged any failure to reach it.
    let failure = match state.abort_reason {
        Some(reason) => Some(reason),
        None if is_forwarded && outcome.is_err() => Some(Reason::ExtProcFailed),
        None => None,
    };
    if let (Some(reason), CompiledTarget::Cluster(cluster)) = (failure, &backend.target) {
        let target = record.endpoint.as_ref().map(|endpoint| &*endpoint.target);
        cluster.log_failure(target, reason, &worker.shared.options);
    }

    if is_forwarded {
        scratch.outgoing.replace_body_limit(usual_body_limit);
        worker.scratches.give_back(scratch);
    }
}

/// Whether the task must stop forwarding: the request has aborted the call, or the service has not ended it in time
/// after its handle was dropped. Also registers the task's waker. `is_closing` remembers that the timer has started.
fn should_give_up(
    cx: &mut Context<'_>,
    state: &RefCell<CallState>,
    close_timer: &Timer,
    is_closing: &mut bool,
) -> bool {
    let mut state = state.borrow_mut();
    state.task_waker = Some(cx.waker().clone());

    if state.is_handle_dropped && !*is_closing {
        *is_closing = true;
        close_timer.set(CLOSE_TIMEOUT);
    }
    state.abort_reason.is_some() || (*is_closing && close_timer.poll_expired(cx).is_ready())
}

/// Stands in for the client while a call is forwarded: it takes the request body from `to_service`, and puts the response
/// body into `from_service`.
///
/// Its methods return `Pending` without storing a waker. `should_give_up` has already stored it, earlier in the same poll.
struct CallClient<'s> {
    state: &'s RefCell<CallState>,
    head: Option<ResponseHead>,
    progress: u64,
}

impl Downstream for CallClient<'_> {
    fn poll_body(&mut self, _: &mut Context<'_>, into: &mut Outgoing) -> Poll<Result<(), ProxyError>> {
        let mut state = self.state.borrow_mut();

        // The request may be waiting for the room that this makes.
        if state.to_service.is_full() {
            wake(&mut state.request_waker);
        }
        match state.to_service.pop() {
            Some(data) => into.shared_data(data)?,
            None if state.is_handle_dropped => into.end(&Fields::new()),
            None => return Poll::Pending,
        }
        self.progress += 1;
        Poll::Ready(Ok(()))
    }

    fn poll_disconnected(&mut self, _: &mut Context<'_>) -> Poll<ProxyError> {
        Poll::Pending
    }

    fn held_bytes(&self) -> usize {
        let state = self.state.borrow();
        state.to_service.bytes + state.from_service.bytes
    }

    fn send_interim(&mut self, _: &ResponseHead) {}

    fn send_head(&mut self, head: &ResponseHead, _: Framing, _: bool) -> Result<(), ProxyError> {
        self.head = Some(head.clone());
        Ok(())
    }

    fn poll_capacity(&mut self, _: &mut Context<'_>) -> Poll<Result<usize, ProxyError>> {
        if self.state.borrow().from_service.is_full() { Poll::Pending } else { Poll::Ready(Ok(HIGH_WATER)) }
    }

    fn data(&mut self, data: &[u8]) -> Result<(), ProxyError> {
        self.shared_data(Bytes::copy_from_slice(data))
    }

    fn shared_data(&mut self, data: Bytes) -> Result<(), ProxyError> {
        let mut state = self.state.borrow_mut();
        self.progress += 1;

        // The data is dropped if nobody reads it any more, or it is the body of an HTTP error.
        if !state.is_handle_dropped && self.head.as_ref().is_some_and(|head| head.status() == 200) {
            state.from_service.push(data);
            wake(&mut state.request_waker);
        }
        Ok(())
    }

    /// Records the outcome. The call has succeeded if its HTTP status is 200 and its gRPC status is 0. The gRPC status is in
    /// the trailers, or in the head if there are none.
    fn end(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError> {
        let head = self.head.as_ref().filter(|head| head.status() == 200);
        let grpc_status =
            head.and_then(|head| trailers.unwrap_or(&head.fields).known_value(Known::GrpcStatus));
        let outcome = if grpc_status == Some(b"0") { Ok(()) } else { Err(CallFailed) };
        self.state.borrow_mut().outcome = Some(outcome);
        Ok(())
    }

    fn poll_flush(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ProxyError>> {
        Poll::Ready(Ok(()))
    }

    fn response_started(&self) -> bool {
        self.head.is_some()
    }

    fn progress(&self) -> u64 {
        self.progress
    }
}
