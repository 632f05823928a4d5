//! `Connection`, the public handle of an HTTP/2 connection. The work is done in the `state` module.

use std::cell::RefCell;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Instant;

use crate::Field;
use crate::config::{Config, Role};
use crate::error::{ConnectionError, ExceededLimit, StreamError};
use crate::header_block::{HeaderBlock, RequestLine};
use crate::state::{Phase, State};
use crate::stream::Stream;

/// One end of an HTTP/2 connection. Clones refer to the same one.
///
/// One task drives it. In each poll that task calls [`resume`](Self::resume), passes on what it has read with
/// [`receive`](Self::receive), writes with [`poll_write`](Self::poll_write), and calls [`suspend`](Self::suspend).
#[derive(Clone)]
pub struct Connection(Rc<RefCell<State>>);

/// A request that a server has received.
pub struct IncomingRequest {
    /// The request's stream.
    pub stream: Stream,
    /// The request's pseudo-headers and fields.
    pub head: HeaderBlock,
    /// Whether the request has no body. See [`Stream::has_ended_with_head`].
    pub is_ended: bool,
}

impl Connection {
    /// A connection whose preface is ready to be written.
    #[must_use]
    pub fn new(role: Role, config: &Config, now: Instant) -> Connection {
        Connection(Rc::new(RefCell::new(State::new(role, config, now))))
    }

    /// Notes that the driving task is running, so that output which is queued during this poll does not wake it again.
    pub fn resume(&self) {
        self.0.borrow_mut().output.stay_awake();
    }

    /// Registers the driving task, to be woken when there is more to write, or when the last stream is dropped.
    pub fn suspend(&self, cx: &Context<'_>) {
        self.0.borrow_mut().output.sleep(cx.waker());
    }

    /// Whether the driving task should read more input. False after an error. Also false while a client does not read its
    /// responses, because more input would only add to the unread output.
    #[must_use]
    pub fn wants_input(&self) -> bool {
        self.0.borrow().wants_input()
    }

    /// Handles all of the input, which may be split anywhere. If the peer is at fault, a GOAWAY is queued, and
    /// [`error`](Self::error) says why.
    pub fn receive(&self, input: &[u8], now: Instant) {
        self.0.borrow_mut().receive(input, now);
    }

    /// Passes the output to `write` until none is left. `write` returns how many bytes it took, at least one, and must
    /// not use this connection.
    ///
    /// # Errors
    /// The errors of `write`.
    pub fn poll_write<E>(
        &self,
        mut write: impl FnMut(&[u8]) -> Poll<Result<usize, E>>,
    ) -> Poll<Result<(), E>> {
        let mut state = self.0.borrow_mut();
        while let pending @ [_, ..] = state.output.pending() {
            let Poll::Ready(written) = write(pending) else {
                state.output.is_blocked = true;
                return Poll::Pending;
            };
            state.advance_output(written?);
        }
        Poll::Ready(Ok(()))
    }

    /// A counter that changes whenever a full transport takes output again, which shows that the peer is reading.
    #[must_use]
    pub fn resumed_writes(&self) -> u32 {
        self.0.borrow().output.resumed_writes
    }

    /// The next request that a server has received.
    #[must_use]
    pub fn accept(&self) -> Option<IncomingRequest> {
        let (id, head, is_ended) = self.0.borrow_mut().accept()?;
        Some(IncomingRequest { stream: Stream::new(Rc::clone(&self.0), id), head, is_ended })
    }

