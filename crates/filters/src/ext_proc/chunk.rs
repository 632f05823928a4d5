//! Passes one chunk of a body through an external processor. The chunk's data is sent first and then any trailers, and each
//! gets one reply, which may change it.

use std::task::{Context, Poll, ready};

use envoy_types::pb::envoy::service::ext_proc::v3::{CommonResponse, HeaderMutation};
use portcullis_model::Reason;

use super::call::{Direction, ProcessorCall, Reply};
use super::message::header_map;
use super::mutation::{InvalidMutation, mutate_headers, replacement};
use crate::filter::{BodyChunk, Stop};

pub(super) struct ChunkProcessing {
    direction: Direction,
    chunk: BodyChunk,
    awaited: ExpectedReply,
    /// The header changes in the reply to the data. They apply only if the head is still held back.
    header_mutation: HeaderMutation,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ExpectedReply {
    Body,
    Trailers,
    Nothing,
}

impl ChunkProcessing {
    /// Sends the chunk's data if `sends_data` is set and there is any, or else its trailers if the processor wants
    /// those.
    pub(super) fn start(
        call: &mut ProcessorCall,
        direction: Direction,
        chunk: BodyChunk,
        sends_data: bool,
    ) -> ChunkProcessing {
        let header_mutation = HeaderMutation::default();
        let mut processing =
            ChunkProcessing { direction, chunk, awaited: ExpectedReply::Body, header_mutation };
        let has_sent_data = sends_data && send_data(call, direction, &processing.chunk);
        if !has_sent_data {
            processing.send_trailers(call);
        }
        processing
    }

    /// The processed chunk, and the changes to the head that came with it.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        call: &mut ProcessorCall,
    ) -> Poll<Result<(BodyChunk, HeaderMutation), Stop>> {
        while self.awaited != ExpectedReply::Nothing {
            let timeout = call.config().message_timeout;
            let Some(reply) = ready!(call.poll_reply(cx, self.direction, Some(timeout)))? else { break };
            self.on_reply(reply, call)?;
        }
        Poll::Ready(Ok((std::mem::take(&mut self.chunk), std::mem::take(&mut self.header_mutation))))
    }

    /// Applies a reply to the chunk. A reply of another kind than the awaited one is a failure of the processor.
    fn on_reply(&mut self, reply: Reply, call: &mut ProcessorCall) -> Result<(), Stop> {
        let awaited = std::mem::replace(&mut self.awaited, ExpectedReply::Nothing);
        let applied = match (awaited, reply) {
            (ExpectedReply::Body, Reply::Body(response)) => self.on_body_reply(response, call),
            (ExpectedReply::Trailers, Reply::Trailers(mutation)) => {
                mutate_headers(&mutation, self.chunk.trailers.get_or_insert_default())
            }
            _ => return call.fail(Reason::ExtProcFailed),
        };
        applied.map_err(|InvalidMutation| call.reject(Reason::ExtProcFailed))
    }

    /// Applies the reply to the data, and goes on to the trailers.
    fn on_body_reply(
        &mut self,
        response: CommonResponse,
        call: &mut ProcessorCall,
    ) -> Result<(), InvalidMutation> {
        if let Some(data) = replacement(response.body_mutation)? {
            self.chunk.data = data;
        }
        self.header_mutation = response.header_mutation.unwrap_or_default();
        self.send_trailers(call);
        Ok(())
    }

    /// Sends the chunk's trailers if it has any and the processor wants them, and notes which reply is awaited.
    fn send_trailers(&mut self, call: &mut ProcessorCall) {
        let is_sent = call.mode(self.direction).trailers && send_trailers(call, self.direction, &self.chunk);
        self.awaited = if is_sent { ExpectedReply::Trailers } else { ExpectedReply::Nothing };
    }
}

/// Sends a chunk's data. Returns false, and sends nothing, if the chunk has no data and does not end the stream.
pub(super) fn send_data(call: &mut ProcessorCall, direction: Direction, chunk: &BodyChunk) -> bool {
    // A chunk ends the stream if it is the last one and has no trailers. Otherwise the trailers end it.
    let end_of_stream = chunk.whole_length().is_some();
    let is_sent = end_of_stream || !chunk.data.is_empty();
    if is_sent {
        call.send_body(direction, &chunk.data, end_of_stream);
    }
    is_sent
}

/// Sends a chunk's trailers. False if it has none.
pub(super) fn send_trailers(call: &mut ProcessorCall, direction: Direction, chunk: &BodyChunk) -> bool {
    let Some(trailers) = chunk.trailers.as_ref().filter(|trailers| !trailers.is_empty()) else {
        return false;
    };
    call.send_trailers(direction, header_map(Vec::new(), trailers));
    true
}
