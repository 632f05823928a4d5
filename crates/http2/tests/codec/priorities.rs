//! The order in which responses are sent (RFC 9218).

use std::iter::empty;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use portcullis_http2::Stream;

use crate::peer::Sent::Data;
use crate::peer::*;

/// The streams whose tasks were woken, in that order.
type RunQueue = Arc<Mutex<Vec<u32>>>;

struct Task(u32, RunQueue);

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.1.lock().unwrap().push(self.0);
    }
}

/// Endless responses to a client with large windows. Their tasks run in the order in which they are woken.
struct Responses {
    peer: Peer,
    streams: Vec<Stream>,
    woken: RunQueue,
}

impl Responses {
    /// The streams 1, 3, 5 and so on have these priorities. An empty one stands for no header.
    fn start(priorities: &[&str]) -> Responses {
        let peer = Peer::of_server();
        peer.send(&[setting(4, 1 << 30), window_update(0, 1 << 30)]);
        let mut responses = Responses { peer, streams: Vec::new(), woken: RunQueue::default() };
        for (id, priority) in (1..).step_by(2).zip(priorities) {
            let fields: &[_] = if priority.is_empty() { &[] } else { &[("priority", *priority)] };
            responses.peer.send(&[request(id, END_STREAM, fields)]);
            let mut stream = responses.peer.0.accept().unwrap().stream;
            stream.send_response(200, empty(), false).unwrap();
            responses.streams.push(stream);
            responses.send(id);
        }
        responses.peer.read();
        responses
    }

    fn send(&mut self, id: u32) {
        let waker = Waker::from(Arc::new(Task(id, Arc::clone(&self.woken))));
        let stream = &mut self.streams[id as usize / 2];
        while let Poll::Ready(capacity) = stream.poll_capacity(&Context::from_waker(&waker)) {
            stream.send_data(&vec![0; capacity.unwrap()]).unwrap();
        }
    }

    /// Runs the woken tasks, and lets the client read. Returns the streams that it has got data of.
    fn round(&mut self) -> Vec<u32> {
        let woken = std::mem::take(&mut *self.woken.lock().unwrap());
        woken.into_iter().for_each(|id| self.send(id));
        let frames = self.peer.read().into_iter();
        let mut ids: Vec<_> =
            frames.filter_map(|frame| if let Data(id, ..) = frame { Some(id) } else { None }).collect();
        ids.dedup();
        ids
    }
}

#[test]
fn the_most_urgent_responses_are_sent_in_order_or_in_turns() {
    let cases: [(&[&str], [&[u32]; 3]); 5] = [
        (&["i", "i", "u=1"], [&[5], &[5], &[5]]),
        (&["i", "i", "u=4"], [&[1], &[3], &[1]]),
        (&["u=3", "u=2", "u=2"], [&[3], &[3], &[3]]),
        (&["", "u=2", "u=4"], [&[3], &[3], &[3]]),
        (&["", "", "u=4"], [&[1, 3], &[1, 3], &[1, 3]]),
    ];
    for (priorities, expected) in cases {
        let mut responses = Responses::start(priorities);
        assert_eq!([(); 3].map(|()| responses.round()), expected, "{priorities:?}");
    }
}

#[test]
fn a_priority_update_reorders_a_response_that_waits() {
    let mut responses = Responses::start(&["u=2", "u=5"]);
    assert_eq!(responses.round(), [1]);

    responses.peer.send(&[frame(0x10, 0, 0, &[&3_u32.to_be_bytes()[..], b"u=0"].concat())]);
    responses.round();
    assert_eq!([responses.round(), responses.round()], [[3], [3]]);
}

#[test]
fn a_large_response_gives_way_and_the_wait_until_then_counts_as_progress() {
    let mut responses = Responses::start(&["u=0", "u=5"]);
    let rounds = std::iter::repeat_with(|| responses.round()).take_while(|ids| !ids.contains(&3)).count();
    assert_eq!(rounds, 32, "2 MiB in buffers of 64 KiB");
    assert_eq!(responses.streams[1].rounds_waited(), 34, "one more at the start, and one at the end");
}
