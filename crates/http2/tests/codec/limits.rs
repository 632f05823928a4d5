//! The limits on resets and control frames: what clients do in normal use is free, and open streams finish.

use std::iter::empty;
use std::task::Poll;
use std::time::{Duration, Instant};

use portcullis_http2::{Config, ExceededLimit, Role, Stream, StreamError};

use crate::peer::Sent::GoAway;
use crate::peer::*;

const NO_ERROR: u32 = 0;
const CANCEL: u32 = 8;
const CALM: u32 = 11;
const RESETS: usize = 3;
/// Two of them are the SETTINGS frames with which a connection starts.
const CONTROL_FRAMES: usize = 10;

fn limited() -> Peer {
    let config = Config { max_resets: RESETS, max_control_frames: CONTROL_FRAMES, ..Config::default() };
    Peer::new(Role::Server, &config)
}

fn pings(count: usize) -> Vec<u8> {
    frame(6, 0, 0, &[0; 8]).repeat(count)
}

fn cancelled_requests(ids: impl Iterator<Item = u32>) -> Vec<u8> {
    ids.flat_map(|id| [request(id, END_STREAM, &[]), reset(id, CANCEL)].concat()).collect()
}

fn goaways(peer: &Peer) -> Vec<Sent> {
    peer.read().into_iter().filter(|sent| matches!(sent, GoAway(..))).collect()
}

#[test]
fn a_reset_counts_by_what_became_of_its_request() {
    type Step = fn(&mut Stream);
    type Ending = fn(u32) -> Vec<u8>;
    let nothing: Step = |_| {};
    let forward: Step = |stream| stream.note_forwarded();
    let respond: Step = |stream| stream.send_response(200, empty(), false).unwrap();
    let deny: Step = |stream| stream.send_response(403, empty(), false).unwrap();
    let cancel: Ending = |id| reset(id, CANCEL);
    let violate: Ending = |id| window_update(id, 0);
    // What the server does, the stream's age in milliseconds, how it ends, and how many such are allowed.
    for (case, step, age, ending, expected) in [
        ("at once", nothing, 249, cancel, Some(RESETS)),
        ("after a while", nothing, 250, cancel, None),
        ("forwarded", forward, 0, cancel, Some(50 * RESETS)),
        ("answered", respond, 0, cancel, None),
        ("denied", deny, 0, cancel, Some(RESETS)),
        ("a violation after a while", forward, 250, violate, Some(RESETS)),
        ("a violation after a response", respond, 0, violate, Some(RESETS)),
    ] {
        let peer = limited();
        let start = Instant::now();
        let allowed = (1..2000).step_by(2).position(|id| {
            peer.0.receive(&request(id, END_STREAM, &[]), start);
            let mut stream = peer.0.accept().unwrap().stream;
            step(&mut stream);
            peer.0.receive(&ending(id), start + Duration::from_millis(age));
            peer.0.exceeded_limit() == Some(ExceededLimit::Resets)
        });
        assert_eq!(allowed, expected, "{case}");
    }
}

/// A request that is forwarded allows ten more resets, and its response one. Each adds up to ten times the limit.
#[test]
fn what_earlier_requests_allow_is_bounded() {
    for (served, expected) in [(0, RESETS), (2, RESETS + 22), (500, 21 * RESETS)] {
        let peer = limited();
        let mut ids = (1..).step_by(2);
        for id in ids.by_ref().take(served) {
            let mut stream = peer.accepted(id, END_STREAM);
            stream.note_forwarded();
            stream.send_response(200, empty(), true).unwrap();
        }
        peer.send(&[cancelled_requests(ids.by_ref().take(expected))]);
        assert_eq!(peer.0.error(), None, "{served}");
        peer.send(&[cancelled_requests(ids.take(1))]);
        assert!(peer.0.has_failed(), "{served}");
    }
}

/// grpc-go sends a PING for each message that it receives.
#[test]
fn each_frame_of_a_response_makes_one_control_frame_free() {
    let peer = limited();
    let mut stream = peer.accepted(1, END_STREAM);
    stream.send_response(200, empty(), false).unwrap();
    for _ in 0..20_000 {
        stream.send_data(b"m").unwrap();
        peer.send(&[pings(1)]);
        peer.output();
    }
    peer.send(&[pings(1 + CONTROL_FRAMES - 2)]);
    assert_eq!(peer.0.exceeded_limit(), None);
    peer.send(&[pings(1)]);
    assert_eq!(peer.0.exceeded_limit(), Some(ExceededLimit::ControlFrames));
}

#[test]
fn the_continuation_frames_of_a_large_head_are_free() {
    let peer = limited();
    let block = block(&[&GET[..], &[("x", &"x".repeat(40_000))]].concat());
    for id in (1..100).step_by(2) {
        peer.send(&[
            frame(1, END_STREAM, id, &block[..16_384]),
            frame(9, 0, id, &block[16_384..32_768]),
            frame(9, END_HEADERS, id, &block[32_768..]),
        ]);
    }
    assert_eq!(peer.0.error(), None);
    peer.send(&[frame(1, 0, 101, b""), frame(9, 0, 101, &[0; 16_384]).repeat(9)]);
    assert_eq!(peer.0.exceeded_limit(), Some(ExceededLimit::HeaderBlock));
}

#[test]
fn open_streams_finish_after_a_limit_and_no_others_start() {
    for (flood, last_stream) in [(cancelled_requests([3, 5, 7, 9].into_iter()), 9), (pings(9), 1)] {
        for (is_completed, last_frames) in [(true, vec![]), (false, vec![GoAway(last_stream, CALM)])] {
            let peer = limited();
            let mut open = peer.accepted(1, 0);
            peer.send(&[flood.clone(), request(11, END_STREAM, &[]), data(1, END_STREAM, b"body")]);
            assert!(peer.0.accept().is_none() && !peer.0.is_finished());
            assert_eq!(goaways(&peer), [GoAway(last_stream, NO_ERROR)]);
            assert_eq!(read_body(&mut open), (b"body".to_vec(), Poll::Ready(Ok(()))));
            open.send_response(200, empty(), is_completed).unwrap();
            drop(open);
            assert_eq!((goaways(&peer), peer.0.is_finished()), (last_frames, true));
        }
    }
}

#[test]
fn a_flood_that_goes_on_fails_the_open_streams() {
    let peer = limited();
    let open = peer.accepted(1, END_STREAM);
    // Four exceed the limit on resets. The rest are ignored, and count as control frames.
    let mut ids = (3..).step_by(2);
    peer.send(&[cancelled_requests(ids.by_ref().take(4 + CONTROL_FRAMES * 3 / 2 - 2))]);
    assert_eq!(open.error(), None);
    peer.send(&[cancelled_requests(ids.take(1))]);
    assert_eq!(open.error(), Some(StreamError::ConnectionFailed));
    assert_eq!(goaways(&peer), [GoAway(9, NO_ERROR), GoAway(9, CALM)]);
    assert_eq!(peer.0.exceeded_limit(), Some(ExceededLimit::Resets));
}
