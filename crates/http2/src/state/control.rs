//! The frames that carry no part of a message (RFC 9113 §6.3 to §6.9).

use super::{Phase, SHUTDOWN_PING, State, USER_PING};
use crate::config::Role;
use crate::error::{ConnectionError, ErrorCode, StreamError};
use crate::frame::{FrameHeader, MAX_PAYLOAD, MAX_U31, SETTING_BYTES, flag, kind, read_u31, setting};
use crate::priority::ResponsePriority;

/// The payload of a frame that has a fixed size.
fn fixed_payload<const N: usize>(payload: &[u8]) -> Result<[u8; N], ConnectionError> {
    payload.try_into().map_err(|_| ConnectionError::FRAME_SIZE)
}

/// Adds a WINDOW_UPDATE's increment to a send window. An increment of 0, and a window above 2³¹ − 1, are errors (§6.9).
fn grow_send_window(window: &mut i64, increment: u32) -> Result<(), ErrorCode> {
    *window += i64::from(increment);

    if increment == 0 {
        return Err(ErrorCode::PROTOCOL_ERROR);
    }
    if *window > MAX_U31.into() {
        return Err(ErrorCode::FLOW_CONTROL_ERROR);
    }
    Ok(())
}

impl State {
    /// Checks that a frame which concerns the whole connection is on stream 0, and counts it as a control frame.
    fn check_connection_frame(&mut self, header: FrameHeader) -> Result<(), ConnectionError> {
        if header.stream == 0 { self.count_control_frame() } else { Err(ConnectionError::PROTOCOL) }
    }

    /// Queues the acknowledgement of a SETTINGS or PING frame.
    fn acknowledge(&mut self, kind: u8, payload: &[u8]) {
        self.output.replies += 1;
        self.output.frame(kind, flag::ACK, 0, payload);
    }

    pub(super) fn on_settings(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        self.check_connection_frame(header)?;
        if header.has(flag::ACK) {
            self.are_settings_acknowledged = true;
            let [] = fixed_payload(payload)?; // an acknowledgement is empty
            return Ok(());
        }

        let (settings, []) = payload.as_chunks::<SETTING_BYTES>() else {
            return Err(ConnectionError::FRAME_SIZE);
        };
        if !self.peer.has_arrived {
            self.peer.has_arrived = true;
            // The configured limit applied only until now. A peer that names no limit has none (§6.5.2).
            self.peer.max_streams = usize::MAX;
        }

        let mut initial_window = self.peer.stream_window;
        for [high, low, value @ ..] in settings {
            let value = u32::from_be_bytes(*value);
            match u16::from_be_bytes([*high, *low]) {
                setting::ENABLE_PUSH | setting::ENABLE_CONNECT_PROTOCOL if value > 1 => {
                    return Err(ConnectionError::PROTOCOL);
                }
                setting::MAX_FRAME_SIZE if !(MAX_PAYLOAD..1 << 24).contains(&(value as usize)) => {
                    return Err(ConnectionError::PROTOCOL);
                }
                setting::INITIAL_WINDOW_SIZE if value > MAX_U31 => return Err(ConnectionError::FLOW_CONTROL),
                setting::INITIAL_WINDOW_SIZE => initial_window = value,
                setting::HEADER_TABLE_SIZE => self.encoder.set_max_size(value as usize),
                setting::MAX_CONCURRENT_STREAMS => self.peer.max_streams = value as usize,
                setting::ENABLE_CONNECT_PROTOCOL => self.peer.allows_extended_connect = value == 1,
                _ => {}
            }
        }

        self.resize_send_windows(initial_window)?;
        self.acknowledge(kind::SETTINGS, &[]);
        Ok(())
    }

    /// Applies the peer's initial window size. The send windows of open streams change by as much as the initial one, and
    /// may become negative (§6.9.2).
    fn resize_send_windows(&mut self, size: u32) -> Result<(), ConnectionError> {
        let growth = i64::from(size) - i64::from(self.peer.stream_window);
        self.peer.stream_window = size;
        for stream in self.streams.values_mut().filter(|stream| stream.is_open) {
            stream.send_window += growth;
            if stream.send_window > MAX_U31.into() {
                return Err(ConnectionError::FLOW_CONTROL);
            }
            if growth > 0 && stream.is_blocked {
                stream.wake();
            }
        }
        Ok(())
    }

