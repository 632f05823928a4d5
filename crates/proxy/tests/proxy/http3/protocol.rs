//! HTTP/3 protocol violations, and unusual input that is allowed.

use quinn::VarInt;

use super::{connect, gateway};
use crate::support::http3::{Http3, Settings, frame, request, section};
use crate::support::tls::Authority;
use crate::support::{Backend, Running, eventually};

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

struct Stage {
    _backend: Backend,
    authority: Authority,
    running: Running,
}

impl Stage {
    fn start() -> Stage {
        let (backend, authority) = (Backend::named("web"), Authority::new());
        let running = Running::start(&gateway(&authority, &backend));
        Stage { _backend: backend, authority, running }
    }

    fn client(&self) -> Http3 {
        connect(&self.running, &self.authority)
    }
}

/// The maximum field section size of twice 64 KiB (RFC 9114 §7.2.4.2) and extended CONNECT (RFC 9220 §3). There are
/// no QPACK settings, and so no dynamic table (RFC 9204 §5).
#[test]
fn the_server_sends_its_settings_first() {
    let stage = Stage::start();
    let client = Http3::bare(stage.running.quic(), "a.test", stage.authority.client(&["h3"]));
    assert_eq!(client.read_server_stream(10), [0, 4, 7, 6, 0x80, 2, 0, 0, 8, 1]);
}

#[test]
fn an_invalid_request_stream_closes_the_connection() {
    let stage = Stage::start();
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
        let client = stage.client();
        let received = client.raw(&bytes);
        assert!(received.is_err(), "{name}: {received:?}");
        assert_eq!(client.closed_with(), code, "{name}");
    }
    let counted = "portcullis_refused_total{reason=\"http3_protocol\"} 14";
    eventually(|| stage.running.metrics().contains(counted).then_some(()));
}

#[test]
fn unidirectional_streams_accept_only_their_own_frames() {
    let stage = Stage::start();
    for (name, bytes, code) in [
        ("a second control stream", vec![0, 4, 0], STREAM_CREATION_ERROR),
        ("a push", vec![1], STREAM_CREATION_ERROR),
        ("a second encoder", vec![2], STREAM_CREATION_ERROR),
    ] {
        let client = stage.client();
        client.get("a.test", "/");
        let _stream = client.one_way(&bytes);
        assert_eq!(client.closed_with(), code, "{name}");
    }
    for (name, bytes, code) in [
        ("no settings first", vec![0, 7, 1, 0], MISSING_SETTINGS),
        ("what means nothing first", vec![0, 0x21, 0, 4, 0], MISSING_SETTINGS),
        ("settings of HTTP/2", vec![0, 4, 2, 2, 1], SETTINGS_ERROR),
        ("a setting that is neither 0 nor 1", vec![0, 4, 2, 8, 2], SETTINGS_ERROR),
        ("a setting twice", vec![0, 4, 4, 6, 1, 6, 1], SETTINGS_ERROR),
        ("settings twice", vec![0, 4, 0, 4, 0], FRAME_UNEXPECTED),
        ("a request's head", vec![0, 4, 0, 1, 0], FRAME_UNEXPECTED),
        ("a request's body", vec![0, 4, 0, 0, 0], FRAME_UNEXPECTED),
        ("a server's promise", vec![0, 4, 0, 5, 1, 0], FRAME_UNEXPECTED),
        ("a frame of HTTP/2", vec![0, 4, 0, 8, 4, 0, 0, 0, 1], FRAME_UNEXPECTED),
        ("cancellation of an unknown push", vec![0, 4, 0, 3, 1, 0], ID_ERROR),
        ("pushes taken back", vec![0, 4, 0, 13, 1, 5, 13, 1, 4], ID_ERROR),
        ("an end that moves away", vec![0, 4, 0, 7, 1, 5, 7, 1, 6], ID_ERROR),
        ("two numbers where one is", vec![0, 4, 0, 13, 2, 5, 5], FRAME_ERROR),
        ("half a setting", vec![0, 4, 1, 6], FRAME_ERROR),
        (
            "settings without an end",
            [&[0, 4, 0xbf, 0xff, 0xff, 0xff][..], &[1; 9000]].concat(),
            EXCESSIVE_LOAD,
        ),
        ("what inserts into a table", vec![2, 0x20, 0xc0, 0], ENCODER_STREAM_ERROR),
        ("what a table would need", vec![2, 0x3f, 0xe1, 1], ENCODER_STREAM_ERROR),
        ("a section acknowledged", vec![3, 0x40, 0x80], DECODER_STREAM_ERROR),
        ("inserts acknowledged", vec![3, 1], DECODER_STREAM_ERROR),
    ] {
        let client = Http3::bare(stage.running.quic(), "a.test", stage.authority.client(&["h3"]));
        let _stream = client.one_way(&bytes);
        assert_eq!(client.closed_with(), code, "{name}");
    }
}

