//! The frames that carry no part of a message (RFC 9113 §6.3 to §6.9).

use super::{Phase, SHUTDOWN_PING, State, USER_PING};
use crate::config::Role;
use crate::error::{ConnectionError, ErrorCode, StreamError};
use crate::frame::{FrameHeader, MAX_PAYLOAD, MAX_U31, flag, kind, read_u31, setting};
use crate::priority::ResponsePriority;

/// The payload of a frame that has a fixed size.
fn fixed<const N: usize>(payload: &[u8]) -> Result<[u8; N], ConnectionError> {
    payload.try_into().map_err(|_| ConnectionError::FRAME_SIZE)
}

impl State {
    /// Counts a frame that must be on stream 0.
    fn on_connection_frame(&mut self, header: FrameHeader) -> Result<(), ConnectionError> {
        if header.stream == 0 { self.count_control_frame() } else { Err(ConnectionError::PROTOCOL) }
    }

    fn acknowledge(&mut self, kind: u8, payload: &[u8]) {
        self.output.replies += 1;
        self.output.frame(kind, flag::ACK, 0, payload);
    }

    pub(super) fn on_settings(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        self.on_connection_frame(header)?;
        if header.has(flag::ACK) {
            self.are_settings_acknowledged = true;
            return fixed::<0>(payload).map(drop);
        }
        let (settings, []) = payload.as_chunks::<6>() else { return Err(ConnectionError::FRAME_SIZE) };
        if !std::mem::replace(&mut self.peer.has_arrived, true) {
            self.peer.max_streams = usize::MAX;
        }
        let mut window = self.peer.stream_window;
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
                setting::INITIAL_WINDOW_SIZE => window = value,
                setting::HEADER_TABLE_SIZE => self.encoder.set_max_size(value as usize),
                setting::MAX_CONCURRENT_STREAMS => self.peer.max_streams = value as usize,
                setting::ENABLE_CONNECT_PROTOCOL => self.peer.allows_extended_connect = value == 1,
                _ => {}
            }
        }
        self.resize_send_windows(window)?;
        self.acknowledge(kind::SETTINGS, &[]);
        Ok(())
    }

    /// §6.9.2: the windows of open streams change by as much as the initial one, and may become negative.
    fn resize_send_windows(&mut self, size: u32) -> Result<(), ConnectionError> {
        let growth = i64::from(size) - i64::from(std::mem::replace(&mut self.peer.stream_window, size));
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
        let (id, increment) = (header.stream, read_u31(fixed(payload)?));
        let grow = |window: &mut i64| {
            *window += i64::from(increment);
            match increment {
                0 => Err(ErrorCode::PROTOCOL_ERROR),
                _ if *window > MAX_U31.into() => Err(ErrorCode::FLOW_CONTROL_ERROR),
                _ => Ok(()),
            }
        };
        if id == 0 {
            self.last_credit = self.last_received;
            return grow(&mut self.send_window).map_err(ConnectionError::Protocol);
        }
        self.check_started(id)?;
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| stream.is_open) else { return Ok(()) };
        if stream.is_blocked {
            stream.wake();
        }
        grow(&mut stream.send_window).or_else(|code| self.stream_error(id, code))
    }

    pub(super) fn on_reset(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        let code = ErrorCode(u32::from_be_bytes(fixed(payload)?));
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

    pub(super) fn on_priority(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        if header.stream == 0 {
            return Err(ConnectionError::PROTOCOL);
        }
        let [dependency @ .., _weight] = fixed::<5>(payload)?;
        if read_u31(dependency) == header.stream {
            Err(ConnectionError::PROTOCOL)
        } else {
            self.count_control_frame()
        }
    }

    /// RFC 9218 §7.1. A frame that names no open stream of a server has no effect.
    pub(super) fn on_priority_update(&mut self, payload: &[u8]) -> Result<(), ConnectionError> {
        if self.role == Role::Server
            && let Some((id, value)) = payload.split_first_chunk()
            && let Some(stream) = self.streams.get_mut(&read_u31(*id))
        {
            stream.priority = Some(ResponsePriority::parse(value));
            // It takes its new place in the queue when it asks for capacity again.
            if std::mem::take(&mut stream.is_blocked) {
                self.blocked.retain(|(_, blocked)| *blocked != read_u31(*id));
                stream.wake();
            }
        }
        self.count_control_frame()
    }

    pub(super) fn on_ping(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        self.on_connection_frame(header)?;
        match fixed(payload)? {
            _ if !header.has(flag::ACK) => self.acknowledge(kind::PING, payload),
            USER_PING => self.is_ping_outstanding = false,
            SHUTDOWN_PING if self.phase == Phase::ShutdownAnnounced => self.drain(),
            _ => {}
        }
        Ok(())
    }

    /// The streams that the peer still processes continue, until it closes the transport.
    pub(super) fn on_goaway(&mut self, header: FrameHeader, payload: &[u8]) -> Result<(), ConnectionError> {
        self.on_connection_frame(header)?;
        let [a, b, c, d, ..] = *payload.first_chunk::<8>().ok_or(ConnectionError::FRAME_SIZE)?;
        if self.role == Role::Server {
            self.drain();
            return Ok(());
        }
        self.phase = Phase::Draining;
        let last_stream = *self.peer.goaway_stream.insert(read_u31([a, b, c, d]));
        for (_, stream) in self.streams.iter_mut().filter(|(id, _)| **id > last_stream) {
            stream.fail(StreamError::Unprocessed, &mut self.open_streams);
        }
        Ok(())
    }
}
