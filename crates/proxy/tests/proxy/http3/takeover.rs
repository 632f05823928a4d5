//! Hot restart with HTTP/3: connections stay in the process that accepted them, and their datagrams are forwarded
//! there.

use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use portcullis_proxy::{InheritedFds, Proxy, ProxyOptions};
use portcullis_testkit::ports;

use super::{connect, gateway};
use crate::support::http3::{Http3, frame, request, section};
use crate::support::tls::{Ca, http3};
use crate::support::udp_relay::UdpRelay;
use crate::support::{Backend, Gateway, Rules, TestProxy, delay};

/// RFC 9114 §8.1.
const NO_ERROR: u64 = 0x100;

/// Options that make successive processes listen on the same port.
fn options_at(port: u16, workers: usize) -> ProxyOptions {
    ProxyOptions { workers, port_offset: port, ..TestProxy::options() }
}

/// Asserts that the process exits cleanly and that the client is notified.
fn assert_drains(old: TestProxy, client: &Http3) {
    let drained = old.drain();
    assert_eq!(client.closed_with(), NO_ERROR);
    assert!(drained.join().unwrap(), "the drain did not time out");
}

const NO_CONNECTION: &str = "portcullis_connections_total 0\n";
const ONE_CONNECTION: &str = "portcullis_connections_total 1\n";

/// The first process keeps the connection until it closes, across several takeovers and client address changes.
#[test]
fn a_connection_stays_in_the_process_that_accepted_it() {
    let (backend, release) = Backend::late();
    let ca = Ca::new();
    let (gateway, port) = (gateway(&ca, &backend), ports::free());
    let first = TestProxy::with_options(&gateway, options_at(port, 2));
    let client = connect(&first, &ca);
    std::thread::scope(|scope| {
        let response = scope.spawn(|| {
            let response = client.exchange(request("GET", "a.test", "/"), b"", None).unwrap();
            assert_eq!(client.closed_with(), NO_ERROR, "it exited when asked to");
            response
        });
        backend.head();
        let mut last = first.hand_over_to(&gateway, options_at(port, 1));
        let (mut close_codes, mut drained) = (Vec::new(), vec![first.drain()]);
        for workers in [3, 2] {
            let next = last.hand_over_to(&gateway, options_at(port, workers));
            let connected = connect(&next, &ca);
            close_codes.push(scope.spawn(move || connected.closed_with()));
            drained.push(last.drain());
            last = next;
        }
        last.assert_metric(ONE_CONNECTION);
        release.send(()).unwrap();
        assert_eq!(response.join().unwrap().text(), "late");
        drained.push(last.drain());
        assert!(close_codes.into_iter().all(|code| code.join().unwrap() == NO_ERROR));
        assert!(drained.into_iter().all(|drained| drained.join().unwrap()), "the drain did not time out");
    });
}

/// While the old process drains, it still receives the datagrams of a client whose address has changed.
#[test]
fn a_client_can_migrate_while_the_old_process_drains() {
    let body = "0123456789abcdef".repeat(1 << 16);
    let length = body.len();
    let backend = Backend::scripted(move |connection| {
        if connection.request().is_some() {
            let body = connection.read_exactly(length);
            std::thread::sleep(Duration::from_millis(100)); // a period in which only the address changes
            connection.respond(&body);
        }
        while connection.request().is_some() {
            connection.respond("web");
        }
    });
    let ca = Ca::new();
    let (gateway, port) = (gateway(&ca, &backend), ports::free());
    let old = TestProxy::with_options(&gateway, options_at(port, 3));
    let client = connect(&old, &ca);
    let new = old.hand_over_to(&gateway, options_at(port, 2));
    let mut post = request("POST", "a.test", "/");
    post.headers_mut().insert("content-length", length.into());
    let (response, moves) = client.exchange_while_migrating(post, body.as_bytes());
    assert!(response.body == body.as_bytes(), "{} of {length} bytes", response.body.len());
    assert!(moves > 10, "{moves}");
    assert_eq!(client.get("a.test", "/").text(), "web", "the proxy has the last address, for its close");
    assert_drains(old, &client);
    new.assert_metric(NO_CONNECTION);
}

/// The takeover happens while the client still uses its own initial connection ID. The rest of its ClientHello, and
/// retransmissions, must not open a second connection. The `UdpRelay` lets the first datagram through and holds back
/// the others until it is opened.
#[test]
fn a_handshake_completes_in_the_process_that_started_it() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let (gateway, port) = (gateway(&ca, &backend), ports::free());
    let old = TestProxy::with_options(&gateway, options_at(port, 2));
    let udp_relay = UdpRelay::to(old.quic(), 1);
    let config = ca.client(&["h3"]);
    std::thread::scope(|scope| {
        let connected = scope.spawn(|| Http3::connect(udp_relay.address, "a.test", config).unwrap());
        let (first, second) = (udp_relay.passed(), udp_relay.held());
        old.assert_metric(ONE_CONNECTION);
        let new = old.hand_over_to(&gateway, options_at(port, 3));
        udp_relay.open();
        for datagram in [&first, &second, &first, &second] {
            udp_relay.inject(datagram);
        }
        let client = connected.join().unwrap();
        assert_eq!(client.get("a.test", "/").text(), "web");
        new.assert_metric(NO_CONNECTION);
        assert_drains(old, &client);
    });
}