    pub(super) fn on_window_update(
        &mut self,
        header: FrameHeader,
        payload: &[u8],
    ) -> Result<(), ConnectionError> {
        let id = header.stream;
        let increment = read_u31(fixed_payload(payload)?);
        if id == 0 {
            self.last_credit = self.last_received;
            return grow_send_window(&mut self.send_window, increment).map_err(ConnectionError::Protocol);
        }

        self.check_started(id)?;
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_open) else { return Ok(()) };
        if stream.is_blocked {
            stream.wake();
        }
        match grow_send_window(&mut stream.send_window, increment) {
            Ok(()) => Ok(()),
            Err(code) => self.stream_error(id, code),
        }
    }

    /// Handles RST_STREAM. It counts towards the limit on resets only if this end had not finished sending.
    pub(super) fn on_reset(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        let code = ErrorCode(u32::from_be_bytes(fixed_payload(payload)?));
        self.check_started(header.stream)?;
        let Some(stream) = self.streams.get_mut(&header.stream) else { return Ok(()) };

        let was_unfinished = stream.is_open && !stream.has_sent_end;
        stream.fail(StreamError::Reset(code), &mut self.open_streams);
        if !was_unfinished {
            return Ok(());
        }

        self.resets.count_cancel(stream.opened, self.last_received);
        self.check_resets()
    }

    /// Validates a PRIORITY frame, which has no other effect: its scheme is deprecated (§5.3.2).
    pub(super) fn on_priority(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        if header.stream == 0 {
            return Err(ConnectionError::PROTOCOL);
        }
        let [dependency @ .., _weight] = fixed_payload::<5>(payload)?;
        if read_u31(dependency) == header.stream {
            return Err(ConnectionError::PROTOCOL);
        }
        self.count_control_frame()
    }

    /// Handles PRIORITY_UPDATE (RFC 9218 §7.1). A frame that names no open stream of a server has no effect.
    pub(super) fn on_priority_update(&mut self, payload: &[u8]) -> Result<(), ConnectionError> {
        if self.role == Role::Server
            && let Some((id, value)) = payload.split_first_chunk()
            && let Some(stream) = self.streams.get_mut(&read_u31(*id))
        {
            stream.priority = Some(ResponsePriority::parse(value));
            // A blocked stream leaves the queue, and takes its new place when it asks for capacity again.
            if std::mem::take(&mut stream.is_blocked) {
                self.blocked.retain(|(_, blocked)| *blocked != read_u31(*id));
                stream.wake();
            }
        }
        self.count_control_frame()
    }

    pub(super) fn on_ping(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        self.check_connection_frame(header)?;
        let opaque_data = fixed_payload(payload)?;
        if !header.has(flag::ACK) {
            self.acknowledge(kind::PING, payload);
            return Ok(());
        }

        match opaque_data {
            USER_PING => self.is_ping_outstanding = false,
            SHUTDOWN_PING if self.phase == Phase::ShutdownAnnounced => self.drain(),
            _ => {}
        }
        Ok(())
    }

    /// Handles GOAWAY. A server starts to drain. A client fails the streams that the server will not process, and the
    /// others continue until the server closes the transport.
    pub(super) fn on_goaway(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        self.check_connection_frame(header)?;

        // The payload starts with the last stream's identifier, and then four bytes of error code, which are ignored.
        let [last_stream @ .., _, _, _, _] =
            *payload.first_chunk::<8>().ok_or(ConnectionError::FRAME_SIZE)?;
        if self.role == Role::Server {
            self.drain();
            return Ok(());
        }

        self.phase = Phase::Draining;
        let last_stream = read_u31(last_stream);
        self.peer.goaway_stream = Some(last_stream);
        for (id, stream) in &mut self.streams {
            if *id > last_stream {
                stream.fail(StreamError::Unprocessed, &mut self.open_streams);
            }
        }
        Ok(())
    }
}
