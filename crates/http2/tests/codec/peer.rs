//! A peer that sends and reads raw frames.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use portcullis_http2::{Body, Config, Connection, PREFACE, RequestLine, Role, Stream, StreamError, hpack};

pub(crate) const END_STREAM: u8 = 0x1;
pub(crate) const END_HEADERS: u8 = 0x4;

pub(crate) const GET: [(&str, &str); 4] =
    [(":method", "GET"), (":scheme", "http"), (":authority", "a"), (":path", "/")];
pub(crate) const LINE: RequestLine<'static> =
    RequestLine { method: b"GET", is_secure: false, authority: b"a", path: b"/", protocol: None };

pub(crate) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Literal fields without indexing.
pub(crate) fn block(fields: &[(&str, &str)]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in fields {
        block.push(0);
        for text in [name, value] {
            hpack::write_integer(&mut block, 0, 7, text.len());
            block.extend(text.bytes());
        }
    }
    block
}

pub(crate) fn data(stream: u32, flags: u8, payload: &[u8]) -> Vec<u8> {
    frame(0, flags, stream, payload)
}

pub(crate) fn headers(stream: u32, flags: u8, fields: &[(&str, &str)]) -> Vec<u8> {
    frame(1, flags | END_HEADERS, stream, &block(fields))
}

/// [`GET`] with more fields.
pub(crate) fn request(stream: u32, flags: u8, fields: &[(&str, &str)]) -> Vec<u8> {
    headers(stream, flags, &[&GET[..], fields].concat())
}

pub(crate) fn reset(stream: u32, code: u32) -> Vec<u8> {
    frame(3, 0, stream, &code.to_be_bytes())
}

pub(crate) fn setting(id: u16, value: u32) -> Vec<u8> {
    frame(4, 0, 0, &[&id.to_be_bytes()[..], &value.to_be_bytes()].concat())
}

pub(crate) fn goaway(last_stream: u32) -> Vec<u8> {
    frame(7, 0, 0, &[last_stream.to_be_bytes(), [0; 4]].concat())
}

pub(crate) fn window_update(stream: u32, increment: u32) -> Vec<u8> {
    frame(8, 0, stream, &increment.to_be_bytes())
}

/// A frame that the codec has sent.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Sent {
    /// The stream, the length, and whether it ends the stream.
    Data(u32, usize, bool),
    Headers(u32, Vec<u8>),
    Reset(u32, u32),
    Settings,
    Ping(Vec<u8>),
    /// The last stream and the error code.
    GoAway(u32, u32),
    WindowUpdate(u32, u32),
}

/// A connection past its prefaces.
pub(crate) struct Peer(pub(crate) Connection);

impl Peer {
    pub(crate) fn new(role: Role, config: &Config) -> Peer {
        let peer = Peer(Connection::new(role, config, Instant::now()));
        if role == Role::Server {
            peer.0.receive(PREFACE, Instant::now());
        }
        peer.send(&[frame(4, 0, 0, b""), frame(4, 1, 0, b"")]);
        peer.output();
        peer
    }

    pub(crate) fn of_server() -> Peer {
        Peer::new(Role::Server, &Config::default())
    }

    pub(crate) fn of_client() -> Peer {
        Peer::new(Role::Client, &Config::default())
    }

    pub(crate) fn send(&self, frames: &[Vec<u8>]) {
        self.0.receive(&frames.concat(), Instant::now());
    }

    /// Sends a request to a server, and returns the server's stream.
    pub(crate) fn accepted(&self, stream: u32, flags: u8) -> Stream {
        self.send(&[request(stream, flags, &[])]);
        self.0.accept().unwrap().stream
    }

    /// Has a client send a GET, and returns its stream.
    pub(crate) fn requested(&self) -> Stream {
        let stream = self.0.send_request(&LINE, std::iter::empty(), true).unwrap();
        self.output();
        stream
    }

    pub(crate) fn output(&self) -> Vec<u8> {
        let mut output = Vec::new();
        let _ = self.0.poll_write(|bytes| {
            output.extend_from_slice(bytes);
            Poll::Ready(Ok::<_, ()>(bytes.len()))
        });
        output
    }

    pub(crate) fn read(&self) -> Vec<Sent> {
        let (output, mut frames) = (self.output(), Vec::new());
        let number = |bytes: &[u8]| bytes.iter().take(4).fold(0, |sum, byte| sum << 8 | u32::from(*byte));
        let mut rest = &output[..];
        while let Some(header) = rest.split_off(..9) {
            let (stream, payload) =
                (number(&header[5..]), rest.split_off(..number(&header[..3]) as usize).unwrap());
            frames.push(match header[3] {
                0 => Sent::Data(stream, payload.len(), header[4] & END_STREAM != 0),
                1 => Sent::Headers(stream, payload.to_vec()),
                3 => Sent::Reset(stream, number(payload)),
                4 => Sent::Settings,
                6 => Sent::Ping(payload.to_vec()),
                7 => Sent::GoAway(number(payload), number(&payload[4..])),
                8 => Sent::WindowUpdate(stream, number(payload)),
                other => panic!("frame type {other}"),
            });
        }
        frames
    }
}

pub(crate) fn cx() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

/// The data that has arrived, and what follows it.
pub(crate) fn read_body(stream: &mut Stream) -> (Vec<u8>, Poll<Result<(), StreamError>>) {
    let mut body = Vec::new();
    loop {
        match stream.poll_body(&cx(), usize::MAX) {
            Poll::Ready(Ok(Body::Data(data))) => body.extend_from_slice(&data),
            other => return (body, other.map_ok(drop)),
        }
    }
}

/// Records that its waker was used.
#[derive(Default)]
pub(crate) struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Woken {
    pub(crate) fn with_waker() -> (Arc<Woken>, Waker) {
        let woken = Arc::<Woken>::default();
        (Arc::clone(&woken), woken.into())
    }

    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}
