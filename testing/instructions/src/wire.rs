//! The HTTP/1.1 messages that the scenarios send, and reading them from sockets.

use std::io::Read;
use std::net::TcpStream;
use std::time::Duration;

use crate::Outcome;
use crate::counter::ensure;

/// The end of a head.
pub(crate) const HEAD_END: &[u8] = b"\r\n\r\n";

/// A response with a 12-byte body.
pub(crate) const RESPONSE: &[u8] = b"HTTP/1.1 200 OK\r\nServer: backend\r\nDate: Mon, 30 Nov 2026 03:00:00 GMT\r\n\
Content-Type: text/plain\r\nContent-Length: 12\r\nConnection: keep-alive\r\nETag: \"5f-12\"\r\n\r\nhello world\n";

/// How long to wait for a connection or a message.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// A request as a browser sends it.
pub(crate) fn request(path: &str) -> Vec<u8> {
    let fields = "Host: www.example.com\r\n\
        User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:130.0) Gecko/20100101 Firefox/130.0\r\n\
        Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8\r\n\
        Accept-Language: en-gb,en;q=0.5\r\nAccept-Encoding: gzip, deflate, br\r\n\
        Origin: https://app.example.com\r\nConnection: keep-alive\r\n\
        Cookie: session=7b1c6ad1-0a6b-4f0e-8f35-2f5be4c5c3cd; theme=dark\r\n";
    format!("GET {path} HTTP/1.1\r\n{fields}\r\n").into_bytes()
}

/// Reads a message and checks that it starts with `beginning` and ends with `end`.
pub(crate) fn receive(stream: &mut TcpStream, beginning: &[u8], end: &[u8]) -> Outcome {
    stream.set_read_timeout(Some(TIMEOUT))?;
    let (mut message, mut buffer) = (Vec::new(), [0; 2048]);
    while !message.ends_with(end) {
        let read = stream.read(&mut buffer)?;
        ensure(read > 0, "the proxy has closed a connection")?;
        message.extend_from_slice(buffer.get(..read).unwrap_or_default());
    }
    ensure(message.starts_with(beginning), &String::from_utf8_lossy(&message))
}
