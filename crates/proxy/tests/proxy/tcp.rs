//! TCP listeners: bytes are relayed unchanged.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use portcullis_model::{EndpointAddress, ListenerProtocol};
use portcullis_testkit::repeat_if_stalled;

use crate::bulk;
use crate::support::backend::closed_port;
use crate::support::model::{l4_route, tcp_route};
use crate::support::{Backend, Client, Gateway, TEST_TIMEOUT, TestProxy, eventually};

/// A gateway whose TCP listener forwards to these backends.
fn gateway(backends: &[(&str, u32)]) -> Gateway {
    Gateway::new().l4_listener("", ListenerProtocol::Tcp(vec![tcp_route(backends)]))
}

/// A backend that first sends its name, and then echoes in upper case.
fn greeting_backend(name: &'static str) -> Backend {
    Backend::scripted(move |connection| {
        connection.write(name);
        let received = connection.read_rest();
        connection.write(received.to_uppercase());
    })
}

fn connect(running: &TestProxy) -> TcpStream {
    let stream = TcpStream::connect(running.address()).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    stream
}

/// Sends `text`, half-closes, and returns everything received.
fn round_trip(running: &TestProxy, text: &str) -> String {
    let mut stream = connect(running);
    stream.write_all(text.as_bytes()).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

/// Asserts that the connection is closed or reset without any data.
fn assert_closed(mut stream: TcpStream) {
    let mut rest = Vec::new();
    let end = stream.read_to_end(&mut rest);
    assert!(end.is_ok() || end.unwrap_err().kind() == std::io::ErrorKind::ConnectionReset);
    assert_eq!(rest, b"");
}

fn session_count(running: &TestProxy, reason: &str) -> u64 {
    let name = format!("portcullis_sessions_total{{protocol=\"tcp\",reason=\"{reason}\"}} ");
    let metrics = running.metrics();
    metrics.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok()).unwrap_or(0)
}

/// A half-close is passed on, and the other direction stays open.
#[test]
fn either_side_may_send_first_and_half_close() {
    let backend = greeting_backend("hello ");
    let running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[backend.address]));
    assert_eq!(round_trip(&running, "what is this?"), "hello WHAT IS THIS?");
    eventually(|| (session_count(&running, "ok") == 1).then_some(()));
    let metrics = running.metrics();
    assert!(metrics.contains("portcullis_session_received_bytes_total 13\n"), "{metrics}");
    assert!(metrics.contains("portcullis_session_sent_bytes_total 19\n"), "{metrics}");
}

/// If there are several routes, only the first by age and then by name is used (GEP-1901).
#[test]
fn only_the_oldest_route_is_used() {
    let (first, second) = (greeting_backend("first "), greeting_backend("second "));
    let route = |name: &str| l4_route(name, &[""], portcullis_model::UpstreamProtocol::Tcp, &[(name, 1)]);
    let mut old = route("second");
    Arc::make_mut(&mut old).age = portcullis_model::Age::created_at(1);
    let listener = ListenerProtocol::Tcp(vec![route("first"), old]);
    let gateway = Gateway::new()
        .l4_listener("", listener)
        .backend("first", &[first.address])
        .backend("second", &[second.address]);
    let running = TestProxy::start(&gateway);
    for _ in 0..5 {
        assert_eq!(round_trip(&running, ""), "second ");
    }
}

/// Weights apply per connection, and are exact within a worker.
#[test]
fn connections_are_shared_by_weight() {
    let backends = ["a", "b", "c"].map(|name| (name, greeting_backend(name)));
    let mut gateway = gateway(&[("a", 7), ("b", 3), ("c", 0)]);
    for (name, backend) in &backends {
        gateway = gateway.backend(name, &[backend.address]);
    }
    let running = TestProxy::start(&gateway);
    let responses: Vec<String> = (0..20).map(|_| round_trip(&running, "")).collect();
    let count = |name: &str| responses.iter().filter(|response| *response == name).count();
    assert_eq!((count("a"), count("b"), count("c")), (14, 6, 0));
}

#[test]
fn the_share_of_an_invalid_backend_is_closed_without_data() {
    use portcullis_model::{Failure, FailureReason, Target};
    let fail = |backends: &[(&str, u32)], target: Option<Target>| {
        let mut route = tcp_route(backends);
        if let Some(target) = target {
            Arc::make_mut(&mut route).backends[0].target = target;
        }
        Gateway::new().l4_listener("", ListenerProtocol::Tcp(vec![route])).backend("app", &[])
    };
    let failure =
        Failure { status: 500, reason: FailureReason::BackendInvalid, message: "it is missing".into() };
    for (gateway, reason) in [
        (fail(&[("app", 1)], Some(Target::Fail(failure))), "backend_invalid"),
        (fail(&[("app", 1)], None), "no_endpoint"),
        (fail(&[("app", 0)], None), "zero_weight"),
        (fail(&[], None), "no_backends"),
        (Gateway::new().l4_listener("", ListenerProtocol::Tcp(Vec::new())), "no_rule"),
    ] {
        let running = TestProxy::start(&gateway);
        assert_closed(connect(&running));
        eventually(|| (session_count(&running, reason) == 1).then_some(()));
    }
}

