//! Incremental parsing of an HTTP/3 request stream into its head, body data and trailers.
//!
//! Nothing is read from quinn until it is needed, so that QUIC's flow control slows down a client whose body we cannot
//! forward yet.

use std::future::Future as _;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use quinn::{ReadError, RecvStream};

use super::flood::FloodLimit;
use super::frame::{Code, Header, kind};
use crate::buffers::READ_BUFFER_BYTES;

/// A piece of data below this many bytes is copied, so that it does not keep a whole datagram in memory (see `gather`).
const SMALL_DATA_BYTES: usize = 1024;

/// A part of a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// A field section: the first is the head, a second the trailers.
    Fields(Vec<u8>),
    /// Some of the body.
    Data(Bytes),
}

/// Why a request stream failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReceiveError {
    /// The client reset the stream, or the connection has ended.
    Gone,
    /// A field section exceeds the limit.
    TooLarge,
    /// The client violated HTTP/3, so the connection must be closed.
    Protocol(Code),
}

/// Where within a frame the stream is. `left` counts the payload bytes that have not arrived.
enum State {
    /// Between two frames, or inside a frame's header.
    Between,
    /// Inside a HEADERS frame, whose payload is collected.
    Fields { left: usize, section: Vec<u8> },
    /// Inside a DATA frame.
    Data { left: u64 },
    /// Inside a frame of an unknown type, which is skipped.
    Unknown { left: u64 },
}

/// The position within the request (RFC 9114 §4.1).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    BeforeHead,
    Body,
    AfterTrailers,
    /// The stream has become a tunnel, which allows DATA frames and no trailers (RFC 9114 §4.4).
    Tunnel,
}

/// A sans-I/O parser for the frames of a request stream (RFC 9114 §4.1).
pub(super) struct Frames {
    header: Header,
    state: State,
    position: Position,
    /// The largest field section, in bytes.
    max_section_bytes: usize,
    /// The connection's limit on frames that carry nothing, such as empty or unknown ones.
    flood: Rc<FloodLimit>,
}

impl Frames {
    pub(super) fn new(max_section_bytes: usize, flood: Rc<FloodLimit>) -> Frames {
        Frames {
            header: Header::default(),
            state: State::Between,
            position: Position::BeforeHead,
            max_section_bytes,
            flood,
        }
    }

    /// The next part. `None` if `bytes` is used up first.
    pub(super) fn next(&mut self, bytes: &mut Bytes) -> Result<Option<Part>, ReceiveError> {
        loop {
            match &mut self.state {
                State::Between => match self.header.feed(bytes) {
                    Some((kind, length)) => self.start_frame(kind, length)?,
                    None => return Ok(None),
                },
                State::Fields { left: 0, section } => {
                    let section = std::mem::take(section);
                    self.state = State::Between;
                    return Ok(Some(Part::Fields(section)));
                }
                State::Data { left: 0 } | State::Unknown { left: 0 } => self.state = State::Between,
                _ if bytes.is_empty() => return Ok(None),
                State::Fields { left, section } => {
                    let part = bytes.split_to(bytes.len().min(*left));
                    *left -= part.len();
                    section.extend_from_slice(&part);
                }
                State::Data { left } => {
                    let part = bytes.split_to(available_len(bytes, *left));
                    *left -= part.len() as u64;
                    return Ok(Some(Part::Data(part)));
                }
                State::Unknown { left } => {
                    let skipped = available_len(bytes, *left);
                    *left -= skipped as u64;
                    bytes.advance(skipped);
                }
            }
        }
    }

    /// Checks that a frame of this type may come at this position of the request, and prepares to read its payload.
    fn start_frame(&mut self, kind: u64, length: u64) -> Result<(), ReceiveError> {
        self.state = match (kind, self.position) {
            (kind::HEADERS, Position::BeforeHead | Position::Body) => {
                self.position = if self.position == Position::BeforeHead {
                    Position::Body
                } else {
                    Position::AfterTrailers
                };
                match usize::try_from(length) {
                    Ok(left) if left <= self.max_section_bytes => State::Fields { left, section: Vec::new() },
                    _ => return Err(ReceiveError::TooLarge),
                }
            }
            (kind::DATA, Position::Body | Position::Tunnel) => {
                if length == 0 {
                    self.count_useless_frame()?;
                }
                State::Data { left: length }
            }
            (kind, _) if is_known(kind) => return Err(ReceiveError::Protocol(Code::FrameUnexpected)),
            _ => {
                self.count_useless_frame()?;
                State::Unknown { left: length }
            }
        };
        Ok(())
    }

    /// Counts an empty or unknown frame towards the connection's flood limit.
    fn count_useless_frame(&self) -> Result<(), ReceiveError> {
        if self.flood.count() { Ok(()) } else { Err(ReceiveError::Protocol(Code::ExcessiveLoad)) }
    }

