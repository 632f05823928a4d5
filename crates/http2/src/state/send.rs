//! Sending messages, within the peer's flow-control windows and the send buffer.
//!
//! A stream that cannot send waits in a queue, which is ordered by *precedence*, a number derived from the client's
//! priority. The stream keeps its place until it really can send. So it is served before streams of the same precedence
//! that have sent in the meantime.
//!
//! A *round* ends each time the output has drained to half the send buffer, and the waiting streams are then woken.

use std::task::{Context, Poll};

use portcullis_http1::Method;

use super::stream::{ReceiveState, StreamState};
use super::{Phase, State};
use crate::Field;
use crate::config::Role;
use crate::error::StreamError;
use crate::frame::{MAX_PAYLOAD, MAX_U31, StreamId};
use crate::header_block::RequestLine;
use crate::hpack::Encoder;
use crate::priority::Precedence;

/// How many bytes of output beyond the send buffer mean that the peer does not read.
const MAX_BACKLOG: usize = 1 << 20;

impl StreamState {
    /// Fails if the stream has failed, or this end has ended it.
    fn check_sendable(&self) -> Result<(), StreamError> {
        if let Some(error) = self.error {
            return Err(error);
        }
        if self.has_sent_end {
            return Err(StreamError::Closed);
        }
        Ok(())
    }

    fn precedence(&self, id: StreamId) -> Precedence {
        let stream_number = id / 2; // a client's identifiers are 1, 3, 5 and so on
        Precedence::new(self.priority, stream_number.into(), self.sent_bytes.into())
    }

    /// Whether this stream may add a frame to a full buffer, ahead of the streams in the queue. That keeps a large body
    /// from delaying a small one. `first_waiting` is the precedence of the first stream in the queue.
    ///
    /// A stream without a priority may overtake streams of equal precedence, but one with a priority may not. Otherwise
    /// each image of a page would add a frame in every round, and together they would delay the page's next script.
    fn may_overtake(&self, id: StreamId, first_waiting: Option<Precedence>) -> bool {
        match first_waiting {
            None => true,
            Some(first) if self.priority.is_none() => self.precedence(id) >= first,
            Some(first) => self.precedence(id) > first,
        }
    }
}

impl State {
    /// Whether to read more input. A server stops reading while its client leaves too much output unread. A client
    /// always reads: if both ends stopped, each would wait for the other forever.
    pub(crate) fn wants_input(&self) -> bool {
        let max_output = self.config.send_buffer.saturating_add(MAX_BACKLOG);
        self.phase != Phase::Closed && (self.role == Role::Client || self.output.pending().len() < max_output)
    }

    /// Whether the peer has left too much output unread. The limit allows each open stream one frame beyond the send
    /// buffer, because that happens even if the peer reads.
    pub(crate) fn is_backlogged(&self) -> bool {
        let max_output =
            self.config.send_buffer.saturating_add(MAX_BACKLOG + self.open_streams * MAX_PAYLOAD);
        self.output.pending().len() >= max_output
    }

    /// Drops output that has been written. Once at most half the send buffer is left, a new round starts.
    pub(crate) fn advance_output(&mut self, bytes: usize) {
        self.output.advance(bytes);
        if self.output.pending().len() <= self.config.send_buffer / 2 {
            self.round = self.round.wrapping_add(1);
            self.output.replies = 0;
            self.wake_blocked();
        }
    }

    /// Wakes the streams in the order of the queue, which is the order in which their tasks then take the room.
    pub(super) fn wake_blocked(&mut self) {
        if self.send_window <= 0 {
            return;
        }
        for (_, id) in &self.blocked {
            if let Some(stream) = self.streams.get_mut(id)
                && stream.send_window > 0
            {
                stream.rounds_waited = stream.rounds_waited.wrapping_add(1);
                stream.wake();
            }
        }
    }

    pub(crate) fn accepts_requests(&self) -> bool {
        self.role == Role::Client && self.phase == Phase::Open && self.last_stream < MAX_U31
    }

