//! The limits of HTTP/2 spare what clients and backends do in normal use. Floods are tested in `http2`.

use std::future::{pending, poll_fn};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use h2::SendStream;
use h2::server::Builder;
use http::{Request, Response};
use tokio::sync::Semaphore;

use portcullis_testkit::repeat_if_stalled;

use crate::bulk::slow_connection;
use crate::support::http2::{GET, Http2, RawHttp2, frame, get, goaway, preface, read_full, run};
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually};

// Frame types and flags (RFC 9113 §6).
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
/// END_STREAM and END_HEADERS.
const COMPLETE: u8 = 5;

/// The default window of a stream, in both directions.
const STREAM_WINDOW: usize = 256 << 10;

fn h2c(backend: SocketAddr) -> Gateway {
    Gateway::new().http("", Rules::new().to("/", "web-h2c")).backend("web-h2c", &[backend])
}

fn post(path: &str) -> Request<()> {
    Request::post(format!("http://a{path}")).body(()).unwrap()
}

/// A backend that neither reads nor answers requests for `/hang`, and echoes the others. It has a permit for each
/// request that hangs.
pub(crate) fn hanging_backend(settings: &Builder) -> (Http2Backend, Arc<Semaphore>) {
    let hanging = Arc::new(Semaphore::new(0));
    let counted = Arc::clone(&hanging);
    let backend = Http2Backend::handling(settings, move |mut incoming: IncomingRequest| {
        let counted = Arc::clone(&counted);
        async move {
            if incoming.request.uri().path() == "/hang" {
                counted.add_permits(1);
                let _ = poll_fn(|cx| incoming.respond.poll_reset(cx)).await;
                return;
            }
            let body = incoming.body().await;
            incoming.respond(body);
        }
    });
    (backend, hanging)
}

/// Sends this many bytes, as flow control allows.
async fn send_bytes(stream: &mut SendStream<Bytes>, mut left: usize) {
    while left > 0 {
        stream.reserve_capacity(left);
        let capacity = poll_fn(|cx| stream.poll_capacity(cx)).await.unwrap().unwrap().min(left);
        stream.send_data(vec![0; capacity].into(), false).unwrap();
        left -= capacity;
    }
}

/// The length of the response to an upload of this many bytes.
async fn echoed(client: &mut Http2, bytes: usize) -> usize {
    let (response, mut body) = client.send_head(post("/"), false).await;
    body.send_data(vec![0; bytes].into(), true).unwrap();
    read_full(response.await.unwrap()).await.unwrap().body.len()
}

#[test]
fn a_client_that_aborts_all_its_fetches_again_and_again_keeps_its_connection() {
    let (backend, hanging) = hanging_backend(&Builder::new());
    let running = TestProxy::with_limits(&h2c(backend.address), |limits| limits.h2_streams = 200);
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let (pending_response, mut pending_body) = client.send_head(post("/"), false).await;
        for _ in 0..10 {
            let mut fetches = Vec::new();
            for _ in 0..160 {
                fetches.push(client.send_head(get("a", "/hang"), true).await);
            }
            hanging.acquire_many(160).await.unwrap().forget();
            fetches.iter_mut().for_each(|(_, stream)| stream.send_reset(h2::Reason::CANCEL));
            assert_eq!(client.get("a", "/").await.status(), 200);
        }
        pending_body.send_data(Bytes::from_static(b"kept"), true).unwrap();
        assert_eq!(read_full(pending_response.await.unwrap()).await.unwrap().body, "kept");
    });
}

#[test]
fn a_pending_request_is_answered_after_too_many_resets() {
    let (backend, release) = Backend::late();
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = RawHttp2::connect(running.address(), &[]);
    client.send(&frame(HEADERS, COMPLETE, 1, GET));
    backend.head();
    let cancel = 8u32.to_be_bytes();
    let cancelled = |id| [frame(HEADERS, COMPLETE, id, GET), frame(RST_STREAM, 0, id, &cancel)].concat();
    client.send(&(3..400).step_by(2).flat_map(cancelled).collect::<Vec<u8>>());
    running.assert_metric("portcullis_refused_total{reason=\"stream_resets\"} 1\n");
    release.send(()).unwrap();
    assert!(client.read_until(b"late"));
    assert_eq!(goaway(&client.read_rest()), Some(0));
}

#[test]
fn a_ping_for_each_response_is_free() {
    let backend = Backend::named("web");
    let running =
        TestProxy::with_limits(&Gateway::to(backend.address), |limits| limits.h2_control_frames = 5);
    let mut client = RawHttp2::connect(running.address(), &[]);
    for id in (1..40).step_by(2) {
        client.send(&frame(HEADERS, COMPLETE, id, GET));
        assert!(client.read_until(b"web"), "stream {id}");
        client.ping();
    }
}

