//! HTTP/2 settings towards endpoints, and following the client's protocol.
//!
//! A backend whose name ends in `-h2c` is reached over HTTP/2.

use std::sync::mpsc::{Receiver, channel};

use h2::server::Builder;
use portcullis_model::{Http2Keepalive, Http2Options, UpstreamConnectionOptions};

use super::connections::connecting;
use super::*;
use crate::support::http2::{Http2, frame, run};
use crate::support::http2_backend::Http2Backend;
use crate::support::model::upstream_tls;
use crate::support::tls::Ca;
use crate::support::tls_backend::TlsBackend;

const REQUEST: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

// Frame types (RFC 9113 §6).
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;
/// Not a frame type: the connection has closed.
const CLOSED: u8 = 0xff;

/// HPACK for `:status: 200`, and for `:status: 101`, which HTTP/2 does not allow.
const STATUS_200: &[u8] = b"\x88";
const STATUS_101: &[u8] = b"\x08\x03101";

fn h2c(address: SocketAddr) -> Gateway {
    Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[address])
}

fn with_http2(http2: Http2Options) -> TrafficPolicy {
    TrafficPolicy { http2, ..TrafficPolicy::default() }
}

/// A backend for one connection that responds to each request with this header block, and never to a PING. The channel has
/// the type and payload of each frame that it receives.
fn raw_backend(response: &'static [u8]) -> (SocketAddr, Receiver<(u8, Vec<u8>)>) {
    use std::io::Write;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, (frames, received)) = (listener.local_addr().unwrap(), channel());
    std::thread::spawn(move || {
        let (mut stream, mut head) = (listener.accept().unwrap().0, [0; 9]);
        stream.read_exact(&mut [0; 24]).unwrap(); // the preface
        stream.write_all(&frame(SETTINGS, 0, 0, &[])).unwrap();
        while stream.read_exact(&mut head).is_ok() {
            let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
            stream.read_exact(&mut payload).unwrap();
            if head[3] == HEADERS {
                let end_of_headers_and_stream = 0x5;
                stream
                    .write_all(&frame(HEADERS, end_of_headers_and_stream, head[8].into(), response))
                    .unwrap();
            }
            let _ = frames.send((head[3], payload));
        }
        let _ = frames.send((CLOSED, Vec::new()));
    });
    (address, received)
}

/// The payload of the next frame of a type.
fn next_frame(frames: &Receiver<(u8, Vec<u8>)>, kind: u8) -> Vec<u8> {
    std::iter::repeat_with(|| frames.recv_timeout(TEST_TIMEOUT).unwrap())
        .find(|frame| frame.0 == kind)
        .unwrap()
        .1
}

#[test]
fn the_window_sizes_are_announced() {
    let (address, frames) = raw_backend(STATUS_200);
    let options =
        Http2Options { stream_window: Some(70_000), connection_window: Some(165_535), ..Default::default() };
    let running = start(&h2c(address), &with_http2(options));
    assert_eq!(running.send(REQUEST).status, 200);
    let initial_window_size = [&[0, 4][..], &70_000u32.to_be_bytes()].concat();
    assert!(next_frame(&frames, SETTINGS).chunks(6).any(|setting| setting == initial_window_size));
    // A connection starts with a window of 65,535 bytes.
    assert_eq!(next_frame(&frames, WINDOW_UPDATE), 100_000u32.to_be_bytes());
}

#[test]
fn an_idle_connection_is_pinged_and_closed_without_a_reply() {
    let (address, frames) = raw_backend(STATUS_200);
    let (interval, timeout) = (Some(Duration::from_millis(20)), Some(Duration::from_millis(500)));
    let keepalive = Http2Keepalive { interval, timeout, jitter_percent: Some(10), idle_interval: None };
    let running =
        start(&h2c(address), &with_http2(Http2Options { keepalive: Some(keepalive), ..Default::default() }));
    assert_eq!(running.send(REQUEST).status, 200);
    next_frame(&frames, PING);
    next_frame(&frames, CLOSED);
}

#[test]
fn a_connection_is_pinged_when_it_is_used_after_the_idle_interval() {
    let (address, frames) = raw_backend(STATUS_200);
    let keepalive = Http2Keepalive { idle_interval: Some(Duration::from_nanos(1)), ..Default::default() };
    let running =
        start(&h2c(address), &with_http2(Http2Options { keepalive: Some(keepalive), ..Default::default() }));
    let mut client = running.client();
    assert_eq!([(); 2].map(|()| client.get("a", "/").status), [200; 2]);
    next_frame(&frames, PING);
}

#[test]
fn a_malformed_response_closes_the_connection_if_the_policy_says_so() {
    let (address, frames) = raw_backend(STATUS_101);
    let options = Http2Options { close_on_invalid_message: Some(true), ..Default::default() };
    let running = start(&h2c(address), &with_http2(options));
    assert_eq!(running.send(REQUEST).status, 502);
    next_frame(&frames, CLOSED);
}

#[test]
fn further_streams_and_requests_get_another_connection() {
    let backend = Http2Backend::handling(&Builder::new(), async |_incoming| std::future::pending().await);
    let policy = with_http2(Http2Options { max_streams: Some(2), ..Default::default() });
    let (running, _) = start_with_clock(&h2c(backend.address), &policy);
    let mut clients = [(); 5].map(|()| running.client());
    clients.iter_mut().for_each(|client| client.send(REQUEST));
    eventually(|| (backend.streams() == 5).then_some(()));
    assert_eq!(backend.connections(), 3);

    let backend = Http2Backend::named("a");
    let policy = connecting(UpstreamConnectionOptions { max_requests: Some(2), ..Default::default() });
    assert_eq!(shares(&start(&h2c(backend.address), &policy), 5), [5, 0, 0]);
    assert_eq!(backend.connections(), 3);
}

#[test]
fn the_protocol_of_the_client_replaces_that_of_the_backend() {
    let policy = TrafficPolicy { use_client_protocol: true, ..TrafficPolicy::default() };
    let (http1, http2) = (Backend::named("one"), Http2Backend::named("two"));
    assert_eq!(start(&h2c(http1.address), &policy).send(REQUEST).body, "one");
    let running = start(&http(&[http2.address]), &policy);
    run(async { assert_eq!(Http2::connect(running.address()).await.get("a", "/").await.body, "two") });
}

/// The proxy has one worker, so the second client finds the idle connection of the first.
#[test]
fn an_http2_client_does_not_reuse_the_connection_of_an_http1_client() {
    let ca = Ca::new();
    let backend = TlsBackend::named("web", &ca.server(&["b.test"]));
    let gateway = http(&[backend.address]).tls("web", upstream_tls(&ca, "b.test"));
    let policy = TrafficPolicy { use_client_protocol: true, ..TrafficPolicy::default() };
    let (running, _) = start_with_clock(&gateway, &policy);
    assert_eq!(running.send(REQUEST).body, "web");
    backend.handshake();
    let get =
        || run(async { assert_eq!(Http2::connect(running.address()).await.get("a", "/").await.body, "web") });
    get();
    assert!(!backend.no_more_connections(), "the endpoint was not offered HTTP/2");
    // The endpoint has now chosen HTTP/1 although it was offered both.
    get();
    assert!(backend.no_more_connections());
}
