//! Passes a body through an external processor while it streams, after its head has been sent on. There is one body filter for
//! each mode: `StreamedBody`, `DuplexBody` and `ObservedBody`.

use std::task::{Context, Poll, ready};

use envoy_types::pb::envoy::service::ext_proc::v3::body_mutation::Mutation;
use portcullis_http1::Fields;
use portcullis_model::Reason;

use super::call::{Direction, ProcessorCall, Reply, SharedCall};
use super::chunk::{ChunkProcessing, send_data, send_trailers};
use super::mutation::{InvalidMutation, mutate_headers};
use super::outstanding::OutstandingBody;
use crate::body::{BodyFilter, BodySource};
use crate::filter::{BodyChunk, Stop};
use crate::limits::MAX_DUPLEX_CHUNK_BYTES;

/// A body in `Streamed` mode: each chunk waits for the processor's reply, and the next is not read until then.
pub(super) struct StreamedBody {
    call: SharedCall,
    direction: Direction,
    /// Whether the processor is sent the data. Otherwise it is sent only the trailers.
    sends_data: bool,
    processing: Option<ChunkProcessing>,
}

impl StreamedBody {
    pub(super) fn new(call: SharedCall, direction: Direction, sends_data: bool) -> StreamedBody {
        StreamedBody { call, direction, sends_data, processing: None }
    }
}

impl BodyFilter for StreamedBody {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        let call = &mut *self.call.borrow_mut();
        let processing = match &mut self.processing {
            Some(processing) => processing,
            None => {
                let chunk = ready!(source.poll_chunk(cx))?;
                self.processing.insert(ChunkProcessing::start(call, self.direction, chunk, self.sends_data))
            }
        };
        // The head has been sent, so changes to it are ignored.
        let (chunk, _header_mutation) = ready!(processing.poll(cx, call))?;
        self.processing = None;
        Poll::Ready(Ok(chunk))
    }

    fn keeps_length(&self) -> bool {
        !self.sends_data
    }
}

/// A body in full-duplex mode: the processor is sent the body as fast as it reads, and sends back another.
pub(super) struct DuplexBody {
    call: SharedCall,
    sender: DuplexSender,
}

/// The sending half of a [`DuplexBody`]. It is separate because sending starts earlier, while the head is still held back.
#[derive(Clone)]
pub(super) struct DuplexSender {
    direction: Direction,
    has_sent_end: bool,
    /// The trailers that were sent. The reply to them ends the new body.
    trailers: Option<Fields>,
}

impl DuplexSender {
    pub(super) fn new(direction: Direction) -> DuplexSender {
        DuplexSender { direction, has_sent_end: false, trailers: None }
    }

    /// Sends what has arrived of the body, and waits for the next reply.
    ///
    /// If the call has ended, the body may continue unprocessed, and the result is then `None`. That is possible only for an
    /// endpoint picker, and only if it has returned all that it was sent, or we have a copy of that. In any other case a part
    /// of the body may be lost, which is an error.
    pub(super) fn poll_reply(
        &mut self,
        cx: &mut Context<'_>,
        call: &mut ProcessorCall,
        source: &mut dyn BodySource,
    ) -> Poll<Result<Option<Reply>, Stop>> {
        let mut waits_for_source = false;
        while !self.has_sent_end && call.wants(self.direction) && call.poll_ready(cx).is_ready() {
            let Poll::Ready(chunk) = source.poll_chunk(cx)? else {
                waits_for_source = true;
                break;
            };
            self.send(call, chunk);
        }

        // If we are waiting for more of the body, the processor may be waiting for it too. It is then not to blame for its
        // silence, so there is no timeout.
        let timeout = if waits_for_source { None } else { Some(call.duplex_timeout()) };
        let reply = ready!(call.poll_reply(cx, self.direction, timeout))?;
        if reply.is_none() {
            let is_recoverable = call.outstanding(self.direction).is_some_and(|body| body.is_recoverable());
            if !is_recoverable {
                return Poll::Ready(Err(call.reject(Reason::ExtProcFailed)));
            }
        }
        Poll::Ready(Ok(reply))
    }