    /// Opens a client's stream and queues its request head. `None` if the connection takes no more streams now.
    pub(crate) fn send_request<'f>(
        &mut self,
        line: &RequestLine<'_>,
        fields: impl Iterator<Item = Field<'f>>,
        ends_stream: bool,
    ) -> Option<StreamId> {
        if !self.accepts_requests() || self.open_streams >= self.peer.max_streams {
            return None;
        }

        let id = (self.last_stream + 1) | 1; // the next odd number
        let receive_state = ReceiveState::Head { interim: 0, method: Method::from_bytes(line.method) };
        let mut stream = StreamState::new(receive_state, self.peer.stream_window, self.last_received);
        stream.has_sent_end = ends_stream;
        self.streams.insert(id, stream);
        self.last_stream = id;
        self.open_streams += 1;
        self.output.headers(id, ends_stream, |out| {
            self.encoder.start(out);
            self.encoder.request_line(out, line);
            fields.for_each(|field| self.encoder.field(out, field));
        });
        Some(id)
    }

    /// Sends a response head if there is a status, and else trailers.
    pub(crate) fn send_headers<'f>(
        &mut self,
        id: StreamId,
        status: Option<u16>,
        fields: impl Iterator<Item = Field<'f>>,
        ends_stream: bool,
    ) -> Result<(), StreamError> {
        let stream = self.streams.get_mut(&id).ok_or(StreamError::Closed)?;
        stream.check_sendable()?;

        stream.has_sent_end = ends_stream;
        stream.close_if_complete(&mut self.open_streams);
        if let Some(status) = status {
            // A client that sees such a status may give up its upload, which `may_end_early` then tolerates.
            stream.is_rejected = status >= 300;
            self.resets.note_response(status);
        }

        self.output.headers(id, ends_stream, |out| {
            self.encoder.start(out);
            if let Some(status) = status {
                Encoder::status(out, status);
            }
            fields.for_each(|field| self.encoder.field(out, field));
        });
        Ok(())
    }

    /// How many bytes the stream should send now. If none, the stream waits in the queue of blocked streams.
    pub(crate) fn poll_capacity(
        &mut self,
        id: StreamId,
        cx: &Context<'_>,
    ) -> Poll<Result<usize, StreamError>> {
        let stream = self.streams.get_mut(&id).ok_or(StreamError::Closed)?;
        stream.check_sendable()?;

        // Even a full buffer takes one frame from a stream in each round, if the stream may overtake those that wait.
        let free_bytes = self.config.send_buffer.saturating_sub(self.output.pending().len());
        let has_sent_in_round = stream.last_round == Some(self.round);
        let first_waiting = || self.blocked.front().map(|(precedence, _)| *precedence);
        let has_turn = free_bytes > 0 || (!has_sent_in_round && stream.may_overtake(id, first_waiting()));
        let room = if has_turn { free_bytes.max(MAX_PAYLOAD) } else { 0 };

        let window = usize::try_from(stream.send_window.min(self.send_window)).unwrap_or(0);
        let capacity = room.min(window);
        if capacity == 0 {
            if !stream.is_blocked {
                stream.is_blocked = true;
                let precedence = stream.precedence(id);
                let place = self.blocked.partition_point(|(other, _)| *other >= precedence);
                self.blocked.insert(place, (precedence, id));
            }
            return stream.wait(cx);
        }

        if stream.is_blocked {
            stream.is_blocked = false;
            self.blocked.retain(|(_, blocked)| *blocked != id);
        }
        Poll::Ready(Ok(capacity))
    }

    /// Queues as much of `data` as the send windows allow, and returns how many bytes that is.
    pub(crate) fn send_data(&mut self, id: StreamId, data: &[u8]) -> Result<usize, StreamError> {
        let stream = self.streams.get_mut(&id).ok_or(StreamError::Closed)?;
        stream.check_sendable()?;
        let window = usize::try_from(stream.send_window.min(self.send_window)).unwrap_or(0);
        let data = data.get(..window).unwrap_or(data);

        stream.send_window -= data.len() as i64;
        stream.sent_bytes = stream.sent_bytes.saturating_add(u32::try_from(data.len()).unwrap_or(u32::MAX));
        stream.last_round = Some(self.round);
        self.send_window -= data.len() as i64;
        self.output.data(id, data);
        Ok(data.len())
    }

    pub(crate) fn send_end(&mut self, id: StreamId) -> Result<(), StreamError> {
        let stream = self.streams.get_mut(&id).ok_or(StreamError::Closed)?;
        stream.check_sendable()?;
        stream.has_sent_end = true;
        stream.close_if_complete(&mut self.open_streams);
        self.output.end_stream(id);
        Ok(())
    }
}
