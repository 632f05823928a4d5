//! Flow control in both directions (RFC 9113 §6.9), and fairness between streams.

use std::iter::empty;
use std::task::{Context, Poll};
use std::time::Instant;

use portcullis_http2::{Body, Config, Connection, PREFACE, Role, Stream};

use crate::peer::Sent::{Data, GoAway, Reset, WindowUpdate};
use crate::peer::*;

const FLOW_CONTROL_ERROR: u32 = 3;

fn with_windows(stream_window: usize, connection_window: usize) -> Peer {
    Peer::new(Role::Server, &Config { stream_window, connection_window, ..Config::default() })
}

fn responding(peer: &Peer, id: u32) -> Stream {
    let mut stream = peer.accepted(id, END_STREAM);
    stream.send_response(200, empty(), false).unwrap();
    peer.output();
    stream
}

/// Sends as long as there is capacity, and returns how many bytes that were.
fn fill(stream: &mut Stream, cx: &Context<'_>) -> usize {
    let mut sent = 0;
    while let Poll::Ready(capacity) = stream.poll_capacity(cx) {
        sent += stream.send_data(&vec![0; capacity.unwrap()]).unwrap();
    }
    sent
}

#[test]
fn credit_is_returned_only_for_what_is_read() {
    let peer = with_windows(900, 1 << 20);
    let mut stream = peer.accepted(1, 0);
    peer.send(&[data(1, 0, &[0; 300])]);
    for (bytes, expected) in [(299, vec![]), (1, vec![WindowUpdate(1, 300)])] {
        assert!(
            matches!(stream.poll_body(&cx(), bytes), Poll::Ready(Ok(Body::Data(data))) if data.len() == bytes)
        );
        assert_eq!(peer.read(), expected);
    }
    peer.send(&[data(1, 0, &[0; 900])]);
    assert_eq!(peer.read(), []);
    peer.send(&[data(1, 0, &[0])]);
    assert_eq!(peer.read(), [Reset(1, FLOW_CONTROL_ERROR)]);
}

#[test]
fn exceeding_the_connection_window_ends_the_connection() {
    let peer = with_windows(1 << 20, 65_536);
    let _stream = peer.accepted(1, 0);
    peer.send(&[data(1, 0, &[0; 16_384]).repeat(4)]);
    assert_eq!(peer.read(), []);
    peer.send(&[data(1, 0, &[0])]);
    assert_eq!(peer.read(), [GoAway(1, FLOW_CONTROL_ERROR)]);
}

/// RFC 9113 §6.9.3.
#[test]
fn the_default_window_holds_until_a_smaller_one_is_acknowledged() {
    let peer = Peer(Connection::new(
        Role::Server,
        &Config { stream_window: 10, ..Config::default() },
        Instant::now(),
    ));
    peer.send(&[
        PREFACE.to_vec(),
        frame(4, 0, 0, b""),
        request(1, 0, &[]),
        data(1, 0, &[0; 1000]),
        frame(4, 1, 0, b""),
    ]);
    peer.send(&[data(1, END_STREAM, b"")]);
    assert_eq!(read_body(&mut peer.0.accept().unwrap().stream), (vec![0; 1000], Poll::Ready(Ok(()))));
}

#[test]
fn padding_and_unread_data_return_to_the_connection_window() {
    let peer = with_windows(1 << 20, 65_535);
    let stream = peer.accepted(1, 0);
    let padded = [&[255][..], &[0; 15_744], &[0; 255]].concat();
    peer.send(&[data(1, 0x8, &padded).repeat(2)]);
    drop(stream);
    assert_eq!(peer.read(), [Reset(1, 8), WindowUpdate(0, 32_000)]);
    peer.send(&[data(1, 0, &[0; 16_000]).repeat(2)]);
    assert_eq!(peer.read(), [WindowUpdate(0, 32_000)]);
}

/// Withheld credit must not be all that is left of the connection window.
#[test]
fn a_stream_that_is_not_read_leaves_the_others_what_it_does_not_hold() {
    let peer = with_windows(1 << 20, 65_535);
    let (_stalled, mut read) = (peer.accepted(1, 0), peer.accepted(3, 0));
    peer.send(&[data(3, 0, &[0; 1535])]);
    assert_eq!((read_body(&mut read).0.len(), peer.read()), (1535, vec![]));
    peer.send(&[data(1, 0, &[0; 16_000]).repeat(4)]);
    assert_eq!(peer.read(), [WindowUpdate(0, 1535)]);
}

