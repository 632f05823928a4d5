//! gRPC as the proxy itself speaks it: what clients are told where others get a status of HTTP, and calls of its own.

use bytes::Bytes;
use portcullis_http1::{
    Fields, HeadError, HeadLimits, Known, PseudoFields, RequestHead, ResponseHead, Version,
};

/// The length of what stands before each message: a flag and the message's length.
const PREFIX: usize = 5;

/// The statuses of HTTP and of gRPC with which a gRPC call is answered that any other request would get this status
/// for, an error.
///
/// Source: docs/reference/semantics.md; beside that "HTTP to gRPC Status Code Mapping" of gRPC. 421 stays, for it is about the
/// connection: a client that knows it tries again on another one.
#[must_use]
pub const fn grpc_answer(status: u16) -> (u16, u8) {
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

/// The head of a call, with this metadata.
pub(crate) fn call<'m>(
    authority: &str,
    path: &str,
    metadata: impl IntoIterator<Item = (&'m str, &'m str)>,
) -> Result<RequestHead, HeadError> {
    let (authority, path) = (Some(authority.as_bytes()), Some(path.as_bytes()));
    let mut head = RequestHead::new();
    head.start_multiplexed(
        Version::Http2,
        PseudoFields { method: b"POST", scheme: Some(b"http"), authority, path },
    )?;
    head.fields.push_known(Known::ContentType, b"application/grpc");
    head.fields.push_known(Known::Te, b"trailers");
    metadata.into_iter().for_each(|(name, value)| head.fields.push(name.as_bytes(), value.as_bytes()));
    head.finish_multiplexed(HeadLimits { block: usize::MAX, fields: usize::MAX }, false)?;
    Ok(head)
}

/// The body of a call with one message, which is not compressed.
pub(crate) fn framed(message: &impl prost::Message) -> Bytes {
    let message = message.encode_to_vec();
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes();
    [&[0][..], &length, &message].concat().into()
}

/// The one message of an answer; none if the call has failed.
pub(crate) fn reply<'b>(head: &ResponseHead, trailers: &Fields, body: &'b [u8]) -> Option<&'b [u8]> {
    let status =
        [&head.fields, trailers].into_iter().find_map(|fields| fields.known_value(Known::GrpcStatus));
    let ([0, length @ ..], message) = body.split_first_chunk::<PREFIX>()? else { return None };
    let is_whole = u32::from_be_bytes(*length) as usize == message.len();
    (head.status() == 200 && status == Some(b"0") && is_whole).then_some(message)
}
