//! The buffer of a request on its way from the client to the endpoint.
//!
//! The client's side adds body bytes, and the endpoint's side takes them: serialized for HTTP/1, or as frames for HTTP/2.
//! Mirrors get copies of the body. So does the *replay buffer*, which keeps the body so that a retry can send it again.
//!
//! Each attempt at an endpoint, even the first, begins with `rewind`. That picks the protocol and queues the request from
//! its start.

mod frames;
pub(crate) mod mirror_queue;
mod replay;

use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use portcullis_filters::BodyChunk;
use portcullis_filters::budget::CpuShare;
use portcullis_http1::{
    ConnectionField, Fields, Framing, RequestHead, write_chunk, write_last_chunk, write_request,
};
use tokio::io::AsyncWrite;

pub(crate) use self::frames::Frames;
use self::mirror_queue::MirrorSender;
use self::replay::ReplayBuffer;
use crate::budget::Budget;
use crate::buffers::{Buffers, InBuf, OutBuf, READ_BUFFER_BYTES};
use crate::error::{ProxyError, Stage};
use crate::limits::Limits;
use crate::overload::Account;
use crate::reason::Reason;

/// The part of a request that has been received and not yet sent to the endpoint.
pub(crate) struct Outgoing {
    wire: Wire,
    /// For an HTTP/1 endpoint: the head, and the body with its framing.
    http1_out: OutBuf,
    /// For an HTTP/1 endpoint: body bytes to be written after `http1_out`. A large part of a body stays in the buffer
    /// that it was read into, to save copying it.
    uncopied: InBuf,
    /// For an HTTP/2 endpoint: the body.
    frames: Frames,
    /// The body so far, for retries.
    replay: ReplayBuffer,
    /// The mirrors that get copies of the body.
    mirrors: Vec<MirrorSender>,
    /// The CPU share of the route's namespace. While the request has mirrors, reading its body counts against it.
    pub(crate) mirror_turns: Option<Box<CpuShare>>,
    framing: Framing,
    /// The client has sent the whole body.
    ended: bool,
    /// The body was buffered before forwarding.
    buffered: bool,
    /// Whether `http1_out` still holds the request from its start. False once written bytes have been dropped from it.
    holds_whole_request: bool,
    /// Body bytes received from the client so far.
    received_body_bytes: u64,
    /// The largest body that is accepted, in bytes.
    body_limit: u64,
    /// Whether the request's route may use large read buffers.
    pub(crate) allows_bulk_reads: bool,
}

/// An endpoint's protocol.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wire {
    Http1,
    Http2,
}

impl Outgoing {
    pub(crate) fn new(buffers: &Rc<Buffers>, body_budget: &Rc<Budget>, limits: &Limits) -> Outgoing {
        Outgoing {
            wire: Wire::Http1,
            http1_out: OutBuf::new(buffers),
            uncopied: InBuf::new(buffers),
            frames: Frames::default(),
            replay: ReplayBuffer::new(body_budget, limits.replay_bytes.0),
            mirrors: Vec::new(),
            mirror_turns: None,
            framing: Framing::None,
            ended: true,
            buffered: false,
            holds_whole_request: true,
            received_body_bytes: 0,
            allows_bulk_reads: false,
            // A configured limit of 0 means no limit.
            body_limit: if limits.body_bytes.0 == 0 { u64::MAX } else { limits.body_bytes.0 as u64 },
        }
    }

    /// Starts a request.
    pub(crate) fn start(&mut self, head: &RequestHead) -> Result<(), ProxyError> {
        self.clear();
        self.framing = head.framing();
        self.ended = self.framing == Framing::None;
        if matches!(self.framing, Framing::Length(length) if length > self.body_limit) {
            return Err(ProxyError::downstream(Stage::ReceiveHead, Reason::BodyTooLarge));
        }
        Ok(())
    }

    /// Adds a mirror, which gets a copy of the body. A body that is already buffered is copied at once.
    pub(crate) fn mirror(&mut self, mirror: MirrorSender) {
        if self.buffered
            && let Some((body, trailers)) = self.replay.body()
        {
            for data in body {
                mirror.push(data);
            }
            mirror.end(trailers);
        }
        self.mirrors.push(mirror);
    }

    /// Forgets the request with its mirrors and its budget, so that another request can use this.
    pub(crate) fn reset(&mut self) {
        self.clear();
        self.mirrors.clear();
        self.mirror_turns = None;
        self.replay.use_default_budget();
    }

