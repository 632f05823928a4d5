//! `Stream`, the public handle of one HTTP/2 stream. The work is done in the `state` module.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;

use crate::Field;
use crate::error::{ErrorCode, StreamError};
use crate::frame::StreamId;
use crate::header_block::HeaderBlock;
use crate::state::{State, StreamState};

/// Both directions of a stream, for one task. Dropping it resets the stream, unless both have ended.
///
/// After an error, what had arrived before can still be read, unless the message is malformed. Everything else fails
/// with that error.
pub struct Stream {
    connection: Rc<RefCell<State>>,
    id: StreamId,
}

/// The next part of a body.
#[derive(Debug)]
pub enum Body {
    /// At most 16 KiB of the body.
    Data(Bytes),
    /// The end of the body, with the trailers if there are any. The body's length has matched its Content-Length.
    End(Option<HeaderBlock>),
}

impl Stream {
    pub(crate) fn new(connection: Rc<RefCell<State>>, id: StreamId) -> Stream {
        Stream { connection, id }
    }

    /// A client's next response head. Call it again after a 1xx, and [`poll_body`](Self::poll_body) after any other.
    pub fn poll_response(&mut self, cx: &Context<'_>) -> Poll<Result<HeaderBlock, StreamError>> {
        let mut connection = self.connection.borrow_mut();
        let stream = connection.streams.get_mut(&self.id).ok_or(StreamError::Closed)?;
        stream.poll_head(cx)
    }

    /// Takes up to `max` bytes of the body, or its end. The peer gets credit for what is taken, so a slow reader slows
    /// it down.
    pub fn poll_body(&mut self, cx: &Context<'_>, max: usize) -> Poll<Result<Body, StreamError>> {
        self.connection.borrow_mut().poll_body(self.id, cx, max)
    }

    /// The bytes of the body that have arrived and were not read.
    #[doc(hidden)]
    #[must_use]
    pub fn unread_bytes(&self) -> usize {
        self.connection.borrow().streams.get(&self.id).map_or(0, StreamState::buffered)
    }

    /// This stream's equal share of the memory that the connection's unwritten output takes, in bytes. `transport_bytes`
    /// is what the transport holds when it is full.
    #[doc(hidden)]
    #[must_use]
    pub fn output_bytes(&self, transport_bytes: usize) -> usize {
        let connection = self.connection.borrow();
        let mut bytes = connection.output.capacity();
        if connection.output.is_blocked {
            bytes += transport_bytes;
        }
        bytes.div_ceil(connection.streams.len().max(1))
    }

    /// A counter that changes whenever the peer reads while this stream waits for its turn behind others.
    #[doc(hidden)]
    #[must_use]
    pub fn rounds_waited(&self) -> u32 {
        self.connection.borrow().streams.get(&self.id).map_or(0, |stream| stream.rounds_waited)
    }

    /// Whether the peer has not ended its message.
    #[must_use]
    pub fn is_receiving(&self) -> bool {
        self.connection.borrow().streams.get(&self.id).is_some_and(StreamState::is_receiving)
    }

    /// Whether the peer's HEADERS frame itself had END_STREAM. That differs from a head followed by an empty body, and
    /// a proxy must preserve the difference. In gRPC, a response that ends with its head is read as trailers. And if a
    /// request ends with its head, grpc-go never sees the end of that request.
    #[must_use]
    pub fn has_ended_with_head(&self) -> bool {
        self.connection.borrow().streams.get(&self.id).is_some_and(|stream| stream.has_ended_with_head)
    }

    /// Whether the peer's message has ended, and neither data nor trailers are left to read.
    #[must_use]
    pub fn is_at_end(&self) -> bool {
        self.connection.borrow().streams.get(&self.id).is_some_and(StreamState::is_at_end)
    }

    /// Whether the peer's message has ended, and no data is left to read. Unlike with [`is_at_end`](Self::is_at_end),
    /// trailers may be left.
    #[must_use]
    pub fn is_at_end_of_data(&self) -> bool {
        self.connection.borrow().streams.get(&self.id).is_some_and(StreamState::is_at_end_of_data)
    }

    /// Why the stream has failed, if it has.
    #[must_use]
    pub fn error(&self) -> Option<StreamError> {
        self.connection.borrow().streams.get(&self.id)?.error
    }

    /// Ready when the stream has failed.
    pub fn poll_error(&mut self, cx: &Context<'_>) -> Poll<StreamError> {
        let mut connection = self.connection.borrow_mut();
        match connection.streams.get_mut(&self.id) {
            Some(stream) => stream.poll_error(cx),
            None => Poll::Ready(StreamError::Closed),
        }
    }

    /// Notes that the request is being sent to a backend: see [`ResetLimit`](crate::ResetLimit).
    #[inline]
    pub fn note_forwarded(&self) {
        self.connection.borrow_mut().resets.note_forwarded();
    }

    /// Sends a server's response head, with a status from 100 to 999.
    ///
    /// # Errors
    /// If the stream has failed, or this end has ended it.
    pub fn send_response<'f>(
        &mut self,
        status: u16,
        fields: impl Iterator<Item = Field<'f>>,
        ends_stream: bool,
    ) -> Result<(), StreamError> {
        self.connection.borrow_mut().send_headers(self.id, Some(status), fields, ends_stream)
    }

    /// How many bytes of the body should be sent now; at least 1. This capacity is not reserved, so other streams may
    /// use it up before this one sends.
    pub fn poll_capacity(&mut self, cx: &Context<'_>) -> Poll<Result<usize, StreamError>> {
        self.connection.borrow_mut().poll_capacity(self.id, cx)
    }

    /// Sends as much as flow control allows, and returns how many bytes that is. It is at least the capacity, if no
    /// other task has run since that was polled.
    ///
    /// # Errors
    /// If the stream has failed, or this end has ended it.
    pub fn send_data(&mut self, data: &[u8]) -> Result<usize, StreamError> {
        self.connection.borrow_mut().send_data(self.id, data)
    }

    /// Ends the body.
    ///
    /// # Errors
    /// If the stream has failed, or this end has ended it.
    pub fn send_end(&mut self) -> Result<(), StreamError> {
        self.connection.borrow_mut().send_end(self.id)
    }

    /// Ends the body with trailers.
    ///
    /// # Errors
    /// If the stream has failed, or this end has ended it.
    pub fn send_trailers<'f>(&mut self, fields: impl Iterator<Item = Field<'f>>) -> Result<(), StreamError> {
        self.connection.borrow_mut().send_headers(self.id, None, fields, true)
    }

    /// Sends RST_STREAM, unless the stream is closed.
    pub fn reset(&mut self, code: ErrorCode) {
        self.connection.borrow_mut().reset(self.id, code, StreamError::Closed);
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.connection.borrow_mut().remove_stream(self.id);
    }
}
