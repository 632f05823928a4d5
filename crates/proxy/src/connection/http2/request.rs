//! Converts an HTTP/2 request to a head, with the validation that all versions share.

use h2::RecvStream;
use h2::ext::Protocol;
use http::request::Parts;
use portcullis_http1::{HeadError, HeadLimits, PseudoFields, RequestHead, Version};

use crate::exchange::websocket::{self, WEBSOCKET};
use crate::limits::Limits;
use crate::reason::Reason;

/// Why a head was rejected.
pub(super) struct Rejection {
    pub(super) status: u16,
    pub(super) reason: Reason,
}

impl From<HeadError> for Rejection {
    fn from(error: HeadError) -> Rejection {
        let status = error.status();
        Rejection { status, reason: if status == 431 { Reason::HeadTooLarge } else { Reason::BadRequest } }
    }
}

/// Reads a request into a head. `nonce` supplies the WebSocket key (RFC 6455 §4.1), which HTTP/2 clients do not
/// send.
pub(super) fn read(
    head: &mut RequestHead,
    parts: &Parts,
    body: &RecvStream,
    limits: &Limits,
    nonce: impl FnOnce() -> [u8; 16],
) -> Result<(), Rejection> {
    let protocol = parts.extensions.get::<Protocol>().map(Protocol::as_str);
    let connect = parts.method == http::Method::CONNECT && protocol.is_none();
    // Without `:authority` (Host may replace it, RFC 9113 §8.3.1), `h2` validates `:scheme` but does not expose it.
    let scheme = Some(parts.uri.scheme_str().unwrap_or("http").as_bytes());
    let path = parts.uri.path_and_query().map(|path| path.as_str().as_bytes());
    let pseudo = PseudoFields {
        method: parts.method.as_str().as_bytes(),
        scheme: scheme.filter(|_| !connect),
        authority: parts.uri.authority().map(|authority| authority.as_str().as_bytes()),
        path: path.filter(|_| !connect),
    };
    match protocol {
        None => head.start_multiplexed(Version::Http2, pseudo)?,
        Some(WEBSOCKET) => head.start_extended_connect(Version::Http2, pseudo, WEBSOCKET.as_bytes())?,
        Some(_) => return Err(Rejection { status: 501, reason: Reason::Unsupported }),
    }
    for (name, value) in &parts.headers {
        head.fields.push(name.as_str().as_bytes(), value.as_bytes());
    }
    let limits = HeadLimits { block: limits.head_bytes.0, fields: limits.head_fields };
    head.finish_multiplexed(limits, body.is_end_stream())?;
    if protocol.is_some() {
        websocket::add_key(head, nonce());
    }
    Ok(())
}