    /// Opens a client's stream by sending a request head. Returns `None` and sends nothing, unless the connection
    /// [accepts requests](Self::accepts_requests) and has fewer streams than [`max_streams`](Self::max_streams).
    pub fn send_request<'f>(
        &self,
        line: &RequestLine<'_>,
        fields: impl Iterator<Item = Field<'f>>,
        ends_stream: bool,
    ) -> Option<Stream> {
        let id = self.0.borrow_mut().send_request(line, fields, ends_stream)?;
        Some(Stream::new(Rc::clone(&self.0), id))
    }

    /// Whether a client's connection is neither closing nor out of stream identifiers.
    #[must_use]
    pub fn accepts_requests(&self) -> bool {
        self.0.borrow().accepts_requests()
    }

    /// Whether the server has sent a GOAWAY whose last stream identifier is above 0, which means that it has accepted
    /// some requests. A server sends such a GOAWAY when a connection has reached its maximum age or number of requests.
    #[must_use]
    pub fn has_goaway_after_requests(&self) -> bool {
        self.0.borrow().peer.goaway_stream.is_some_and(|last| last > 0)
    }

    /// Whether too much output is waiting because the peer does not read it. A client should then open no more streams.
    /// The head of a request stays in the output even if the request is cancelled, so the output would grow without bound.
    #[must_use]
    pub fn is_backlogged(&self) -> bool {
        self.0.borrow().is_backlogged()
    }

    /// The server's limit on concurrent streams. Until its SETTINGS arrive, this is `Config::max_streams`.
    #[must_use]
    pub fn max_streams(&self) -> usize {
        self.0.borrow().peer.max_streams
    }

    /// Whether the server has enabled extended CONNECT (RFC 8441 §3).
    #[must_use]
    pub fn allows_extended_connect(&self) -> bool {
        self.0.borrow().peer.allows_extended_connect
    }

    /// Whether the peer's first SETTINGS have arrived.
    #[must_use]
    pub fn has_settings(&self) -> bool {
        self.0.borrow().peer.has_arrived
    }

    /// Whether a server has received the string that starts a client's preface.
    #[must_use]
    pub fn has_preface(&self) -> bool {
        self.0.borrow().reader.has_preface()
    }

    /// Whether any [`Stream`] of this connection exists.
    #[must_use]
    pub fn has_streams(&self) -> bool {
        !self.0.borrow().streams.is_empty()
    }

    /// When input last arrived, or else when the connection was made.
    #[must_use]
    pub fn last_received(&self) -> Instant {
        self.0.borrow().last_received
    }

    /// When the header block that is still arriving started, or `None` between blocks. No other frame can arrive until
    /// the block ends, so the caller uses this to time out a peer that never ends it.
    #[must_use]
    pub fn head_since(&self) -> Option<Instant> {
        self.0.borrow().head_since
    }

    /// Sends a PING, unless one is outstanding.
    pub fn ping(&self) {
        self.0.borrow_mut().ping();
    }

    /// Whether a PING was sent and has not been acknowledged.
    #[must_use]
    pub fn is_ping_outstanding(&self) -> bool {
        self.0.borrow().is_ping_outstanding
    }

    /// Raises the receive windows of all streams and of the connection to these sizes, in bytes. Neither shrinks.
    pub fn grow_windows(&self, stream_window: usize, connection_window: usize) {
        self.0.borrow_mut().grow_windows(stream_window, connection_window);
    }

    /// The value to pass to `extend_window`, in bytes. Data that waits in streams which are not being read uses up the
    /// connection's receive window, and would stall the other streams unless the window is extended. The number includes
    /// the current extension, and is usually 0.
    #[inline]
    #[must_use]
    pub fn wanted_window_extension(&self) -> usize {
        self.0.borrow().wanted_window_extension()
    }

    /// Extends the connection's receive window to this many bytes beyond its size. The extension shrinks again with
    /// each byte that is read or dropped, which wakes the driving task.
    pub fn extend_window(&self, bytes: usize) {
        self.0.borrow_mut().extend_window(bytes);
    }

    /// Whether unread data leaves too little of the connection's receive window for another stream.
    #[must_use]
    pub fn is_window_full(&self) -> bool {
        self.0.borrow().is_window_full()
    }

    /// If the connection's send window is used up, when the peer last added to it. `None` while some of the window is
    /// left. The caller uses this to detect a connection on which no body can be sent.
    #[must_use]
    pub fn without_credit_since(&self) -> Option<Instant> {
        self.0.borrow().without_credit_since()
    }

    /// Counts a reset against [`Config::max_resets`]. The application calls this when it resets a stream for a fault of
    /// the peer that this codec did not detect itself.
    pub fn count_reset(&self, now: Instant) {
        let mut state = self.0.borrow_mut();
        if let Err(error) = state.count_violation(now) {
            state.fail(error);
        }
    }

    /// Begins a graceful shutdown. Open streams continue. So do requests that a client has sent before it learns of the
    /// shutdown.
    pub fn shut_down(&self) {
        self.0.borrow_mut().shut_down();
    }

    /// Sends a GOAWAY for the error, and fails all streams.
    pub fn fail(&self, error: ConnectionError) {
        self.0.borrow_mut().fail(error);
    }

    /// Fails all streams, because the transport is closed.
    pub fn close(&self) {
        self.0.borrow_mut().close(StreamError::Closed);
    }

    /// The error for which a GOAWAY was queued.
    ///
    /// An error does not always end the streams at once. If it is for too many resets or control frames, the open streams
    /// continue until the connection [has failed](Self::has_failed) or [is finished](Self::is_finished).
    #[must_use]
    pub fn error(&self) -> Option<ConnectionError> {
        self.0.borrow().error
    }

    /// The limit that caused the connection's error, if one did.
    #[must_use]
    pub fn exceeded_limit(&self) -> Option<ExceededLimit> {
        self.0.borrow().exceeded_limit
    }

    /// Whether an error has ended the connection and all its streams.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        let state = self.0.borrow();
        state.phase == Phase::Closed && state.error.is_some()
    }

    /// Whether the transport can be closed once the output is written.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        let state = self.0.borrow();
        state.phase == Phase::Closed || (state.phase == Phase::Draining && state.streams.is_empty())
    }
}
