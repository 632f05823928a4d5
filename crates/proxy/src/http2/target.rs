//! Percent-encodes a few bytes in a request's path and query.
//!
//! Some clients send these bytes unencoded, and some HTTP/2 servers reject a request that has them. The sets of bytes
//! follow what browsers encode (WHATWG URL §1.3).

use std::borrow::Cow;

use portcullis_http1::{RequestHead, percent_encode};

fn must_encode_in_path(byte: u8) -> bool {
    matches!(byte, b'<' | b'>' | b'`' | 0x80..)
}

fn must_encode_in_query(byte: u8) -> bool {
    matches!(byte, b'<' | b'>' | b'"' | 0x80..)
}

/// Percent-encodes the bytes of `part` for which `must_encode` holds. `None` if it has no such byte.
fn encoded(part: &[u8], must_encode: impl Fn(u8) -> bool) -> Option<Vec<u8>> {
    if !part.iter().any(|byte| must_encode(*byte)) {
        return None;
    }
    let mut encoded = Vec::new();
    percent_encode(&mut encoded, part, must_encode);
    Some(encoded)
}

/// Encodes the target of a request from an HTTP/2 client.
pub(crate) fn encode_target(head: &mut RequestHead) {
    if let Some(path) = encoded(head.path(), must_encode_in_path) {
        head.set_path(&path);
    }
    if let Some(query) = head.query().and_then(|query| encoded(query, must_encode_in_query)) {
        head.set_query(Some(&query));
    }
}

/// The `:path` of a request to an HTTP/2 endpoint.
pub(crate) fn encoded_target(head: &RequestHead) -> Cow<'_, [u8]> {
    let path = encoded(head.path(), must_encode_in_path).map_or(Cow::Borrowed(head.path()), Cow::Owned);
    let Some(query) = head.query() else { return path };
    let encoded_query = encoded(query, must_encode_in_query);
    let query = encoded_query.as_deref().unwrap_or(query);
    [&path, &b"?"[..], query].concat().into()
}
