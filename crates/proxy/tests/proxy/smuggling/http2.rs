//! Downstream HTTP/2: input that HTTP/2 framing allows, but that HTTP/1.1 would read as framing. All versions share
//! the same validation, so that no field can inject a line.
//!
//! Raw frames are `frame(type, flags, stream, payload)`: type 0 is DATA and 1 HEADERS.

use super::Fixture;
use super::recorder::Message;
use crate::support::http2::{RawHttp2, frame};

/// A request's fields and body, and the message that must reach the backend: `None` if the request must be
/// rejected.
pub(crate) struct Case {
    pub(super) name: &'static str,
    pub(super) fields: Vec<(&'static str, &'static str)>,
    pub(super) body: &'static str,
    pub(super) served: Option<Message>,
}

/// The pseudo-header fields of a request.
const POST: [(&str, &str); 4] =
    [(":method", "POST"), (":scheme", "http"), (":path", "/h"), (":authority", "a")];

/// All cases.
pub(crate) fn cases() -> Vec<Case> {
    [valid(), framing(), fields(), pseudo_fields()].into_iter().flatten().collect()
}

/// A POST with more fields and a body.
fn post_with(name: &'static str, extra: &[(&'static str, &'static str)], body: &'static str) -> Case {
    Case { name, fields: POST.iter().chain(extra).copied().collect(), body, served: None }
}

/// A POST with one of its fields replaced.
fn post_replacing(name: &'static str, index: usize, field: (&'static str, &'static str)) -> Case {
    let mut fields = POST.to_vec();
    fields[index] = field;
    Case { name, fields, body: "", served: None }
}

fn accepted(case: Case) -> Case {
    let served = Some(Message::new("POST", "/h", case.body));
    Case { served, ..case }
}

/// Valid requests.
fn valid() -> Vec<Case> {
    vec![
        accepted(post_with("no length", &[], "hi")),
        accepted(post_with("a length that fits", &[("content-length", "2")], "hi")),
        accepted(post_with(
            "a body that looks like a request",
            &[],
            "GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n",
        )),
        accepted(post_with("te: trailers", &[("te", "trailers")], "hi")),
        accepted(post_with("an empty body with its length", &[("content-length", "0")], "")),
        accepted(post_replacing("a path with a fragment, which is stripped", 2, (":path", "/h#x"))),
    ]
}

/// What HTTP/1.1 would take for framing (RFC 9113 §8.2.2).
fn framing() -> Vec<Case> {
    vec![
        post_with(
            "a length below the body (H2.CL)",
            &[("content-length", "0")],
            "GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n",
        ),
        post_with("a length above the body", &[("content-length", "100")], "hi"),
        post_with("two lengths", &[("content-length", "2"), ("content-length", "2")], "hi"),
        post_with("an invalid length", &[("content-length", "2x")], "hi"),
        post_with("a length with a sign", &[("content-length", "+2")], "hi"),
        post_with(
            "a coding (H2.TE)",
            &[("transfer-encoding", "chunked")],
            "0\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n",
        ),
        post_with("an unknown coding", &[("transfer-encoding", "x")], "hi"),
        post_with("connection", &[("connection", "close")], "hi"),
        post_with("keep-alive", &[("keep-alive", "5")], "hi"),
        post_with("proxy-connection", &[("proxy-connection", "close")], "hi"),
        post_with("upgrade", &[("upgrade", "h2c")], "hi"),
        post_with("te: gzip", &[("te", "gzip")], "hi"),
        post_with("a value that ends its line", &[("x", "y\r\nTransfer-Encoding: chunked")], "hi"),
        post_with("a value with LF", &[("x", "y\nTransfer-Encoding: chunked")], "hi"),
    ]
}

/// Fields that would be lines of their own, and pseudo-header fields where they do not belong.
fn fields() -> Vec<Case> {
    vec![
        post_with("a value with CR", &[("x", "y\rz")], "hi"),
        post_with("a value with NUL", &[("x", "y\0z")], "hi"),
        post_with("a value that ends the head", &[("x", "y\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: a")], "hi"),
        post_with("a value that begins with a space", &[("x", " y")], "hi"),
        post_with("a name in capitals", &[("Content-Length", "2")], "hi"),
        post_with("a name with a colon", &[("x: y\r\ntransfer-encoding", "chunked")], "hi"),
        post_with("a name with a space", &[("transfer encoding", "chunked")], "hi"),
        post_with("a name with LF", &[("x\ntransfer-encoding", "chunked")], "hi"),
        post_with("an empty name", &[("", "y")], "hi"),
        post_with("a host that differs", &[("host", "b")], "hi"),
        post_with("two hosts", &[("host", "a"), ("host", "b")], "hi"),
        post_with("an unknown pseudo-header field", &[(":x", "y")], "hi"),
        post_with("a pseudo-header field after fields", &[("x", "y"), (":path", "/x")], "hi"),
        post_with("a path twice", &[(":path", "/x")], "hi"),
    ]
}

