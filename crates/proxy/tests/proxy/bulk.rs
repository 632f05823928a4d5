//! Large bodies and slow clients: every byte arrives, in order.
//!
//! Raw HTTP/2 frames are `frame(type, flags, stream, payload)`: type 1 is HEADERS, 7 GOAWAY and 8 WINDOW_UPDATE.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};

use socket2::{Domain, Socket, Type};

use crate::support::http2::{RawHttp2, frame, preface};
use crate::support::tls::{Ca, tls_handshake};
use crate::support::{Backend, Client, Gateway, Rules, TEST_TIMEOUT, TestProxy, eventually};

/// Text without repetitions, so that reordering is detected.
fn text(len: usize) -> String {
    let mut text: String = (0..len.div_ceil(8)).map(|number| format!("{number:07} ")).collect();
    text.truncate(len);
    text
}

/// Responds to `/N` with N bytes.
pub(crate) fn sized_backend() -> Backend {
    Backend::scripted(|connection| {
        while let Some(head) = connection.request() {
            connection.respond(&text(head.split([' ', '/']).nth(2).unwrap().parse().unwrap()));
        }
    })
}

/// A slow connection: the proxy's socket buffer is full most of the time.
pub(crate) fn slow_connection(address: SocketAddr) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    socket.set_tcp_mss(536).unwrap();
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    socket.connect(&address.into()).unwrap();
    socket.into()
}

/// Several concurrent clients request responses from a [`sized_backend`] that end at many different buffer offsets.
pub(crate) fn assert_all_bytes_arrive<S: Read + Write>(connect: impl Fn() -> Client<S>) {
    let request_bytes = |len: usize| {
        let mut client = connect();
        client.send(format!("GET /{len} HTTP/1.1\r\nhost: a.test\r\n\r\n"));
        (len, client)
    };
    for (len, mut client) in (17_000..400_000).step_by(11_500).map(request_bytes).collect::<Vec<_>>() {
        assert!(client.read_response().body == text(len), "{len} bytes");
    }
}

#[test]
fn a_slow_client_gets_its_whole_response() {
    let backend = sized_backend();
    let running = TestProxy::start(&Gateway::to(backend.address));
    assert_all_bytes_arrive(|| Client::over(slow_connection(running.address())));
}

/// Closing with unread bytes would reset the connection and discard what the kernel has not sent yet.
#[test]
fn a_slow_client_gets_the_whole_response_despite_bytes_after_its_request() {
    let backend = sized_backend();
    let running = TestProxy::start(&Gateway::to(backend.address));
    for extra in [0, 2, 40_000] {
        let mut client = Client::over(slow_connection(running.address()));
        client.send(format!(
            "GET /100000 HTTP/1.1\r\nhost: a.test\r\nconnection: close\r\n\r\n{}",
            "x".repeat(extra)
        ));
        assert!(client.read_response().body == text(100_000), "{extra} bytes more");
        assert_eq!(client.read_rest(), "");
    }
}

#[test]
fn a_slow_client_that_sends_after_its_last_request_gets_the_whole_response() {
    let backend = sized_backend();
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = Client::over(slow_connection(running.address()));
    client.send("GET /16000 HTTP/1.1\r\nhost: a.test\r\nconnection: close\r\n\r\n");
    let is_sent = |line: &str| line.starts_with("portcullis_requests_total") && line.ends_with(" 1");
    eventually(|| running.metrics().lines().any(is_sent).then_some(()));
    client.send("\r\n");
    assert!(client.read_response().body == text(16_000));
}

/// rustls buffers records that do not fit the socket, and sends them only when flushed again.
#[test]
fn a_slow_client_gets_its_whole_response_over_tls() {
    let (backend, ca) = (sized_backend(), Ca::new());
    let gateway = Gateway::new().listener("a.test", ca.https(&["a.test"]), Rules::new().to("/", "web"));
    let running = TestProxy::start(&gateway.backend("web", &[backend.address]));
    assert_all_bytes_arrive(|| {
        tls_handshake(slow_connection(running.address()), "a.test", ca.client(&[])).unwrap()
    });
}

