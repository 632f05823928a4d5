//! HTTP/3 protocol violations, and unusual input that is allowed.
//!
//! A frame is its type, length and payload (RFC 9114 §7.2). Types: 0 DATA, 1 HEADERS, 3 CANCEL_PUSH, 4 SETTINGS, 5
//! PUSH_PROMISE, 7 GOAWAY, 13 MAX_PUSH_ID, 0x21 reserved (grease). The first byte of a unidirectional stream is its
//! type: 0 control, 1 push, 2 QPACK encoder, 3 QPACK decoder.

use quinn::VarInt;

use super::{connect, gateway};
use crate::support::http3::{Http3, Settings, frame, request, section};
use crate::support::tls::Ca;
use crate::support::{Backend, TestProxy, eventually};

const DATA: u8 = 0;
pub(super) const HEADERS: u8 = 1;

/// Error codes of RFC 9114 §8.1 and RFC 9204 §6.
pub(super) const STREAM_CREATION_ERROR: u64 = 0x103;
const CLOSED_CRITICAL_STREAM: u64 = 0x104;
pub(super) const FRAME_UNEXPECTED: u64 = 0x105;
const FRAME_ERROR: u64 = 0x106;
pub(super) const EXCESSIVE_LOAD: u64 = 0x107;
const ID_ERROR: u64 = 0x108;
const SETTINGS_ERROR: u64 = 0x109;
const MISSING_SETTINGS: u64 = 0x10a;
pub(super) const REQUEST_CANCELLED: u64 = 0x10c;
const REQUEST_INCOMPLETE: u64 = 0x10d;
const DECOMPRESSION_FAILED: u64 = 0x200;
const ENCODER_STREAM_ERROR: u64 = 0x201;
const DECODER_STREAM_ERROR: u64 = 0x202;

pub(super) const GET: [(&str, &str); 4] =
    [(":method", "GET"), (":scheme", "https"), (":authority", "a.test"), (":path", "/")];

struct Fixture {
    _backend: Backend,
    ca: Ca,
    running: TestProxy,
}

impl Fixture {
    fn start() -> Fixture {
        let (backend, ca) = (Backend::named("web"), Ca::new());
        let running = TestProxy::start(&gateway(&ca, &backend));
        Fixture { _backend: backend, ca, running }
    }

    fn client(&self) -> Http3 {
        connect(&self.running, &self.ca)
    }
}

/// The maximum field section size of twice 64 KiB (RFC 9114 §7.2.4.2) and extended CONNECT (RFC 9220 §3). There are
/// no QPACK settings, and so no dynamic table (RFC 9204 §5).
#[test]
fn the_server_sends_its_settings_first() {
    let fixture = Fixture::start();
    let client = Http3::bare(fixture.running.quic(), "a.test", fixture.ca.client(&["h3"]));
    assert_eq!(client.read_server_stream(10), [0, 4, 7, 6, 0x80, 2, 0, 0, 8, 1]);
}

#[test]
fn an_invalid_request_stream_closes_the_connection() {
    let fixture = Fixture::start();
    let head = frame(HEADERS, &section(&GET));
    let post = frame(HEADERS, &section(&[&[(":method", "POST")], &GET[1..]].concat()));
    let trailers = frame(HEADERS, &section(&[("x-sum", "1")]));
    for (name, bytes, code) in [
        ("a body before the head", frame(DATA, b"x"), FRAME_UNEXPECTED),
        ("SETTINGS", frame(4, b""), FRAME_UNEXPECTED),
        ("a frame of HTTP/2", frame(6, b"12345678"), FRAME_UNEXPECTED),
        ("CANCEL_PUSH", [&head[..], &frame(3, &[0])].concat(), FRAME_UNEXPECTED),
        ("PUSH_PROMISE", [&head[..], &frame(5, &[0, 0, 0])].concat(), FRAME_UNEXPECTED),
        ("GOAWAY", [&head[..], &frame(7, &[0])].concat(), FRAME_UNEXPECTED),
        ("MAX_PUSH_ID", [&head[..], &frame(13, &[0])].concat(), FRAME_UNEXPECTED),
        ("a body after trailers", [&post[..], &trailers, &frame(DATA, b"x")].concat(), FRAME_UNEXPECTED),
        ("trailers twice", [&post[..], &frame(DATA, b"x"), &trailers, &trailers].concat(), FRAME_UNEXPECTED),
        ("half a frame after trailers", [&post[..], &trailers, &[0x21, 9, 0]].concat(), FRAME_ERROR),
        ("half a frame", vec![HEADERS, 9, 0], FRAME_ERROR),
        ("half a body", [&head[..], &[DATA, 9, 0]].concat(), FRAME_ERROR),
        ("a dynamic table", frame(HEADERS, &[0, 0, 0x80]), DECOMPRESSION_FAILED),
        ("no section", frame(HEADERS, &[]), DECOMPRESSION_FAILED),
    ] {
        let client = fixture.client();
        let received = client.send_raw(&bytes);
        assert!(received.is_err(), "{name}: {received:?}");
        assert_eq!(client.closed_with(), code, "{name}");
    }
    let counted = "portcullis_refused_total{reason=\"http3_protocol\"} 14";
    eventually(|| fixture.running.metrics().contains(counted).then_some(()));
}

