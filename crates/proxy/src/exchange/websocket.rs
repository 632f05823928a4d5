//! The WebSocket opening handshake.
//!
//! In HTTP/1.1 the client sends a random `Sec-WebSocket-Key`, and the server proves that it speaks WebSocket by returning a
//! hash of that key in `Sec-WebSocket-Accept`. HTTP/2 and HTTP/3 use neither header. So when only one side of the proxy uses
//! HTTP/1.1, the proxy plays the missing part.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use portcullis_http1::{Known, Method, RequestHead, ResponseHead, Version};
use sha1::{Digest, Sha1};

/// The constant that is hashed with the key (RFC 6455 §1.3).
const GUID: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// The `:protocol` of an extended CONNECT for WebSocket (RFC 8441 §4, RFC 9220 §3).
pub(crate) const WEBSOCKET: &str = "websocket";

/// Adds a key for an HTTP/2 or HTTP/3 client, which sends none (RFC 6455 §4.1).
pub(crate) fn add_key(request: &mut RequestHead, nonce: [u8; 16]) {
    request.fields.set(b"sec-websocket-key", BASE64_STANDARD.encode(nonce).as_bytes());
}

/// The upgrade protocol of a request, if it is exactly WebSocket. Other upgrades are not passed to HTTP/2
/// endpoints, since any server may ignore them (RFC 9110 §7.8).
pub(super) fn upgrade_protocol(request: &RequestHead) -> Option<&'static str> {
    let is_websocket = request.upgrade()?.eq_ignore_ascii_case(WEBSOCKET.as_bytes());
    if is_websocket { Some(WEBSOCKET) } else { None }
}

/// Adds Sec-WebSocket-Accept for an HTTP/2 endpoint, which never saw the key.
pub(super) fn add_accept(request: &RequestHead, response: &mut ResponseHead) {
    response.fields.remove_known(Known::ContentLength); // a tunnel has no length
    if let Some(key) = request.fields.get(b"sec-websocket-key") {
        response.fields.set(b"sec-websocket-accept", accept_value(key).as_bytes());
    }
}

/// Whether a 101 completes the request's handshake (RFC 6455 §4.1).
///
/// Only a WebSocket request from an HTTP/2 or HTTP/3 client is checked. Such a client takes no part in the handshake
/// (RFC 8441 §5.1): the proxy made the key, so the proxy must verify the response. Otherwise any server that echoes
/// `Upgrade` would get a tunnel.
///
/// An HTTP/1.1 client verifies the response itself, and a plain CONNECT has no handshake, so those always pass. An
/// extended CONNECT for WebSocket has already been turned into a request with `Upgrade`.
pub(super) fn is_accepted(request: &RequestHead, response: &ResponseHead) -> bool {
    if matches!(request.version(), Version::Http10 | Version::Http11) || request.method() == Method::Connect {
        return true;
    }

    let Some(key) = request.fields.get_all(b"sec-websocket-key").next() else { return false };
    let mut accepts = response.fields.get_all(b"sec-websocket-accept");
    let Some(value) = accepts.next() else { return false };
    let is_repeated = accepts.next().is_some();
    !is_repeated && value == accept_value(key).as_bytes()
}

/// The Sec-WebSocket-Accept value for a key (RFC 6455 §4.2.2).
fn accept_value(key: &[u8]) -> String {
    let mut hash = Sha1::new();
    hash.update(key);
    hash.update(GUID);
    BASE64_STANDARD.encode(hash.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 6455 §1.3.
    #[test]
    fn the_accept_value_matches_the_specification() {
        assert_eq!(accept_value(b"dGhlIHNhbXBsZSBub25jZQ=="), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    }
}
