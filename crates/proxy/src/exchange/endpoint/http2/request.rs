//! Converts a request head for `h2`.

use bytes::{Bytes, BytesMut};
use h2::ext::Protocol;
use http::header::{CONTENT_LENGTH, HeaderValue, SEC_WEBSOCKET_KEY, TE};
use http::uri::{Authority, PathAndQuery, Scheme, Uri};
use http::{Method, Request, Version};
use portcullis_http1::{Framing, Known, RequestHead};

use crate::error::{ProxyError, Replay, Stage};
use crate::exchange::websocket;
use crate::http2;
use crate::reason::Reason;
use crate::upstream::Target;

/// Builds the `h2` request head. The target's address is the authority if the request has no host.
pub(super) fn head(head: &RequestHead, target: &Target) -> Result<Request<()>, ProxyError> {
    let invalid = ProxyError::upstream(Stage::SendRequest, Replay::Never, Reason::BadRequest);
    let mut request = Request::new(());
    *request.version_mut() = Version::HTTP_2;
    *request.method_mut() = Method::from_bytes(head.method_name()).map_err(|_| invalid)?;
    let tunnel = websocket::upgrade_protocol(head);
    if let Some(protocol) = tunnel {
        *request.method_mut() = Method::CONNECT;
        request.extensions_mut().insert(Protocol::from_static(protocol));
    }
    *request.uri_mut() = uri(head, target).ok_or(invalid)?;
    let mut headers = http2::headers(&head.fields, Some(Known::Host));
    let had_length = headers.remove(CONTENT_LENGTH).is_some();
    if tunnel.is_some() {
        headers.remove(SEC_WEBSOCKET_KEY); // RFC 8441 §5: HTTP/2 does not use it
    }
    let length = match head.framing() {
        Framing::Length(length) => Some(length),
        Framing::None if had_length => Some(0),
        _ => None,
    };
    if let Some(length) = length {
        headers.insert(CONTENT_LENGTH, length.into());
    }
    if head.connection().trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    *request.headers_mut() = headers;
    Ok(request)
}

/// Host, as modified by the filters, becomes `:authority` (RFC 9113 §8.3.1).
fn uri(head: &RequestHead, target: &Target) -> Option<Uri> {
    let host = head.fields.known_value(Known::Host).filter(|host| !host.is_empty());
    let host = Bytes::copy_from_slice(host.unwrap_or(target.label.as_bytes()));
    let mut parts = http::uri::Parts::default();
    parts.scheme = Some(if target.is_secure() { Scheme::HTTPS } else { Scheme::HTTP });
    parts.authority = Some(Authority::from_maybe_shared(host).ok()?);
    let path = PathAndQuery::from_maybe_shared(path_and_query(head));
    parts.path_and_query = Some(path.ok().or_else(|| encoded_target(head))?);
    Uri::from_parts(parts).ok()
}

fn path_and_query(head: &RequestHead) -> Bytes {
    let mut path = BytesMut::from(head.path());
    if let Some(query) = head.query() {
        path.extend_from_slice(b"?");
        path.extend_from_slice(query);
    }
    path.freeze()
}

#[cold]
fn encoded_target(head: &RequestHead) -> Option<PathAndQuery> {
    PathAndQuery::try_from(http2::encode_target(&path_and_query(head))).ok()
}
