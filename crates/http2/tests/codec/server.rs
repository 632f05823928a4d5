//! What a server does with each kind of invalid or excessive input, and how it shuts down.

use std::iter::empty;
use std::task::Poll;
use std::time::{Duration, Instant};

use portcullis_http1::{HeadError, HeadLimits, RequestHead};
use portcullis_http2::{Config, Connection, ConnectionError, ErrorCode, PREFACE, Role, StreamError};

use crate::peer::Sent::{GoAway, Reset};
use crate::peer::*;

const PROTOCOL: u32 = 1;
const FLOW_CONTROL: u32 = 3;
const STREAM_CLOSED: u32 = 5;
const FRAME_SIZE: u32 = 6;
const REFUSED: u32 = 7;
const CANCEL: u32 = 8;
const COMPRESSION: u32 = 9;
const CALM: u32 = 11;

/// RFC 9113 §8.1.1 to §8.5.
#[test]
fn a_malformed_request_is_reset_and_never_accepted() {
    let [method, scheme, authority, path] = GET;
    let with = |field| vec![method, scheme, authority, path, field];
    for (case, fields) in [
        ("upper case", with(("X", "1"))),
        ("a colon in a name", with(("a:b", "1"))),
        ("an empty name", with(("", "1"))),
        ("a line break", with(("x", "1\r\ny: 2"))),
        ("NUL", with(("x", "\0"))),
        ("a line break in the path", vec![method, scheme, authority, (":path", "/\r\n")]),
        ("Transfer-Encoding", with(("transfer-encoding", "chunked"))),
        ("Connection", with(("connection", "close"))),
        ("TE", with(("te", "gzip"))),
        ("a length without a body", with(("content-length", "1"))),
        ("a signed length", with(("content-length", "+0"))),
        ("a status", with((":status", "200"))),
        ("an unknown pseudo-header", with((":x", "1"))),
        ("two paths", with(path)),
        ("a protocol without CONNECT", with((":protocol", "websocket"))),
        ("a pseudo-header after a field", vec![method, scheme, ("x", "1"), path]),
        ("an empty path", vec![method, scheme, (":path", "")]),
        ("no method", vec![scheme, path]),
        ("no scheme", vec![method, path]),
        ("no path", vec![method, scheme]),
        ("CONNECT with a path", vec![(":method", "CONNECT"), authority, path]),
    ] {
        let peer = Peer::of_server();
        peer.send(&[headers(1, END_STREAM, &fields)]);
        assert_eq!((peer.read(), peer.0.accept().is_some()), (vec![Reset(1, PROTOCOL)], false), "{case}");
        drop(peer.accepted(3, END_STREAM));
    }
}

#[test]
fn an_invalid_field_stays_invalid_when_it_is_indexed() {
    let peer = Peer::of_server();
    let with = |stream, field: &[u8]| frame(1, 5, stream, &[&block(&GET), field].concat());
    peer.send(&[
        with(1, b"\x40\x01x\x01\n"),
        with(3, b"\xbe"),
        with(5, b"\x40\x01X\x011"),
        with(7, b"\x0f\x2f\x012"),
    ]);
    assert_eq!(peer.read(), [1, 3, 5, 7].map(|stream| Reset(stream, PROTOCOL)));
}