/// RFC 9114 §6.2.1, RFC 9204 §4.2: critical streams must stay open for the life of the connection, whichever side
/// opened them.
#[test]
fn closing_a_critical_stream_closes_the_connection() {
    let stage = Stage::start();
    let bare = || Http3::bare(stage.running.quic(), "a.test", stage.authority.client(&["h3"]));
    for bytes in [&[0, 4, 0][..], &[0, 4, 9, 6], &[2], &[3, 0x40]] {
        let client = bare();
        client.one_way(bytes).finish().unwrap();
        assert_eq!(client.closed_with(), CLOSED_CRITICAL_STREAM, "the end of {bytes:?}");
        let client = bare();
        let mut stream = client.one_way(bytes);
        client.raw(&frame(HEADERS, &section(&GET))).unwrap(); // the stream's type is known by now
        stream.reset(VarInt::from_u32(0x10c)).unwrap();
        assert_eq!(client.closed_with(), CLOSED_CRITICAL_STREAM, "a reset after {bytes:?}");
    }
    let client = bare();
    let _control = client.one_way(&[0, 4, 0]);
    client.refuse();
    assert_eq!(client.closed_with(), CLOSED_CRITICAL_STREAM, "the server's, which the client will not hear");
}

/// RFC 9114 §6.2, §9: unknown and irrelevant frames, settings and streams are ignored.
#[test]
fn unknown_frames_and_streams_are_ignored() {
    let stage = Stage::start();
    let client = Http3::bare(stage.running.quic(), "a.test", stage.authority.client(&["h3"]));
    let output = [
        &[0][..],                        // control
        &[4, 5, 0x40, 0x21, 9, 8, 1],    // SETTINGS, one of them reserved
        &[0x21, 3, 1, 2, 3],             // a reserved frame
        &[13, 1, 5, 13, 1, 5, 13, 1, 9], // MAX_PUSH_ID
        &[7, 1, 9, 7, 1, 0],             // GOAWAY, of pushes
        &[0x40, 0x40, 0],                // an unknown frame
    ];
    let _control = client.one_way(&output.concat());
    let _streams = [
        client.one_way(&[2, 0x20]),
        client.one_way(&[3, 0x44, 0x7f, 0x81, 1]),
        client.one_way(&[0x21, 1, 2, 3]),
        client.one_way(&[0x7f, 0xff]),
    ];
    client.one_way(&[]).finish().unwrap();
    client.one_way(&[0x40]).finish().unwrap();
    let grease = frame(0x21, b"grease");
    let head = frame(HEADERS, &section(&GET));
    let received = client.raw(&[&grease[..], &head, &grease, &grease].concat()).unwrap();
    assert!(received.ends_with(b"web"), "{received:?}");
}

/// RFC 9114 §4.1.1: a stream without a complete head is not a request, and the connection stays open.
#[test]
fn a_stream_that_ends_before_its_head_is_reset() {
    let stage = Stage::start();
    let client = stage.client();
    for bytes in [&[][..], &frame(0x21, b"grease")] {
        let mut dialogue = client.open_stream(bytes);
        dialogue.send.finish().unwrap();
        assert_eq!(dialogue.frame(), Err(REQUEST_INCOMPLETE), "{bytes:?}");
    }
    assert_eq!(client.get("a.test", "/").status, 200);
}

