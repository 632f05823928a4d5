//! Request smuggling: each request reaches the backend as exactly one unambiguously framed message, and each
//! backend response reaches the client as one response.
//!
//! Hundreds of exchanges ([`valid`], [`refused`], [`responses`], [`http2`], [`http3`]) over raw sockets. The
//! backend ([`recorder`]) parses and records what the proxy sends with the strictest grammar, so that any
//! desynchronization shows. After each exchange, another client's request must pass through the same pool intact.
mod http2;
mod http3;
mod recorder;
mod refused;
mod responses;
mod valid;

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};

use crate::support::{Gateway, TEST_TIMEOUT, TestProxy};
use recorder::{Message, Recorder};

/// The bytes sent on one connection, and the expected result.
#[derive(Debug)]
struct Exchange {
    /// The case's name in failure messages.
    name: String,
    bytes: Vec<u8>,
    /// The messages that reach the backend.
    served: Vec<Message>,
    /// The status of the local reply that follows them, or `None` if everything is served.
    refused: Option<u16>,
}

impl Exchange {
    fn served(name: impl Into<String>, bytes: impl AsRef<[u8]>, messages: Vec<Message>) -> Exchange {
        Exchange { name: name.into(), bytes: bytes.as_ref().to_vec(), served: messages, refused: None }
    }

    fn refused(name: impl Into<String>, bytes: impl AsRef<[u8]>, status: u16) -> Exchange {
        let bytes = bytes.as_ref().to_vec();
        Exchange { name: name.into(), bytes, served: Vec::new(), refused: Some(status) }
    }
}

/// The proxy and its backend.
struct Fixture {
    running: TestProxy,
    recorder: Recorder,
}

impl Fixture {
    fn start() -> Fixture {
        let recorder = Recorder::start();
        Fixture { running: TestProxy::start(&Gateway::to(recorder.address)), recorder }
    }

    /// Another client's request, which must arrive intact and get its own response.
    fn assert_bystander_served(&self, after: &str) {
        let mut client = self.running.client();
        client.send("GET /bystander HTTP/1.1\r\nHost: bystander\r\n\r\n");
        assert_eq!(client.read_response().body, "GET /bystander ", "after {after}");
        assert_eq!(self.recorder.take_messages(), [Message::get("/bystander")], "after {after}");
    }

    /// Describes how an exchange differed from its expectation.
    fn mismatch(&self, exchange: &Exchange) -> Option<String> {
        let Exchange { name, bytes, served, refused } = exchange;
        let received = send_and_read_all(self.running.address(), bytes);
        let messages = self.recorder.take_messages();
        self.assert_bystander_served(name);
        let responses = collect_responses(&received);
        let expected: Vec<(u16, String)> = served.iter().map(|message| (200, message.echoed())).collect();
        let local_status = responses.get(expected.len()).map(|(status, _)| *status);
        let responses_match = responses.starts_with(&expected)
            && responses.len() <= expected.len() + 1
            && local_status == *refused;
        let bytes = String::from_utf8_lossy(bytes);
        (&messages != served || !responses_match)
            .then(|| format!("{name}\n  {bytes:?}\n  reached: {messages:?}\n  heard: {received:?}"))
    }
}

/// Panics with all mismatches.
fn assert_all(exchanges: &[Exchange]) {
    let fixture = Fixture::start();
    let wrong: Vec<String> = exchanges.iter().filter_map(|exchange| fixture.mismatch(exchange)).collect();
    assert!(wrong.is_empty(), "{} of {}:\n{}", wrong.len(), exchanges.len(), wrong.join("\n"));
}

/// Sends bytes, half-closes, and returns everything received.
pub(crate) fn send_and_read_all(address: SocketAddr, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    stream.write_all(bytes).unwrap();
    let _ = stream.shutdown(Shutdown::Write); // the proxy may already have rejected the request and closed
    let mut received = Vec::new();
    let mut buffer = [0; 16 * 1024];
    loop {
        match stream.read(&mut buffer) {
            Ok(0) => break,
            Ok(read) => received.extend_from_slice(&buffer[..read]),
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => panic!("no end: {bytes:?}"),
            Err(_) => break,
        }
    }
    String::from_utf8_lossy(&received).into_owned()
}

/// Parses the final responses from a connection's bytes: their statuses, and bodies delimited by length.
pub(crate) fn collect_responses(mut received: &str) -> Vec<(u16, String)> {
    let mut responses = Vec::new();
    while let Some((head, rest)) = received.split_once("\r\n\r\n") {
        let status: u16 =
            head.strip_prefix("HTTP/1.1 ").expect("a response begins here")[..3].parse().unwrap();
        let field = |name: &str| {
            let lines = head.lines().filter_map(|line| line.split_once(": "));
            lines.filter(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value).next()
        };
        let length = field("content-length").filter(|_| !matches!(status, 204 | 304));
        let length = length.map_or(0, |length| length.parse().unwrap());
        let (body, rest) = rest.split_at(length);
        received = rest;
        if status >= 200 {
            responses.push((status, body.to_owned()));
        }
    }
    assert_eq!(received, "", "something that is no response, after {responses:?}");
    responses
}

/// The minimum size of the corpus: all cases, and valid ones.
const MINIMUM: (usize, usize) = (300, 100);

#[test]
fn the_corpus_has_its_minimum_size() {
    let (valid, refused) = (valid::exchanges().len(), refused::exchanges().len());
    // The HTTP/2 cases run over HTTP/3 too.
    let others = responses::cases().len() + http2::cases().len() * 2;
    println!("{valid} valid and {refused} refused exchanges, {others} of backends and of HTTP/2 and 3");
    assert!(valid >= MINIMUM.1 && valid + refused + others >= MINIMUM.0);
}

#[test]
fn valid_requests_are_forwarded_unchanged_in_meaning() {
    assert_all(&valid::exchanges());
}

#[test]
fn ambiguous_requests_reach_no_backend() {
    assert_all(&refused::exchanges());
}
