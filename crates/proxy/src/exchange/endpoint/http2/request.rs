//! Sends a request head over HTTP/2.

use portcullis_http1::{Framing, Known, KnownSet, RequestHead};
use portcullis_http2::{RequestLine, Stream};

use crate::error::ProxyError;
use crate::exchange::websocket;
use crate::http2;
use crate::upstream::{StreamSlot, Target};

/// The fields that are not forwarded as they are: Host becomes `:authority`, and Content-Length follows the framing.
const REPLACED: KnownSet = KnownSet::of(&[Known::Host, Known::ContentLength]);

/// Opens a stream with the head. The `Host` header, as the filters have left it, becomes `:authority` (RFC 9113 §8.3.1).
/// If there is no `Host`, the endpoint's address is used.
pub(super) fn send(head: &RequestHead, target: &Target, slot: &StreamSlot) -> Result<Stream, ProxyError> {
    // A WebSocket upgrade is sent as an extended CONNECT, with this as its `:protocol` (RFC 8441).
    let protocol = websocket::upgrade_protocol(head).map(str::as_bytes);
    let host = head.fields.known_value(Known::Host).filter(|host| !host.is_empty());
    let line = RequestLine {
        method: if protocol.is_some() { b"CONNECT" } else { head.method_name() },
        is_secure: target.is_secure(),
        authority: host.unwrap_or(target.label.as_bytes()),
        path: &http2::encoded_target(head),
        protocol,
    };

    let mut digits = itoa::Buffer::new();
    let length = match head.framing() {
        Framing::Length(length) => Some(digits.format(length)),
        Framing::None if head.fields.has(Known::ContentLength) => Some("0"),
        _ => None,
    };

    // `TE` is hop-by-hop, and HTTP/2 allows only the value `trailers`. Send that if the client accepts trailers.
    let te = if head.connection().trailers { Some("trailers") } else { None };
    let added = [(Known::ContentLength, length), (Known::Te, te)]
        .into_iter()
        .filter_map(|(known, value)| Some((known.name().as_bytes(), value?.as_bytes(), Some(known))));

    // WebSocket over HTTP/2 does not use `Sec-WebSocket-Key` (RFC 8441 §5).
    let fields = http2::forwarded(&head.fields, REPLACED)
        .filter(|(name, ..)| protocol.is_none() || !name.eq_ignore_ascii_case(b"sec-websocket-key"));

    // The stream of a WebSocket stays open although its request has no body.
    let ends_stream = head.framing() == Framing::None && protocol.is_none();
    slot.send(&line, fields.chain(added), ends_stream)
}