    /// Whether the stream may end here.
    pub(super) fn may_end(&self) -> bool {
        match self.state {
            State::Between => !self.header.is_partial(),
            State::Data { left } | State::Unknown { left } => left == 0,
            State::Fields { .. } => false,
        }
    }
}

/// How many of `bytes` belong to a payload of which `left` bytes are still to come.
fn available_len(bytes: &Bytes, left: u64) -> usize {
    bytes.len().min(usize::try_from(left).unwrap_or(usize::MAX))
}

/// Whether a frame type is defined, and therefore an error where it is unexpected. Unknown types are skipped (RFC
/// 9114 §9).
fn is_known(kind: u64) -> bool {
    let defined = [
        kind::DATA,
        kind::HEADERS,
        kind::CANCEL_PUSH,
        kind::SETTINGS,
        kind::PUSH_PROMISE,
        kind::GOAWAY,
        kind::MAX_PUSH_ID,
    ];
    defined.contains(&kind) || kind::RESERVED_FROM_HTTP2.contains(&kind)
}

/// The receiving side of a request stream.
pub(super) struct RequestReceiver {
    stream: RecvStream,
    frames: Frames,
    /// Bytes that were read from the stream and not parsed yet.
    bytes: Bytes,
    /// A part that was peeked at.
    peeked: Option<Part>,
    ended: bool,
    /// How many bytes have been read from the stream, frame headers included.
    read_bytes: usize,
}

impl RequestReceiver {
    pub(super) fn new(
        stream: RecvStream,
        max_section_bytes: usize,
        flood: Rc<FloodLimit>,
    ) -> RequestReceiver {
        RequestReceiver {
            stream,
            frames: Frames::new(max_section_bytes, flood),
            bytes: Bytes::new(),
            peeked: None,
            ended: false,
            read_bytes: 0,
        }
    }

    /// The request's next part, or `None` at its end.
    pub(super) fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Part>, ReceiveError>> {
        if let Some(part) = self.peeked.take() {
            return Poll::Ready(Ok(Some(part)));
        }
        loop {
            if let Some(part) = self.frames.next(&mut self.bytes)? {
                return Poll::Ready(Ok(Some(part)));
            }

            let has_bytes = ready!(self.poll_bytes(cx))?;
            if !has_bytes {
                if !self.frames.may_end() {
                    return Poll::Ready(Err(ReceiveError::Protocol(Code::Frame))); // a truncated frame
                }
                return Poll::Ready(Ok(None));
            }
        }
    }

    /// Returns a large piece of body data as it is. A small piece is copied into a buffer of its own, together with any
    /// data that has already been read after it.
    ///
    /// A body may arrive in frames of one byte. Each piece is a slice of its datagram, so without the copy each byte
    /// would keep a whole datagram in memory.
    pub(super) fn gather(&mut self, data: Bytes) -> Result<Bytes, ReceiveError> {
        if data.len() >= SMALL_DATA_BYTES {
            return Ok(data);
        }

        let mut gathered = Vec::from(data);
        while gathered.len() < SMALL_DATA_BYTES {
            match self.frames.next(&mut self.bytes)? {
                Some(Part::Data(more)) => gathered.extend_from_slice(&more),
                other => {
                    self.peeked = other;
                    break;
                }
            }
        }
        Ok(gathered.into())
    }

    /// Whether the request has another part, without consuming it.
    pub(super) fn poll_has_more(&mut self, cx: &mut Context<'_>) -> Poll<Result<bool, ReceiveError>> {
        self.peeked = ready!(self.poll_part(cx))?;
        Poll::Ready(Ok(self.peeked.is_some()))
    }

    /// Allows only DATA frames from now on. Fails if the client has already sent trailers.
    pub(super) fn become_tunnel(&mut self) -> Result<(), ReceiveError> {
        let is_outside_body = self.frames.position != Position::Body;
        self.frames.position = Position::Tunnel;
        if is_outside_body { Err(ReceiveError::Protocol(Code::FrameUnexpected)) } else { Ok(()) }
    }

    /// Ready when bytes are available. False at the end of the stream.
    fn poll_bytes(&mut self, cx: &mut Context<'_>) -> Poll<Result<bool, ReceiveError>> {
        if self.bytes.is_empty() && !self.ended {
            let in_order = true;
            match ready!(pin!(self.stream.read_chunk(READ_BUFFER_BYTES, in_order)).poll(cx)) {
                Ok(Some(chunk)) => {
                    self.read_bytes = self.read_bytes.saturating_add(chunk.bytes.len());
                    self.bytes = chunk.bytes;
                }
                Ok(None) => self.ended = true,
                Err(ReadError::Reset(_) | ReadError::ConnectionLost(_)) => {
                    return Poll::Ready(Err(ReceiveError::Gone));
                }
                Err(_) => return Poll::Ready(Err(ReceiveError::Protocol(Code::Internal))),
            }
        }
        Poll::Ready(Ok(!self.bytes.is_empty()))
    }

