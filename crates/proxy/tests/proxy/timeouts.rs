//! Timeouts of rules and of clients, limits.
//!
//! A backend whose name ends in `-h2c` is reached over HTTP/2.

use std::io::Write;
use std::time::{Duration, Instant};

use portcullis_model::{Filter, HeaderModifier, Hostname, Mirror, MirrorShare, Retry, RewriteUrl};
use portcullis_testkit::repeat_if_stalled;

use crate::support::http2::{GET, Http2, RawHttp2, frame, run};
use crate::support::http2_backend::{Http2Backend, IncomingRequest};
use crate::support::model::{cluster_key, forward, origin, protocol_of, upstream_tls};
use crate::support::tls::Ca;
use crate::support::tls_backend::{TlsBackend, config};
use crate::support::{Backend, Client, Gateway, Rules, TEST_TIMEOUT, TestProxy, eventually};

#[test]
fn a_request_timeout_is_504_and_the_connection_lives() {
    for (request, backend) in [(Some(100), None), (None, Some(100)), (Some(100), Some(3_600_000))] {
        let server = Backend::silent();
        let rules = Rules::new().to("/slow", "web").timeouts(request, backend);
        let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[server.address]));
        let mut client = running.client();
        let before = Instant::now();
        assert_eq!(client.get("a", "/slow").status, 504);
        assert!(before.elapsed() >= Duration::from_millis(100));
        assert_eq!(client.get("a", "/other").status, 404);
    }
}

/// Rules with a request timeout of 100 ms, each combined with another feature.
fn timed_rules() -> Rules {
    let mirror = Mirror {
        host: None,
        origin: origin("Service", "web"),
        port: Some(80),
        cluster: cluster_key("web", protocol_of("web")),
        share: MirrorShare::ALL,
    };
    let rewrite = RewriteUrl { hostname: Hostname::new("x.test"), path: None };
    let retry = Retry {
        codes: vec![500],
        attempts: 9,
        backoff: Duration::from_millis(1),
        options: portcullis_model::RetryOptions::default(),
    };
    let timed = |rules: Rules| rules.timeouts(Some(100), None);
    let mut rules = timed(Rules::new().to("/filters", "web").filters(vec![
        Filter::Rewrite(rewrite),
        Filter::RequestHeaders(HeaderModifier::default()),
        Filter::Mirror(mirror),
    ]));
    rules = timed(rules.to("/retry", "web").retry(retry));
    rules = timed(rules.rule("/weights", forward(&[("web", 1), ("web-h2c", 1)])));
    rules = timed(rules.to("/h2c", "web-h2c"));
    timed(rules.to("/tls", "secure"))
}

/// A rule's timeout applies whatever its other features, and whatever the client's and backend's protocols.
#[test]
fn a_rules_timeout_holds_with_every_other_feature() {
    let ca = Ca::new();
    let silent = Backend::silent();
    let hanging =
        || TlsBackend::with(config(&ca.server(&["b.test"]), None), |client| drop(client.read_rest()));
    let secure = hanging();
    let silent_http2 =
        Http2Backend::handling(&h2::server::Builder::new(), |incoming: IncomingRequest| async move {
            std::future::pending::<()>().await;
            drop(incoming);
        });
    let policy = upstream_tls(&ca, "b.test");
    let gateway = Gateway::new()
        .http("", timed_rules())
        .backend("web", &[silent.address])
        .backend("web-h2c", &[silent_http2.address])
        .backend("secure", &[secure.address])
        .tls("secure", policy);
    let running = TestProxy::start(&gateway);
    for path in ["/filters", "/retry", "/weights", "/weights", "/h2c", "/tls"] {
        let before = Instant::now();
        let mut client = running.client();
        assert_eq!(client.get("a", path).status, 504, "{path}");
        client.send(format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n"));
        assert_eq!(client.read_response().status, 504, "an upgrade of {path}");
        client.send(format!("POST {path} HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nhi"));
        assert_eq!(client.read_response().status, 504, "a body to {path}");
        run(async {
            let mut client = Http2::connect(running.address()).await;
            assert_eq!(client.get("a", path).await.status(), 504, "{path} over HTTP/2");
        });
        assert!(before.elapsed() >= Duration::from_millis(400), "{path}");
    }
}

#[test]
fn a_timeout_after_the_response_head_truncates_the_body() {
    repeat_if_stalled(Duration::from_millis(500), || {
        let server = Backend::scripted(|connection| {
            connection.request();
            connection.write("HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nhalf");
            connection.read_rest();
        });
        let rules = Rules::new().to("/", "web").timeouts(Some(500), None);
        let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[server.address]));
        let mut client = running.client();
        client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
        assert_eq!(client.head().status, 200);
        assert_eq!(client.read_rest(), "half");
    });
}

