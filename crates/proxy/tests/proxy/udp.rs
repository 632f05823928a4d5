//! UDP listeners: a client's datagrams form a flow to one endpoint, and replies come from the address that the
//! client used.

use std::io::IoSlice;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use nix::sys::socket::{ControlMessage, MsgFlags, SockaddrStorage, sendmsg};
use portcullis_model::{
    Age, Endpoint, EndpointAddress, EndpointState, L4Route, ListenerProtocol, Transport, UpstreamProtocol,
};
use portcullis_proxy::{BindFailure, Drain};
use portcullis_testkit::repeat_if_stalled;

use crate::support::model::{l4_route, tcp_route};
use crate::support::{Gateway, TEST_TIMEOUT, TestProxy, eventually};

/// A backend that replies to each datagram with its name, the index of the sender among its clients, and the
/// datagram.
struct UdpBackend {
    address: SocketAddr,
    received: Arc<AtomicUsize>,
}

impl UdpBackend {
    fn named(name: &'static str) -> UdpBackend {
        UdpBackend::at(name, Ipv4Addr::LOCALHOST.into())
    }

    fn at(name: &'static str, ip: IpAddr) -> UdpBackend {
        let socket = UdpSocket::bind((ip, 0)).unwrap();
        let address = socket.local_addr().unwrap();
        let received = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&received);
        std::thread::spawn(move || {
            let mut buffer = vec![0; 70_000];
            let mut clients = Vec::new();
            while let Ok((length, client)) = socket.recv_from(&mut buffer) {
                counted.fetch_add(1, Ordering::SeqCst);
                if !clients.contains(&client) {
                    clients.push(client);
                }
                if length > 60_000 {
                    socket.send_to(&buffer[..length], client).unwrap(); // unchanged
                    continue;
                }
                let text = String::from_utf8_lossy(&buffer[..length]);
                let number = clients.iter().position(|known| *known == client).unwrap();
                socket.send_to(format!("{name} {number} {text}").as_bytes(), client).unwrap();
            }
        });
        UdpBackend { address, received }
    }
}

fn route(name: &str, backends: &[(&str, u32)]) -> Arc<L4Route> {
    l4_route(name, &[""], UpstreamProtocol::Udp, backends)
}

fn gateway(backends: &[(&str, u32)]) -> Gateway {
    Gateway::new().l4_listener("", ListenerProtocol::Udp(vec![route("udp", backends)]))
}

fn client(running: &TestProxy) -> UdpSocket {
    client_of(running.address())
}

fn client_of(address: SocketAddr) -> UdpSocket {
    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).unwrap();
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    socket.connect(address).unwrap(); // it receives replies only from that address
    socket
}

fn round_trip(client: &UdpSocket, text: &str) -> String {
    client.send(text.as_bytes()).unwrap();
    receive(client)
}

fn receive(client: &UdpSocket) -> String {
    let mut buffer = [0; 2048];
    let length = client.recv(&mut buffer).expect("a response in time");
    String::from_utf8(buffer[..length].to_vec()).unwrap()
}

fn metric(running: &TestProxy, name: &str) -> u64 {
    running
        .metrics()
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
        .unwrap_or(0)
}

fn session_count(running: &TestProxy, reason: &str) -> u64 {
    metric(running, &format!("portcullis_sessions_total{{protocol=\"udp\",reason=\"{reason}\"}}"))
}

/// A flow is one client's datagrams, and has one socket towards the endpoint.
#[test]
fn a_client_is_a_flow_with_a_socket_of_its_own() {
    let backend = UdpBackend::named("a");
    let running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[backend.address]));
    let (one, other) = (client(&running), client(&running));
    assert_eq!(round_trip(&one, "x"), "a 0 x");
    assert_eq!(round_trip(&other, "y"), "a 1 y");
    assert_eq!(round_trip(&one, "z"), "a 0 z");
    one.send(b"").unwrap(); // an empty datagram is forwarded too
    assert_eq!(receive(&one), "a 0 ");
}

