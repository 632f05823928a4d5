//! Entry points to the HTTP/3 parsers, for fuzz targets.

use std::rc::Rc;

use bytes::Bytes;
use portcullis_http1::{Fields, RequestHead};

use super::flood::FloodLimit;
use super::receive::{Frames, Part};
use super::section;
use crate::limits::Limits;

/// A part of an HTTP/3 request.
#[derive(Debug, PartialEq, Eq)]
pub enum Http3Part {
    /// An encoded field section: the first is the head, a second the trailers.
    Fields(Vec<u8>),
    /// Some of the body.
    Data(Vec<u8>),
}

/// Parses a request stream that arrives in pieces of `piece_len` bytes, up to its first protocol violation. Adjacent
/// data is merged.
#[must_use]
pub fn http3_parts(stream: &[u8], piece_len: usize) -> Vec<Http3Part> {
    let limits = Limits::default();
    let flood = Rc::new(FloodLimit::new(limits.h3_control_frames));
    let mut frames = Frames::new(section::max_decoded_bytes(&limits), flood);
    let mut parts: Vec<Http3Part> = Vec::new();
    for piece in stream.chunks(piece_len.max(1)) {
        let mut bytes = Bytes::copy_from_slice(piece);
        loop {
            match (frames.next(&mut bytes), parts.last_mut()) {
                (Ok(Some(Part::Data(more))), Some(Http3Part::Data(data))) => data.extend_from_slice(&more),
                (Ok(Some(Part::Data(data))), _) => parts.push(Http3Part::Data(data.into())),
                (Ok(Some(Part::Fields(section))), _) => parts.push(Http3Part::Fields(section)),
                (Ok(None), _) => break,
                (Err(_), _) => return parts,
            }
        }
    }
    parts
}

/// Decodes a field section as a request head. `None` if it is invalid. `ended` says that no body follows.
#[must_use]
pub fn http3_head(section: &[u8], ended: bool) -> Option<RequestHead> {
    let limits = Limits::default();
    let mut head = RequestHead::new();
    section::read(&mut head, section, &limits).ok()?;
    let websocket_nonce = || [0; 16];
    section::finish(&mut head, ended, &limits, websocket_nonce).ok()?;
    Some(head)
}

/// Decodes a field section as trailers, without the forbidden ones. `None` if it is invalid.
#[must_use]
pub fn http3_trailers(section: &[u8]) -> Option<Fields> {
    section::read_trailers(section, &Limits::default()).ok()
}