/// After a failed connect, one more endpoint is tried.
#[test]
fn a_failed_connect_tries_two_more_endpoints() {
    let backend = greeting_backend("alive");
    let running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[closed_port(), backend.address]));
    for _ in 0..4 {
        assert_eq!(round_trip(&running, ""), "alive");
    }
    // Endpoints are in the order of their addresses, so these follow the live one.
    let [a, b, c] = [(); 3].map(|()| ([127, 0, 0, 2], closed_port().port()).into());
    let running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[backend.address, a, b, c]));
    let responses: Vec<String> = (0..2)
        .map(|_| {
            let mut stream = connect(&running);
            let _ = stream.shutdown(Shutdown::Write);
            let mut response = Vec::new();
            let _ = stream.read_to_end(&mut response);
            String::from_utf8(response).unwrap()
        })
        .collect();
    assert_eq!(responses, ["alive", ""], "all three that the second tried are dead");
}

/// More than fits any buffer, both ways at once, arrives whole.
#[test]
fn large_transfers_work_in_both_directions_at_once() {
    const LEN: usize = 8 << 20;
    let backend = Backend::scripted(|connection| {
        connection.write(vec![b'd'; LEN]);
        let received = connection.read_rest();
        connection.write(if received.len() == LEN { "all" } else { "not all" });
    });
    let running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[backend.address]));
    let mut stream = connect(&running);
    let mut writer = stream.try_clone().unwrap();
    let writing = std::thread::spawn(move || {
        writer.write_all(&vec![b'u'; LEN]).unwrap();
        writer.shutdown(Shutdown::Write).unwrap();
    });
    let mut response = Vec::new();
    stream.read_to_end(&mut response).unwrap();
    writing.join().unwrap();
    assert_eq!((response.len(), &response[LEN..]), (LEN + 3, &b"all"[..]));
}

/// A worker splices all its tunnels through one pipe, so their bytes must not get mixed up.
#[test]
fn slow_clients_get_their_own_bytes_and_all_of_them() {
    let backend = bulk::sized_backend();
    let running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[backend.address]));
    bulk::assert_all_bytes_arrive(|| Client::over(bulk::slow_connection(running.address())));
}

/// A broken connection must not look like one that has ended.
#[test]
fn a_reset_is_passed_on_as_a_reset() {
    let backend = Backend::scripted(|connection| {
        connection.write("begun");
        connection.wait_for_end();
    });
    let running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[backend.address]));
    let mut stream = connect(&running);
    stream.read_exact(&mut [0; 5]).unwrap();
    socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
    drop(stream);
    eventually(|| (session_count(&running, "client_closed") == 1).then_some(()));
}

#[test]
fn an_idle_connection_times_out() {
    repeat_if_stalled(Duration::from_millis(300), || {
        let (ended, ends) = channel();
        let backend = Backend::scripted(move |connection| {
            connection.write("hello");
            let _ = ended.send(connection.read_rest());
        });
        let gateway = gateway(&[("app", 1)]).backend("app", &[backend.address]);
        let running =
            TestProxy::with_limits(&gateway, |limits| limits.tcp_idle_timeout = Duration::from_millis(300));
        let mut stream = connect(&running);
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        assert_eq!(response, "hello");
        assert_eq!(ends.recv_timeout(TEST_TIMEOUT).unwrap(), "");
        eventually(|| (session_count(&running, "idle") == 1).then_some(()));
    });
}

/// A configuration change affects only new connections.
#[test]
fn an_open_connection_survives_a_configuration_change() {
    let (old, new) = (greeting_backend("old"), greeting_backend("new"));
    let mut running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[old.address]));
    let mut stream = connect(&running);
    stream.read_exact(&mut [0; 3]).unwrap();
    running.apply(&gateway(&[("app", 1)]).backend("app", &[new.address]).model());
    assert_eq!(round_trip(&running, ""), "new");
    stream.write_all(b"still").unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert_eq!(response, "STILL");
}

#[test]
fn a_port_admits_no_more_connections_than_its_limit() {
    let backend = greeting_backend("in");
    let gateway = gateway(&[("app", 1)]).backend("app", &[backend.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.connections_per_port = 1);
    let mut first = connect(&running);
    first.read_exact(&mut [0; 2]).unwrap();
    assert_closed(connect(&running));
    drop(first);
    eventually(|| {
        let mut stream = connect(&running);
        stream.read_exact(&mut [0; 2]).ok()
    });
}

/// DNS and Unix socket endpoints work as they do for HTTP.
#[test]
fn an_endpoint_may_be_a_name() {
    let backend = greeting_backend("named");
    let name = portcullis_model::Hostname::new("localhost").unwrap();
    let endpoint = EndpointAddress::Name { hostname: name, port: backend.address.port() };
    let running = TestProxy::start(&gateway(&[("app", 1)]).endpoints("app", vec![endpoint]));
    assert_eq!(round_trip(&running, ""), "named");
}