#[test]
fn unidirectional_streams_accept_only_their_own_frames() {
    let fixture = Fixture::start();
    for (name, bytes, code) in [
        ("a second control stream", vec![0, 4, 0], STREAM_CREATION_ERROR),
        ("a push", vec![1], STREAM_CREATION_ERROR),
        ("a second encoder", vec![2], STREAM_CREATION_ERROR),
    ] {
        let client = fixture.client();
        client.get("a.test", "/");
        let _stream = client.open_uni_stream(&bytes);
        assert_eq!(client.closed_with(), code, "{name}");
    }
    for (name, bytes, code) in [
        ("no settings first", vec![0, 7, 1, 0], MISSING_SETTINGS),
        ("a reserved frame before SETTINGS", vec![0, 0x21, 0, 4, 0], MISSING_SETTINGS),
        ("settings of HTTP/2", vec![0, 4, 2, 2, 1], SETTINGS_ERROR),
        ("a setting that is neither 0 nor 1", vec![0, 4, 2, 8, 2], SETTINGS_ERROR),
        ("a setting twice", vec![0, 4, 4, 6, 1, 6, 1], SETTINGS_ERROR),
        ("settings twice", vec![0, 4, 0, 4, 0], FRAME_UNEXPECTED),
        ("a request's head", vec![0, 4, 0, 1, 0], FRAME_UNEXPECTED),
        ("a request's body", vec![0, 4, 0, 0, 0], FRAME_UNEXPECTED),
        ("PUSH_PROMISE from a client", vec![0, 4, 0, 5, 1, 0], FRAME_UNEXPECTED),
        ("a frame of HTTP/2", vec![0, 4, 0, 8, 4, 0, 0, 0, 1], FRAME_UNEXPECTED),
        ("cancellation of an unknown push", vec![0, 4, 0, 3, 1, 0], ID_ERROR),
        ("a decreasing MAX_PUSH_ID", vec![0, 4, 0, 13, 1, 5, 13, 1, 4], ID_ERROR),
        ("an increasing GOAWAY ID", vec![0, 4, 0, 7, 1, 5, 7, 1, 6], ID_ERROR),
        ("MAX_PUSH_ID with two values", vec![0, 4, 0, 13, 2, 5, 5], FRAME_ERROR),
        ("half a setting", vec![0, 4, 1, 6], FRAME_ERROR),
        ("oversized SETTINGS", [&[0, 4, 0xbf, 0xff, 0xff, 0xff][..], &[1; 9000]].concat(), EXCESSIVE_LOAD),
        ("a dynamic table insertion", vec![2, 0x20, 0xc0, 0], ENCODER_STREAM_ERROR),
        ("a nonzero dynamic table capacity", vec![2, 0x3f, 0xe1, 1], ENCODER_STREAM_ERROR),
        ("a section acknowledged", vec![3, 0x40, 0x80], DECODER_STREAM_ERROR),
        ("inserts acknowledged", vec![3, 1], DECODER_STREAM_ERROR),
    ] {
        let client = Http3::bare(fixture.running.quic(), "a.test", fixture.ca.client(&["h3"]));
        let _stream = client.open_uni_stream(&bytes);
        assert_eq!(client.closed_with(), code, "{name}");
    }
}