    /// Sends a chunk to the processor, with its trailers if it has any.
    fn send(&mut self, call: &mut ProcessorCall, mut chunk: BodyChunk) {
        if let Some(outstanding) = call.outstanding(self.direction) {
            outstanding.on_sent(&chunk.data);
        }

        // Split a large chunk into several messages. A chunk can be very large if an earlier filter has buffered the whole body.
        while chunk.data.len() > MAX_DUPLEX_CHUNK_BYTES {
            let end_of_stream = false;
            call.send_body(self.direction, &chunk.data.split_to(MAX_DUPLEX_CHUNK_BYTES), end_of_stream);
        }
        send_data(call, self.direction, &chunk);
        if send_trailers(call, self.direction, &chunk) {
            self.trailers = chunk.trailers;
        }
        self.has_sent_end = chunk.is_last;
    }

    /// The chunk of the new body that a reply carries. Fails if the reply is not one of full-duplex mode.
    fn reply_to_chunk(&mut self, reply: Reply) -> Result<BodyChunk, InvalidMutation> {
        match reply {
            Reply::Body(response) => match response.body_mutation.and_then(|mutation| mutation.mutation) {
                Some(Mutation::StreamedResponse(part)) => {
                    Ok(BodyChunk { data: part.body.into(), is_last: part.end_of_stream, trailers: None })
                }
                _ => Err(InvalidMutation),
            },
            Reply::Trailers(mutation) => {
                let mut trailers = self.trailers.take().unwrap_or_default();
                mutate_headers(&mutation, &mut trailers)?;
                Ok(BodyChunk { is_last: true, trailers: Some(trailers), ..BodyChunk::default() })
            }
            Reply::Headers(_) => Err(InvalidMutation),
        }
    }

    /// The next chunk after the call has ended: first those that were sent and not returned, and then the source's.
    fn poll_unprocessed(
        &mut self,
        cx: &mut Context<'_>,
        call: &mut ProcessorCall,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        let chunk = match call.outstanding(self.direction).and_then(OutstandingBody::recover) {
            Some(data) => BodyChunk { data, ..BodyChunk::default() },
            None if self.has_sent_end => {
                BodyChunk { is_last: true, trailers: self.trailers.take(), ..BodyChunk::default() }
            }
            None => return source.poll_chunk(cx),
        };
        Poll::Ready(Ok(chunk))
    }
}

impl DuplexBody {
    pub(super) fn new(call: SharedCall, sender: DuplexSender) -> DuplexBody {
        DuplexBody { call, sender }
    }
}

impl BodyFilter for DuplexBody {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        let call = &mut *self.call.borrow_mut();
        let Some(reply) = ready!(self.sender.poll_reply(cx, call, source))? else {
            return self.sender.poll_unprocessed(cx, call, source);
        };
        let chunk = self
            .sender
            .reply_to_chunk(reply)
            .map_err(|InvalidMutation| call.reject(Reason::ExtProcFailed))?;
        if let Some(outstanding) = call.outstanding(self.sender.direction) {
            outstanding.on_returned(chunk.data.len());
        }
        if chunk.is_last {
            call.release_input();
        }
        Poll::Ready(Ok(chunk))
    }
}

/// A body in shadow mode: the processor is sent a copy of each chunk, and cannot change it.
pub(super) struct ObservedBody {
    call: SharedCall,
    direction: Direction,
}

impl ObservedBody {
    pub(super) fn new(call: SharedCall, direction: Direction) -> ObservedBody {
        ObservedBody { call, direction }
    }
}

impl BodyFilter for ObservedBody {
    fn poll_chunk(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut dyn BodySource,
    ) -> Poll<Result<BodyChunk, Stop>> {
        let call = &mut *self.call.borrow_mut();
        ready!(call.poll_observer_ready(cx, self.direction));
        let chunk = ready!(source.poll_chunk(cx))?;
        send_data(call, self.direction, &chunk);
        Poll::Ready(Ok(chunk))
    }

    fn keeps_length(&self) -> bool {
        true
    }
}
