//! HEADERS and CONTINUATION frames (RFC 9113 §6.2, §6.10): requests, responses and trailers (§8.1).

use portcullis_http1::Method;

use super::stream::{ReceiveState, StreamState};
use super::{Phase, State};
use crate::config::Role;
use crate::error::{ConnectionError, ErrorCode};
use crate::frame::{FrameHeader, StreamId, flag, kind, read_u31};
use crate::header_block::HeaderBlock;
use crate::priority::{PRIORITY_HEADER, ResponsePriority};

/// A CONTINUATION frame with fewer bytes of payload counts as a control frame, unless it ends its block. That limits a
/// flood of tiny frames.
const MIN_CONTINUATION_BYTES: usize = 1024;

/// What a HEADERS frame says besides its block.
#[derive(Clone, Copy)]
struct BlockStart {
    stream: StreamId,
    ends_stream: bool,
    /// The frame's priority names its own stream, which is an error (RFC 7540 §5.3.1).
    depends_on_itself: bool,
}

/// A header block that CONTINUATION frames must complete before anything else arrives.
pub(super) struct UnfinishedBlock {
    start: BlockStart,
    bytes: Vec<u8>,
}

impl State {
    pub(super) fn on_headers(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        // Only clients start streams, and their identifiers are odd.
        if header.stream.is_multiple_of(2) {
            return Err(ConnectionError::PROTOCOL);
        }

        let mut block = header.unpadded(payload)?;
        let mut start = BlockStart {
            stream: header.stream,
            ends_stream: header.has(flag::END_STREAM),
            depends_on_itself: false,
        };
        if header.has(flag::PRIORITY) {
            let ([dependency @ .., _weight], rest) =
                block.split_first_chunk::<5>().ok_or(ConnectionError::PROTOCOL)?;
            start.depends_on_itself = read_u31(*dependency) == header.stream;
            block = rest;
        }

        if header.has(flag::END_HEADERS) {
            return self.on_block(start, block);
        }
        self.unfinished_block = Some(Box::new(UnfinishedBlock { start, bytes: block.to_vec() }));
        Ok(())
    }

    /// Handles the frame that follows an unfinished block.
    pub(super) fn on_continuation(
        &mut self,
        header: FrameHeader,
        payload: &[u8],
    ) -> Result<(), ConnectionError> {
        let continues_block = |block: &mut Box<UnfinishedBlock>| {
            header.kind == kind::CONTINUATION && header.stream == block.start.stream
        };
        let Some(mut block) = self.unfinished_block.take_if(continues_block) else {
            return Err(ConnectionError::PROTOCOL);
        };

        if payload.len() < MIN_CONTINUATION_BYTES && !header.has(flag::END_HEADERS) {
            self.count_control_frame()?;
        }
        if block.bytes.len() + payload.len() > self.config.max_header_block() {
            return Err(self.on_block_error(ConnectionError::ExcessiveLoad));
        }

        block.bytes.extend_from_slice(payload);
        if header.has(flag::END_HEADERS) {
            return self.on_block(block.start, &block.bytes);
        }
        self.unfinished_block = Some(block);
        Ok(())
    }

    /// Decodes a complete header block, and handles it as a request, a response head or trailers.
    fn on_block(&mut self, start: BlockStart, bytes: &[u8]) -> Result<(), ConnectionError> {
        let id = start.stream;
        self.head_since = None;
        // The block is decoded even if its stream is ignored, because it changes HPACK's dynamic table, which all
        // streams share.
        let mut block = HeaderBlock::new(self.config.max_header_list);
        let decoded = self.decoder.decode(bytes, &mut block, self.config.max_header_block());
        decoded.map_err(|error| self.on_block_error(error))?;

        if self.role == Role::Server && id > self.last_stream {
            self.last_stream = id;
            return self.on_request(start, block);
        }

        self.check_started(id)?;
        block.trim_values();
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_open) else {
            if self.ignores_closed(id) {
                return self.count_control_frame();
            }
            return Err(ConnectionError::Protocol(ErrorCode::STREAM_CLOSED));
        };