#[test]
fn uploads_that_the_backend_does_not_read_stall_only_themselves() {
    let (backend, _) = hanging_backend(Builder::new().initial_connection_window_size(1 << 30));
    // On a slow machine the large upload would grow the stream window, and that is not returned while the connection lasts.
    let running = TestProxy::with_limits(&h2c(backend.address), |limits| {
        limits.max_window_bytes = portcullis_proxy::Bytes(STREAM_WINDOW);
    });
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let mut stalled = Vec::new();
        for _ in 0..100 {
            let (response, mut body) = client.send_head(post("/hang"), false).await;
            send_bytes(&mut body, STREAM_WINDOW).await;
            stalled.push((response, body));
        }
        assert_eq!(echoed(&mut client, 2 << 20).await, 2 << 20);
        stalled.iter_mut().for_each(|(_, body)| body.send_reset(h2::Reason::CANCEL));
        assert_eq!(echoed(&mut client, 1).await, 1);
        running.assert_metric("portcullis_window_growth_bytes 0\n");
    });
}

/// This backend returns the credit of its connection only for what it reads, as Go's net/http does.
#[test]
fn a_backend_connection_whose_window_is_used_up_takes_no_further_requests() {
    let (backend, hanging) = hanging_backend(&Builder::new());
    let running = TestProxy::start(&h2c(backend.address));
    run(async {
        let mut client = Http2::connect(running.address()).await;
        let (_response, mut body) = client.send_head(post("/hang"), false).await;
        hanging.acquire().await.unwrap().forget();
        send_bytes(&mut body, STREAM_WINDOW).await;
        while backend.connections() == 1 {
            assert_eq!(client.get("a", "/").await.status(), 200);
        }
        assert_eq!(echoed(&mut client, 100_000).await, 100_000);
    });
}

#[test]
fn paused_downloads_delay_no_other_client() {
    let full = Arc::new(Semaphore::new(0));
    let counted = Arc::clone(&full);
    let backend = Http2Backend::handling(&Builder::new(), move |mut incoming: IncomingRequest| {
        let counted = Arc::clone(&counted);
        async move {
            if incoming.request.uri().path() == "/small" {
                return incoming.respond("small");
            }
            let mut body = incoming.respond.send_response(Response::new(()), false).unwrap();
            send_bytes(&mut body, STREAM_WINDOW).await;
            counted.add_permits(1);
            pending::<()>().await;
        }
    });
    let running = TestProxy::start(&h2c(backend.address));
    let mut paused = RawHttp2::connect(running.address(), &[0, 4, 0, 0, 0, 0]); // no window for any stream
    paused.send(
        &(1..).step_by(2).take(99).flat_map(|id| frame(HEADERS, COMPLETE, id, GET)).collect::<Vec<u8>>(),
    );
    run(async { full.acquire_many(99).await.unwrap().forget() });
    assert_eq!(running.client().get("a", "/small").body, "small");
    assert_eq!(backend.connections(), 1);
}

#[test]
fn a_backend_connection_whose_fixed_window_is_full_takes_no_further_requests() {
    let backend = Http2Backend::handling(&Builder::new(), |incoming: IncomingRequest| async move {
        let is_small = incoming.request.uri().path() == "/small";
        incoming.respond(vec![b'x'; if is_small { 0 } else { 1 << 20 }]);
    });
    let running = TestProxy::with_limits(&h2c(backend.address), |limits| {
        limits.set("upstream-h2-connection-window-bytes", "256Ki").unwrap();
    });
    let mut paused = RawHttp2::connect(running.address(), &[0, 4, 0, 0, 0, 0]);
    paused.send(&frame(HEADERS, COMPLETE, 1, GET));
    eventually(|| running.client().get("a", "/small").status == 200 && backend.connections() == 2);
    assert_eq!(running.client().get("a", "/").body.len(), 1 << 20);
}

/// The bodies are too large to be sent again.
#[test]
fn a_burst_keeps_to_a_stream_limit_that_is_not_known_yet() {
    const CALLS: usize = 60;
    const BODY: usize = 70_000;
    for limit in [1, 4, 10] {
        let all_open = Arc::new(tokio::sync::Barrier::new(CALLS));
        let mut settings = Builder::new();
        settings.max_concurrent_streams(limit);
        let backend = Http2Backend::handling(&settings, move |mut incoming: IncomingRequest| {
            let all_open = Arc::clone(&all_open);
            async move {
                let length = incoming.body().await.len();
                all_open.wait().await;
                incoming.respond(length.to_string());
            }
        });
        let running = TestProxy::start(&h2c(backend.address));
        run(async {
            let mut client = Http2::connect(running.address()).await;
            let mut responses = Vec::new();
            for _ in 0..CALLS {
                let (response, mut body) = client.send_head(post("/"), false).await;
                body.send_data(vec![0; BODY].into(), true).unwrap();
                responses.push(response);
            }
            for response in responses {
                assert_eq!(
                    read_full(response.await.unwrap()).await.unwrap().body,
                    BODY.to_string(),
                    "{limit}"
                );
            }
        });
        assert_eq!(backend.streams(), CALLS, "{limit}");
        running.assert_metric("portcullis_upstream_replays_total 0\n");
    }
}