#[test]
fn nothing_of_a_malformed_body_can_be_read() {
    let trailers = |flags, field| headers(1, flags, &[field]);
    for (case, last, code) in [
        ("too long", data(1, 0, b"cd"), PROTOCOL),
        ("too short", data(1, END_STREAM, b""), PROTOCOL),
        ("too short, with trailers", trailers(END_STREAM, ("x", "1")), PROTOCOL),
        ("trailers that do not end it", [data(1, 0, b"c"), trailers(0, ("x", "1"))].concat(), PROTOCOL),
        (
            "a pseudo-header in trailers",
            [data(1, 0, b"c"), trailers(END_STREAM, (":path", "/"))].concat(),
            PROTOCOL,
        ),
        ("data after the end", [data(1, END_STREAM, b"c"), data(1, 0, b"d")].concat(), STREAM_CLOSED),
    ] {
        let peer = Peer::of_server();
        peer.send(&[request(1, 0, &[("content-length", "3")]), data(1, 0, b"ab"), last]);
        let mut request = peer.0.accept().unwrap();
        assert!(!request.is_ended, "{case}");
        assert_eq!(
            read_body(&mut request.stream),
            (vec![], Poll::Ready(Err(StreamError::Malformed))),
            "{case}"
        );
        assert_eq!(peer.read(), [Reset(1, code)], "{case}");
    }
}

#[test]
fn an_invalid_frame_ends_the_connection_and_its_streams() {
    let unfinished = || frame(1, 0, 5, &block(&GET));
    for (case, frames, code) in [
        ("too large", data(3, 0, &[0; 16_385])[..9].to_vec(), FRAME_SIZE),
        ("DATA on stream 0", data(0, 0, b"a"), PROTOCOL),
        ("DATA on an idle stream", data(5, 0, b"a"), PROTOCOL),
        ("more padding than payload", data(3, 0x8, b"\x02a"), PROTOCOL),
        ("an even stream", request(4, 0, &[]), PROTOCOL),
        ("a lower stream", request(1, 0, &[]), STREAM_CLOSED),
        ("RST_STREAM on an idle stream", reset(5, 0), PROTOCOL),
        ("WINDOW_UPDATE on an idle stream", window_update(5, 1), PROTOCOL),
        ("no increment", window_update(0, 0), PROTOCOL),
        ("a window that overflows", window_update(0, u32::MAX >> 1), FLOW_CONTROL),
        ("an initial window that is too large", setting(4, 1 << 31), FLOW_CONTROL),
        (
            "one that overflows a stream's",
            [window_update(3, 1), setting(4, u32::MAX >> 1)].concat(),
            FLOW_CONTROL,
        ),
        ("a small frame size", setting(5, 16_383), PROTOCOL),
        ("part of a setting", frame(4, 0, 0, &[0; 5]), FRAME_SIZE),
        ("a short PING", frame(6, 0, 0, &[0; 7]), FRAME_SIZE),
        ("PING on a stream", frame(6, 0, 3, &[0; 8]), PROTOCOL),
        ("PUSH_PROMISE", frame(5, 4, 3, &[0, 0, 0, 2]), PROTOCOL),
        ("CONTINUATION alone", frame(9, 4, 3, b""), PROTOCOL),
        ("a frame within a block", [unfinished(), data(3, 0, b"a")].concat(), PROTOCOL),
        ("another stream's CONTINUATION", [unfinished(), frame(9, 4, 7, b"")].concat(), PROTOCOL),
        ("an endless block", [unfinished(), frame(9, 0, 5, &[0; 16_384]).repeat(8)].concat(), CALM),
        ("index 0", frame(1, 5, 5, b"\x80"), COMPRESSION),
        ("an index beyond the tables", frame(1, 5, 5, b"\xbe"), COMPRESSION),
        ("a table above 4096 bytes", frame(1, 5, 5, b"\x3f\xe2\x1f"), COMPRESSION),
        ("a late size update", frame(1, 5, 5, b"\x82\x20"), COMPRESSION),
    ] {
        let peer = Peer::of_server();
        let stream = peer.accepted(3, 0);
        peer.send(&[frames]);
        assert_eq!(peer.read(), [GoAway(3, code)], "{case}");
        assert_eq!(stream.error(), Some(StreamError::ConnectionFailed), "{case}");
        assert!(peer.0.is_finished() && !peer.0.wants_input(), "{case}");
    }
}

