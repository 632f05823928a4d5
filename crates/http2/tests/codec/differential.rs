//! Arbitrary frames, with `h2` as the oracle. The fuzz target `http2` runs [`check`] too.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use portcullis_http1::{HeadLimits, RequestHead};
use portcullis_http2::{Body, Config, Connection, HeaderBlock, PREFACE, RequestLine, Role, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";

type Lines = Vec<(Vec<u8>, Vec<u8>)>;

/// Checks the frames that follow the prefaces. The first byte is the size of a read.
///
/// In either role the outcome must not depend on the reads. A request that both `h2` and the codec accept must be the
/// same for both, because a difference is what request smuggling needs.
pub(crate) fn check(input: &[u8]) {
    let Some((piece, frames)) = input.split_first() else { return };
    for role in [Role::Client, Role::Server] {
        assert_eq!(outcome(role, frames, usize::from(*piece).max(1)), outcome(role, frames, usize::MAX));
    }
    compare_requests(frames);
}

fn cx() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

fn connect(role: Role) -> Connection {
    let connection = Connection::new(role, &Config::default(), Instant::now());
    connection
        .receive(&[if role == Role::Server { PREFACE } else { b"" }, SETTINGS].concat(), Instant::now());
    connection
}

/// `h2` keeps the order only among the fields of one name.
fn sorted(mut lines: Lines) -> Lines {
    lines.sort_by(|(one, _), (other, _)| one.cmp(other));
    lines
}

fn lines(block: &HeaderBlock) -> Lines {
    sorted(block.fields().iter().map(|(name, value, _)| (name.to_vec(), value.to_vec())).collect())
}

fn oracle_lines(headers: &http::HeaderMap) -> Lines {
    sorted(headers.iter().map(|(name, value)| (name.as_str().into(), value.as_bytes().to_vec())).collect())
}

/// The body so far, and its trailers if it is complete.
fn body(stream: &mut Stream) -> (Vec<u8>, Option<Lines>) {
    let mut body = Vec::new();
    loop {
        match stream.poll_body(&cx(), 1000) {
            Poll::Ready(Ok(Body::Data(data))) => body.extend_from_slice(&data),
            Poll::Ready(Ok(Body::End(trailers))) => {
                return (body, Some(trailers.as_ref().map_or_default(lines)));
            }
            _ => return (body, None),
        }
    }
}

/// All that the application and the peer get to see.
fn outcome(role: Role, frames: &[u8], piece: usize) -> Vec<String> {
    let (connection, mut seen) = (connect(role), Vec::new());
    let line = |method| RequestLine { method, is_secure: false, authority: b"a", path: b"/", protocol: None };
    let open = |method| connection.send_request(&line(method), std::iter::empty(), method != b"POST");
    let mut streams: Vec<Stream> = [&b"GET"[..], b"POST", b"HEAD"].into_iter().filter_map(open).collect();
    frames.chunks(piece).for_each(|piece| connection.receive(piece, Instant::now()));
    streams.retain_mut(|stream| {
        while let Poll::Ready(Ok(head)) = stream.poll_response(&cx()) {
            seen.push(format!("{} {:?}", head.status(), lines(&head)));
            if head.status() >= 200 {
                return true;
            }
        }
        false
    });
    while let Some(mut request) = connection.accept() {
        seen.push(format!(
            "{:?} {:?}",
            lines(&request.head),
            request.stream.send_response(200, std::iter::empty(), false)
        ));
        streams.push(request.stream);
    }
    for mut stream in streams {
        seen.push(format!("{:?} {:?} {:?}", body(&mut stream), stream.send_data(&[0; 100]), stream.error()));
    }
    assert!(!connection.has_streams());
    let _ = connection.poll_write(|output| {
        seen.push(output.escape_ascii().to_string());
        Poll::Ready(Ok::<_, ()>(output.len()))
    });
    seen
}

/// A socket for `h2` that discards what is written.
#[derive(Clone, Default)]
struct Input(Rc<RefCell<VecDeque<u8>>>);

impl AsyncRead for Input {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut input = self.0.borrow_mut();
        let len = input.len().min(buf.remaining());
        buf.put_slice(&input.drain(..len).collect::<Vec<u8>>());
        if len == 0 { Poll::Pending } else { Poll::Ready(Ok(())) }
    }
}