/// A request ends with its stream, not with its trailers, because more frames could follow them.
#[test]
fn a_request_with_trailers_ends_with_its_stream() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.until("0\r\nx-sum: 1\r\n\r\n");
        connection.respond("whole");
    });
    let authority = Authority::new();
    let running = Running::start(&gateway(&authority, &backend));
    let client = connect(&running, &authority);
    let post = frame(HEADERS, &section(&[&[(":method", "POST")], &GET[1..]].concat()));
    let trailers = frame(HEADERS, &section(&[("x-sum", "1")]));
    let mut dialogue = client.open_stream(&[&post[..], &frame(DATA, b"hi"), &trailers].concat());
    dialogue.say(&frame(0x21, b"grease"));
    dialogue.send.finish().unwrap();
    assert_eq!((dialogue.head().0, dialogue.data(5), dialogue.frame()), (200, "whole".to_owned(), Ok(None)));
}

#[test]
fn a_head_that_is_too_large_gets_431_and_not_kept() {
    let stage = Stage::start();
    let client = stage.client();
    let status_431 = [0x5f, 0x09, 3, b'4', b'3', b'1'];
    let long = "x".repeat(100_000);
    let large = frame(HEADERS, &section(&[&GET[..], &[("x-long", &long)]].concat()));
    let said_to_be = [&[HEADERS, 0xbf, 0xff, 0xff, 0xff][..], &[0; 64]].concat();
    for bytes in [large, said_to_be] {
        let received = client.raw(&bytes).unwrap();
        assert!(received.ends_with(&status_431), "{received:?}");
    }
    assert_eq!(client.get("a.test", "/").status, 200, "the connection lives");
}

/// RFC 9114 §4.2.2: a response over the client's field section limit is replaced by an error, or by a reset if that
/// is too large too.
#[test]
fn a_client_gets_no_more_fields_than_it_takes() {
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
    let authority = Authority::new();
    let running = Running::start(&gateway(&authority, &backend));
    let client = |takes| {
        let settings = Settings { fields: takes, ..Settings::default() };
        Http3::connect_with(running.quic(), "a.test", authority.client(&["h3"]), settings).unwrap()
    };
    let narrow = client(400);
    assert_eq!(narrow.get("a.test", "/").text(), "hi");
    assert_eq!(narrow.get("a.test", "/hints").text(), "hi", "what it did not take is no loss");
    let instead = narrow.get("a.test", "/fields");
    assert_eq!((instead.status, instead.text(), instead.head.get("x-a")), (502, "", None));
    let cut = narrow.exchange(request("GET", "a.test", "/trailers"), b"", None).unwrap_err();
    assert!(format!("{cut:?}").contains("H3_INTERNAL_ERROR"), "{cut:?}");
    let wide = client(4096);
    let whole = wide.get("a.test", "/trailers").trailers.unwrap();
    assert_eq!((whole["x-a"].len(), wide.get("a.test", "/fields").head["x-a"].len()), (500, 500));
    let nothing = client(40);
    let cut = nothing.exchange(request("GET", "a.test", "/"), b"", None).unwrap_err();
    assert!(format!("{cut:?}").contains("H3_INTERNAL_ERROR"), "{cut:?}");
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
    let (backend, authority) = (Backend::silent(), Authority::new());
    let running = Running::start(&gateway(&authority, &backend));
    let client = connect(&running, &authority);
    for output in ["0", "1", "3", "18446744073709551615"] {
        let post = [(":method", "POST"), GET[1], GET[2], GET[3], ("content-length", output)];
        let received = client.raw(&[frame(HEADERS, &section(&post)), frame(DATA, b"xy")].concat()).unwrap();
        let status_400 = [0xff, 67 - 63];
        assert!(received.get(4..6) == Some(&status_400), "{output}: {received:?}");
    }
    let bad = "reason=\"bad_request\"} 4";
    eventually(|| running.metrics().contains(bad).then_some(()));
}
