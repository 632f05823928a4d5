//! A request body on its way to an HTTP/2 endpoint.

use std::collections::VecDeque;

use bytes::Bytes;
use portcullis_http1::Fields;

/// The number of parts for which the queue keeps its memory from one request to the next.
const KEPT_CAPACITY: usize = 8;

/// The pending part of the body, and the trailers.
#[derive(Default)]
pub(crate) struct Frames {
    waiting: VecDeque<Bytes>,
    /// The total length of `waiting`, in bytes.
    pending: usize,
    trailers: Option<Fields>,
}

impl Frames {
    /// Empties the queue. The work is in `discard`, so that only the cheap check is inlined.
    #[inline]
    pub(super) fn clear(&mut self) {
        // Most requests have no body.
        if self.waiting.capacity() > 0 || self.trailers.is_some() {
            self.discard();
        }
    }

    #[inline(never)]
    fn discard(&mut self) {
        self.waiting.clear();
        self.waiting.shrink_to(KEPT_CAPACITY);
        self.pending = 0;
        self.trailers = None;
    }

    pub(super) fn push(&mut self, data: Bytes) {
        if !data.is_empty() {
            self.pending += data.len();
            self.waiting.push_back(data);
        }
    }

    pub(super) fn end(&mut self, trailers: &Fields) {
        self.trailers = if trailers.is_empty() { None } else { Some(trailers.clone()) };
    }

    /// The number of bytes that wait to be sent.
    pub(crate) fn pending(&self) -> usize {
        self.pending
    }

    /// Takes the next bytes, at most `capacity`.
    pub(crate) fn take(&mut self, capacity: usize) -> Option<Bytes> {
        let mut next = self.waiting.pop_front()?;
        if next.len() > capacity {
            self.waiting.push_front(next.split_off(capacity));
        }
        self.pending -= next.len();
        Some(next)
    }

    /// The trailers, to be sent after all data.
    pub(crate) fn trailers(&self) -> Option<&Fields> {
        self.trailers.as_ref()
    }
}
