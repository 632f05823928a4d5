//! Circuit breakers and admission control.
//!
//! `shares(proxy, n)` sends `n` requests, and counts the responses from each of the endpoints `a`, `b` and `c`.

use std::sync::Mutex;
use std::sync::mpsc::{Sender, channel};

use portcullis_model::{AdmissionControl, CircuitBreaker, RetryLimit};

use super::*;

const REQUEST: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

pub(super) const BREAKER: CircuitBreaker = CircuitBreaker {
    max_connections: 1024,
    max_connections_per_endpoint: None,
    max_pending_requests: 1024,
    max_requests: 1024,
    retries: RetryLimit::Fixed(1024),
};

pub(super) fn limited_by(breaker: CircuitBreaker) -> TrafficPolicy {
    TrafficPolicy { circuit_breaker: Some(breaker), ..TrafficPolicy::default() }
}

/// A backend that responds to one request for each signal.
fn gated() -> (Backend, Sender<()>) {
    let (release, released) = channel();
    let released = Mutex::new(released);
    let backend = Backend::scripted(move |connection| {
        while connection.request().is_some() && released.lock().unwrap().recv().is_ok() {
            connection.respond("a");
        }
    });
    (backend, release)
}

/// A client whose request has reached the backend.
fn in_progress(running: &TestProxy, backend: &Backend) -> Client {
    let mut client = running.client();
    client.send(REQUEST);
    backend.head();
    client
}

#[test]
fn limits_count_over_all_workers_and_over_policy_edits() {
    let no_waiting = CircuitBreaker { max_pending_requests: 0, ..BREAKER };
    for breaker in [
        CircuitBreaker { max_requests: 3, ..BREAKER },
        CircuitBreaker { max_connections: 3, ..no_waiting },
        CircuitBreaker { max_connections_per_endpoint: Some(3), ..no_waiting },
    ] {
        let (backend, release) = gated();
        let gateway = http(&[backend.address]);
        let mut running = start(&gateway, &limited_by(breaker));
        let clients = [(); 3].map(|()| in_progress(&running, &backend));
        running.apply(&model(
            &gateway,
            &limited_by(CircuitBreaker { retries: RetryLimit::Fixed(1), ..breaker }),
        ));
        assert_eq!(running.send(REQUEST).status, 503, "{breaker:?}");
        await_reason(&running, "upstream_overflow");
        (0..4).for_each(|_| release.send(()).unwrap());
        assert_eq!(clients.map(|mut client| client.read_response().status), [200; 3]);
        eventually(|| (running.send(REQUEST).status == 200).then_some(()));
    }
}

#[test]
fn a_request_waits_for_a_connection_unless_too_many_do() {
    let (backend, release) = gated();
    let breaker = CircuitBreaker { max_connections: 1, max_pending_requests: 1, ..BREAKER };
    let running = start(&http(&[backend.address]), &limited_by(breaker));
    let mut clients = [in_progress(&running, &backend), running.client(), running.client()];
    clients[1..].iter_mut().for_each(|client| client.send(REQUEST));
    await_reason(&running, "upstream_overflow");
    assert_eq!(backend.connections(), 1);
    (0..2).for_each(|_| release.send(()).unwrap());
    let mut statuses = clients.map(|mut client| client.read_response().status);
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 200, 503]);
}

#[test]
fn an_idle_connection_is_given_up_for_another_worker_or_endpoint() {
    let backends = NAMES.map(Backend::named);
    let policy = limited_by(CircuitBreaker { max_connections: 1, ..BREAKER });
    let running = start(&http(&backends.each_ref().map(|backend| backend.address)), &policy);
    let mut clients = [(); 4].map(|()| running.client());
    assert_eq!([0, 1, 2, 3, 0, 1].map(|index| clients[index].get("a", "/").status), [200; 6]);
}

#[test]
fn requests_that_wait_at_the_limit_reuse_the_connections_of_all_workers() {
    const CLIENTS: usize = 12;
    const REQUESTS: usize = 50;
    let backends = NAMES.map(Backend::named);
    let gateway = http(&backends.each_ref().map(|backend| backend.address));
    let policy = limited_by(CircuitBreaker { max_connections: 6, ..BREAKER });
    let running = start_model(&model(&gateway, &policy), options(4));
    std::thread::scope(|scope| {
        for mut client in [(); CLIENTS].map(|()| running.client()) {
            scope.spawn(move || {
                assert_eq!([(); REQUESTS].map(|()| client.get("a", "/").status), [200; REQUESTS]);
            });
        }
    });
    // A few are closed to move them to another endpoint.
    let connections: usize = backends.iter().map(Backend::connections).sum();
    assert!(connections <= CLIENTS * REQUESTS / 10, "{connections}");
}

#[test]
fn a_tcp_connection_beyond_the_limit_is_closed() {
    let backend = Backend::scripted(|connection| {
        connection.write("a");
        connection.read_rest();
    });
    let running =
        start(&tcp(&[backend.address]), &limited_by(CircuitBreaker { max_connections: 1, ..BREAKER }));
    let mut first = running.client();
    assert_eq!(first.read_exactly(1), "a");
    assert_eq!((running.client().read_rest().as_str(), backend.connections()), ("", 1));
}

#[test]
fn admission_control_rejects_requests_only_while_recent_ones_failed() {
    let (backend, status) = with_status("a", 200);
    let control = AdmissionControl {
        window: Duration::from_secs(30),
        min_success_percent: 95,
        aggression: 1,
        min_request_rate: 0,
        max_rejection_percent: 100,
        http_successes: Vec::new(),
        grpc_successes: Vec::new(),
    };
    let policy = TrafficPolicy { admission_control: Some(control), ..TrafficPolicy::default() };
    let (running, clock) = start_with_clock(&http(&[backend.address]), &policy);
    assert_eq!(shares(&running, 20)[0], 20);
    status.store(500, Ordering::SeqCst);
    let mut client = running.client();
    eventually(|| (client.get("a", "/").status == 503).then_some(()));
    await_reason(&running, "admission_rejected");
    status.store(200, Ordering::SeqCst);
    clock.advance(Duration::from_secs(30));
    assert_eq!(shares(&running, 20)[0], 20);
}