    pub(super) fn read_bytes(&self) -> usize {
        self.read_bytes
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended
    }

    /// Drops the next bytes of the stream without parsing them, and returns their number. Zero if it has ended or failed.
    pub(super) fn poll_discard(&mut self, cx: &mut Context<'_>) -> Poll<usize> {
        let _ = ready!(self.poll_bytes(cx));
        Poll::Ready(std::mem::take(&mut self.bytes).len())
    }

    /// Sends STOP_SENDING, unless the stream has ended.
    pub(super) fn stop(&mut self, code: Code) {
        if !self.ended {
            // This only fails if the client has reset the stream.
            let _ = self.stream.stop(code.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::frame::write_header;
    use super::*;

    fn frame(kind: u64, payload: &[u8]) -> Vec<u8> {
        let mut frame = Vec::new();
        write_header(&mut frame, kind, payload.len());
        frame.extend_from_slice(payload);
        frame
    }

    /// Parses a stream that arrives in pieces of this size, merging adjacent data.
    fn parts(stream: &[u8], piece_size: usize) -> Result<(Vec<Part>, bool), ReceiveError> {
        // Field sections may have 16 bytes, and three empty or unknown frames are allowed.
        let mut frames = Frames::new(16, Rc::new(FloodLimit::new(3)));
        let mut parts = Vec::new();
        for piece in stream.chunks(piece_size) {
            let mut bytes = Bytes::copy_from_slice(piece);
            while let Some(part) = frames.next(&mut bytes)? {
                let (last, part) = (parts.last_mut(), part);
                if let (Some(Part::Data(last)), Part::Data(more)) = (last, &part) {
                    *last = [last.as_ref(), more].concat().into();
                } else {
                    parts.push(part);
                }
            }
        }
        if let Some(part) = frames.next(&mut Bytes::new())? {
            parts.push(part);
        }
        Ok((parts, frames.may_end()))
    }

    #[test]
    fn a_request_is_a_head_a_body_and_trailers_however_its_bytes_are_cut() {
        let complete = [
            frame(0x21, b"grease"),
            frame(kind::HEADERS, b"head"),
            frame(kind::DATA, b"bo"),
            frame(0x40, b""),
            frame(kind::DATA, b"dy"),
            frame(kind::HEADERS, b"trailers"),
        ]
        .concat();
        let expected = || {
            vec![
                Part::Fields(b"head".to_vec()),
                Part::Data(Bytes::from_static(b"body")),
                Part::Fields(b"trailers".to_vec()),
            ]
        };
        for piece_size in 1..=complete.len() {
            assert_eq!(parts(&complete, piece_size), Ok((expected(), true)), "{piece_size}");
        }
        for end in [1, 3, 9, 11, complete.len() - 1] {
            assert!(matches!(parts(&complete[..end], end), Ok((_, false))), "{end} bytes end inside a frame");
        }
    }

    #[test]
    fn unexpected_frames_are_connection_errors() {
        let head = frame(kind::HEADERS, b"h");
        let unexpected = Err(ReceiveError::Protocol(Code::FrameUnexpected));
        for other in
            [kind::CANCEL_PUSH, kind::SETTINGS, kind::PUSH_PROMISE, kind::GOAWAY, kind::MAX_PUSH_ID, 0x2, 0x9]
        {
            assert_eq!(parts(&[&head[..], &frame(other, b"")].concat(), 3), unexpected, "{other}");
        }
        assert_eq!(parts(&frame(kind::DATA, b"body"), 3), unexpected, "a body before the head");
        let body_after_trailers = [&head[..], &head, &frame(kind::DATA, b"")].concat();
        assert_eq!(parts(&body_after_trailers, 3), unexpected, "a body after the trailers");
        assert_eq!(parts(&head.repeat(3), 3), unexpected, "a third field section");
    }

    #[test]
    fn empty_frames_are_counted_and_large_sections_are_not_buffered() {
        let head = frame(kind::HEADERS, b"h");
        let flood = [&head[..], &frame(0x21, b"").repeat(2), &frame(kind::DATA, b"").repeat(2)].concat();
        assert_eq!(parts(&flood, 5), Err(ReceiveError::Protocol(Code::ExcessiveLoad)));
        let mut large = Vec::new();
        write_header(&mut large, kind::HEADERS, 17);
        assert_eq!(parts(&large, 1), Err(ReceiveError::TooLarge), "rejected before its payload arrives");
    }

    proptest! {
        /// Any input parses the same however it is split, and nothing panics.
        #[test]
        fn any_bytes_are_read_the_same_however_they_are_cut(bytes: Vec<u8>, piece_size in 1usize..8) {
            prop_assert_eq!(parts(&bytes, piece_size), parts(&bytes, bytes.len().max(1)));
        }
    }
}