/// The type and stream of the next frame.
fn read_frame(stream: &mut TcpStream) -> Option<(u8, u32)> {
    let mut head = [0; 9];
    stream.read_exact(&mut head).ok()?;
    stream.read_exact(&mut vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))]).ok()?;
    Some((head[3], u32::from_be_bytes(head[5..].try_into().unwrap())))
}

/// A backend that writes what `reply` makes of each request's stream, and its count of requests.
fn raw_backend(reply: impl Fn(u32) -> Vec<u8> + Copy + Send + 'static) -> (SocketAddr, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let requests = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&requests);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let counted = Arc::clone(&counted);
            std::thread::spawn(move || {
                stream.set_nodelay(true).unwrap();
                stream.read_exact(&mut [0; 24]).unwrap(); // the preface
                stream.write_all(&frame(SETTINGS, 0, 0, &[])).unwrap();
                while let Some((kind, id)) = read_frame(&mut stream) {
                    if kind == HEADERS {
                        counted.fetch_add(1, Ordering::SeqCst);
                        let _ = stream.write_all(&reply(id));
                    }
                }
            });
        }
    });
    (address, requests)
}

fn goaway_after(stream: u32) -> Vec<u8> {
    frame(GOAWAY, 0, 0, &[stream.to_be_bytes(), [0; 4]].concat())
}

/// As nginx does at `keepalive_requests`: one GOAWAY, and the requests in flight are ignored.
#[test]
fn no_request_fails_at_a_backend_that_closes_its_connections_after_a_number_of_requests() {
    for (per_connection, rounds) in [(100, 100), (10, 5)] {
        let last = 2 * per_connection - 1;
        let (address, _) = raw_backend(move |id| {
            let ok = frame(HEADERS, COMPLETE, id, b"\x88");
            match id.cmp(&last) {
                std::cmp::Ordering::Less => ok,
                std::cmp::Ordering::Equal => [goaway_after(last), ok].concat(),
                std::cmp::Ordering::Greater => Vec::new(),
            }
        });
        let running = TestProxy::start(&h2c(address));
        run(async {
            let stream = tokio::net::TcpStream::connect(running.address()).await.unwrap();
            stream.set_nodelay(true).unwrap();
            let mut client = Http2::over(stream).await;
            for _ in 0..rounds {
                let mut responses = Vec::new();
                for _ in 0..60 {
                    let (response, mut body) = client.send_head(post("/"), false).await;
                    body.send_data(Bytes::from_static(b"call"), true).unwrap();
                    responses.push(response);
                }
                for response in responses {
                    assert_eq!(response.await.unwrap().status(), 200, "{per_connection}");
                }
            }
        });
    }
}

#[test]
fn resending_ends_at_a_backend_that_never_processes_the_request() {
    // The first backend processes nothing. The second claims to have processed other requests.
    let refused = |id| [goaway_after(id), frame(RST_STREAM, 0, id, &7u32.to_be_bytes())].concat();
    for ((address, requests), expected) in
        [(raw_backend(|_| goaway_after(0)), 2), (raw_backend(refused), 101)]
    {
        let running = TestProxy::start(&h2c(address));
        assert_eq!((running.client().get("a", "/").status, requests.load(Ordering::SeqCst)), (503, expected));
    }
}

/// The client never replies to a PING, as if that were queued behind the body.
#[test]
fn a_client_that_reads_slowly_is_alive() {
    const PART: usize = 256 << 10;
    const PARTS: usize = 100;
    const INTERVAL: Duration = Duration::from_secs(2);
    repeat_if_stalled(INTERVAL, || {
        let backend = Backend::scripted(|connection| {
            connection.request();
            connection.write(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", PART * PARTS));
            (0..PARTS).for_each(|_| connection.write("x".repeat(PART)));
        });
        let running = TestProxy::with_limits(&Gateway::to(backend.address), |limits| {
            limits.h2_ping = INTERVAL;
            limits.h2_ping_timeout = INTERVAL / 10;
        });
        let mut client = slow_connection(running.address());
        let windows =
            [frame(SETTINGS, 0, 0, &[0, 4, 0x40, 0, 0, 0]), frame(8, 0, 0, &[0x40, 0, 0, 0])].concat();
        client.write_all(&[preface(), windows, frame(HEADERS, COMPLETE, 1, GET)].concat()).unwrap();
        let mut part = vec![0; PART];
        for _ in 0..PARTS {
            client.read_exact(&mut part).unwrap();
            std::thread::sleep(INTERVAL / 40); // the slowness under test
        }
    });
}