#[test]
fn a_request_pipelined_after_a_large_body_is_parsed() {
    const LEN: usize = 1_000_003;
    let backend = Backend::scripted(|connection| {
        let head = connection.read_until("\r\n\r\n");
        let is_whole = head.starts_with("PUT") && connection.read_exactly(LEN) == text(LEN);
        connection.respond(&is_whole.to_string());
        let head = connection.read_until("\r\n\r\n");
        connection.respond(head.lines().next().unwrap());
    });
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    let put = format!("PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: {LEN}\r\n\r\n{}", text(LEN));
    client.send(put + "GET /next HTTP/1.1\r\nhost: a\r\n\r\n");
    assert_eq!([client.read_response().body, client.read_response().body], ["true", "GET /next HTTP/1.1"]);
}

/// The connection must be closed, not treated as idle with part of its response unsent.
#[test]
fn a_client_that_is_too_slow_for_the_last_bytes_is_cut_off() {
    let backend = sized_backend();
    let rules = Rules::new().to("/", "web").timeouts(Some(500), None);
    let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[backend.address]));
    let request_bytes = |len: usize| {
        let mut stream = slow_connection(running.address());
        write!(stream, "GET /{len} HTTP/1.1\r\nhost: a\r\n\r\n").unwrap();
        (len, stream)
    };
    let clients: Vec<_> = (1..=20).map(|step| request_bytes(step * 10_000)).collect();
    eventually(|| running.metrics().contains("request_duration_seconds_count 20\n").then_some(()));
    for (len, mut stream) in clients {
        let mut status = [0; 12];
        let read = stream.read_exact(&mut status).and_then(|()| match &status {
            b"HTTP/1.1 200" => stream.read_exact(&mut vec![0; len]),
            _ => Ok(()), // on a busy machine, the response may not have started in time
        });
        assert!(
            matches!(read.map_err(|error| error.kind()), Ok(()) | Err(ErrorKind::ConnectionReset)),
            "{len} bytes"
        );
    }
}

/// A HEADERS frame for stream 1 that requests 20,000 bytes from a [`sized_backend`].
fn request_for_20_000() -> Vec<u8> {
    frame(1, 5, 1, b"\x82\x86\x04\x06/20000\x01\x01a")
}

/// An empty DATA frame needs no window (RFC 9113 §6.9.1).
#[test]
fn a_response_that_fills_the_window_exactly_ends() {
    let backend = sized_backend();
    let running = TestProxy::start(&Gateway::to(backend.address));
    // Setting 4 is SETTINGS_INITIAL_WINDOW_SIZE.
    let mut client = RawHttp2::connect(running.address(), &[&[0, 4][..], &20_000_u32.to_be_bytes()].concat());
    client.send(&request_for_20_000());
    assert!(client.read_until(&[0, 1, 0, 0, 0, 1]), "DATA with END_STREAM");
}

/// A WINDOW_UPDATE that reaches a closed socket resets the connection, and unsent data is lost.
#[test]
fn a_closing_http2_connection_lets_its_client_finish_reading() {
    let backend = sized_backend();
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut stream = slow_connection(running.address());
    let goaway = frame(7, 0, 0, &[0; 8]);
    stream.write_all(&[preface(), request_for_20_000(), goaway].concat()).unwrap();
    let (mut received, mut part) = (Vec::new(), [0; 512]);
    while let read @ 1.. = stream.read(&mut part).unwrap() {
        received.extend_from_slice(&part[..read]);
        stream.write_all(&frame(8, 0, 0, &1_u32.to_be_bytes())).unwrap();
    }
    assert!(String::from_utf8_lossy(&received).contains(&text(20_000)[19_992..]));
}

/// The proxy sees a client's progress only when the socket takes more. With megabytes in it, that would take minutes.
#[test]
#[cfg(not(feature = "portable"))]
fn the_kernel_buffers_little_for_a_client() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.respond(&"x".repeat(2 << 20));
    });
    let running = TestProxy::with_limits(&Gateway::to(backend.address), |limits| {
        limits.set("body-timeout", "100ms").unwrap();
    });
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nhost: a.test\r\n\r\n");
    running.assert_metric("portcullis_requests_total{reason=\"client_timeout\"} 1");
}

#[test]
fn a_client_that_reads_only_after_a_slow_upload_gets_the_early_response() {
    let running = TestProxy::start(&Gateway::new().http("", Rules::new()));
    let mut client = running.client();
    client.send("PUT / HTTP/1.1\r\nhost: a.test\r\ncontent-length: 8\r\n\r\n");
    // Longer than the second for which a finished request lingers.
    for _ in 0..8 {
        std::thread::sleep(std::time::Duration::from_millis(250));
        client.stream.write_all(b"x").unwrap();
    }
    assert_eq!(client.read_response().status, 404);
}