/// Weights apply per flow. If there are several routes, only the oldest is used.
#[test]
fn flows_are_shared_by_weight_of_the_oldest_route() {
    let backends = ["a", "b", "c", "young"].map(|name| (name, UdpBackend::named(name)));
    let mut old = route("old", &[("a", 7), ("b", 3), ("c", 0)]);
    Arc::make_mut(&mut old).age = Age::created_at(1);
    let mut gateway =
        Gateway::new().l4_listener("", ListenerProtocol::Udp(vec![route("another", &[("young", 1)]), old]));
    for (name, backend) in &backends {
        gateway = gateway.backend(name, &[backend.address]);
    }
    let running = TestProxy::start(&gateway);
    let responses: Vec<String> = (0..20).map(|_| round_trip(&client(&running), "")).collect();
    let count = |name: &str| responses.iter().filter(|response| response.starts_with(name)).count();
    assert_eq!((count("a"), count("b"), count("c"), count("young")), (14, 6, 0, 0));
}

/// The largest IPv4 datagram arrives whole, in both directions.
#[test]
fn the_largest_datagrams_arrive_whole() {
    let backend = UdpBackend::named("a");
    let running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[backend.address]));
    let client = client(&running);
    let sent: Vec<u8> = (0..65_507u32).map(|n| n as u8).collect();
    client.send(&sent).unwrap();
    let mut buffer = vec![0; 70_000];
    let length = client.recv(&mut buffer).expect("a response in time");
    assert!(buffer[..length] == sent, "{length} bytes");
}

/// A wildcard socket replies from the address that the client sent to, because the client accepts no other.
#[test]
fn a_response_comes_from_the_address_that_was_requested() {
    let backend = UdpBackend::named("a");
    for (wildcard, target) in [
        (IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V4(Ipv4Addr::new(127, 0, 0, 77))),
        (Ipv6Addr::UNSPECIFIED.into(), Ipv6Addr::LOCALHOST.into()),
    ] {
        let gateway = gateway(&[("app", 1)]).at_any(wildcard).backend("app", &[backend.address]);
        let running = TestProxy::start(&gateway);
        let client = client_of(SocketAddr::new(target, running.address().port()));
        assert!(round_trip(&client, "x").ends_with(" x"));
    }
}

#[test]
fn an_endpoint_may_be_reached_over_ipv6() {
    let backend = UdpBackend::at("six", Ipv6Addr::LOCALHOST.into());
    let running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[backend.address]));
    assert_eq!(round_trip(&client(&running), "x"), "six 0 x");
}

/// The flows in an unusable backend's share are dropped.
#[test]
fn flows_of_an_unusable_backend_are_dropped() {
    for (backends, reason) in
        [(&[("app", 1)][..], "no_endpoint"), (&[("app", 0)], "zero_weight"), (&[], "no_backends")]
    {
        let running = TestProxy::with_limits(&gateway(backends).backend("app", &[]), |limits| {
            limits.udp_idle_timeout = Duration::from_millis(100);
        });
        let client = client(&running);
        client.send(b"x").unwrap();
        eventually(|| (session_count(&running, reason) == 1).then_some(()));
        assert_eq!(metric(&running, "portcullis_udp_dropped_datagrams_total"), 1);
    }
}

/// A flow expires when both directions are idle. The client's next datagram starts a new one.
#[test]
fn an_idle_flow_expires() {
    repeat_if_stalled(Duration::from_millis(100), || {
        let backend = UdpBackend::named("a");
        let gateway = gateway(&[("app", 1)]).backend("app", &[backend.address]);
        let running =
            TestProxy::with_limits(&gateway, |limits| limits.udp_idle_timeout = Duration::from_millis(100));
        let client = client(&running);
        assert_eq!(round_trip(&client, "x"), "a 0 x");
        eventually(|| (session_count(&running, "ok") == 1).then_some(()));
        assert_eq!(round_trip(&client, "y"), "a 1 y");
    });
}

/// When the flow table is full, the oldest flow without a reply is evicted, and flows with replies stay.
#[test]
fn flows_are_bounded_and_those_with_responses_stay() {
    let backend = UdpBackend::named("a");
    let silent = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
    let gateway = gateway(&[("a", 1), ("silent", 1)])
        .backend("a", &[backend.address])
        .backend("silent", &[silent.local_addr().unwrap()]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.udp_flows = 2);
    let (responded, unanswered) = (client(&running), client(&running));
    assert_eq!(round_trip(&responded, "x"), "a 0 x");
    unanswered.send(b"x").unwrap();
    silent.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    silent.recv_from(&mut [0; 8]).unwrap();
    assert_eq!(round_trip(&client(&running), "y"), "a 1 y");
    eventually(|| (session_count(&running, "flow_limit") == 1).then_some(()));
    assert_eq!(round_trip(&responded, "z"), "a 0 z");
}