/// Pseudo-header fields that would end the request line or Host.
fn pseudo_fields() -> Vec<Case> {
    vec![
        post_replacing("a method with a space", 0, (":method", "GET /smuggled HTTP/1.1\r\nX:")),
        post_replacing("a method that ends its line", 0, (":method", "GET\r\nX: y")),
        post_replacing("an empty method", 0, (":method", "")),
        post_replacing("a path with a space", 2, (":path", "/h HTTP/1.1\r\nX: y")),
        post_replacing("a path with a space alone", 2, (":path", "/h x")),
        post_replacing("a path with LF", 2, (":path", "/h\nX: y")),
        post_replacing("an empty path", 2, (":path", "")),
        post_replacing("a path without slash", 2, (":path", "h")),
        post_replacing("an authority that ends its line", 3, (":authority", "a\r\nX: y")),
        post_replacing("an authority with a user", 3, (":authority", "b@a")),
        post_replacing("an authority with a path", 3, (":authority", "a/b")),
        post_replacing("an authority with a space", 3, (":authority", "a b")),
    ]
}

/// A header block of literals that are neither indexed nor compressed (RFC 7541 §6.2.2).
fn block(fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in fields {
        block.push(0);
        for text in [name, value] {
            assert!(text.len() < 127, "the length takes a byte");
            block.push(u8::try_from(text.len()).unwrap());
            block.extend_from_slice(text.as_bytes());
        }
    }
    block
}

#[test]
fn no_field_of_a_stream_becomes_framing() {
    let fixture = Fixture::start();
    for Case { name, fields, body, served } in cases() {
        let mut client = RawHttp2::connect(fixture.running.address(), b"");
        let end_headers = 0x4;
        let end_stream = 0x1;
        client.send(&frame(
            1,
            end_headers | if body.is_empty() { end_stream } else { 0 },
            1,
            &block(&fields),
        ));
        if !body.is_empty() {
            client.send(&frame(0, end_stream, 1, body.as_bytes()));
        }
        match &served {
            // The response's data comes with its end.
            Some(message) => assert!(client.read_until(message.echoed().as_bytes()), "{name}"),
            None => client.ping(),
        }
        drop(client);
        assert_eq!(fixture.recorder.take_messages(), served.into_iter().collect::<Vec<_>>(), "{name}");
        fixture.assert_bystander_served(name);
    }
}

/// A stream that ends with an empty frame, as most do, reaches an HTTP/1.1 backend as one body with one terminator,
/// so the pooled connection stays synchronized.
#[test]
fn an_empty_last_frame_ends_a_body_once() {
    const END_STREAM: u8 = 0x1;
    const END_HEADERS: u8 = 0x4;
    const PADDED: u8 = 0x8;
    let fixture = Fixture::start();
    let mut client = RawHttp2::connect(fixture.running.address(), b"");
    let empty = |stream, flags| frame(0, flags, stream, b"");
    let padding = |stream, flags| frame(0, flags | PADDED, stream, b"\x03\0\0\0");
    let trailers = |stream| frame(1, END_HEADERS | END_STREAM, stream, &block(&[("x-end", "1")]));
    type End<'a> = &'a dyn Fn(u32) -> Vec<Vec<u8>>;
    let ends: [(&str, End<'_>); 5] = [
        ("an empty frame", &|stream| vec![empty(stream, END_STREAM)]),
        ("many empty frames", &|stream| vec![empty(stream, 0), empty(stream, 0), empty(stream, END_STREAM)]),
        ("a frame of padding", &|stream| vec![padding(stream, END_STREAM)]),
        ("trailers", &|stream| vec![trailers(stream)]),
        ("an empty frame and trailers", &|stream| vec![empty(stream, 0), trailers(stream)]),
    ];
    let mut stream = 1;
    for (name, end) in ends {
        for length in [None, Some(("content-length", "2"))] {
            let fields: Vec<_> = POST.into_iter().chain(length).collect();
            client.send(&frame(1, END_HEADERS, stream, &block(&fields)));
            client.send(&frame(0, 0, stream, b"hi"));
            let mark = client.mark(); // with Content-Length, the response arrives before the stream ends
            client.ping(); // the data is forwarded before the end arrives
            end(stream).iter().for_each(|frame| client.send(frame));
            assert!(client.read_until_after(mark, b"POST /h hi"), "{name}");
            assert_eq!(
                fixture.recorder.take_messages(),
                [Message::new("POST", "/h", "hi")],
                "{name}, {length:?}"
            );
            fixture.assert_bystander_served(name);
            stream += 2;
        }
    }
}
