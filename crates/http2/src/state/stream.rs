//! The state of one stream (RFC 9113 §5.1), and what it has received.

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use bytes::BytesMut;
use portcullis_http1::Method;

use crate::error::StreamError;
use crate::frame::{MAX_PAYLOAD, Payload};
use crate::header_block::HeaderBlock;
use crate::output::register;
use crate::priority::ResponsePriority;
use crate::stream::Body;
use crate::window::ReceiveWindow;

/// What the peer may send next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReceiveState {
    /// A response head.
    Head {
        /// The 1xx responses so far.
        interim: usize,
        /// The method of the request.
        method: Method,
    },
    /// Data, trailers or the end. Holds the number of bytes still to come, if the message has declared its length.
    Body(Option<u64>),
    /// Nothing: the peer has ended its message.
    Ended,
}

/// Something that the stream has received and its reader has not taken yet.
enum Event {
    Headers(HeaderBlock),
    Data(BytesMut),
}

pub(crate) struct StreamState {
    /// When a server received its request.
    pub(super) opened: Instant,
    pub(super) receive_state: ReceiveState,
    /// Whether the head of the peer's message had END_STREAM.
    pub(crate) has_ended_with_head: bool,
    events: VecDeque<Event>,
    /// The bytes of data in `events`.
    buffered: usize,
    pub(super) window: ReceiveWindow,
    /// The bytes of data that the peer's flow control allows this stream to send.
    pub(super) send_window: i64,
    pub(super) has_sent_end: bool,
    /// Whether the stream is in the connection's queue of streams that wait to send.
    pub(super) is_blocked: bool,
    /// The connection's round in which the stream last sent data.
    pub(super) last_round: Option<u32>,
    /// How often the stream was woken in that queue while its own window allowed it to send.
    pub(crate) rounds_waited: u32,
    pub(super) priority: Option<ResponsePriority>,
    /// The bytes of data that the stream has sent, saturating at `u32::MAX`.
    pub(super) sent_bytes: u32,
    /// Whether this end is a server, and has responded with a status of 300 or above.
    pub(super) is_rejected: bool,
    /// After such a response, the client has ended its body short of its declared length (see `may_end_early`). The
    /// stream's reader is not told of that end, so that it cannot take the body for complete.
    pub(super) is_truncated: bool,
    /// Whether the stream counts among the connection's open streams. It does until both directions end, or it fails.
    pub(super) is_open: bool,
    pub(crate) error: Option<StreamError>,
    waker: Option<Waker>,
}

impl StreamState {
    pub(super) fn new(receive_state: ReceiveState, send_window: u32, opened: Instant) -> StreamState {
        StreamState {
            opened,
            receive_state,
            has_ended_with_head: receive_state == ReceiveState::Ended,
            events: VecDeque::new(),
            buffered: 0,
            window: ReceiveWindow::default(),
            send_window: send_window.into(),
            has_sent_end: false,
            is_blocked: false,
            last_round: None,
            rounds_waited: 0,
            priority: None,
            sent_bytes: 0,
            is_rejected: false,
            is_truncated: false,
            is_open: true,
            error: None,
            waker: None,
        }
    }

    pub(crate) fn buffered(&self) -> usize {
        self.buffered
    }

    pub(crate) fn is_receiving(&self) -> bool {
        self.receive_state != ReceiveState::Ended
    }

    /// Whether we tolerate a client that ends its body after `len` more bytes, although it has declared a longer one.
    ///
    /// That is so while we are sending an error response. curl 7.88 gives up an upload that way once it sees the error.
    /// If we reset the stream for the wrong length, curl would lose the rest of the response.
    pub(super) fn may_end_early(&self, len: usize) -> bool {
        let ends_stream = false; // so that only more data than was declared is an error, and less is not
        self.is_rejected && !self.has_sent_end && self.receive_state.after_data(len, ends_stream).is_ok()
    }