    /// Forgets the request's data, and keeps its mirrors and its budget.
    fn clear(&mut self) {
        self.http1_out.release();
        self.uncopied.clear();
        self.frames.clear();
        self.replay.reset();

        self.buffered = false;
        self.framing = Framing::None;
        self.ended = true;
        self.holds_whole_request = true;
        self.received_body_bytes = 0;
    }

    /// Starts a request whose body, up to this many bytes, is buffered before forwarding.
    pub(crate) fn start_buffering(
        &mut self,
        head: &RequestHead,
        bytes: usize,
        budget: &Rc<Budget>,
    ) -> Result<(), ProxyError> {
        self.start(head)?;
        self.replay.use_budget(budget);
        self.replay.enable_up_to(bytes);
        self.buffered = true;
        // The real protocol is set later, by `rewind`. Until then use frames: they share their memory with the replay buffer,
        // so the body is held only once.
        self.wire = Wire::Http2;
        Ok(())
    }

    /// Starts a request whose body goes to filters, by [`Self::take_chunk`], instead of an endpoint.
    pub(crate) fn start_chunks(&mut self, head: &RequestHead) -> Result<(), ProxyError> {
        // No endpoint is involved. Frames are used because they keep the chunks as they are, without HTTP/1 framing.
        self.wire = Wire::Http2;
        self.start(head)
    }

    /// Takes what has been received since the last call.
    pub(crate) fn take_chunk(&mut self) -> BodyChunk {
        let mut data = self.frames.take(usize::MAX).unwrap_or_default();
        while let Some(more) = self.frames.take(usize::MAX) {
            data = [data, more].concat().into();
        }
        let trailers = self.frames.trailers().cloned();
        BodyChunk { data, is_last: self.ended, trailers }
    }

    /// Takes the buffered body, if there is one. The request then has to be started again.
    pub(crate) fn take_buffered(&mut self) -> Option<BodyChunk> {
        let data = self.buffered()?;
        let trailers =
            self.replay.body().map(|(_, trailers)| trailers).filter(|trailers| !trailers.is_empty());
        let whole = BodyChunk { data, is_last: true, trailers: trailers.cloned() };
        self.clear();
        Some(whole)
    }

    /// Sets the limit of bodies, in bytes, and returns the previous one.
    pub(crate) fn replace_body_limit(&mut self, bytes: u64) -> u64 {
        std::mem::replace(&mut self.body_limit, bytes)
    }

    /// Whether the request was started with a buffered body.
    pub(crate) fn is_buffered(&self) -> bool {
        self.buffered
    }

    /// The buffered body. `None` if the body was not buffered, or did not fit.
    pub(crate) fn buffered(&self) -> Option<Bytes> {
        if !self.buffered {
            return None;
        }
        let (body, _) = self.replay.body()?;
        Some(match body {
            [only_part] => only_part.clone(),
            parts => parts.concat().into(),
        })
    }

    /// Gives a buffered body a `Content-Length`. A body with trailers gets none, because HTTP/1.1 can send trailers only with
    /// chunked encoding.
    pub(crate) fn declare_length(&mut self, head: &mut RequestHead) {
        if self.buffered && self.replay.body().is_some_and(|(_, trailers)| trailers.is_empty()) {
            head.set_body_length(self.received_body_bytes);
            self.framing = head.framing();
        }
    }

    /// Keeps the body for a retry until the response starts, within the limits.
    pub(crate) fn keep_for_replay(&mut self) {
        self.replay.enable();
    }

    /// Counts the part of the body that is kept for a retry against this memory budget.
    pub(crate) fn use_budget(&mut self, budget: &Rc<Budget>) {
        self.replay.use_budget(budget);
    }

    /// Charges the part of the body that is kept for a retry to this route's account.
    pub(crate) fn charge_to(&mut self, account: &Rc<Account>) {
        self.replay.charge_to(account);
    }

