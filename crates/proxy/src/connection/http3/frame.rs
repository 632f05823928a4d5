//! The wire format of HTTP/3: variable-length integers, frames and error codes (RFC 9114 §7, §8.1; RFC 9000 §16).

use bytes::{Buf, Bytes};
use quinn::VarInt;

/// Frame types (RFC 9114 §7.2).
pub(super) mod kind {
    pub(in super::super) const DATA: u64 = 0x0;
    pub(in super::super) const HEADERS: u64 = 0x1;
    pub(in super::super) const CANCEL_PUSH: u64 = 0x3;
    pub(in super::super) const SETTINGS: u64 = 0x4;
    pub(in super::super) const PUSH_PROMISE: u64 = 0x5;
    pub(in super::super) const GOAWAY: u64 = 0x7;
    pub(in super::super) const MAX_PUSH_ID: u64 = 0xd;
    /// For a request stream (RFC 9218 §7.2).
    pub(in super::super) const PRIORITY_UPDATE: u64 = 0xf0700;
    /// A reserved type, which receivers ignore (RFC 9114 §7.2.8).
    pub(in super::super) const RESERVED: u64 = 0x21;
    /// Frame types of HTTP/2, which are an error here (RFC 9114 §7.2.8).
    pub(in super::super) const RESERVED_FROM_HTTP2: [u64; 4] = [0x2, 0x6, 0x8, 0x9];
}

/// Error codes of streams and connections (RFC 9114 §8.1; RFC 9204 §6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub(super) enum Code {
    NoError = 0x100,
    Internal = 0x102,
    StreamCreation = 0x103,
    ClosedCriticalStream = 0x104,
    FrameUnexpected = 0x105,
    Frame = 0x106,
    ExcessiveLoad = 0x107,
    Id = 0x108,
    Settings = 0x109,
    MissingSettings = 0x10a,
    RequestRejected = 0x10b,
    RequestCancelled = 0x10c,
    RequestIncomplete = 0x10d,
    Message = 0x10e,
    QpackDecompression = 0x200,
    QpackEncoderStream = 0x201,
    QpackDecoderStream = 0x202,
}

impl From<Code> for VarInt {
    fn from(code: Code) -> VarInt {
        VarInt::from_u32(code as u32)
    }
}

/// The variable-length integer at the start of `bytes`, and its length. `None` if it is incomplete.
pub(super) fn varint(bytes: &[u8]) -> Option<(u64, usize)> {
    // The two high bits of the first byte give the length: 1, 2, 4 or 8 bytes.
    let first = *bytes.first()?;
    let length = 1 << (first >> 6);

    let mut value = u64::from(first & 0x3f);
    for byte in bytes.get(1..length)? {
        value = value << 8 | u64::from(*byte);
    }
    Some((value, length))
}

/// Writes a variable-length integer in its shortest form. It must be below 2⁶².
pub(super) fn write_varint(into: &mut Vec<u8>, varint: u64) {
    let bytes = varint.to_be_bytes();
    let (length_bits, length) = match varint {
        0..=0x3f => (0, 1),
        0x40..=0x3fff => (1, 2),
        0x4000..=0x3fff_ffff => (2, 4),
        _ => (3, 8),
    };

    let start = into.len();
    into.extend(bytes.iter().skip(8 - length));
    if let Some(first) = into.get_mut(start) {
        *first = *first & 0x3f | length_bits << 6;
    }
}

/// Writes a frame header.
pub(super) fn write_header(into: &mut Vec<u8>, kind: u64, length: usize) {
    write_varint(into, kind);
    write_varint(into, length as u64);
}

/// An incremental parser of a frame header: type and length.
#[derive(Default)]
pub(super) struct Header {
    /// The bytes received so far. A header is two variable-length integers of at most 8 bytes each.
    bytes: [u8; 16],
    len: usize,
}

impl Header {
    /// Consumes the header's bytes. Returns type and length once they are complete.
    pub(super) fn feed(&mut self, bytes: &mut Bytes) -> Option<(u64, u64)> {
        loop {
            if let Some(header) = self.read() {
                self.len = 0;
                return Some(header);
            }

            let next = *bytes.first()?;
            *self.bytes.get_mut(self.len)? = next;
            self.len += 1;
            bytes.advance(1);
        }
    }

    /// The frame's type and payload length, if the buffered bytes hold both.
    fn read(&self) -> Option<(u64, u64)> {
        let bytes = self.bytes.get(..self.len)?;
        let (kind, kind_len) = varint(bytes)?;
        let (payload_len, _) = varint(bytes.get(kind_len..)?)?;
        Some((kind, payload_len))
    }

    /// Whether part of a header has arrived.
    pub(super) fn is_partial(&self) -> bool {
        self.len > 0
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn frame_headers_round_trip(kind in 0..1u64 << 62, length in 0..1usize << 40, piece_size in 1usize..20) {
            let mut written = Vec::new();
            write_header(&mut written, kind, length);
            written.extend_from_slice(b"payload");
            let mut header = Header::default();
            let mut parts = written.chunks(piece_size).map(Bytes::copy_from_slice);
            let mut rest = Bytes::new();
            let found = loop {
                if let Some(found) = header.feed(&mut rest) {
                    break found;
                }
                prop_assert!(rest.is_empty());
                rest = parts.next().unwrap();
            };
            prop_assert_eq!(found, (kind, length as u64));
            let left: Vec<u8> = std::iter::once(rest).chain(parts).flatten().collect();
            prop_assert_eq!(left, b"payload");
            prop_assert!(!header.is_partial());
        }
    }

    /// RFC 9000 §A.1, the examples.
    #[test]
    fn varints_match_the_rfc_examples() {
        for (bytes, value) in [
            (&[0xc2, 0x19, 0x7c, 0x5e, 0xff, 0x14, 0xe8, 0x8c][..], 151_288_809_941_952_652),
            (&[0x9d, 0x7f, 0x3e, 0x7d], 494_878_333),
            (&[0x7b, 0xbd], 15_293),
            (&[0x25], 37),
        ] {
            let mut written = Vec::new();
            write_varint(&mut written, value);
            assert_eq!((&*written, varint(bytes)), (bytes, Some((value, bytes.len()))));
        }
        assert_eq!(varint(&[0x40, 0x25]), Some((37, 2)), "a longer form");
    }
}
