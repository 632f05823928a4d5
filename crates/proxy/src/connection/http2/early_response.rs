//! Ends an HTTP/2 stream whose response is complete while the client is still uploading the request body.
//!
//! We could simply drop the stream, which resets it with NO_ERROR (RFC 9113 §8.1). But curl has two problems with such
//! early responses:
//!
//! - curl 7.88 discards a response that arrives together with that reset. So we first read and discard the rest of the
//!   upload.
//! - After a 2xx, curl goes on uploading, but ignores window updates once it has the whole response. The upload would
//!   stall. So we withhold the end of a 2xx response until the upload has ended.

use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use portcullis_http1::{Fields, Framing, KnownSet, ResponseHead};
use portcullis_http2::{Body, Stream, StreamError};

use crate::connection::linger::{self, MAX_UPLOAD_PAUSE};
use crate::http2;
use crate::timer::{Timer, with_timeout};
use crate::worker::Worker;

/// The withheld end of a response: whatever would tell the client that the response is complete.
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

    /// Returns the part of `data` that may be sent now. If the body has a declared length, its last byte is withheld,
    /// because the client would know from that byte that the response is complete.
    pub(super) fn withhold_last_byte<'d>(&mut self, data: &'d [u8]) -> &'d [u8] {
        let Some(remaining) = &mut self.remaining else { return data };
        *remaining = remaining.saturating_sub(data.len() as u64);
        if *remaining > 0 {
            return data;
        }

        let Some((last, rest)) = data.split_last() else { return data };
        self.last_byte = Some(*last);
        rest
    }

    /// Sends the deferred end. If flow control leaves no room for the last byte, the response is not ended. Dropping the
    /// stream then tells the client that the response is truncated.
    fn send(&self, stream: &mut Stream) -> Result<(), StreamError> {
        if let Some(head) = &self.head {
            let fields = http2::forwarded(&head.fields, KnownSet::EMPTY);

            // The `true` ends the stream with the head.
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
/// The request is over, so the stream's memory is no longer charged to any route, and must stay small. The stream
/// therefore moves to a small task of its own, which frees the request's large task. While the proxy is short of memory,
/// the upload is not awaited: `end` is sent at once, and without an `end` the stream is just dropped.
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
        linger::discard_body(&task_worker, &timer, linger::MAX_UPLOAD_TIME, read).await;

        let Some(end) = end else { return };

        // The last byte needs room in the flow-control window, so we wait briefly for that.
        if end.last_byte.is_some() {
            timer.set(MAX_UPLOAD_PAUSE);
            with_timeout(&timer, poll_fn(|cx| stream.poll_capacity(cx))).await;
        }
        // It does not matter if the client has disconnected.
        let _ = end.send(&mut stream);
    });
}
