//! Dispatches the frames that arrive, and handles DATA (RFC 9113 §6.1).

use std::task::{Context, Poll, ready};
use std::time::Instant;

use super::stream::ReceiveState;
use super::{Phase, State};
use crate::config::Role;
use crate::error::{ConnectionError, ErrorCode, StreamError};
use crate::frame::{FrameHeader, Payload, StreamId, flag, kind};
use crate::stream::Body;
use crate::window::DEFAULT_WINDOW;

impl State {
    /// Handles all frames in `input`. An error fails the connection.
    pub(crate) fn receive(&mut self, input: &[u8], now: Instant) {
        if self.phase == Phase::Closed {
            return;
        }

        self.last_received = now;
        let had_no_credit = self.send_window <= 0;
        if let Err(error) = self.receive_frames(input) {
            self.fail(error);
            return;
        }

        let is_in_head =
            self.unfinished_block.is_some() || self.reader.incomplete_kind() == Some(kind::HEADERS);
        if !is_in_head {
            self.head_since = None;
        } else if self.head_since.is_none() {
            self.head_since = Some(now);
        }

        // Blocked streams are woken once here, and not for each WINDOW_UPDATE. Otherwise a flood of those frames would
        // cost their number times the number of streams.
        if had_no_credit && self.send_window > 0 {
            self.wake_blocked();
        }
    }

    fn receive_frames(&mut self, mut input: &[u8]) -> Result<(), ConnectionError> {
        while let Some((header, payload)) = self.reader.next(&mut input)? {
            if self.unfinished_block.is_some() {
                self.on_continuation(header, &payload)?;
                continue;
            }

            match header.kind {
                kind::SETTINGS => self.on_settings(header, &payload)?,
                // The first frame must be SETTINGS (§3.4).
                _ if !self.peer.has_arrived => return Err(ConnectionError::PROTOCOL),
                kind::DATA => self.on_data(header, payload)?,
                kind::HEADERS => self.on_headers(header, &payload)?,
                kind::PRIORITY => self.on_priority(header, &payload)?,
                kind::PRIORITY_UPDATE => self.on_priority_update(&payload)?,
                kind::RST_STREAM => self.on_reset(header, &payload)?,
                kind::PING => self.on_ping(header, &payload)?,
                kind::GOAWAY => self.on_goaway(header, &payload)?,
                kind::WINDOW_UPDATE => self.on_window_update(header, &payload)?,
                kind::PUSH_PROMISE | kind::CONTINUATION => return Err(ConnectionError::PROTOCOL),
                _ => self.count_control_frame()?, // unknown types are ignored (§4.1)
            }
        }
        self.check_unsent_replies()
    }

    /// Rejects stream 0 and idle streams. Without server push, those with an even identifier are always idle.
    pub(super) fn check_started(&self, id: StreamId) -> Result<(), ConnectionError> {
        if id.is_multiple_of(2) || id > self.last_stream { Err(ConnectionError::PROTOCOL) } else { Ok(()) }
    }

    /// Whether DATA and HEADERS on this closed stream are dropped without an error. A client always drops them. A server does
    /// so up to the highest stream that it has reset, because the peer may have sent them before it learned of the reset.
    pub(super) fn ignores_closed(&self, id: StreamId) -> bool {
        self.role == Role::Client || id <= self.last_reset
    }

    /// Resets a stream for the peer's violation of the protocol (§5.4.2).
    #[cold]
    pub(super) fn stream_error(&mut self, id: StreamId, code: ErrorCode) -> Result<(), ConnectionError> {
        if self.config.closes_on_malformed_message {
            return Err(ConnectionError::Protocol(code));
        }

        if let Some(stream) = self.streams.get_mut(&id)
            && stream.is_open
        {
            stream.fail(StreamError::Malformed, &mut self.open_streams);
            let unread = stream.discard();
            self.consume(unread);
        }

        self.send_reset(id, code);
        self.count_violation(self.last_received)
    }