#[test]
fn a_connection_starts_with_the_preface_and_settings() {
    for input in [b"GET / HTTP/1.1\r\n".to_vec(), [PREFACE, &request(1, END_STREAM, &[])].concat()] {
        let connection = Connection::new(Role::Server, &Config::default(), Instant::now());
        connection.receive(&input, Instant::now());
        assert_eq!(connection.error(), Some(ConnectionError::Protocol(ErrorCode::PROTOCOL_ERROR)));
    }
}

/// CVE-2016-6581 (HPACK bomb): each byte of these blocks stands for 4,000.
#[test]
fn a_large_header_list_fails_its_request_and_a_huge_one_the_connection() {
    let peer = Peer::of_server();
    let mut large = block(&[("x", &"x".repeat(3967))]);
    large[0] = 0x40;
    let with = |stream, fields: &[u8]| frame(1, 5, stream, &[&block(&GET), fields].concat());
    peer.send(&[with(1, &large), with(3, &[0xbe; 17]), with(5, &[0xbe])]);
    let read = || {
        let request = peer.0.accept().unwrap();
        request.head.into_request(&mut RequestHead::new(), HeadLimits { block: 1 << 20, fields: 100 }, true)
    };
    assert_eq!([read(), read(), read()], [Ok(()), Err(HeadError::BlockTooLarge), Ok(())]);
    peer.send(&[with(7, &[0xbe; 33])]);
    assert_eq!(peer.0.error(), Some(ConnectionError::ExcessiveLoad));
}

#[test]
fn streams_above_the_limit_are_refused_until_one_closes() {
    let peer = Peer::new(Role::Server, &Config { max_streams: 1, ..Config::default() });
    let mut first = peer.accepted(1, END_STREAM);
    peer.send(&[request(3, 0, &[]), data(3, 0, b"in flight"), headers(3, END_STREAM, &[("x", "1")])]);
    assert_eq!(peer.read(), [Reset(3, REFUSED)]);
    first.send_response(200, empty(), true).unwrap();
    assert_eq!(peer.accepted(5, END_STREAM).error(), None);
}

#[test]
fn a_dropped_stream_is_reset_unless_it_is_complete() {
    for (request_flags, has_responded, expected) in
        [(END_STREAM, true, None), (0, true, Some(Reset(1, 0))), (END_STREAM, false, Some(Reset(1, CANCEL)))]
    {
        let peer = Peer::of_server();
        let mut stream = peer.accepted(1, request_flags);
        stream.send_response(200, empty(), has_responded).unwrap();
        peer.output();
        drop(stream);
        assert_eq!(peer.read().pop(), expected);
    }
}

#[test]
fn floods_are_limited_in_each_period() {
    let config = Config { max_resets: 3, max_control_frames: 5, ..Config::default() };
    type Frames = fn(u32) -> Vec<u8>;
    let cases: [(Frames, u32, ConnectionError); 6] = [
        (|id| [request(id, 0, &[]), reset(id, CANCEL)].concat(), 3, ConnectionError::TooManyResets),
        (|id| [request(id, 0, &[]), window_update(id, 0)].concat(), 3, ConnectionError::TooManyResets),
        (|id| headers(id, 0, &[]), 3, ConnectionError::TooManyResets),
        (|id| [request(id, 0, &[]), data(id, 0, b"")].concat(), 5, ConnectionError::ExcessiveLoad),
        (|_| frame(6, 0, 0, &[0; 8]), 5, ConnectionError::ExcessiveLoad),
        (|_| frame(99, 0, 0, b""), 5, ConnectionError::ExcessiveLoad),
    ];
    for (frames, limit, error) in cases {
        let (peer, start, mut ids) = (Peer::new(Role::Server, &config), Instant::now(), (1..).step_by(2));
        for (seconds, count, expected) in [(11, limit, None), (22, limit, None), (23, 1, Some(error))] {
            let input: Vec<u8> = ids.by_ref().take(count as usize).flat_map(frames).collect();
            peer.0.receive(&input, start + Duration::from_secs(seconds));
            assert_eq!(peer.0.error(), expected, "{input:?} after {seconds} s");
        }
    }
}