#[test]
fn a_full_table_evicts_the_oldest_answered_query_and_keeps_a_conversation() {
    let backend = UdpBackend::named("a");
    let gateway = gateway(&[("a", 1)]).backend("a", &[backend.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.udp_flows = 4);
    let conversation = client(&running);
    for _ in 0..3 {
        assert_eq!(round_trip(&conversation, "x"), "a 0 x");
    }
    let queries: Vec<_> = (0..50).map(|_| client(&running)).collect();
    for query in &queries {
        assert!(round_trip(query, "query").ends_with(" query"));
        assert_eq!(round_trip(&conversation, "x"), "a 0 x");
    }
    eventually(|| session_count(&running, "ok") == 50 - 3);
}

#[test]
fn a_table_that_is_full_of_conversations_refuses_a_new_flow() {
    let backend = UdpBackend::named("a");
    let gateway = gateway(&[("a", 1)]).backend("a", &[backend.address]);
    let running = TestProxy::with_limits(&gateway, |limits| limits.udp_flows = 1);
    let conversation = client(&running);
    eventually(|| {
        for _ in 0..3 {
            round_trip(&conversation, "x");
        }
        client(&running).send(b"none has room").unwrap();
        metric(&running, "portcullis_refused_total{reason=\"flow_limit\"}") > 0
    });
}

/// As the clients of statsd and syslog send it.
#[test]
fn a_new_clients_burst_arrives_whole_and_in_order() {
    let backend = UdpBackend::named("a");
    let running = TestProxy::start(&gateway(&[("a", 1)]).backend("a", &[backend.address]));
    let client = client(&running);
    for number in 0..100 {
        client.send(number.to_string().as_bytes()).unwrap();
    }
    for number in 0..100 {
        assert_eq!(receive(&client), format!("a 0 {number}"));
    }
}

/// A terminating endpoint keeps its flows, and gets no new ones.
#[test]
fn a_flow_stays_on_a_terminating_endpoint() {
    let (old, new) = (UdpBackend::named("old"), UdpBackend::named("new"));
    let mut running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[old.address]));
    let first = client(&running);
    assert_eq!(round_trip(&first, "x"), "old 0 x");
    let ready = |address| Endpoint::ready(EndpointAddress::Socket(address));
    let terminating = Endpoint { state: EndpointState::Draining, ..ready(old.address) };
    let gateway = gateway(&[("app", 1)]).instances("app", vec![terminating, ready(new.address)]);
    running.apply(&gateway.model());
    assert_eq!(round_trip(&first, "y"), "old 0 y");
    assert_eq!(round_trip(&client(&running), "x"), "new 0 x");
}

/// When a flow's endpoint is removed, the client's next datagram goes to another.
#[test]
fn a_flow_is_rerouted_only_when_its_endpoint_is_removed() {
    let (old, new) = (UdpBackend::named("old"), UdpBackend::named("new"));
    let mut running = TestProxy::start(&gateway(&[("app", 1)]).backend("app", &[old.address]));
    let client = client(&running);
    assert_eq!(round_trip(&client, "x"), "old 0 x");
    running.apply(&gateway(&[("app", 1)]).backend("app", &[old.address, new.address]).model());
    assert_eq!(round_trip(&client, "y"), "old 0 y");
    running.apply(&gateway(&[("app", 1)]).backend("app", &[new.address]).model());
    assert_eq!(round_trip(&client, "z"), "new 0 z");
    eventually(|| (session_count(&running, "rerouted") == 1).then_some(()));
    assert_eq!(old.received.load(Ordering::SeqCst), 2);
}

/// TCP and UDP ports with the same number are independent.
#[test]
fn tcp_and_udp_share_a_port_number() {
    let backend = UdpBackend::named("a");
    let both = gateway(&[("app", 1)])
        .l4_listener("", ListenerProtocol::Tcp(vec![tcp_route(&[("app", 0)])]))
        .backend("app", &[backend.address]);
    let running = TestProxy::start(&both);
    let address_of =
        |transport| running.bound.iter().find(|(bound, _)| bound.transport == transport).unwrap().1;
    assert_eq!(round_trip(&client_of(address_of(Transport::Udp)), "x"), "a 0 x");
    assert!(TcpStream::connect(address_of(Transport::Tcp)).is_ok());
}

