//! Our control stream (RFC 9114 §6.2.1).

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::Poll;

use quinn::{SendStream, StoppedError, VarInt};

use super::frame::{Code, kind, write_header, write_varint};
use super::settings;
use super::unidirectional::CONTROL;
use crate::limits::Limits;

/// The highest possible request stream ID. A GOAWAY with this ID announces a shutdown without rejecting any request that
/// is already in flight (RFC 9114 §5.2).
pub(super) const MAX_REQUEST_STREAM_ID: u64 = (1 << 62) - 4;

/// Resolves when the peer has stopped a stream, has acknowledged all of it, or is gone.
pub(super) type Stopped = Pin<Box<dyn Future<Output = Result<Option<VarInt>, StoppedError>>>>;

/// The control stream and its send buffer.
pub(super) struct Control {
    stream: SendStream,
    stopped: Stopped,
    out: Vec<u8>,
}

impl Control {
    /// Queues the stream type and our SETTINGS.
    pub(super) fn new(stream: SendStream, limits: &Limits) -> Control {
        // A GOAWAY must not wait behind responses. This only fails if the client has stopped the stream.
        let _ = stream.set_priority(i32::MAX);

        let settings = settings::encode(limits);
        let mut out = Vec::new();
        write_varint(&mut out, CONTROL);
        write_header(&mut out, kind::SETTINGS, settings.len());
        out.extend_from_slice(&settings);
        Control { stopped: Box::pin(stream.stopped()), stream, out }
    }

    /// Queues a GOAWAY: requests from this stream ID on are not processed.
    pub(super) fn goaway(&mut self, stream_id: u64) {
        let mut payload = Vec::new();
        write_varint(&mut payload, stream_id);
        write_header(&mut self.out, kind::GOAWAY, payload.len());
        self.out.extend_from_slice(&payload);
    }

    /// Queues a frame of a reserved type (RFC 9114 §7.2.8), which the client ignores, to keep the connection alive.
    /// QUIC's own keep-alive is not used for that, because a connection must be kept alive only while it has open requests.
    pub(super) fn ping(&mut self) {
        // Any frame that is already queued has the same effect.
        if self.out.is_empty() {
            write_header(&mut self.out, kind::RESERVED, 0);
        }
    }

    /// Sends what is buffered, and completes with `Ok` once all of it is sent. If nothing is buffered, it stays pending.
    /// In both cases it fails if the client stops the stream, because the control stream must stay open.
    pub(super) async fn send(&mut self) -> Result<(), Code> {
        poll_fn(|cx| {
            while !self.out.is_empty() {
                let written = pin!(self.stream.write(&self.out)).poll(cx);
                match written {
                    Poll::Ready(Ok(written)) => drop(self.out.drain(..written)),
                    Poll::Ready(Err(_)) => return Poll::Ready(Err(Code::ClosedCriticalStream)),
                    Poll::Pending => break,
                }
                if self.out.is_empty() {
                    return Poll::Ready(Ok(()));
                }
            }
            self.stopped.as_mut().poll(cx).map(|_| Err(Code::ClosedCriticalStream))
        })
        .await
    }

    /// Whether the buffer is empty.
    pub(super) fn is_sent(&self) -> bool {
        self.out.is_empty()
    }
}