impl AsyncWrite for Input {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(buf.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Gives both servers one frame at a time, until one of them ends the connection. Returns how many requests both accept.
fn compare_requests(mut frames: &[u8]) -> usize {
    let (ours, input) = (connect(Role::Server), Input::default());
    input.0.borrow_mut().extend([PREFACE, SETTINGS].concat());
    let handshake = h2::server::Builder::new().enable_connect_protocol().handshake::<_, &[u8]>(input.clone());
    let Poll::Ready(Ok(mut oracle)) = pin!(handshake).poll(&mut cx()) else { panic!("no handshake") };
    let mut pairs = Vec::new();
    while let [high, middle, low, ..] = *frames
        && let Some(frame) = frames.split_off(..9 + u32::from_be_bytes([0, high, middle, low]) as usize)
    {
        ours.receive(frame, Instant::now());
        input.0.borrow_mut().extend(frame);
        match (ours.accept(), oracle.poll_accept(&mut cx())) {
            (Some(request), Poll::Ready(Some(Ok((expected, respond))))) => {
                compare_heads(request.head, &expected);
                pairs.push((request.stream, expected.into_body(), respond));
            }
            (_, Poll::Ready(None | Some(Err(_)))) => break,
            _ => {}
        }
    }
    pairs.iter_mut().for_each(|(stream, expected, _)| compare_bodies(stream, expected));
    pairs.len()
}

fn compare_heads(block: HeaderBlock, expected: &http::Request<h2::RecvStream>) {
    let (actual, mut head) = (lines(&block), RequestHead::new());
    if block.into_request(&mut head, HeadLimits::default(), false).is_err() {
        return;
    }
    assert_eq!(actual, oracle_lines(expected.headers()));
    if head.upgrade().is_none() {
        assert_eq!(head.method_name(), expected.method().as_str().as_bytes());
    }
    if let Some(authority) = expected.uri().authority() {
        assert_eq!(head.authority(), Some(authority.as_str().as_bytes()));
    }
    // The head has other bytes percent-encoded.
    if let Some(target) = expected.uri().path_and_query().filter(|target| target.as_str().is_ascii()) {
        assert_eq!(head.path_and_query(), target.as_str().as_bytes());
    }
}

fn compare_bodies(stream: &mut Stream, oracle: &mut h2::RecvStream) {
    let ((actual, trailers), mut expected) = (body(stream), Vec::new());
    while let Poll::Ready(Some(Ok(data))) = oracle.poll_data(&mut cx()) {
        expected.extend_from_slice(&data);
    }
    match (trailers, oracle.poll_trailers(&mut cx())) {
        (Some(trailers), Poll::Ready(Ok(expected_trailers))) => {
            assert_eq!((actual, trailers), (expected, oracle_lines(&expected_trailers.unwrap_or_default())));
        }
        _ => assert!(actual.starts_with(&expected) || expected.starts_with(&actual)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    /// Three requests, with indexed and Huffman-coded fields, padding, a priority, CONTINUATION and trailers.
    const REQUESTS: &[u8] = b"\0\0\x11\x01\x05\0\0\0\x01\x82\x86\x84\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff\
        \0\0\x0b\x01\x28\0\0\0\x03\x01\0\0\0\x01\x10\x83\x86\x84\xbe\0\0\0\x08\x09\x04\0\0\0\x03\x5c\x012\x40\x01x\x011\
        \0\0\x05\0\x08\0\0\0\x03\x02ab\0\0\0\0\x01\x01\x05\0\0\0\x03\xbe\
        \0\0\x05\x01\x04\0\0\0\x05\x83\x87\x85\xc0\xbe\0\0\x01\0\x01\0\0\0\x05c";
    /// Responses to the three requests of a client.
    const RESPONSES: &[u8] = b"\0\0\x05\x01\x04\0\0\0\x01\x08\x03103\0\0\x04\x01\x04\0\0\0\x01\x88\x5c\x012\
        \0\0\x02\0\x01\0\0\0\x01ab\0\0\x02\x01\x05\0\0\0\x05\x88\xbe\0\0\x04\x08\0\0\0\0\x03\0\0\0\x01\
        \0\0\x04\x03\0\0\0\0\x03\0\0\0\x07\0\0\x08\x07\0\0\0\0\0\0\0\0\x05\0\0\0\0";

    #[test]
    fn both_accept_the_unchanged_requests() {
        assert_eq!(super::compare_requests(REQUESTS), 3);
    }

    proptest! {
        #[test]
        fn changed_frames_mean_the_same_in_any_reads_and_to_h2(
            piece: u8,
            frames in prop::sample::select(vec![REQUESTS, RESPONSES]),
            changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..4),
        ) {
            let mut input = [&[piece], frames].concat();
            for (at, byte) in changes {
                *at.get_mut(&mut input) = byte;
            }
            super::check(&input);
        }
    }
}
