//! What a client does with invalid responses, and with a server that limits or closes its connection.

use std::iter::empty;
use std::task::Poll;

use portcullis_http2::{ConnectionError, ErrorCode, RequestLine, StreamError};

use crate::peer::*;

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
