//! Frames (RFC 9113 §4.1), and finding them in input that may be split anywhere.

use std::ops::Deref;

use bytes::BytesMut;

use crate::error::ConnectionError;

/// What a client sends first (RFC 9113 §3.4).
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(crate) const HEADER_BYTES: usize = 9;
/// The size of one setting in a SETTINGS frame: its identifier and its value.
pub(crate) const SETTING_BYTES: usize = 6;
/// The largest payload that is accepted or sent: the default of SETTINGS_MAX_FRAME_SIZE.
pub(crate) const MAX_PAYLOAD: usize = 16 * 1024;
/// The largest stream identifier, window and window increment.
pub(crate) const MAX_U31: u32 = u32::MAX >> 1;

pub(crate) type StreamId = u32;

/// Frame types (RFC 9113 §6).
pub(crate) mod kind {
    pub(crate) const DATA: u8 = 0x0;
    pub(crate) const HEADERS: u8 = 0x1;
    pub(crate) const PRIORITY: u8 = 0x2;
    pub(crate) const RST_STREAM: u8 = 0x3;
    pub(crate) const SETTINGS: u8 = 0x4;
    pub(crate) const PUSH_PROMISE: u8 = 0x5;
    pub(crate) const PING: u8 = 0x6;
    pub(crate) const GOAWAY: u8 = 0x7;
    pub(crate) const WINDOW_UPDATE: u8 = 0x8;
    pub(crate) const CONTINUATION: u8 = 0x9;
    /// RFC 9218 §7.1.
    pub(crate) const PRIORITY_UPDATE: u8 = 0x10;
}

/// Frame flags (RFC 9113 §6). The meaning of a bit depends on the frame type.
pub(crate) mod flag {
    pub(crate) const END_STREAM: u8 = 0x1;
    pub(crate) const ACK: u8 = 0x1;
    pub(crate) const END_HEADERS: u8 = 0x4;
    pub(crate) const PADDED: u8 = 0x8;
    pub(crate) const PRIORITY: u8 = 0x20;
}

/// Identifiers of settings (RFC 9113 §6.5.2, RFC 8441 §3).
pub(crate) mod setting {
    pub(crate) const HEADER_TABLE_SIZE: u16 = 0x1;
    pub(crate) const ENABLE_PUSH: u16 = 0x2;
    pub(crate) const MAX_CONCURRENT_STREAMS: u16 = 0x3;
    pub(crate) const INITIAL_WINDOW_SIZE: u16 = 0x4;
    pub(crate) const MAX_FRAME_SIZE: u16 = 0x5;
    pub(crate) const MAX_HEADER_LIST_SIZE: u16 = 0x6;
    pub(crate) const ENABLE_CONNECT_PROTOCOL: u16 = 0x8;
}

/// The value, or the largest one that fits 31 bits.
pub(crate) fn saturating_u31(value: usize) -> u32 {
    u32::try_from(value).unwrap_or(MAX_U31).min(MAX_U31)
}

/// Reads 31 bits, ignoring the reserved one before them.
pub(crate) fn read_u31(bytes: [u8; 4]) -> u32 {
    u32::from_be_bytes(bytes) & MAX_U31
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct FrameHeader {
    /// The length of the payload.
    pub(crate) len: usize,
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) stream: StreamId,
}

impl FrameHeader {
    fn parse(bytes: [u8; HEADER_BYTES]) -> FrameHeader {
        let [high, middle, low, kind, flags, stream @ ..] = bytes;
        let len = u32::from_be_bytes([0, high, middle, low]) as usize;
        FrameHeader { len, kind, flags, stream: read_u31(stream) }
    }

    pub(crate) fn to_bytes(self) -> [u8; HEADER_BYTES] {
        let [.., len_high, len_middle, len_low] = self.len.to_be_bytes();
        let [id0, id1, id2, id3] = self.stream.to_be_bytes();
        [len_high, len_middle, len_low, self.kind, self.flags, id0, id1, id2, id3]
    }

