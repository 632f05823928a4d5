//! A response that is complete before its request's upload.
//!
//! Dropping the stream resets it with NO_ERROR (RFC 9113 §8.1), and curl 7.88 discards a response that arrives together
//! with that reset. So the rest of the upload is discarded first. After a success curl goes on sending, but ignores
//! window updates once it has the whole response. So the end of a success waits for the end of the upload.

use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use portcullis_http1::{Fields, Framing, KnownSet, ResponseHead};
use portcullis_http2::{Body, Stream, StreamError};

use crate::connection::linger::{self, UPLOAD_PAUSE};
use crate::http2;
use crate::timer::{Timer, with_timeout};
use crate::worker::Worker;

/// The part of a response by which its client would know that it is complete.
#[derive(Default)]
pub(super) struct DeferredEnd {
    /// The head of a response without a body.
    head: Option<ResponseHead>,
    /// The bytes that are left of a body with a declared length.
    remaining: Option<u64>,
    /// The withheld last byte of a body with a declared length.
    last_byte: Option<u8>,
    pub(super) trailers: Option<Fields>,
}

impl DeferredEnd {
    /// Defers the head of a response without a body.
    #[cold]
    pub(super) fn for_head(head: &ResponseHead) -> Box<DeferredEnd> {
        Box::new(DeferredEnd { head: Some(head.clone()), ..DeferredEnd::default() })
    }

    /// Defers the end of a body with this framing.
    #[cold]
    pub(super) fn for_body(body: Framing) -> Box<DeferredEnd> {
        let remaining = if let Framing::Length(length) = body { Some(length) } else { None };
        Box::new(DeferredEnd { remaining, ..DeferredEnd::default() })
    }

    /// Keeps the body's last byte, if `data` has it, and returns the rest.
    pub(super) fn keep_last_byte<'d>(&mut self, data: &'d [u8]) -> &'d [u8] {
        let Some(remaining) = &mut self.remaining else { return data };
        *remaining = remaining.saturating_sub(data.len() as u64);
        if *remaining > 0 {
            return data;
        }

        let Some((last, rest)) = data.split_last() else { return data };
        self.last_byte = Some(*last);
        rest
    }

    /// Sends the deferred end. Without room for the last byte the response does not end, so dropping the stream reports
    /// it as truncated.
    fn send(&self, stream: &mut Stream) -> Result<(), StreamError> {
        if let Some(head) = &self.head {
            let fields = http2::forwarded(&head.fields, KnownSet::EMPTY);
            return stream.send_response(head.status(), fields, true);
        }

        if let Some(byte) = self.last_byte
            && stream.send_data(&[byte])? == 0
        {
            return Ok(());
        }

        match &self.trailers {
            Some(trailers) => stream.send_trailers(http2::forwarded(trailers, KnownSet::EMPTY)),
            None => stream.send_end(),
        }
    }
}

/// Discards the rest of the upload, and then sends `end`.
///
/// The stream holds no overload permit any more. It therefore moves to a small task, so that the request's large task
/// is freed, and it does not wait for the upload while memory is short.
#[cold]
pub(super) fn finish(worker: &Rc<Worker>, mut stream: Stream, end: Option<Box<DeferredEnd>>, timer: Timer) {
    if end.is_none() && worker.overload.is_short_of_memory() {
        return;
    }

    let task_worker = Rc::clone(worker);
    worker.tasks.spawn(async move {
        // Reading 0 bytes ends the discarding.
        let read = |cx: &mut Context<'_>| {
            if task_worker.overload.is_short_of_memory() {
                return Poll::Ready(0);
            }
            match ready!(stream.poll_body(cx, usize::MAX)) {
                Ok(Body::Data(data)) => Poll::Ready(data.len()),
                _ => Poll::Ready(0),
            }
        };
        linger::discard_body(&task_worker, &timer, linger::UPLOAD_TIME, read).await;

        let Some(end) = end else { return };
        if end.last_byte.is_some() {
            timer.set(UPLOAD_PAUSE);
            with_timeout(&timer, poll_fn(|cx| stream.poll_capacity(cx))).await;
        }
        // It does not matter if the client has disconnected.
        let _ = end.send(&mut stream);
    });
}