/// A port that another process has bound is reported, as for TCP.
#[test]
fn a_port_in_use_is_reported() {
    let taken = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
    let mut model = (*gateway(&[]).model()).clone();
    let (mut address, port) = model.ports.pop_first().unwrap();
    address.port = taken.local_addr().unwrap().port();
    model.ports.insert(address, port);
    let running = TestProxy::unconfigured(TestProxy::options());
    running.proxy.apply(&Arc::new(model));
    let report = running.reports.recv_timeout(TEST_TIMEOUT).unwrap();
    assert_eq!((report.address, report.result), (address, Err(BindFailure::InUse)));
}

/// A draining proxy starts no new flows, and soon closes the existing ones.
#[test]
fn a_draining_proxy_ends_its_flows() {
    let backend = UdpBackend::named("a");
    let gateway = gateway(&[("app", 1)]).backend("app", &[backend.address]);
    let running =
        TestProxy::with_limits(&gateway, |limits| limits.drain_idle_timeout = Duration::from_millis(100));
    assert_eq!(round_trip(&client(&running), "x"), "a 0 x");
    assert!(running.proxy.drain(Drain { delay: Duration::ZERO, timeout: TEST_TIMEOUT }));
    assert_eq!(session_count(&running, "ok"), 1);
}

/// The idle flow shows that the drain has begun, and the busy one keeps it going.
#[test]
fn a_drain_that_leaves_the_port_open_starts_flows_and_ends_idle_ones() {
    let backend = UdpBackend::named("a");
    let gateway = gateway(&[("app", 1)]).backend("app", &[backend.address]);
    let running =
        TestProxy::with_limits(&gateway, |limits| limits.drain_idle_timeout = Duration::from_secs(2));
    let (idle, busy) = (client(&running), client(&running));
    assert_eq!(round_trip(&idle, "x"), "a 0 x");
    assert_eq!(round_trip(&busy, "x"), "a 1 x");
    running.during_accepting_drain(|| {
        portcullis_testkit::wait_for("the idle flow has ended", || {
            assert_eq!(round_trip(&busy, "x"), "a 1 x");
            running.proxy.open_connections() == 1
        });
        assert!(round_trip(&client(&running), "new").ends_with(" new"));
    });
}

/// Sends one GSO batch (`UDP_SEGMENT`) of datagrams of this size. The last one holds the remainder.
fn send_gso_batch(socket: &UdpSocket, bytes: &[u8], size: u16, to: SocketAddr) {
    let control = [ControlMessage::UdpGsoSegments(&size)];
    let to = SockaddrStorage::from(to);
    let sent = sendmsg(socket.as_raw_fd(), &[IoSlice::new(bytes)], &control, MsgFlags::empty(), Some(&to));
    assert_eq!(sent.unwrap(), bytes.len());
}

/// Receives ten datagrams of 1,000 bytes and one of 500, each filled with its index, and returns their sender.
fn receive_batch(socket: &UdpSocket) -> SocketAddr {
    let mut buffer = [0; 2000];
    let mut from = None;
    for number in 0..11_u8 {
        let (length, peer) = socket.recv_from(&mut buffer).unwrap();
        let expected = if number == 10 { 500 } else { 1000 };
        assert_eq!((length, buffer[0], buffer[length - 1]), (expected, number, number));
        assert_eq!(*from.get_or_insert(peer), peer);
    }
    from.unwrap()
}

/// A GSO batch is forwarded as a batch and arrives as separate datagrams.
#[test]
fn a_gso_batch_arrives_as_separate_datagrams_in_both_directions() {
    let backend = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    backend.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let gateway = gateway(&[("app", 1)]).backend("app", &[backend.local_addr().unwrap()]);
    let bytes: Vec<u8> = (0..11_u8).flat_map(|number| vec![number; 1000]).take(10_500).collect();
    for gateway in [gateway.clone(), gateway.at_any(Ipv4Addr::UNSPECIFIED.into())] {
        let running = TestProxy::start(&gateway);
        let target = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), running.address().port());
        let client = client_of(target);
        send_gso_batch(&client, &bytes, 1000, target);
        let flow = receive_batch(&backend); // the first one waits for its flow's socket
        for _ in 0..3 {
            send_gso_batch(&client, &bytes, 1000, target);
            assert_eq!(receive_batch(&backend), flow);
            send_gso_batch(&backend, &bytes, 1000, flow);
            assert_eq!(receive_batch(&client), target);
        }
        assert_eq!(metric(&running, "portcullis_udp_dropped_datagrams_total"), 0);
    }
}
