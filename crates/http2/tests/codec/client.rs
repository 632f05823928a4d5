//! What a client does with invalid responses, and with a server that limits or closes its connection.

use std::iter::{empty, once};
use std::task::Poll;

use portcullis_http2::{Body, Config, ConnectionError, ErrorCode, RequestLine, Role, StreamError};

use crate::peer::*;

const PADDED: u8 = 0x8;
const OK: (&str, &str) = (":status", "200");

#[test]
fn a_malformed_response_fails_only_its_stream() {
    let response = |fields: &[(&str, &str)]| headers(1, END_STREAM, fields);
    for (case, frames) in [
        ("no status", response(&[("x", "1")])),
        ("two digits", response(&[(":status", "20")])),
        ("below 100", response(&[(":status", "099")])),
        ("101", headers(1, 0, &[(":status", "101")])),
        ("a 1xx that ends the stream", response(&[(":status", "103")])),
        ("too many 1xx", headers(1, 0, &[(":status", "103")]).repeat(18)),
        ("a request's pseudo-header", response(&[OK, (":path", "/")])),
        ("Transfer-Encoding", response(&[OK, ("transfer-encoding", "chunked")])),
        ("a length without a body", response(&[OK, ("content-length", "1")])),
        ("a longer body", [headers(1, 0, &[OK, ("content-length", "1")]), data(1, 0, b"ab")].concat()),
        ("data before the head", data(1, 0, b"a")),
    ] {
        let peer = Peer::of_client();
        let (mut stream, other) = (peer.requested(), peer.requested());
        peer.send(&[frames]);
        assert_eq!(
            stream.poll_response(&cx()).map_ok(drop),
            Poll::Ready(Err(StreamError::Malformed)),
            "{case}"
        );
        assert_eq!((peer.read(), other.error()), (vec![Sent::Reset(1, 1)], None), "{case}");
    }
}

/// RFC 9110 §8.6.
#[test]
fn the_length_of_a_response_without_a_body_is_ignored() {
    for (method, status) in [("HEAD", "200"), ("GET", "304"), ("CONNECT", "200")] {
        let peer = Peer::of_client();
        let line = RequestLine { method: method.as_bytes(), ..LINE };
        let mut stream = peer.0.send_request(&line, empty(), true).unwrap();
        peer.send(&[headers(1, END_STREAM, &[(":status", status), ("content-length", "5")])]);
        let head = stream.poll_response(&cx()).map_ok(|head| head.status().to_string());
        assert_eq!((head, stream.has_ended_with_head()), (Poll::Ready(Ok(status.to_owned())), true));
    }
}

#[test]
fn what_arrived_before_a_reset_or_a_close_can_be_read() {
    let cancelled = Err(StreamError::Reset(ErrorCode::CANCEL));
    for (flags, code, expected) in [
        (END_STREAM, Some(0), Ok(())),
        (END_STREAM, None, Ok(())),
        (0, Some(8), cancelled),
        (0, None, Err(StreamError::Closed)),
    ] {
        let peer = Peer::of_client();
        let mut stream = peer.0.send_request(&LINE, empty(), false).unwrap();
        peer.send(&[headers(1, 0, &[OK]), data(1, flags, b"body")]);
        code.map_or_else(|| peer.0.close(), |code| peer.send(&[reset(1, code)]));
        assert_eq!(stream.poll_response(&cx()).map_ok(|head| head.status()), Poll::Ready(Ok(200)));
        assert_eq!(read_body(&mut stream), (b"body".to_vec(), Poll::Ready(expected)));
        assert_eq!(stream.send_end().err(), stream.error());
    }
}

/// RFC 9113 §8.7.
#[test]
fn streams_above_a_goaway_are_unprocessed() {
    let peer = Peer::of_client();
    let streams = [peer.requested(), peer.requested()];
    peer.send(&[goaway(u32::MAX >> 1)]);
    assert!(!peer.0.accepts_requests() && streams[1].error().is_none());
    peer.send(&[goaway(1)]);
    assert_eq!([streams[0].error(), streams[1].error()], [None, Some(StreamError::Unprocessed)]);
    drop(streams);
    assert!(peer.0.is_finished());
}

#[test]
fn no_stream_opens_above_the_servers_limit() {
    let peer = Peer::of_client();
    peer.send(&[setting(3, 1)]);
    let first = peer.requested();
    assert!(peer.0.send_request(&LINE, empty(), true).is_none());
    drop(first);
    assert!(peer.0.send_request(&LINE, empty(), true).is_some());
}

#[test]
fn a_late_response_to_a_cancelled_request_still_changes_the_table() {
    let peer = Peer::of_client();
    drop(peer.requested());
    let mut stream = peer.requested();
    peer.send(&[
        frame(1, 4, 1, b"\x88\x40\x01x\x011"),
        data(1, END_STREAM, b"late"),
        frame(1, 5, 3, b"\x88\xbe"),
    ]);
    let Poll::Ready(Ok(head)) = stream.poll_response(&cx()) else { panic!() };
    assert_eq!((head.fields().get(b"x"), peer.read()), (Some(&b"1"[..]), vec![]));
}

/// CVE-2019-9512.
#[test]
fn a_server_may_ping_without_limit_only_if_it_reads_the_replies() {
    let (peer, pings) = (Peer::of_client(), [frame(6, 0, 0, &[0; 8]).repeat(6000)]);
    peer.send(&pings);
    peer.output();
    peer.send(&pings);
    assert_eq!(peer.0.error(), None);
    peer.send(&pings);
    assert_eq!(peer.0.error(), Some(ConnectionError::ExcessiveLoad));
}

/// With one byte of window left, the credit for each byte of padding is due at once.
#[test]
fn a_server_that_does_not_read_cannot_pile_up_window_updates() {
    let peer = Peer::new(Role::Client, &Config { stream_window: 100, ..Config::default() });
    let _stream = peer.requested();
    let padding = [data(1, PADDED, &[0]).repeat(6000)];
    peer.send(&[headers(1, 0, &[OK]), data(1, 0, &[0; 99])]);
    peer.send(&padding);
    assert_eq!((peer.read().len(), peer.0.error()), (6000, None));
    peer.send(&padding);
    assert_eq!(peer.0.error(), None);
    peer.send(&padding);
    assert_eq!(peer.0.error(), Some(ConnectionError::ExcessiveLoad));
}

#[test]
fn the_heads_of_cancelled_requests_are_a_backlog_until_they_are_read() {
    let (peer, value) = (Peer::of_client(), [b'a'; 50_000]);
    let cancel = || drop(peer.0.send_request(&LINE, once((&b"x"[..], &value[..], None)), true));
    (0..22).for_each(|_| cancel());
    assert!(!peer.0.is_backlogged());
    cancel();
    assert!(peer.0.is_backlogged());
    peer.output();
    assert!(!peer.0.is_backlogged());
}

/// RFC 9113 §8.2.1.
#[test]
fn white_space_around_the_values_of_a_response_and_of_trailers_is_removed() {
    let peer = Peer::of_client();
    let mut stream = peer.requested();
    peer.send(&[headers(1, 0, &[OK, ("x", " a b\t")]), headers(1, END_STREAM, &[("x", "c ")])]);
    let Poll::Ready(Ok(head)) = stream.poll_response(&cx()) else { panic!() };
    let Poll::Ready(Ok(Body::End(Some(trailers)))) = stream.poll_body(&cx(), 1) else { panic!() };
    assert_eq!([head.fields().get(b"x"), trailers.fields().get(b"x")], [Some(&b"a b"[..]), Some(b"c")]);
}