/// RFC 9114 §6.2.1, RFC 9204 §4.2: critical streams must stay open for the life of the connection, whichever side
/// opened them.
#[test]
fn closing_a_critical_stream_closes_the_connection() {
    let fixture = Fixture::start();
    let bare = || Http3::bare(fixture.running.quic(), "a.test", fixture.ca.client(&["h3"]));
    for bytes in [&[0, 4, 0][..], &[0, 4, 9, 6], &[2], &[3, 0x40]] {
        let client = bare();
        client.open_uni_stream(bytes).finish().unwrap();
        assert_eq!(client.closed_with(), CLOSED_CRITICAL_STREAM, "the end of {bytes:?}");
        let client = bare();
        let mut stream = client.open_uni_stream(bytes);
        client.send_raw(&frame(HEADERS, &section(&GET))).unwrap(); // the stream's type is known by now
        stream.reset(VarInt::from_u32(0x10c)).unwrap();
        assert_eq!(client.closed_with(), CLOSED_CRITICAL_STREAM, "a reset after {bytes:?}");
    }
    let client = bare();
    let _control = client.open_uni_stream(&[0, 4, 0]);
    client.stop_server_stream();
    assert_eq!(client.closed_with(), CLOSED_CRITICAL_STREAM, "STOP_SENDING on the server's control stream");
}

/// RFC 9114 §6.2, §9: unknown and irrelevant frames, settings and streams are ignored.
#[test]
fn unknown_frames_and_streams_are_ignored() {
    let fixture = Fixture::start();
    let client = Http3::bare(fixture.running.quic(), "a.test", fixture.ca.client(&["h3"]));
    let control = [
        &[0][..],                        // control
        &[4, 5, 0x40, 0x21, 9, 8, 1],    // SETTINGS, one of them reserved
        &[0x21, 3, 1, 2, 3],             // a reserved frame
        &[13, 1, 5, 13, 1, 5, 13, 1, 9], // MAX_PUSH_ID
        &[7, 1, 9, 7, 1, 0],             // GOAWAY, of pushes
        &[0x40, 0x40, 0],                // an unknown frame
    ];
    let _control = client.open_uni_stream(&control.concat());
    let _streams = [
        client.open_uni_stream(&[2, 0x20]),
        client.open_uni_stream(&[3, 0x44, 0x7f, 0x81, 1]),
        client.open_uni_stream(&[0x21, 1, 2, 3]),
        client.open_uni_stream(&[0x7f, 0xff]),
    ];
    client.open_uni_stream(&[]).finish().unwrap();
    client.open_uni_stream(&[0x40]).finish().unwrap();
    let grease = frame(0x21, b"grease");
    let head = frame(HEADERS, &section(&GET));
    let received = client.send_raw(&[&grease[..], &head, &grease, &grease].concat()).unwrap();
    assert!(received.ends_with(b"web"), "{received:?}");
}

/// RFC 9114 §4.1.1: a stream without a complete head is not a request, and the connection stays open.
#[test]
fn a_stream_that_ends_before_its_head_is_reset() {
    let fixture = Fixture::start();
    let client = fixture.client();
    for bytes in [&[][..], &frame(0x21, b"grease")] {
        let mut stream = client.open_stream(bytes);
        stream.send.finish().unwrap();
        assert_eq!(stream.frame(), Err(REQUEST_INCOMPLETE), "{bytes:?}");
    }
    assert_eq!(client.get("a.test", "/").status, 200);
}

/// A request ends with its stream, not with its trailers, because more frames could follow them.
#[test]
fn a_request_with_trailers_ends_with_its_stream() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.read_until("0\r\nx-sum: 1\r\n\r\n");
        connection.respond("whole");
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let post = frame(HEADERS, &section(&[&[(":method", "POST")], &GET[1..]].concat()));
    let trailers = frame(HEADERS, &section(&[("x-sum", "1")]));
    let mut stream = client.open_stream(&[&post[..], &frame(DATA, b"hi"), &trailers].concat());
    stream.write(&frame(0x21, b"grease"));
    stream.send.finish().unwrap();
    assert_eq!((stream.head().0, stream.data(5), stream.frame()), (200, "whole".to_owned(), Ok(None)));
}