    /// Queues the request from its start, in the protocol of an endpoint. False if its start is no longer available.
    pub(crate) fn rewind(&mut self, head: &RequestHead, wire: Wire) -> bool {
        if !self.can_rewind() {
            return false;
        }

        self.wire = wire;
        self.frames.clear();
        match wire {
            Wire::Http1 => {
                self.http1_out.clear();
                let connection =
                    if head.upgrade().is_some() { ConnectionField::Upgrade } else { ConnectionField::Absent };
                write_request(self.http1_out.tail(), head, self.framing, connection, b"");
                self.holds_whole_request = true;
            }
            Wire::Http2 => {
                self.http1_out.release();
                // An HTTP/2 endpoint may refuse the stream, and the request is then sent again even without a retry policy.
                // By then the body has usually been sent, so always keep a copy in the replay buffer.
                self.replay.enable();
            }
        }
        self.requeue();
        true
    }

    /// Queues the body so far again.
    fn requeue(&mut self) {
        let Some((body, trailers)) = self.replay.body() else { return };
        for data in body {
            match (self.wire, self.framing) {
                (Wire::Http2, _) => self.frames.push(data.clone()),
                (Wire::Http1, Framing::Chunked) => write_chunk(self.http1_out.tail(), data),
                (Wire::Http1, _) => self.http1_out.tail().extend_from_slice(data),
            }
        }

        if !self.ended {
            return;
        }
        match (self.wire, self.framing) {
            (Wire::Http2, _) => self.frames.end(trailers),
            (Wire::Http1, Framing::Chunked) => write_last_chunk(self.http1_out.tail(), trailers),
            (Wire::Http1, _) => {}
        }
    }

    /// Bytes of the body so far.
    pub(crate) fn body_bytes(&self) -> u64 {
        self.received_body_bytes
    }

    /// The memory of the data that waits for the endpoint, in bytes. The replay buffer is left out, because it is charged to
    /// the route separately.
    pub(crate) fn held_bytes(&self) -> usize {
        // While the replay buffer keeps the body, the frames share its memory and take none of their own.
        let frames = if self.replay.is_replayable() { 0 } else { self.frames.pending() };
        self.http1_out.capacity() + self.uncopied.capacity() + frames
    }

    /// A value that changes whenever the request advances, for the idle timeout. It is the number of body bytes received so
    /// far, and the number of bytes still to be sent.
    pub(crate) fn progress(&self) -> (u64, usize) {
        (
            self.received_body_bytes,
            self.http1_out.pending() + self.uncopied.filled().len() + self.frames.pending(),
        )
    }

    /// Whether the body has ended; its last bytes may still be waiting here.
    pub(crate) fn ended(&self) -> bool {
        self.ended
    }

    /// Whether the head must be held back until the body has ended. That is so for a request that declares a length of 0
    /// but has not ended its stream. The client could still send data, which would make the request malformed
    /// (RFC 9113 §8.1.1). By then the endpoint would already have taken the head for a complete request.
    pub(crate) fn is_withheld(&self) -> bool {
        self.framing == Framing::Length(0) && !self.ended
    }

    /// Whether the head is still unwritten, and the body is small enough to share a packet with it.
    pub(crate) fn should_coalesce_body(&self) -> bool {
        let max_length = READ_BUFFER_BYTES.min(self.replay.remaining_capacity()) as u64;
        let is_small = matches!(self.framing, Framing::Length(length) if length <= max_length);
        is_small
            && self.wire == Wire::Http1
            && self.received_body_bytes == 0
            && !self.ended
            && self.is_unsent()
    }

    /// Whether the body should be read with large buffers: it has turned out to be large, and nothing retains its chunks.
    pub(crate) fn wants_bulk_reads(&self) -> bool {
        self.allows_bulk_reads
            && self.received_body_bytes >= READ_BUFFER_BYTES as u64 / 2
            && !self.is_shared()
    }

    /// Whether body chunks are retained, by HTTP/2 frames, the replay buffer or a mirror, and so must be `Bytes`.
    fn is_shared(&self) -> bool {
        self.wire == Wire::Http2 || self.replay.is_replayable() || !self.mirrors.is_empty()
    }

    /// Adds body bytes. The endpoint must have accepted the previous ones.
    pub(crate) fn data(&mut self, data: &[u8]) -> Result<(), ProxyError> {
        if self.is_shared() {
            return self.shared_data(Bytes::copy_from_slice(data));
        }
        self.count_received(data.len())?;
        self.write(data);
        Ok(())
    }

    /// Whether [`Self::take_data`] can take this many bytes, and they are enough to be worth it.
    pub(crate) fn can_take_data(&self, len: usize) -> bool {
        len > READ_BUFFER_BYTES
            && matches!(self.framing, Framing::Length(_))
            && !self.is_shared()
            && self.uncopied.is_empty()
    }

