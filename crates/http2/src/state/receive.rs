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
    pub(crate) fn receive(&mut self, input: &[u8], now: Instant) {
        if self.phase == Phase::Closed {
            return;
        }
        self.last_received = now;
        let send_window = self.send_window;
        if let Err(error) = self.receive_frames(input) {
            return self.fail(error);
        }
        let is_in_head =
            self.unfinished_block.is_some() || self.reader.incomplete_kind() == Some(kind::HEADERS);
        self.head_since = is_in_head.then(|| self.head_since.unwrap_or(now));
        // Once for all frames, so that a flood of WINDOW_UPDATE frames does not multiply with the streams.
        if send_window <= 0 && self.send_window > 0 {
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
                _ if !self.peer.has_arrived => return Err(ConnectionError::PROTOCOL), // §3.4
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

    /// Whether DATA and HEADERS on this closed stream are dropped without an error.
    pub(super) fn ignores_closed(&self, id: StreamId) -> bool {
        self.role == Role::Client || id <= self.last_reset
    }

    /// Resets a stream for the peer's violation of the protocol (§5.4.2).
    #[cold]
    pub(super) fn stream_error(&mut self, id: StreamId, code: ErrorCode) -> Result<(), ConnectionError> {
        if self.config.closes_on_malformed_message {
            return Err(ConnectionError::Protocol(code));
        }
        if let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_open) {
            stream.fail(StreamError::Malformed, &mut self.open_streams);
            let unread = stream.discard();
            self.consume(unread);
        }
        self.send_reset(id, code);
        self.count_violation(self.last_received)
    }

    fn on_data(&mut self, header: FrameHeader, payload: Payload<'_>) -> Result<(), ConnectionError> {
        let (id, ends_stream) = (header.stream, header.has(flag::END_STREAM));
        self.check_started(id)?;
        let len = header.unpadded(&payload)?.len();
        if !self.window.receive(header.len, self.window_size) {
            return Err(ConnectionError::FLOW_CONTROL);
        }
        if len == 0 && !ends_stream {
            self.count_control_frame()?; // CVE-2019-9518
        }
        let window_size = match self.are_settings_acknowledged {
            true => self.stream_window_size,
            false => self.stream_window_size.max(DEFAULT_WINDOW),
        };
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_open) else {
            self.consume(header.len);
            return if self.ignores_closed(id) {
                Ok(())
            } else {
                self.stream_error(id, ErrorCode::STREAM_CLOSED)
            };
        };
        let has_credit = stream.window.receive(header.len, window_size);
        match stream.receive_state.after_data(len, ends_stream) {
            Ok(receive_state) if has_credit => stream.receive_state = receive_state,
            Err(_) if has_credit && stream.may_end_early(len) => {
                stream.receive_state = ReceiveState::Ended;
                stream.is_truncated = true;
            }
            checked => {
                self.consume(header.len);
                return self.stream_error(id, checked.err().unwrap_or(ErrorCode::FLOW_CONTROL_ERROR));
            }
        }
        match header.has(flag::PADDED) {
            true => stream.push_data(Payload::Borrowed(header.unpadded(&payload)?)),
            false => stream.push_data(payload),
        }
        stream.close_if_complete(&mut self.open_streams);
        stream.wake();
        // Also without padding: the credit that is withheld becomes due as the windows fill.
        stream.window.consume(header.len - len);
        if !ends_stream && let Some(credit) = stream.window.take_due_credit(self.stream_window_size) {
            self.output.window_update(id, credit);
        }
        self.consume(header.len - len);
        Ok(())
    }

    /// Returns bytes to the connection's window.
    pub(super) fn consume(&mut self, bytes: usize) {
        if self.window.extension() > 0 {
            self.output.wake(); // this pays some of it back, and the driving task decides whether to renew it
        }
        self.window.consume(bytes);
        if self.phase != Phase::Closed
            && let Some(credit) = self.window.take_due_credit(self.window_size)
        {
            self.output.window_update(0, credit);
        }
    }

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
        match (ends_stream, left) {
            (false, _) => Ok(ReceiveState::Body(left)),
            (true, None | Some(0)) => Ok(ReceiveState::Ended),
            (true, Some(_)) => Err(ErrorCode::PROTOCOL_ERROR),
        }
    }
}
