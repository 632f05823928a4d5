//! A client that closes releases its request. One that only half-closes still gets a prompt response.

use std::io::Write;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use portcullis_model::Filter;
use portcullis_testkit::repeat_if_stalled;

use crate::auth::auth;
use crate::support::tls::Ca;
use crate::support::{Backend, Gateway, Rules, TEST_TIMEOUT, TestProxy, eventually};

const GET: &str = "GET / HTTP/1.1\r\nHost: a.test\r\n\r\n";

const GRACE: Duration = Duration::from_millis(600);

fn start(gateway: &Gateway) -> TestProxy {
    TestProxy::with_limits(gateway, |limits| {
        limits.half_close_timeout = GRACE;
        limits.auth_timeout = Duration::ZERO;
    })
}

/// A backend that sends this much of a response and then hangs. The channel reports the end of its connection.
fn hanging(response: &'static str) -> (Backend, Receiver<()>) {
    let (report, ended) = channel();
    let backend = Backend::scripted(move |connection| {
        connection.request();
        connection.write(response);
        connection.read_rest();
        report.send(()).unwrap();
    });
    (backend, ended)
}

#[track_caller]
fn assert_released(running: &TestProxy, ended: &Receiver<()>) {
    ended.recv_timeout(TEST_TIMEOUT).expect("the backend's connection ends");
    running.assert_metric("portcullis_requests_total{reason=\"client_closed\"} 1\n");
    eventually(|| (running.proxy.open_connections() == 0).then_some(()));
}

#[test]
fn a_client_that_closes_while_it_waits_releases_its_backend_connection() {
    // With more pipelined bytes than the proxy reads ahead, the FIN is behind unread data.
    let pipelined = GET.repeat(1000);
    let started = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nfirst";
    for (request, response) in [(GET, ""), (&pipelined, ""), (GET, started)] {
        let (backend, ended) = hanging(response);
        let running = start(&Gateway::to(backend.address));
        let mut client = running.client();
        client.send(request);
        backend.head();
        if !response.is_empty() {
            client.read_until("first"); // unread data would turn the close into a reset
        }
        drop(client);
        assert_released(&running, &ended);
    }
}

#[test]
fn a_tls_client_that_sends_close_notify_releases_its_backend_connection() {
    let (backend, ended) = hanging("");
    let ca = Ca::new();
    let gateway = Gateway::new().listener("", ca.https(&["a.test"]), Rules::new().to("/", "web"));
    let running = start(&gateway.backend("web", &[backend.address]));
    let mut client = ca.connect(running.address(), "a.test").unwrap();
    client.send(GET);
    backend.head();
    client.stream.conn.send_close_notify();
    client.stream.flush().unwrap();
    assert_released(&running, &ended);
}

#[test]
fn a_client_that_closes_while_its_authorizer_hangs_releases_that_connection() {
    let (authorizer, ended) = hanging("");
    let web = Backend::named("web");
    let rules = Rules::new().to("/", "web").filters(vec![Filter::Auth(auth())]);
    let gateway = Gateway::new().http("", rules).backend("web", &[web.address]);
    let running = start(&gateway.backend("auth", &[authorizer.address]));
    let mut client = running.client();
    client.send(GET);
    authorizer.head();
    drop(client);
    assert_released(&running, &ended);
    assert_eq!(web.connections(), 0);
}

#[test]
fn a_half_closed_client_gets_a_response_that_keeps_coming_for_longer_than_the_grace_period() {
    // Long enough that a backend which is short of CPU still keeps the pace.
    const LONG_GRACE: Duration = Duration::from_secs(2);
    repeat_if_stalled(LONG_GRACE, || {
        let backend = Backend::scripted(|connection| {
            connection.request();
            connection.write("HTTP/1.1 200 OK\r\nContent-Length: 60\r\n\r\n");
            for _ in 0..60 {
                std::thread::sleep(LONG_GRACE / 30); // the pace is what is tested
                connection.write("x");
            }
        });
        let running = TestProxy::with_limits(&Gateway::to(backend.address), |limits| {
            limits.half_close_timeout = LONG_GRACE;
        });
        let mut client = running.client();
        client.send(GET);
        client.half_close();
        assert_eq!(client.read_response().body, "x".repeat(60));
    });
}

#[test]
fn a_client_that_stays_or_a_timeout_of_zero_lets_the_request_wait() {
    let pipelined = GET.repeat(1000);
    for (request, half_closes, timeout) in [(GET, true, Duration::ZERO), (&pipelined, false, GRACE)] {
        let (backend, release) = Backend::late();
        let running = TestProxy::with_limits(&Gateway::to(backend.address), |limits| {
            limits.half_close_timeout = timeout;
        });
        let mut client = running.client();
        client.send(request);
        if half_closes {
            client.half_close();
        }
        backend.head();
        std::thread::sleep(2 * GRACE); // checks that nothing happens
        release.send(()).unwrap();
        assert_eq!(client.read_response().body, "late");
    }
}
