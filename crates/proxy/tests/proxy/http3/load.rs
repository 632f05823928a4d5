//! Limits on abusive HTTP/3 clients.
//!
//! Frame type 0x21 is reserved (grease). Error code 0x100 is H3_NO_ERROR and 0x10c H3_REQUEST_CANCELLED.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use h2::server::Builder;
use http::Response;
use portcullis_proxy::{Bytes, Limits};
use portcullis_testkit::repeat_if_stalled;
use quinn::VarInt;

use super::protocol::{EXCESSIVE_LOAD, GET, HEADERS, REQUEST_CANCELLED, STREAM_CREATION_ERROR};
use super::{connect, gateway};
use crate::http2_limits::hanging_backend;
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::http3::{Bare, Http3, RawStream, STREAM_WINDOW, Settings, frame, section};
use crate::support::tls::{Ca, http3};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually};

/// As with HTTP/2 (CVE-2023-44487), the number of requests cancelled before their response is limited.
#[test]
fn a_client_that_cancels_all_its_requests_gets_goaway() {
    let (backend, ca) = (Backend::silent(), Ca::new());
    let running = TestProxy::with_limits(&gateway(&ca, &backend), |limits| limits.h3_resets = 10);
    let client = connect(&running, &ca);
    let head = frame(HEADERS, &section(&GET));
    client.run(async {
        while let Ok((mut send, mut receive)) = client.quic.open_bi().await {
            if send.write_all(&head).await.is_err() {
                break;
            }
            let cancelled = VarInt::from_u32(0x10c);
            let _ = (send.reset(cancelled), receive.stop(cancelled));
            tokio::task::yield_now().await;
        }
    });
    assert_eq!(client.closed_with(), EXCESSIVE_LOAD);
    eventually(|| running.metrics().contains("reason=\"stream_resets\"} 1").then_some(()));
}

/// A proxy in front of an HTTP/2 backend, and a client.
fn start_with(backend: &Http2Backend, limit: impl FnOnce(&mut Limits)) -> (TestProxy, Bare) {
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web-h2c"))
        .backend("web-h2c", &[backend.address]);
    let running = TestProxy::with_limits(&gateway, limit);
    let client = Http3::bare(running.quic(), "a.test", ca.client(&["h3"]));
    (running, client)
}

fn post(path: &str) -> Vec<u8> {
    frame(HEADERS, &section(&[(":method", "POST"), GET[1], (":authority", "a.test"), (":path", path)]))
}

/// Ends a request to a backend that echoes it, and checks the response.
fn assert_echoed(mut stream: RawStream<'_>, body: &str) {
    stream.write(&frame(0, body.as_bytes()));
    stream.send.finish().unwrap();
    assert_eq!(stream.head().0, 200);
    assert!(stream.data(body.len()) == body);
}

#[test]
fn a_client_that_aborts_all_its_fetches_again_and_again_keeps_its_connection() {
    let (backend, hanging) = hanging_backend(&Builder::new());
    let (_running, client) = start_with(&backend, |_| {});
    for _ in 0..5 {
        let fetches: Vec<_> = (0..100).map(|_| client.unread(&post("/hang"))).collect();
        client.run(hanging.acquire_many(100)).unwrap().forget();
        drop(fetches);
    }
    assert_echoed(client.open_stream(&post("/")), "kept");
}

#[test]
fn a_pending_request_is_answered_after_too_many_resets() {
    let (backend, _) = hanging_backend(&Builder::new());
    let (running, client) = start_with(&backend, |limits| limits.h3_resets = 1);
    let pending = client.open_stream(&post("/"));
    for _ in 0..2 {
        assert!(client.send_raw(b"").is_err(), "a stream without a head is reset");
    }
    running.assert_metric("portcullis_refused_total{reason=\"stream_resets\"} 1\n");
    assert_echoed(pending, "kept");
    assert_eq!(client.closed_with(), EXCESSIVE_LOAD);
}

#[test]
fn a_reserved_frame_in_each_request_is_free() {
    let (backend, _) = hanging_backend(&Builder::new());
    let (_running, client) = start_with(&backend, |limits| limits.h3_control_frames = 5);
    for _ in 0..20 {
        assert_echoed(client.open_stream(&[post("/"), frame(0x21, b"")].concat()), "body");
    }
}

#[test]
fn uploads_that_the_backend_does_not_read_stall_only_themselves() {
    let (backend, _) = hanging_backend(Builder::new().initial_connection_window_size(1 << 30));
    let (running, client) = start_with(&backend, |limits| {
        limits.window_idle_timeout = std::time::Duration::from_millis(100);
    });
    let upload = [post("/hang"), frame(0, &vec![0; 250 << 10])].concat();
    let stalled: Vec<_> = (0..20).map(|_| client.unread(&upload)).collect();
    assert_echoed(client.open_stream(&post("/")), &"x".repeat(1 << 20));
    drop(stalled);
    assert_eq!(client.closed_with(), 0x100, "an idle connection returns its extension");
    running.assert_metric("portcullis_window_growth_bytes 0\n");
}

#[test]
fn empty_frames_are_limited() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let running = TestProxy::with_limits(&gateway(&ca, &backend), |limits| limits.h3_control_frames = 50);
    let client = connect(&running, &ca);
    let flood = [frame(HEADERS, &section(&GET)), frame(0x21, b"").repeat(60)].concat();
    assert!(client.send_raw(&flood).is_err());
    assert_eq!(client.closed_with(), EXCESSIVE_LOAD);
}