    pub(crate) fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The payload of a DATA or HEADERS frame without its padding (RFC 9113 §6.1).
    pub(crate) fn unpadded(self, payload: &[u8]) -> Result<&[u8], ConnectionError> {
        if !self.has(flag::PADDED) {
            return Ok(payload);
        }

        let (padding_len, rest) = payload.split_first().ok_or(ConnectionError::FRAME_SIZE)?;
        let data_len = rest.len().checked_sub(usize::from(*padding_len)).ok_or(ConnectionError::PROTOCOL)?;
        rest.get(..data_len).ok_or(ConnectionError::PROTOCOL)
    }
}

/// A frame's payload.
pub(crate) enum Payload<'a> {
    /// The whole frame was in one input, which the payload borrows.
    Borrowed(&'a [u8]),
    /// The payload was collected from several inputs, and need not be copied again.
    Owned(BytesMut),
}

impl Deref for Payload<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Payload::Borrowed(bytes) => bytes,
            Payload::Owned(bytes) => bytes,
        }
    }
}

/// Splits input into frames. It buffers only a frame that is incomplete.
pub(crate) struct FrameReader {
    /// The part of the client's preface that is still to come.
    missing_preface: &'static [u8],
    /// The header of the incomplete frame, of which `header_len` bytes have arrived.
    header: [u8; HEADER_BYTES],
    header_len: usize,
    /// The payload of the incomplete frame so far.
    payload: BytesMut,
}

impl FrameReader {
    /// `missing_preface` is what the input must start with: `PREFACE` for a server, and empty for a client.
    pub(crate) fn new(missing_preface: &'static [u8]) -> FrameReader {
        FrameReader { missing_preface, header: [0; HEADER_BYTES], header_len: 0, payload: BytesMut::new() }
    }

    /// Whether the whole preface has arrived.
    pub(crate) fn has_preface(&self) -> bool {
        self.missing_preface.is_empty()
    }

    /// The type of the frame whose payload is incomplete.
    pub(crate) fn incomplete_kind(&self) -> Option<u8> {
        (self.header_len == HEADER_BYTES).then(|| FrameHeader::parse(self.header).kind)
    }

    /// Takes the next frame from the input. `None` when all input is used.
    #[inline]
    pub(crate) fn next<'a>(
        &mut self,
        input: &mut &'a [u8],
    ) -> Result<Option<(FrameHeader, Payload<'a>)>, ConnectionError> {
        if input.is_empty() {
            return Ok(None);
        }

        // The fast path: nothing is buffered, and the input holds a whole frame, which need not be copied.
        if self.header_len == 0
            && self.has_preface()
            && let Some((header, rest)) = input.split_first_chunk()
            && let header = FrameHeader::parse(*header)
            && header.len <= MAX_PAYLOAD
            && let Some((payload, rest)) = rest.split_at_checked(header.len)
        {
            *input = rest;
            return Ok(Some((header, Payload::Borrowed(payload))));
        }

        self.buffer_frame(input)
    }

    /// The slow path of `next`: checks what is left of the preface, then buffers the header and the payload until the
    /// frame is complete.
    fn buffer_frame<'a>(
        &mut self,
        input: &mut &'a [u8],
    ) -> Result<Option<(FrameHeader, Payload<'a>)>, ConnectionError> {
        let preface = take(input, self.missing_preface.len());
        self.missing_preface = self.missing_preface.strip_prefix(preface).ok_or(ConnectionError::PROTOCOL)?;

        // The header. If an earlier call has completed it, `part` is empty.
        let part = take(input, HEADER_BYTES - self.header_len);
        for (to, from) in self.header.iter_mut().skip(self.header_len).zip(part) {
            *to = *from;
        }
        self.header_len += part.len();
        if self.header_len < HEADER_BYTES {
            return Ok(None);
        }

        let header = FrameHeader::parse(self.header);
        if header.len > MAX_PAYLOAD {
            return Err(ConnectionError::FRAME_SIZE);
        }

        let missing = header.len - self.payload.len();
        self.payload.reserve(missing);
        self.payload.extend_from_slice(take(input, missing));
        if self.payload.len() < header.len {
            return Ok(None);
        }

        // The frame is complete, so the next byte starts a new header.
        self.header_len = 0;
        Ok(Some((header, Payload::Owned(std::mem::take(&mut self.payload)))))
    }
}

/// Removes up to `len` bytes from the front.
fn take<'a>(input: &mut &'a [u8], len: usize) -> &'a [u8] {
    input.split_off(..len.min(input.len())).unwrap_or_default()
}