        let next_state = match stream.receive_state {
            ReceiveState::Ended => Err(ErrorCode::STREAM_CLOSED),
            _ if start.depends_on_itself => Err(ErrorCode::PROTOCOL_ERROR),
            ReceiveState::Head { interim, method } if interim <= self.config.max_interim_responses => {
                state_after_response(&block, interim, method, start.ends_stream)
            }
            body @ ReceiveState::Body(_) if start.ends_stream && block.is_trailers() => {
                // Trailers end the body like an empty last DATA frame, so the body's length is checked in the same way.
                body.after_data(0, true)
            }
            _ => Err(ErrorCode::PROTOCOL_ERROR),
        };
        if start.ends_stream && matches!(stream.receive_state, ReceiveState::Head { .. }) {
            stream.has_ended_with_head = true;
        }
        match next_state {
            Ok(next_state) => stream.receive_state = next_state,
            Err(code) => return self.stream_error(id, code),
        }

        stream.push_headers(block);
        stream.close_if_complete(&mut self.open_streams);
        stream.wake();
        Ok(())
    }

    /// Opens a server's stream for a new request, and queues the request for `accept`. The request is ignored, reset or
    /// refused if the connection is draining, the head is malformed, or too many streams are open.
    fn on_request(&mut self, start: BlockStart, head: HeaderBlock) -> Result<(), ConnectionError> {
        let id = start.stream;
        if self.phase == Phase::Draining {
            self.last_reset = id; // the GOAWAY has told the client that it is not processed
            return self.count_control_frame();
        }

        let is_valid = head.is_request() && !start.depends_on_itself;
        let receive_state = match state_after_head(&head, start.ends_stream) {
            Ok(receive_state) if is_valid => receive_state,
            _ => return self.stream_error(id, ErrorCode::PROTOCOL_ERROR),
        };

        if self.open_streams >= self.config.max_streams {
            // It does not count as a reset, because a client may send its first requests before it knows the limit.
            self.send_reset(id, ErrorCode::REFUSED_STREAM);
            return self.count_control_frame();
        }

        let mut stream = StreamState::new(receive_state, self.peer.stream_window, self.last_received);
        stream.priority = head.fields().get(PRIORITY_HEADER).map(ResponsePriority::parse);
        self.streams.insert(id, stream);
        self.open_streams += 1;
        self.last_accepted = id;
        self.incoming.push_back((id, head));
        Ok(())
    }
}

/// Validates a response head, and returns what may follow it. `interim` counts the earlier 1xx responses, and `method`
/// is the request's.
fn state_after_response(
    head: &HeaderBlock,
    interim: usize,
    method: Method,
    ends_stream: bool,
) -> Result<ReceiveState, ErrorCode> {
    if !head.is_response() {
        return Err(ErrorCode::PROTOCOL_ERROR);
    }
    match head.status() {
        ..200 if ends_stream => Err(ErrorCode::PROTOCOL_ERROR),
        ..200 => Ok(ReceiveState::Head { interim: interim + 1, method }),
        // Content-Length is ignored in the next two cases. A tunnel has no length. In a response to HEAD, a 204 or a 304, it
        // does not describe a body that follows (RFC 9110 §8.6).
        ..300 if method == Method::Connect => ReceiveState::Body(None).after_data(0, ends_stream),
        status if method == Method::Head || matches!(status, 204 | 304) => {
            ReceiveState::Body(None).after_data(0, ends_stream)
        }
        _ => state_after_head(head, ends_stream),
    }
}

/// What may follow a head whose Content-Length, if it has one, is that of its body.
fn state_after_head(head: &HeaderBlock, ends_stream: bool) -> Result<ReceiveState, ErrorCode> {
    let length = head.fields().content_length().map_err(|_| ErrorCode::PROTOCOL_ERROR)?;
    ReceiveState::Body(length).after_data(0, ends_stream)
}
