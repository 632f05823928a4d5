//! gRPC for the proxy itself: error statuses for clients, and the messages of calls to services.

use bytes::Bytes;
use portcullis_http1::{
    Fields, HeadError, HeadLimits, Known, PseudoFields, RequestHead, ResponseHead, Version,
};
use portcullis_routing::is_grpc;

/// Bytes before each message: the compression flag and the message length.
const PREFIX_BYTES: usize = 5;

/// The HTTP and gRPC statuses that a gRPC call gets in place of this HTTP error status.
///
/// Source: docs/reference/semantics.md, and gRPC's "HTTP to gRPC Status Code Mapping". 421 is kept because it is about the
/// connection: a client that understands it retries on another one.
#[must_use]
pub const fn error_status(status: u16) -> (u16, u8) {
    const INTERNAL: u8 = 13;
    const UNAUTHENTICATED: u8 = 16;
    const PERMISSION_DENIED: u8 = 7;
    const UNIMPLEMENTED: u8 = 12;
    const DEADLINE_EXCEEDED: u8 = 4;
    const RESOURCE_EXHAUSTED: u8 = 8;
    const UNAVAILABLE: u8 = 14;
    const UNKNOWN: u8 = 2;

    match status {
        400 => (200, INTERNAL),
        401 => (200, UNAUTHENTICATED),
        403 => (200, PERMISSION_DENIED),
        404 | 501 => (200, UNIMPLEMENTED),
        408 | 504 => (200, DEADLINE_EXCEEDED),
        413 | 431 => (200, RESOURCE_EXHAUSTED),
        421 => (421, UNAVAILABLE),
        429 | 500 | 502 | 503 => (200, UNAVAILABLE),
        _ => (200, UNKNOWN),
    }
}

/// The Content-Type of a request, if it is a gRPC call.
pub(crate) fn content_type(request: &RequestHead) -> Option<&[u8]> {
    request.fields.known_value(Known::ContentType).filter(|value| is_grpc(value))
}

/// The request head of a call.
///
/// # Errors
/// When the authority, the path or the metadata is invalid.
pub fn call<'m>(
    authority: &str,
    path: &str,
    metadata: impl IntoIterator<Item = (&'m str, &'m str)>,
) -> Result<RequestHead, HeadError> {
    let pseudo = PseudoFields {
        method: b"POST",
        scheme: Some(b"http"),
        authority: Some(authority.as_bytes()),
        path: Some(path.as_bytes()),
    };
    let mut head = RequestHead::new();
    head.start_multiplexed(Version::Http2, pseudo)?;

    head.fields.push_known(Known::ContentType, b"application/grpc");
    head.fields.push_known(Known::Te, b"trailers");
    for (name, value) in metadata {
        head.fields.push(name.as_bytes(), value.as_bytes());
    }

    let no_limits = HeadLimits { block: usize::MAX, fields: usize::MAX };
    let is_ended = false;
    head.finish_multiplexed(no_limits, is_ended)?;
    Ok(head)
}

/// The body of a unary call, uncompressed.
#[must_use]
pub fn framed(message: &impl prost::Message) -> Bytes {
    let mut framed = start_frame(message.encoded_len());
    let _ = message.encode(&mut framed); // a vector never lacks room
    framed.into()
}

/// The body of a unary call, as [`framed`] makes it, for a message that is already encoded.
#[must_use]
pub fn frame(message: &[u8]) -> Bytes {
    let mut framed = start_frame(message.len());
    framed.extend_from_slice(message);
    framed.into()
}

/// The prefix of an uncompressed message of this length, with room for the message.
fn start_frame(length: usize) -> Vec<u8> {
    let mut framed = Vec::with_capacity(PREFIX_BYTES + length);

    // The compression flag: not compressed.
    framed.push(0);
    framed.extend(u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    framed
}

/// A message is compressed, exceeds a limit, or cannot be decoded.
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidMessage;

/// The first message of a stream, and the bytes of `input` that it takes up. `None` until it is complete.
///
/// # Errors
/// When it is invalid, or announces more than `limit` bytes.
pub fn next_message<M: prost::Message + Default>(
    input: &[u8],
    limit: usize,
) -> Result<Option<(M, usize)>, InvalidMessage> {
    let Some((message, length)) = next_frame(input, limit)? else { return Ok(None) };
    Ok(Some((M::decode(message).map_err(|_| InvalidMessage)?, length)))
}

/// Like [`next_message`], but leaves the message encoded.
pub(crate) fn next_frame(input: &[u8], limit: usize) -> Result<Option<(&[u8], usize)>, InvalidMessage> {
    let Some(([is_compressed, length @ ..], rest)) = input.split_first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes(*length) as usize;
    if *is_compressed != 0 || length > limit {
        return Err(InvalidMessage);
    }
    Ok(rest.get(..length).map(|message| (message, PREFIX_BYTES + length)))
}

/// The response message of a unary call, still encoded. `None` if the call failed.
#[must_use]
pub fn reply<'b>(head: &ResponseHead, trailers: &Fields, body: &'b [u8]) -> Option<&'b [u8]> {
    let grpc_status =
        head.fields.known_value(Known::GrpcStatus).or_else(|| trailers.known_value(Known::GrpcStatus));
    if head.status() != 200 || grpc_status != Some(b"0") {
        return None;
    }

    // The body must be exactly one uncompressed message.
    let ([is_compressed, length @ ..], message) = body.split_first_chunk::<PREFIX_BYTES>()?;
    let is_whole = u32::from_be_bytes(*length) as usize == message.len();
    if *is_compressed == 0 && is_whole { Some(message) } else { None }
}

/// The gRPC status in a response's head or trailers.
#[inline]
#[must_use]
pub fn status(fields: &Fields) -> Option<u8> {
    str::from_utf8(fields.known_value(Known::GrpcStatus)?).ok()?.parse().ok()
}