/// CVE-2019-9511: otherwise each byte of a window would take a buffer.
#[test]
fn small_frames_are_joined() {
    let peer = Peer::of_server();
    let mut stream = peer.accepted(1, 0);
    peer.send(&[data(1, 0, b"x").repeat(20_000)]);
    let mut next = || {
        stream
            .poll_body(&cx(), usize::MAX)
            .map_ok(|body| if let Body::Data(data) = body { data.len() } else { 0 })
    };
    assert_eq!([next(), next(), next()], [Poll::Ready(Ok(16_384)), Poll::Ready(Ok(3616)), Poll::Pending]);
}

#[test]
fn a_sender_is_woken_when_both_windows_are_open() {
    let (peer, (woken, waker)) = (Peer::of_server(), Woken::with_waker());
    let (mut stream, cx) = (responding(&peer, 1), Context::from_waker(&waker));
    assert_eq!(fill(&mut stream, &cx), 65_535);
    for (frames, expected) in [
        (window_update(1, 10), 0),
        (window_update(0, 100), 10),
        ([setting(4, 65_525), window_update(1, 10)].concat(), 0),
        (setting(4, 65_530), 5),
    ] {
        peer.output();
        woken.take();
        peer.send(&[frames]);
        assert!(woken.take() || expected == 0);
        assert_eq!(fill(&mut stream, &cx), expected);
    }
}

#[test]
fn each_stream_gets_a_frame_while_the_buffer_is_full() {
    let (peer, (woken, waker)) = (Peer::of_server(), Woken::with_waker());
    peer.send(&[setting(4, 1 << 30), window_update(0, 1 << 30)]);
    let (mut streams, cx) = ([responding(&peer, 1), responding(&peer, 3)], Context::from_waker(&waker));
    for _ in 0..2 {
        assert_eq!(streams.each_mut().map(|stream| fill(stream, &cx)), [65_536, 16_384]);
        assert!(!woken.take());
        peer.output();
        assert!(woken.take());
    }
}

#[test]
fn the_end_of_a_body_shares_its_last_frame_unless_that_is_written() {
    let peer = Peer::of_server();
    let [mut first, mut second] = [responding(&peer, 1), responding(&peer, 3)];
    first.send_data(&[0; 20_000]).unwrap();
    first.send_end().unwrap();
    second.send_data(b"a").unwrap();
    assert_eq!(peer.read(), [Data(1, 16_384, false), Data(1, 3616, true), Data(3, 1, false)]);
    second.send_end().unwrap();
    assert_eq!(peer.read(), [Data(3, 0, true)]);
}

/// The peer's credit and the unread data together never exceed the window and its extension.
#[test]
fn an_extension_leaves_half_a_window_beside_unread_data_and_ends_with_it() {
    let peer = with_windows(32_768, 65_536);
    let stall = |id| {
        let stream = peer.accepted(id, 0);
        peer.send(&[data(id, 0, &[0; 16_384]).repeat(2)]);
        let wanted = peer.0.wanted_window_extension();
        peer.0.extend_window(wanted);
        (stream, wanted, peer.read())
    };
    let stalled = [1, 3, 5].map(stall);
    assert_eq!(stalled.each_ref().map(|(_, wanted, _)| *wanted), [0, 32_768, 65_536]);
    let credit = [WindowUpdate(0, 32_768)];
    assert_eq!(stalled.each_ref().map(|(.., sent)| &sent[..]), [&[][..], &credit, &credit]);
    drop(stalled);
    assert_eq!(peer.read(), [Reset(1, 8), Reset(3, 8), Reset(5, 8), WindowUpdate(0, 32_768)]);
    assert_eq!(peer.0.wanted_window_extension(), 0);
}

#[test]
fn a_write_that_resumes_shows_that_the_peer_reads() {
    let peer = Peer::of_server();
    let mut stream = responding(&peer, 1);
    stream.send_data(b"a").unwrap();
    assert!(peer.0.poll_write(|_| Poll::<Result<usize, ()>>::Pending).is_pending());
    assert_eq!(peer.0.resumed_writes(), 0);
    peer.output();
    assert_eq!(peer.0.resumed_writes(), 1);
}
