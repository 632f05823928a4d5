//! The limits, timeouts and socket options of client connections.

use std::time::{Duration, Instant};

use portcullis_model::{ClientOptions, ListenerProtocol, ProxyProtocolMode};

use super::{SHORT, start};
use crate::support::http3::Http3;
use crate::support::model::tcp_route;
use crate::support::tls::{Ca, http3};
use crate::support::{Backend, Client, Gateway, Rules, TestProxy, eventually};

type Edit = fn(&mut ClientOptions);

fn is_served(client: &mut Client) -> bool {
    client.send("GET / HTTP/1.0\r\n\r\n");
    client.read_rest().starts_with("HTTP/1.1 200")
}

#[test]
fn the_connection_limit_holds_across_workers_and_reloads() {
    let backend = Backend::named("web");
    let limited = |delay| {
        Gateway::to(backend.address).client_options(|options| {
            (options.connection.max_connections, options.connection.close_delay) = (Some(2), delay);
        })
    };
    let mut options = TestProxy::options();
    options.workers = 2;
    let mut running = TestProxy::with_options(&limited(None), options);
    let mut open = [running.client(), running.client()];
    assert!(open.iter_mut().all(|client| client.get("a", "/").status == 200));
    assert_eq!(running.client().read_rest(), "");
    running.apply(&limited(Some(SHORT)).model());
    let started = Instant::now();
    assert!(!is_served(&mut running.client()));
    assert!(started.elapsed() >= SHORT);
    let refused = "portcullis_refused_total{reason=\"connection_limit\"} 2";
    eventually(|| running.metrics().contains(refused).then_some(()));
    drop(open);
    eventually(|| is_served(&mut running.client()).then_some(()));
}

#[test]
fn an_http1_connection_closes_with_its_last_request() {
    let (running, _backend) = start(|options| options.connection.max_requests = Some(2));
    let mut client = running.client();
    assert_eq!(client.get("a", "/").header("connection"), None);
    assert_eq!(client.get("a", "/").header("connection"), Some("close"));
    assert_eq!(client.read_rest(), "");
}

#[test]
fn an_old_http1_connection_closes_after_a_response_or_at_once() {
    let (running, _backend) = start(|options| options.connection.max_duration = Some(SHORT));
    let (started, mut client) = (Instant::now(), running.client());
    eventually(|| (client.get("a", "/").header("connection") == Some("close")).then_some(()));
    assert!(started.elapsed() >= SHORT);
    let (running, _backend) = start(|options| {
        (options.connection.max_duration, options.http1.close_at_max_duration) = (Some(SHORT), true);
        options.timeouts.http_idle = Some(Duration::ZERO);
    });
    assert_eq!(running.client().read_rest(), "");
}

#[test]
fn a_listeners_timeouts_override_the_limits() {
    let inspection: Edit = |options| {
        options.socket.proxy_protocol = Some(ProxyProtocolMode::Required);
        options.socket.inspection_timeout = Some(SHORT);
    };
    let cases: [(Edit, &str, &str); 4] = [
        (|options| options.timeouts.http_idle = Some(SHORT), "", ""),
        (
            |options| options.timeouts.http_idle = Some(SHORT),
            "GET / HTTP/1.1\r\nHost: a\r\n\r\n",
            "HTTP/1.1 200 OK",
        ),
        (|options| options.timeouts.request_head = Some(SHORT), "GET /", "HTTP/1.1 408 Request Timeout"),
        (inspection, "PROXY", ""),
    ];
    for (edit, sent, status_line) in cases {
        let backend = Backend::named("web");
        let gateway = Gateway::to(backend.address).client_options(edit);
        let running =
            TestProxy::with_limits(&gateway, |limits| limits.head_timeout = Duration::from_secs(600));
        let mut client = running.client();
        client.send(sent);
        assert_eq!(client.read_rest().lines().next().unwrap_or_default(), status_line, "{sent}");
    }
}

#[test]
fn the_head_size_is_the_listeners() {
    let request = |bytes| format!("GET / HTTP/1.1\r\nHost: a\r\nx: {}\r\n\r\n", "y".repeat(bytes));
    for (limit, bytes, status) in [(2048, 1900, 200), (2048, 2100, 431), (96 << 10, 80 << 10, 200)] {
        let (running, _backend) = start(|options| options.connection.max_head_bytes = Some(limit));
        assert_eq!(running.send(&request(bytes)).status, status, "{bytes} of {limit}");
    }
}

#[test]
fn a_large_response_passes_through_the_smallest_buffers() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.respond(&"x".repeat(1 << 20));
    });
    let gateway = Gateway::to(backend.address).client_options(|options| {
        options.socket.buffer_bytes = Some(1);
        options.socket.max_accepts_per_event = Some(1);
    });
    let running = TestProxy::start(&gateway);
    assert_eq!(running.client().get("a", "/").body.len(), 1 << 20);
}

#[test]
fn l4_connections_follow_the_listeners_limits() {
    let cases: [(Edit, &str); 3] = [
        (|options| options.timeouts.tcp_idle = Some(SHORT * 5), "hello"),
        (|options| options.connection.max_duration = Some(SHORT * 5), "hello"),
        (|options| options.connection.max_connections = Some(0), ""),
    ];
    for (edit, received) in cases {
        let backend = Backend::scripted(|connection| {
            connection.write("hello");
            connection.read_rest();
        });
        let gateway = Gateway::new().l4_listener("", ListenerProtocol::Tcp(vec![tcp_route(&[("db", 1)])]));
        let running = TestProxy::start(&gateway.backend("db", &[backend.address]).client_options(edit));
        assert_eq!(running.client().read_rest(), received);
    }
}

#[test]
fn http3_connections_follow_the_listeners_limits() {
    let cases: [Edit; 3] = [
        |options| options.connection.max_requests = Some(1),
        |options| options.connection.max_duration = Some(SHORT * 10),
        |options| options.timeouts.http_idle = Some(SHORT * 10),
    ];
    let (ca, backend) = (Ca::new(), Backend::named("web"));
    for edit in cases {
        let gateway = Gateway::new().listener("", http3(ca.https(&["a.test"])), Rules::new().to("/", "web"));
        let running = TestProxy::start(&gateway.backend("web", &[backend.address]).client_options(edit));
        let client = Http3::connect(running.quic(), "a.test", ca.client(&["h3"])).unwrap();
        assert_eq!(client.get("a.test", "/").status, 200);
        // It must close with H3_NO_ERROR, 0x100.
        let closed = client.run(client.quic.closed());
        assert!(
            matches!(&closed, quinn::ConnectionError::ApplicationClosed(close) if close.error_code.into_inner() == 0x100),
            "{closed}"
        );
    }
}