/// RFC 9000 §8.1.2: a Retry token issued by one process is accepted by that process or, once it has exited, by its
/// successor.
#[test]
fn a_retry_token_is_valid_in_the_next_process() {
    for old_is_alive in [true, false] {
        let (backend, ca) = (Backend::named("web"), Ca::new());
        let (gateway, port) = (gateway(&ca, &backend), ports::free());
        let options = || {
            let mut options = options_at(port, 2);
            options.limits.quic_handshakes = 0;
            options
        };
        let old = TestProxy::with_options(&gateway, options());
        // A ClientHello in two datagrams, each of which gets a Retry. The following datagrams carry a token.
        let udp_relay = UdpRelay::to(old.quic(), 2);
        let config = ca.client(&["h3"]);
        std::thread::scope(|scope| {
            let connected = scope.spawn(|| Http3::connect(udp_relay.address, "a.test", config).unwrap());
            let with_token = [udp_relay.held(), udp_relay.held()];
            let new = old.hand_over_to(&gateway, options());
            let old = old_is_alive.then_some(old);
            udp_relay.open();
            with_token.iter().for_each(|datagram| udp_relay.inject(datagram));
            let client = connected.join().unwrap();
            assert_eq!(client.get("a.test", "/").text(), "web");
            new.assert_metric("portcullis_quic_retries_total 0\n");
            new.assert_metric(if old_is_alive { NO_CONNECTION } else { ONE_CONNECTION });
            drop((client, old));
        });
    }
}

#[test]
fn a_process_that_stops_closes_its_connections() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let (gateway, port) = (gateway(&ca, &backend), ports::free());
    let old = TestProxy::with_options(&gateway, options_at(port, 2));
    let client = connect(&old, &ca);
    assert_eq!(client.get("a.test", "/").status, 200);
    let new = old.hand_over_to(&gateway, options_at(port, 2));
    let newest = new.hand_over_to(&gateway, options_at(port, 1));
    drop(new);
    assert_eq!(client.quic.close_reason(), None, "the process that has it lives");
    // The client runs meanwhile, as a real one does. Otherwise it would send its overdue acknowledgement to the newest
    // process, whose stateless reset could then replace the reason of the close.
    client.run(async { tokio::task::spawn_blocking(move || drop(old)).await.unwrap() });
    assert_eq!(client.closed_with(), NO_ERROR);
    assert_eq!(connect(&newest, &ca).get("a.test", "/").status, 200);
}

/// The client's acknowledgements are still on their way.
#[test]
fn a_process_that_stops_closes_a_connection_whose_congestion_window_is_full() {
    let backend = Backend::scripted(|connection| {
        connection.request();
        connection.respond(&"x".repeat(4 << 20));
    });
    let ca = Ca::new();
    let running = TestProxy::start(&gateway(&ca, &backend));
    let distant = delay::udp(running.quic(), Duration::from_millis(400));
    let client = Http3::bare(distant, "a.test", ca.client(&["h3"]));
    let get = [(":method", "GET"), (":scheme", "https"), (":authority", "a.test"), (":path", "/")];
    let mut stream = client.open_stream(&frame(1, &section(&get)));
    stream.send.finish().unwrap();
    assert_eq!(stream.head().0, 200);
    drop(running);
    assert_eq!(client.closed_with(), NO_ERROR);
}

/// The old process keeps receiving on a UDP port that the new one does not serve.
#[test]
fn a_port_that_the_successor_does_not_serve_is_left_to_the_old_process() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let port = ports::free();
    let old = TestProxy::with_options(&gateway(&ca, &backend), options_at(port, 2));
    let client = connect(&old, &ca);
    let over_tcp = Gateway::new()
        .listener("a.test", ca.https(&["a.test"]), Rules::new().to("/", "web"))
        .backend("web", &[backend.address]);
    let _new = old.hand_over_to(&over_tcp, options_at(port, 2));
    for _ in 0..10 {
        client.rebind();
        assert_eq!(client.get("a.test", "/").status, 200);
    }
    assert_drains(old, &client);
}

/// One inherited socket, as from a service manager. Connections are distributed among the workers without splitting
/// a ClientHello.
#[test]
fn one_socket_serves_all_workers() {
    let (backend, ca) = (Backend::named("web"), Ca::new());
    let gateway = Gateway::new()
        .listener("a.test", http3(ca.https(&["a.test"])), Rules::new().to("/", "web"))
        .backend("web", &[backend.address]);
    let port = ports::free();
    let given = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    let inherited = InheritedFds::new([given.into()]).unwrap();
    let (proxy, reports) = Proxy::start(options_at(port, 3), inherited).unwrap();
    let mut running = TestProxy { proxy, reports, bound: Vec::new() };
    running.apply(&gateway.model());
    for _ in 0..20 {
        let client = connect(&running, &ca);
        assert_eq!(client.get("a.test", "/").status, 200);
        client.rebind();
        assert_eq!(client.get("a.test", "/").status, 200);
    }
}
