//! The queue through which a request's body reaches a mirrored copy of the request. If the mirror reads too slowly and the
//! queue overflows, the mirror is cancelled. The original request never waits for it.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use portcullis_http1::Fields;

use crate::budget::Reservation;

/// The part of the body that a mirror has not read yet.
pub(crate) struct Queue(RefCell<State>);

struct State {
    chunks: VecDeque<Bytes>,
    /// The memory of `chunks`.
    reservation: Reservation,
    /// The most bytes that may be queued.
    limit: usize,
    trailers: Fields,
    ended: bool,
    /// The rest of the body will not come: the queue overflowed, or the request was cancelled.
    cancelled: bool,
    waker: Option<Waker>,
}

/// What a mirror reads from its queue.
pub(crate) enum MirroredPart {
    Data(Bytes),
    End,
    /// The rest of the body will not come.
    Cancelled,
}

/// The writing end of a queue. Dropping it before the end of the body cancels the mirror.
pub(crate) struct MirrorSender(Rc<Queue>);

impl Queue {
    /// An empty queue, which has already ended if the request is `bodiless`.
    pub(crate) fn new(reservation: Reservation, limit: usize, bodiless: bool) -> Rc<Queue> {
        Rc::new(Queue(RefCell::new(State {
            chunks: VecDeque::new(),
            reservation,
            limit,
            trailers: Fields::new(),
            ended: bodiless,
            cancelled: false,
            waker: None,
        })))
    }

    /// Takes the next part of the body.
    pub(crate) fn poll_next(&self, cx: &mut Context<'_>) -> Poll<MirroredPart> {
        let mut state = self.0.borrow_mut();
        if state.cancelled {
            return Poll::Ready(MirroredPart::Cancelled);
        }
        if let Some(data) = state.chunks.pop_front() {
            state.reservation.shrink(data.len());
            return Poll::Ready(MirroredPart::Data(data));
        }
        if state.ended {
            return Poll::Ready(MirroredPart::End);
        }
        state.register_waker(cx);
        Poll::Pending
    }

    /// Ready when the mirror has been cancelled.
    pub(crate) fn poll_cancelled(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.0.borrow_mut();
        if state.cancelled {
            return Poll::Ready(());
        }
        state.register_waker(cx);
        Poll::Pending
    }

    /// Whether the whole body has been read.
    pub(crate) fn is_drained(&self) -> bool {
        let state = self.0.borrow();
        state.ended && state.chunks.is_empty()
    }

    pub(crate) fn trailers(&self) -> Fields {
        self.0.borrow().trailers.clone()
    }
}

impl State {
    fn register_waker(&mut self, cx: &Context<'_>) {
        if self.waker.as_ref().is_none_or(|waker| !waker.will_wake(cx.waker())) {
            self.waker = Some(cx.waker().clone());
        }
    }

    fn wake(&self) {
        if let Some(waker) = &self.waker {
            waker.wake_by_ref();
        }
    }

    fn cancel(&mut self) {
        self.cancelled = true;
        self.chunks.clear();
        self.reservation.shrink(self.reservation.reserved());
    }
}

impl MirrorSender {
    pub(crate) fn new(queue: &Rc<Queue>) -> MirrorSender {
        MirrorSender(Rc::clone(queue))
    }

    /// Queues bytes of the body. Cancels the mirror if they do not fit the queue's limit or the memory budget.
    pub(super) fn push(&self, data: &Bytes) {
        let mut state = self.0.0.borrow_mut();
        if state.cancelled || data.is_empty() {
            return;
        }

        let is_within_limit = state.reservation.reserved() + data.len() <= state.limit;
        if is_within_limit && state.reservation.grow(data.len()) {
            state.chunks.push_back(data.clone());
        } else {
            state.cancel();
        }
        state.wake();
    }

    /// Ends the body.
    pub(super) fn end(&self, trailers: &Fields) {
        let mut state = self.0.0.borrow_mut();
        state.trailers.clone_from(trailers);
        state.ended = true;
        state.wake();
    }
}

impl Drop for MirrorSender {
    fn drop(&mut self) {
        let mut state = self.0.0.borrow_mut();
        if !state.ended {
            state.cancel();
            state.wake();
        }
    }
}
