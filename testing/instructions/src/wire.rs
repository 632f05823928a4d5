//! The messages that the scenarios send, and reading them from sockets.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::Outcome;
use crate::counter::ensure;

/// The end of a head.
pub(crate) const HEAD_END: &[u8] = b"\r\n\r\n";

/// A response with a 12-byte body.
pub(crate) const RESPONSE: &[u8] = b"HTTP/1.1 200 OK\r\nServer: backend\r\nDate: Mon, 30 Nov 2026 03:00:00 GMT\r\n\
Content-Type: text/plain\r\nContent-Length: 12\r\nConnection: keep-alive\r\nETag: \"5f-12\"\r\n\r\nhello world\n";

/// The body of [`RESPONSE`].
pub(crate) const BODY: &[u8] = b"hello world\n";

/// The end of a chunked body.
pub(crate) const LAST_CHUNK: &[u8] = b"\r\n0\r\n\r\n";

/// How long to wait for a connection or a message.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// The host of all requests.
pub(crate) const HOST: &str = "www.example.com";

const BROWSER_FIELDS: &str = "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:130.0) Gecko/20100101 Firefox/130.0\r\n\
    Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8\r\n\
    Accept-Language: en-gb,en;q=0.5\r\nAccept-Encoding: gzip, deflate, br\r\n\
    Origin: https://app.example.com\r\nConnection: keep-alive\r\n\
    Cookie: session=7b1c6ad1-0a6b-4f0e-8f35-2f5be4c5c3cd; theme=dark\r\n";

const HTML_BYTES: usize = 30_000;

// RFC 9113 §6.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
// RFC 7541 §6.1, §6.2.1 and §2.3.3.
const INDEXED: u8 = 0x80;
const LITERAL_WITH_INDEXING: u8 = 0x40;
const FIRST_DYNAMIC_INDEX: u8 = 62;

/// A request as a browser sends it.
pub(crate) fn request(path: &str) -> Vec<u8> {
    request_with(path, "")
}

/// The same with further field lines.
pub(crate) fn request_with(path: &str, lines: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\nHost: {HOST}\r\n{BROWSER_FIELDS}{lines}\r\n").into_bytes()
}

/// A response with 30 KB of HTML.
pub(crate) fn html_response() -> Vec<u8> {
    let item = |number: u32| {
        let id = number.wrapping_mul(0x9e37_79b9);
        format!(
            "<li class=\"item\"><a href=\"/products/{id:08x}\">Product {number}</a> <b>{} in stock</b></li>\n",
            id % 997
        )
    };
    let head = format!("HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: {HTML_BYTES}\r\n\r\n");
    head.bytes().chain((0..).map(item).flat_map(String::into_bytes).take(HTML_BYTES)).collect()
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

/// A plaintext HTTP/2 connection that repeats one request. Each is a single write, so that counts do not vary.
pub(crate) struct Http2Client {
    socket: TcpStream,
    path: &'static str,
    /// The id of the next stream.
    stream: u32,
}

impl Http2Client {
    pub(crate) fn connect(address: SocketAddr, path: &'static str) -> Outcome<Http2Client> {
        let mut socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")?;
        let mut client = Http2Client { socket, path, stream: 1 };
        client.write_frame(SETTINGS, 0, 0, &[])?;
        Ok(client)
    }

    /// Sends a browser's fields: as literals the first time, and then as indexes into the dynamic table.
    pub(crate) fn send(&mut self) -> Outcome {
        let pseudo = [(":method", "GET"), (":scheme", "http"), (":authority", HOST), (":path", self.path)];
        let regular = BROWSER_FIELDS.lines().filter_map(|line| line.split_once(": "));
        let fields: Vec<_> =
            pseudo.into_iter().chain(regular.filter(|(name, _)| *name != "Connection")).collect();
        let mut block = Vec::new();
        if self.stream == 1 {
            for (name, value) in fields {
                block.push(LITERAL_WITH_INDEXING);
                for text in [&name.to_lowercase(), value] {
                    block.push(u8::try_from(text.len())?); // each is shorter than 127 bytes
                    block.extend(text.bytes());
                }
            }
        } else {
            block.extend(
                (0..u8::try_from(fields.len())?).rev().map(|age| INDEXED | (FIRST_DYNAMIC_INDEX + age)),
            );
        }
        self.write_frame(HEADERS, END_HEADERS | END_STREAM, self.stream, &block)?;
        self.stream += 2;
        Ok(())
    }

    /// Reads a response and checks its body.
    pub(crate) fn receive(&mut self, expected: &[u8]) -> Outcome {
        let mut body = Vec::new();
        loop {
            let mut header = [0; 9];
            self.socket.read_exact(&mut header)?;
            let [high, middle, low, kind, flags, ..] = header;
            let mut payload = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
            self.socket.read_exact(&mut payload)?;
            match kind {
                DATA => body.append(&mut payload),
                SETTINGS if flags & ACK == 0 => self.write_frame(SETTINGS, ACK, 0, &[])?,
                _ => {}
            }
            if matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
                return ensure(body == expected, &String::from_utf8_lossy(&body));
            }
        }
    }

    fn write_frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Outcome {
        let [_, high, middle, low] = u32::try_from(payload.len())?.to_be_bytes();
        let frame = [&[high, middle, low, kind, flags][..], &stream.to_be_bytes(), payload].concat();
        Ok(self.socket.write_all(&frame)?)
    }
}