#[test]
fn an_empty_body_is_not_the_same_as_none() {
    let peer = Peer::of_server();
    peer.send(&[request(1, END_STREAM, &[]), request(3, 0, &[]), data(3, END_STREAM, b"")]);
    assert_eq!([(); 2].map(|()| peer.0.accept().unwrap().is_ended), [true, false]);
}

#[test]
fn a_request_that_is_cancelled_at_once_is_not_accepted() {
    let peer = Peer::of_server();
    peer.send(&[request(1, END_STREAM, &[]), reset(1, CANCEL)]);
    assert!(peer.0.accept().is_none() && !peer.0.has_streams());
}

/// CVE-2019-9517: small responses complete at once, so the stream limit does not bound them.
#[test]
fn a_client_that_does_not_read_is_not_read() {
    let peer = Peer::of_server();
    let (large, mut ids) = ([b'x'; 10_000], (1..).step_by(2));
    let mut responses = 0;
    while peer.0.wants_input() {
        let fields = [(&b"x"[..], &large[..], None)].into_iter();
        peer.accepted(ids.next().unwrap(), END_STREAM).send_response(200, fields, true).unwrap();
        responses += 1;
    }
    assert_eq!(responses, ((1 << 20) + (64 << 10)) / 10_016 + 1);
    peer.output();
    assert!(peer.0.wants_input());
}

/// RFC 9113 §6.8.
#[test]
fn a_graceful_shutdown_serves_the_requests_in_flight() {
    let peer = Peer::of_server();
    peer.0.shut_down();
    let [GoAway(0x7fff_ffff, 0), Sent::Ping(payload)] = &peer.read()[..] else { panic!() };
    let mut in_flight = peer.accepted(1, END_STREAM);
    peer.send(&[frame(6, 1, 0, payload), request(3, 0, &[]), data(3, END_STREAM, b"late")]);
    assert_eq!((peer.read(), peer.0.accept().is_some()), (vec![GoAway(1, 0)], false));
    in_flight.send_response(200, empty(), true).unwrap();
    assert!(!peer.0.is_finished());
    drop(in_flight);
    assert!(peer.0.is_finished());
}

#[test]
fn a_header_block_is_unfinished_until_its_last_frame_is_complete() {
    let (peer, start) = (Peer::of_server(), Instant::now());
    let (first, last) = (frame(1, 0, 1, &block(&GET)), frame(9, END_HEADERS, 1, &block(&[("x", "1")])));
    let next = [&last[12..], &request(3, 0, &[])[..10]].concat();
    let inputs = [&first[..10], &first[10..], &last[..12], &next, &request(3, 0, &[])[10..]];
    let since = [0, 1, 2, 3, 4].map(|at| {
        peer.0.receive(inputs[at], start + Duration::from_secs(at as u64));
        peer.0.head_since().map(|since| (since - start).as_secs())
    });
    assert_eq!(since, [Some(0), Some(0), Some(0), Some(3), None]);
}

/// curl 7.88 does that when it gets an error during its upload.
#[test]
fn a_body_that_ends_early_resets_the_stream_unless_its_request_was_rejected() {
    for (status, expected) in [(403, vec![]), (200, vec![Reset(1, PROTOCOL)])] {
        let peer = Peer::of_server();
        peer.send(&[request(1, 0, &[("content-length", "10")])]);
        let mut stream = peer.0.accept().unwrap().stream;
        stream.send_response(status, empty(), false).unwrap();
        peer.output();

        peer.send(&[data(1, END_STREAM, b"short")]);
        assert_eq!(peer.read(), expected, "{status}");
        assert_ne!(read_body(&mut stream).1, Poll::Ready(Ok(())), "the body never looks complete");
        assert!(!stream.is_at_end());
        assert_eq!(stream.send_end().is_ok(), status == 403);
    }
}