#[test]
fn rule_timeouts_do_not_apply_to_tunnels() {
    repeat_if_stalled(Duration::from_millis(500), || {
        let server = Backend::scripted(|connection| {
            connection.request();
            connection.write("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n");
            let received = connection.read_exactly(2);
            connection.write(received);
        });
        let rules = Rules::new().to("/", "web").timeouts(Some(500), Some(500));
        let running = TestProxy::start(&Gateway::new().http("", rules).backend("web", &[server.address]));
        let mut client = running.client();
        client.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n");
        assert_eq!(client.head().status, 101);
        std::thread::sleep(Duration::from_millis(700)); // longer than both timeouts; there is no event to wait for
        client.send("ok");
        assert_eq!(client.read_exactly(2), "ok");
    });
}

#[test]
fn a_slow_head_is_408() {
    let running = TestProxy::with_limits(&Gateway::to(Backend::silent().address), |limits| {
        limits.head_timeout = Duration::from_millis(100);
    });
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost:");
    assert_eq!(client.read_response().status, 408);
    assert_eq!(client.read_rest(), "");
}

#[test]
fn a_connection_without_a_request_ends_silently() {
    repeat_if_stalled(Duration::from_millis(100), || {
        let backend = Backend::named("web");
        let running = TestProxy::with_limits(&Gateway::to(backend.address), |limits| {
            limits.head_timeout = Duration::from_millis(100);
            limits.idle_timeout = Duration::from_millis(100);
        });
        assert_eq!(running.client().read_rest(), "");
        let mut client = running.client();
        assert_eq!(client.get("a", "/").status, 200);
        assert_eq!(client.read_rest(), "");
    });
}

/// After a second without a request a connection releases its state. That does not end it.
#[test]
fn an_idle_connection_is_served_after_it_has_released_its_state() {
    let backend = Backend::named("web");
    let running = TestProxy::start(&Gateway::to(backend.address));
    let mut client = running.client();
    assert_eq!(client.get("a", "/").status, 200);
    std::thread::sleep(Duration::from_millis(1500)); // there is no event to wait for
    assert_eq!(client.get("a", "/").status, 200);
}

/// Nor does it move the deadline by that second. Timers fire in order, so two request timeouts serve as the clock.
#[test]
fn an_idle_connection_ends_at_its_idle_timeout() {
    repeat_if_stalled(Duration::from_millis(400), || {
        let silent = Backend::silent();
        let rules = Rules::new().to("/long", "web").timeouts(Some(2200), None);
        let rules = rules.to("/short", "web").timeouts(Some(200), None);
        let gateway = Gateway::new().http("", rules).backend("web", &[silent.address]);
        let running = TestProxy::with_limits(&gateway, |limits| limits.idle_timeout = Duration::from_secs(2));
        let start = Instant::now();
        let mut idle = running.client();
        assert_eq!(idle.get("a", "/").status, 404);
        std::thread::scope(|scope| {
            let mut watched = idle.stream.try_clone().unwrap();
            scope.spawn(move || {
                let _ = std::io::copy(&mut watched, &mut std::io::sink());
                assert!(start.elapsed() >= Duration::from_secs(2), "it ended after {:?}", start.elapsed());
            });
            assert_eq!(["/long", "/short"].map(|path| running.client().get("a", path).status), [504; 2]);
            idle.stream.set_nonblocking(true).unwrap();
            assert_eq!(idle.read_rest(), "");
        });
    });
}

