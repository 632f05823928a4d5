//! Large bodies, and clients that take less than there is: every byte arrives, in order, the last ones too.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use socket2::{Domain, Socket, Type};

use crate::support::tls::{Authority, secure};
use crate::support::{Backend, Client, Gateway, PATIENCE, Rules, Running};

/// A text of which no part is like another.
fn text(len: usize) -> String {
    let mut text: String = (0..len.div_ceil(8)).map(|number| format!("{number:07} ")).collect();
    text.truncate(len);
    text
}

/// Answers `/N` with N bytes.
pub(crate) fn source() -> Backend {
    Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            connection.answer(&text(head.split([' ', '/']).nth(2).unwrap().parse().unwrap()));
        }
    })
}

/// A connection as over a slow line: the proxy's socket is full most of the time.
pub(crate) fn narrow(address: SocketAddr) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    socket.set_tcp_mss(536).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    socket.connect(&address.into()).unwrap();
    socket.into()
}

/// Several clients at once ask a [`source`] for answers that end at all sorts of places in the buffers on their way.
pub(crate) fn all_arrives<S: Read + Write>(connect: impl Fn() -> Client<S>) {
    let asking = |len: usize| {
        let mut client = connect();
        client.send(format!("GET /{len} HTTP/1.1\r\nhost: a.test\r\n\r\n"));
        (len, client)
    };
    for (len, mut client) in (17_000..400_000).step_by(11_500).map(asking).collect::<Vec<_>>() {
        assert!(client.answer().body == text(len), "{len} bytes");
    }
}

#[test]
fn a_slow_client_gets_its_whole_answer() {
    let backend = source();
    let running = Running::start(&Gateway::to(backend.address));
    all_arrives(|| Client::over(narrow(running.address())));
}

/// TLS takes records for which the socket has no room, and holds them until it is asked again.
#[test]
fn a_slow_client_gets_its_whole_answer_over_tls() {
    let (backend, authority) = (source(), Authority::new());
    let gateway =
        Gateway::new().listener("a.test", authority.https(&["a.test"]), Rules::new().to("/", "web"));
    let running = Running::start(&gateway.backend("web", &[backend.address]));
    all_arrives(|| secure(narrow(running.address()), "a.test", authority.client(&[])).unwrap());
}

#[test]
fn the_request_after_a_large_body_begins_where_that_ends() {
    const LEN: usize = 1_000_003;
    let backend = Backend::scripted(|connection| {
        let head = connection.until("\r\n\r\n");
        let is_whole = head.starts_with("PUT") && connection.exactly(LEN) == text(LEN);
        connection.answer(&is_whole.to_string());
        let head = connection.until("\r\n\r\n");
        connection.answer(head.lines().next().unwrap());
    });
    let running = Running::start(&Gateway::to(backend.address));
    let mut client = running.client();
    let put = format!("PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: {LEN}\r\n\r\n{}", text(LEN));
    client.send(put + "GET /next HTTP/1.1\r\nhost: a\r\n\r\n");
    assert_eq!([client.answer().body, client.answer().body], ["true", "GET /next HTTP/1.1"]);
}
