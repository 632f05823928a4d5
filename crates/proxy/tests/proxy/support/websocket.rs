//! The server's side of a WebSocket's opening handshake.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use sha1::{Digest, Sha1};

use super::header_values;

/// The `Sec-WebSocket-Accept` value for a key (RFC 6455 §4.2.2).
pub(crate) fn accept_key(head: &str) -> String {
    let key = header_values(head, "sec-websocket-key").remove(0);
    let hash = Sha1::digest(format!("{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11"));
    BASE64_STANDARD.encode(hash)
}

/// The head of the 101 response, with these additional headers.
pub(crate) fn switching_protocols(head: &str, fields: &str) -> String {
    format!(
        "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Accept: {}\r\n{fields}\r\n",
        accept_key(head)
    )
}