#[test]
fn a_slow_body_is_408() {
    let server = Backend::silent();
    let running = TestProxy::with_limits(&Gateway::to(server.address), |limits| {
        limits.body_timeout = Duration::from_millis(100);
    });
    let mut client = running.client();
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf");
    assert_eq!(client.read_response().status, 408);
}

/// A client that does not read its response ties up a backend connection.
#[test]
fn a_client_that_does_not_read_is_cut_off() {
    let (ended, has_ended) = std::sync::mpsc::channel();
    let ended = std::sync::Mutex::new(ended);
    let server = Backend::scripted(move |connection| {
        connection.request();
        connection.write(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", 64 << 20));
        connection.write(vec![b'x'; 64 << 20]); // more than any buffer: it ends when the proxy closes
        ended.lock().unwrap().send(()).unwrap();
    });
    let running = TestProxy::with_limits(&Gateway::to(server.address), |limits| {
        limits.body_timeout = Duration::from_millis(100);
    });
    let mut client = running.client();
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    has_ended.recv_timeout(TEST_TIMEOUT).unwrap();
}

/// The same for HTTP/2, where flow control lets a client stall a response without filling the socket.
#[test]
fn a_client_that_opens_no_window_is_cut_off() {
    let server = Backend::named("web");
    let running = TestProxy::with_limits(&Gateway::to(server.address), |limits| {
        limits.body_timeout = Duration::from_millis(100);
    });
    let no_window = [0, 4, 0, 0, 0, 0]; // SETTINGS_INITIAL_WINDOW_SIZE
    let mut client = RawHttp2::connect(running.address(), &no_window);
    client.send(&frame(1, 5, 1, GET)); // a HEADERS frame that ends stream 1
    assert!(
        client.read_until(&frame(3, 0, 1, &2u32.to_be_bytes())),
        "RST_STREAM with INTERNAL_ERROR, and the connection stays open"
    );
    client.ping();
}

#[test]
fn a_body_over_the_limit_is_413() {
    let server = Backend::silent();
    let running = TestProxy::with_limits(&Gateway::to(server.address), |limits| {
        limits.set("body-bytes", "10").unwrap();
    });
    assert_eq!(running.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 11\r\n\r\n").status, 413);
    let chunked = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nb\r\nhello world\r\n";
    assert_eq!(running.send(chunked).status, 413);
}

#[test]
fn at_the_limit_of_a_port_an_idle_connection_makes_room_for_a_new_one() {
    let backend = Backend::named("web");
    let running =
        TestProxy::with_limits(&Gateway::to(backend.address), |limits| limits.connections_per_port = 1);
    let mut first = running.client();
    assert_eq!(first.get("a", "/").status, 200);
    assert_eq!(running.client().get("a", "/").status, 200);
    assert_eq!(first.read_rest(), "");
}

#[test]
fn at_the_limit_of_a_port_a_new_connection_is_closed_if_all_have_a_request() {
    let (backend, release) = Backend::late();
    let running =
        TestProxy::with_limits(&Gateway::to(backend.address), |limits| limits.connections_per_port = 1);
    let mut first = running.client();
    first.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    backend.head();
    assert_eq!(running.client().read_rest(), "");
    release.send(()).unwrap();
    assert_eq!(first.read_response().status, 200);
}

#[test]
fn a_backend_with_too_many_requests_is_503() {
    let server = Backend::silent();
    let running = TestProxy::with_limits(&Gateway::to(server.address), |limits| limits.upstream_requests = 1);
    let mut first = running.client();
    first.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    server.head();
    assert_eq!(running.client().get("a", "/").status, 503);
}

/// Pooled connections are closed before common backends close them.
#[test]
fn idle_connections_to_backends_are_closed() {
    let (closed, is_closed) = std::sync::mpsc::channel();
    let closed = std::sync::Mutex::new(closed);
    let server = Backend::scripted(move |connection| {
        connection.request();
        connection.respond("x");
        connection.read_rest();
        closed.lock().unwrap().send(()).unwrap();
    });
    let running = TestProxy::with_limits(&Gateway::to(server.address), |limits| {
        limits.upstream_idle_timeout = Duration::from_millis(10);
    });
    assert_eq!(running.client().get("a", "/").status, 200);
    is_closed.recv_timeout(TEST_TIMEOUT).unwrap();
}

/// A backend that never reads, and reports when its connection has closed.
fn non_reading_backend() -> (Backend, std::sync::mpsc::Receiver<String>) {
    let (ended, has_ended) = std::sync::mpsc::channel();
    let ended = std::sync::Mutex::new(ended);
    let server = Backend::scripted(move |connection| {
        connection.wait_for_end();
        ended.lock().unwrap().send(connection.read_rest()).unwrap();
    });
    (server, has_ended)
}

/// Uploads until the write blocks.
fn upload_until_blocked(client: &mut Client) {
    client.send(format!("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n", 1 << 30));
    client.stream.set_write_timeout(Some(Duration::from_millis(300))).unwrap();
    while client.stream.write(&[b'x'; 64 << 10]).is_ok() {}
}

/// The endpoint applies backpressure, so the proxy stops reading from the client, whose reset is queued behind
/// unread data.
#[test]
fn a_client_that_resets_its_upload_to_an_endpoint_that_hangs_is_noticed() {
    let (server, has_ended) = non_reading_backend();
    let running = TestProxy::start(&Gateway::to(server.address));
    let mut client = running.client();
    upload_until_blocked(&mut client);
    socket2::SockRef::from(&client.stream).set_linger(Some(Duration::ZERO)).unwrap();
    drop(client);
    eventually(|| (running.proxy.open_connections() == 0).then_some(()));
    assert!(has_ended.recv_timeout(TEST_TIMEOUT).unwrap().starts_with("POST / HTTP/1.1\r\n"));
}

#[test]
fn an_endpoint_that_does_not_read_an_upload_is_504() {
    let (server, has_ended) = non_reading_backend();
    let running = TestProxy::with_limits(&Gateway::to(server.address), |limits| {
        limits.set("upstream-send-timeout", "500ms").unwrap();
    });
    let mut client = running.client();
    upload_until_blocked(&mut client);
    let response = client.read_response();
    assert_eq!((response.status, response.header("connection")), (504, Some("close")));
    has_ended.recv_timeout(TEST_TIMEOUT).unwrap();
    let counted = "portcullis_requests_total{reason=\"send_timeout\"} 1\n";
    eventually(|| running.metrics().contains(counted).then_some(()));
}

/// An endpoint that reads slowly is not idle.
#[test]
fn an_endpoint_that_reads_an_upload_slowly_does_not_time_out() {
    repeat_if_stalled(Duration::from_secs(1), || {
        let server = Backend::scripted(|connection| {
            connection.request();
            for _ in 0..24 {
                std::thread::sleep(Duration::from_millis(50)); // longer than the timeout in total
                connection.read_exactly(1 << 20);
            }
            connection.respond("taken");
        });
        let running = TestProxy::with_limits(&Gateway::to(server.address), |limits| {
            limits.upstream_send_timeout = Duration::from_secs(1);
        });
        let request = format!("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n", 24 << 20);
        assert_eq!(running.send(&(request + &"x".repeat(24 << 20))).body, "taken");
    });
}