    /// Checks a DATA frame against the windows and the declared length, and queues its data for the stream's reader.
    ///
    /// Flow control counts the whole payload (`header.len`), and Content-Length only the data without padding.
    fn on_data(&mut self, header: FrameHeader, payload: Payload<'_>) -> Result<(), ConnectionError> {
        let id = header.stream;
        let ends_stream = header.has(flag::END_STREAM);
        self.check_started(id)?;
        let data_len = header.unpadded(&payload)?.len();
        if !self.window.receive(header.len, self.window_size) {
            return Err(ConnectionError::FLOW_CONTROL);
        }
        if data_len == 0 && !ends_stream {
            self.count_control_frame()?; // a flood of empty frames: CVE-2019-9518
        }

        // Until the peer has seen our SETTINGS, it may rightly use the default window, even if ours is smaller.
        let window_size = if self.are_settings_acknowledged {
            self.stream_window_size
        } else {
            self.stream_window_size.max(DEFAULT_WINDOW)
        };
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_open) else {
            self.consume(header.len);
            if self.ignores_closed(id) {
                return Ok(());
            }
            return self.stream_error(id, ErrorCode::STREAM_CLOSED);
        };

        let has_credit = stream.window.receive(header.len, window_size);
        match stream.receive_state.after_data(data_len, ends_stream) {
            Ok(receive_state) if has_credit => stream.receive_state = receive_state,
            // The body is shorter than declared, which is tolerated while we are sending an error response.
            Err(_) if has_credit && stream.may_end_early(data_len) => {
                stream.receive_state = ReceiveState::Ended;
                stream.is_truncated = true;
            }
            result => {
                // If the data itself was acceptable, the fault is that it exceeded the stream's window.
                let code = result.err().unwrap_or(ErrorCode::FLOW_CONTROL_ERROR);
                self.consume(header.len);
                return self.stream_error(id, code);
            }
        }

        if header.has(flag::PADDED) {
            stream.push_data(Payload::Borrowed(header.unpadded(&payload)?));
        } else {
            stream.push_data(payload);
        }
        stream.close_if_complete(&mut self.open_streams);
        stream.wake();

        // Nobody reads the padding, so it is consumed now. This runs even without padding: we hold back small amounts
        // of credit, and this frame may have left the peer so little window that the credit is now worth sending.
        let padding_len = header.len - data_len;
        stream.window.consume(padding_len);
        if !ends_stream && let Some(credit) = stream.window.take_due_credit(self.stream_window_size) {
            self.output.window_update(id, credit);
        }
        self.consume(padding_len);
        Ok(())
    }

    /// Returns bytes that were read or dropped to the connection's receive window, and sends any credit that is due.
    pub(super) fn consume(&mut self, bytes: usize) {
        if self.window.extension() > 0 {
            // The window is extended beyond its size, and consuming data shrinks that extension. The connection's task
            // is woken to decide whether to renew it.
            self.output.wake();
        }

        self.window.consume(bytes);
        if self.phase != Phase::Closed
            && let Some(credit) = self.window.take_due_credit(self.window_size)
        {
            self.output.window_update(0, credit);
        }
    }

    /// Takes up to `max` bytes of a stream's body, or its end, and gives the peer credit for what is taken.
    pub(crate) fn poll_body(
        &mut self,
        id: StreamId,
        cx: &Context<'_>,
        max: usize,
    ) -> Poll<Result<Body, StreamError>> {
        let stream = self.streams.get_mut(&id).ok_or(StreamError::Closed)?;
        let body = ready!(stream.poll_body(cx, max))?;

        if let Body::Data(data) = &body {
            stream.window.consume(data.len());
            if stream.is_open
                && stream.is_receiving()
                && let Some(credit) = stream.window.take_due_credit(self.stream_window_size)
            {
                self.output.window_update(id, credit);
            }
            self.consume(data.len());
        }
        Poll::Ready(Ok(body))
    }
}

impl ReceiveState {
    /// What may follow `len` bytes of a body, which must match its Content-Length (§8.1.1).
    pub(super) fn after_data(self, len: usize, ends_stream: bool) -> Result<ReceiveState, ErrorCode> {
        let left = match self {
            ReceiveState::Ended => return Err(ErrorCode::STREAM_CLOSED),
            ReceiveState::Head { .. } => return Err(ErrorCode::PROTOCOL_ERROR),
            ReceiveState::Body(None) => None,
            ReceiveState::Body(Some(left)) => {
                Some(left.checked_sub(len as u64).ok_or(ErrorCode::PROTOCOL_ERROR)?)
            }
        };

        if !ends_stream {
            return Ok(ReceiveState::Body(left));
        }
        match left {
            None | Some(0) => Ok(ReceiveState::Ended),
            Some(_) => Err(ErrorCode::PROTOCOL_ERROR),
        }
    }
}