    /// Adds all bytes of `input` to the body, as [`Self::data`] does, but takes over its memory instead of copying
    /// them.
    pub(crate) fn take_data(&mut self, input: &mut InBuf) -> Result<(), ProxyError> {
        self.count_received(input.filled().len())?;
        self.forget_written();
        std::mem::swap(&mut self.uncopied, input);
        Ok(())
    }

    /// Adds body bytes as [`Self::data`] does, from a reference-counted buffer that need not be copied.
    pub(crate) fn shared_data(&mut self, data: Bytes) -> Result<(), ProxyError> {
        self.count_received(data.len())?;
        self.replay.push(data.clone());
        for mirror in &self.mirrors {
            mirror.push(&data);
        }
        match self.wire {
            Wire::Http1 => self.write(&data),
            Wire::Http2 => self.frames.push(data),
        }
        Ok(())
    }

    /// Queues body bytes for an HTTP/1 endpoint, with their framing.
    fn write(&mut self, data: &[u8]) {
        debug_assert!(self.uncopied.is_empty(), "these bytes would overtake earlier ones");
        self.forget_written();
        match self.framing {
            Framing::Chunked => write_chunk(self.http1_out.tail(), data),
            _ => self.http1_out.tail().extend_from_slice(data),
        }
    }

    /// Counts received body bytes. Fails if the body exceeds its limit.
    fn count_received(&mut self, bytes: usize) -> Result<(), ProxyError> {
        self.received_body_bytes += bytes as u64;
        if self.received_body_bytes > self.body_limit {
            return Err(ProxyError::downstream(Stage::ReceiveBody, Reason::BodyTooLarge));
        }
        Ok(())
    }

    /// Ends the body.
    pub(crate) fn end(&mut self, trailers: &Fields) {
        self.ended = true;
        self.replay.end(trailers);
        for mirror in &self.mirrors {
            mirror.end(trailers);
        }
        match self.wire {
            Wire::Http2 => self.frames.end(trailers),
            Wire::Http1 => {
                self.forget_written();
                if self.framing == Framing::Chunked {
                    write_last_chunk(self.http1_out.tail(), trailers);
                }
            }
        }
    }

    /// Empties `http1_out` once all of it is written, to make room for more of the body.
    fn forget_written(&mut self) {
        if self.http1_out.pending() == 0 && self.framing != Framing::None {
            self.http1_out.clear();
            self.holds_whole_request = false;
        }
    }

    /// Whether the request has no body.
    pub(crate) fn is_bodiless(&self) -> bool {
        self.framing == Framing::None
    }

    /// Whether the request can be sent again: no body has arrived, or all of it was kept.
    pub(crate) fn can_rewind(&self) -> bool {
        let body_began = self.received_body_bytes > 0 || (self.ended && !self.is_bodiless());
        !body_began || self.replay.is_replayable()
    }

    /// Whether nothing has been written to an HTTP/1 endpoint.
    pub(crate) fn is_unsent(&self) -> bool {
        self.holds_whole_request && self.http1_out.is_unwritten()
    }

    /// Frees the replay buffer: the request will not be sent again.
    pub(crate) fn commit(&mut self) {
        self.replay.forget();
    }

    /// Frees the replay buffer once an HTTP/1 endpoint has received part of a request with a body.
    ///
    /// Call this only if the request has no retry left. The only remaining reason to send it again is a stale pooled
    /// connection, and a request with a body is then sent again only if none of it had been written.
    pub(crate) fn commit_if_written(&mut self) {
        if self.wire == Wire::Http1 && self.replay.is_replayable() && !self.is_unsent() {
            self.commit();
        }
    }

    /// Writes pending bytes to an HTTP/1 endpoint. Ready when they are flushed.
    pub(crate) fn poll_write<S: AsyncWrite + Unpin>(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut S,
    ) -> Poll<io::Result<()>> {
        if self.is_withheld() {
            return Poll::Ready(Ok(()));
        }
        ready!(self.http1_out.poll_write(cx, stream))?;
        ready!(self.uncopied.poll_write(cx, stream))?;
        Pin::new(stream).poll_flush(cx)
    }

    /// The pending data for an HTTP/2 endpoint.
    pub(crate) fn frames(&mut self) -> &mut Frames {
        &mut self.frames
    }
}