/// Unread response data is bounded by the flow-control windows.
#[test]
fn a_response_that_is_not_read_holds_no_more_than_its_windows() {
    let sent = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&sent);
    let backend = Http2Backend::handling(&Builder::new(), move |mut incoming: IncomingRequest| {
        let counted = Arc::clone(&counted);
        async move {
            let mut response = incoming.respond.send_response(Response::new(()), false).unwrap();
            loop {
                response.reserve_capacity(64 << 10);
                let Some(Ok(capacity)) = poll_fn(|cx| response.poll_capacity(cx)).await else { return };
                response.send_data(vec![0; capacity].into(), false).unwrap();
                counted.fetch_add(capacity, Relaxed);
            }
        }
    });
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web-h2c"))
        .backend("web-h2c", &[backend.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.h3_send_bytes = Bytes(64 << 10));
    let client = connect(&running, &ca);
    let _unread = client.unread(&frame(HEADERS, &section(&GET)));
    let mut before = 0;
    let settled = loop {
        client.run(async { tokio::time::sleep(std::time::Duration::from_millis(300)).await });
        let now = sent.load(Relaxed);
        if now > 0 && now == before {
            break now;
        }
        before = now;
    };
    let window = STREAM_WINDOW as usize;
    assert!((window..window + (1 << 20)).contains(&settled), "{settled}");
}

/// A client without requests gets GOAWAY, even if it sends keepalives.
#[test]
fn idle_connections_are_closed() {
    repeat_if_stalled(std::time::Duration::from_millis(200), || {
        let backend = Backend::named("web");
        let ca = Ca::new();
        let running = TestProxy::with_limits(&gateway(&ca, &backend), |limits| {
            limits.idle_timeout = std::time::Duration::from_millis(200);
        });
        let client = connect(&running, &ca);
        assert_eq!(client.closed_with(), 0x100);
    });
}

/// A stalled handshake times out.
#[test]
fn a_stalled_handshake_times_out() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let running = TestProxy::with_limits(&gateway(&ca, &backend), |limits| {
        limits.head_timeout = std::time::Duration::from_millis(200);
    });
    let socket = std::net::UdpSocket::bind(("127.0.0.1", 0)).unwrap();
    for datagram in Http3::hello("a.test", ca.client(&["h3"])) {
        socket.send_to(&datagram, running.quic()).unwrap();
    }
    let ended = |page: &String| {
        page.contains("portcullis_refused_total{reason=\"client_timeout\"} 1\n")
            && page.contains("portcullis_connections_open 0\n")
    };
    eventually(|| Some(running.metrics()).filter(ended));
}

/// Clients that stop reading, or stall within a request, time out.
#[test]
fn slow_clients_time_out() {
    repeat_if_stalled(std::time::Duration::from_secs(1), || {
        let backend = Backend::named("web");
        let ca = Ca::new();
        let running = TestProxy::with_limits(&gateway(&ca, &backend), |limits| {
            limits.head_timeout = std::time::Duration::from_secs(1);
        });
        let settings = Settings { uni_streams: 0, ..Settings::default() };
        let client = Http3::bare_with(running.quic(), "a.test", ca.client(&["h3"]), settings);
        assert_eq!(client.closed_with(), STREAM_CREATION_ERROR, "it lets the server open no stream");
        let client = connect(&running, &ca);
        let head = frame(HEADERS, &section(&GET));
        let parts = [&head[..9], &head, &frame(0x21, b"grease"), &[]];
        let mut started: Vec<_> = parts.iter().map(|part| client.open_stream(part)).collect();
        for (part, stream) in parts.iter().zip(&mut started).take(3) {
            assert_eq!(stream.frame(), Err(REQUEST_CANCELLED), "{part:?}");
        }
        drop(started);
        assert_eq!(client.get("a.test", "/").status, 200, "the connection stays open");
        let counted = "portcullis_refused_total{reason=\"client_timeout\"} 4\n";
        eventually(|| running.metrics().contains(counted).then_some(()));
    });
}

/// A body may arrive in one-byte frames.
#[test]
fn a_body_in_the_smallest_of_frames_arrives_whole() {
    let body = "0123456789abcdef".repeat(1 << 10);
    let length = body.len();
    let backend = Backend::scripted(move |connection| {
        connection.request();
        let body = connection.read_exactly(length);
        connection.respond(&body);
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let client = connect(&running, &ca);
    let content_length = length.to_string();
    let post = section(&[(":method", "POST"), GET[1], GET[2], GET[3], ("content-length", &content_length)]);
    // Each frame is type 0 (DATA), length 1 and one byte.
    let frames = body.as_bytes().iter().flat_map(|byte| [0, 1, *byte]);
    let mut stream = client.open_stream(&[frame(HEADERS, &post), frames.collect()].concat());
    stream.send.finish().unwrap();
    assert_eq!(stream.head().0, 200);
    assert!(stream.data(length) == body);
}

/// While many handshakes are unvalidated, clients must prove their address with a Retry.
#[test]
fn address_validation_is_required_under_load() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let running = TestProxy::with_limits(&gateway(&ca, &backend), |limits| limits.quic_handshakes = 0);
    let client = connect(&running, &ca);
    assert_eq!(client.get("a.test", "/").status, 200);
    eventually(|| running.metrics().contains("portcullis_quic_retries_total 1\n").then_some(()));
}