#[test]
fn an_oversized_head_gets_431_without_being_buffered() {
    let fixture = Fixture::start();
    let client = fixture.client();
    // QPACK: the name `:status` from the static table, and a literal of three bytes.
    let status_431 = [0x5f, 0x09, 3, b'4', b'3', b'1'];
    let long = "x".repeat(100_000);
    let large = frame(HEADERS, &section(&[&GET[..], &[("x-long", &long)]].concat()));
    let declared_huge = [&[HEADERS, 0xbf, 0xff, 0xff, 0xff][..], &[0; 64]].concat();
    for bytes in [large, declared_huge] {
        let received = client.send_raw(&bytes).unwrap();
        assert!(received.ends_with(&status_431), "{received:?}");
    }
    assert_eq!(client.get("a.test", "/").status, 200, "the connection stays open");
}

/// RFC 9114 §4.2.2: a response over the client's field section limit is replaced by an error, or by a reset if that
/// is too large too.
#[test]
fn the_clients_field_section_limit_is_respected() {
    let backend = Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            let long = "x".repeat(500);
            let mut response =
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n".to_owned();
            match head.split(' ').nth(1).unwrap() {
                "/fields" => response.insert_str(17, &format!("X-A: {long}\r\n")),
                "/trailers" => response.insert_str(response.len() - 2, &format!("X-A: {long}\r\n")),
                "/hints" => {
                    response.insert_str(0, &format!("HTTP/1.1 103 Early Hints\r\nLink: {long}\r\n\r\n"));
                }
                _ => {}
            }
            connection.write(response);
        }
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = |field_limit| {
        let settings = Settings { fields: field_limit, ..Settings::default() };
        Http3::connect_with(running.quic(), "a.test", ca.client(&["h3"]), settings).unwrap()
    };
    let narrow = client(400);
    assert_eq!(narrow.get("a.test", "/").text(), "hi");
    assert_eq!(narrow.get("a.test", "/hints").text(), "hi", "oversized early hints are dropped");
    let replaced = narrow.get("a.test", "/fields");
    assert_eq!((replaced.status, replaced.text(), replaced.head.get("x-a")), (502, "", None));
    let error = narrow.exchange(request("GET", "a.test", "/trailers"), b"", None).unwrap_err();
    assert!(format!("{error:?}").contains("H3_INTERNAL_ERROR"), "{error:?}");
    let wide = client(4096);
    let whole = wide.get("a.test", "/trailers").trailers.unwrap();
    assert_eq!((whole["x-a"].len(), wide.get("a.test", "/fields").head["x-a"].len()), (500, 500));
    let tiny = client(40);
    let error = tiny.exchange(request("GET", "a.test", "/"), b"", None).unwrap_err();
    assert!(format!("{error:?}").contains("H3_INTERNAL_ERROR"), "{error:?}");
    let counted = "portcullis_requests_total{reason=\"answer_too_large\"} 3\n";
    let page = eventually(|| Some(running.metrics()).filter(|page| page.contains(counted)));
    for classes in ["class=\"none\"} 1\n", "class=\"2xx\"} 5\n", "class=\"5xx\"} 1\n"] {
        assert!(page.contains(classes), "{page}");
    }
}

/// RFC 9114 §4.1.2: a body that does not match its Content-Length is malformed, and never reaches a backend as
/// complete.
#[test]
fn a_body_of_another_length_than_declared_gets_400() {
    let (backend, ca) = (Backend::silent(), Ca::new());
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    for declared in ["0", "1", "3", "18446744073709551615"] {
        let post = [(":method", "POST"), GET[1], GET[2], GET[3], ("content-length", declared)];
        let received =
            client.send_raw(&[frame(HEADERS, &section(&post)), frame(DATA, b"xy")].concat()).unwrap();
        // QPACK: entry 67 of the static table, `:status: 400`, as an integer with a 6-bit prefix.
        let status_400 = [0xff, 67 - 63];
        assert!(received.get(4..6) == Some(&status_400), "{declared}: {received:?}");
    }
    let bad = "reason=\"bad_request\"} 4";
    eventually(|| running.metrics().contains(bad).then_some(()));
}