    /// Whether the peer's whole message has arrived.
    fn is_complete(&self) -> bool {
        !self.is_receiving() && !self.is_truncated
    }

    /// Whether the peer's message has ended, and all of it was read.
    pub(crate) fn is_at_end(&self) -> bool {
        self.is_complete() && self.events.is_empty()
    }

    /// Whether only trailers or the end are left to read.
    pub(crate) fn is_at_end_of_data(&self) -> bool {
        self.is_complete() && self.buffered == 0
    }

    pub(super) fn wake(&self) {
        if let Some(waker) = &self.waker {
            waker.wake_by_ref();
        }
    }

    /// Registers the stream's task, and returns `Pending`.
    pub(super) fn wait<T>(&mut self, cx: &Context<'_>) -> Poll<T> {
        register(&mut self.waker, cx.waker());
        Poll::Pending
    }

    /// Closes the stream if both directions have ended. `open_streams` is the connection's count.
    pub(super) fn close_if_complete(&mut self, open_streams: &mut usize) {
        if self.has_sent_end && !self.is_receiving() && self.is_open {
            self.is_open = false;
            *open_streams -= 1;
        }
    }

    /// Closes the stream with an error, if it is open. What it has received can still be read.
    pub(super) fn fail(&mut self, error: StreamError, open_streams: &mut usize) {
        if self.is_open {
            self.is_open = false;
            *open_streams -= 1;
            self.error = Some(error);
            self.wake();
        }
    }

    /// Drops what is unread, so that the message does not look complete. Returns the bytes of its data.
    pub(super) fn discard(&mut self) -> usize {
        self.receive_state = ReceiveState::Body(None);
        self.events = VecDeque::new();
        std::mem::take(&mut self.buffered)
    }

    pub(super) fn push_headers(&mut self, block: HeaderBlock) {
        self.events.push_back(Event::Headers(block));
    }

    /// Queues data for the reader. Small frames are joined, so that the memory of a stream is proportional to its window.
    pub(super) fn push_data(&mut self, data: Payload<'_>) {
        if data.is_empty() {
            return;
        }
        self.buffered += data.len();

        if let Some(Event::Data(last)) = self.events.back_mut()
            && last.len() + data.len() <= MAX_PAYLOAD
        {
            last.extend_from_slice(&data);
            return;
        }

        let owned = match data {
            Payload::Borrowed(data) => data.into(),
            Payload::Owned(data) => data,
        };
        self.events.push_back(Event::Data(owned));
    }

    /// Ready when the stream has failed.
    pub(crate) fn poll_error(&mut self, cx: &Context<'_>) -> Poll<StreamError> {
        match self.error {
            Some(error) => Poll::Ready(error),
            None => self.wait(cx),
        }
    }

    /// Takes the next response head, or else waits for one or for the stream's error.
    pub(crate) fn poll_head(&mut self, cx: &Context<'_>) -> Poll<Result<HeaderBlock, StreamError>> {
        match self.events.pop_front_if(|event| matches!(event, Event::Headers(_))) {
            Some(Event::Headers(head)) => Poll::Ready(Ok(head)),
            _ => self.poll_error(cx).map(Err),
        }
    }

    /// Takes up to `max` bytes of the body, or its end. The stream's error is returned only once nothing is left to read.
    pub(super) fn poll_body(&mut self, cx: &Context<'_>, max: usize) -> Poll<Result<Body, StreamError>> {
        if let Some(Event::Data(data)) = self.events.front_mut()
            && data.len() > max
        {
            self.buffered -= max;
            return Poll::Ready(Ok(Body::Data(data.split_to(max).freeze())));
        }

        let body = match self.events.pop_front() {
            Some(Event::Data(data)) => {
                self.buffered -= data.len();
                Body::Data(data.freeze())
            }
            Some(Event::Headers(trailers)) => Body::End(Some(trailers)),
            None if self.is_complete() => Body::End(None),
            None => return self.poll_error(cx).map(Err),
        };
        Poll::Ready(Ok(body))
    }
}
