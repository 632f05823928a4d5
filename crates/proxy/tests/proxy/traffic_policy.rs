//! A cluster's traffic policy. This file has the fixtures, consistent hashing and the connect timeout.

mod balancing;
mod connections;
mod dynamic_resolver;
mod health_checks;
mod host_rewrite;
mod http2;
mod outliers;
mod overload;
mod retries;
mod sessions;
mod stream_timeouts;

use std::collections::BTreeSet;
use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use portcullis_model::{
    Cluster, ConsistentHash, HashCookie, HashKey, HeaderName, ListenerProtocol, LoadBalancer, Model,
    TrafficPolicy,
};
use portcullis_proxy::{Clock, ProxyOptions};
use socket2::{Domain, Socket, Type};

use crate::support::backend::{closed_port, full_backlog};
use crate::support::client::TestResponse;
use crate::support::model::tcp_route;
use crate::support::{Backend, Client, Gateway, Rules, TEST_TIMEOUT, TestProxy, eventually};

/// The names of the backends, which they send as their response bodies.
const NAMES: [&str; 3] = ["a", "b", "c"];

/// An HTTP listener that forwards everything to the backend `web` at these addresses.
fn http(addresses: &[SocketAddr]) -> Gateway {
    Gateway::new().http("", Rules::new().to("/", "web")).backend("web", addresses)
}

/// The same with a TCP listener.
fn tcp(addresses: &[SocketAddr]) -> Gateway {
    Gateway::new()
        .l4_listener("", ListenerProtocol::Tcp(vec![tcp_route(&[("web", 1)])]))
        .backend("web", addresses)
}

/// The gateway's model, with a change to every cluster.
pub(crate) fn model_with(gateway: &Gateway, change: impl Fn(&mut Cluster)) -> Arc<Model> {
    let before = gateway.model();
    let mut model = Model::clone(&before);
    for (key, cluster) in before.clusters.iter() {
        let mut cluster = Cluster::clone(cluster);
        change(&mut cluster);
        Arc::make_mut(&mut model.clusters).insert(key.clone(), Arc::new(cluster));
    }
    Arc::new(model)
}

/// The gateway's model, with this policy on every cluster.
fn model(gateway: &Gateway, policy: &TrafficPolicy) -> Arc<Model> {
    model_with(gateway, |cluster| cluster.policy = Arc::new(policy.clone()))
}

/// Options with a manual clock, and with timeouts that are longer than a test waits.
fn options(workers: usize) -> ProxyOptions {
    let mut options = ProxyOptions { workers, clock: Clock::manual(), ..TestProxy::options() };
    options.limits.connect_timeout = TEST_TIMEOUT * 10;
    options.limits.upstream_idle_timeout = TEST_TIMEOUT * 10;
    options
}

fn start_model(model: &Arc<Model>, options: ProxyOptions) -> TestProxy {
    let mut running = TestProxy::unconfigured(options);
    running.apply(model);
    running
}

/// A proxy with two workers.
fn start(gateway: &Gateway, policy: &TrafficPolicy) -> TestProxy {
    start_model(&model(gateway, policy), options(2))
}

/// A proxy with one worker, and its clock.
fn start_with_clock(gateway: &Gateway, policy: &TrafficPolicy) -> (TestProxy, Clock) {
    let options = options(1);
    let clock = options.clock.clone();
    (start_model(&model(gateway, policy), options), clock)
}

/// A backend that responds with its name, and with a status that the test can change.
fn with_status(name: &'static str, status: u16) -> (Backend, Arc<AtomicU16>) {
    let status = Arc::new(AtomicU16::new(status));
    let current = Arc::clone(&status);
    let backend = Backend::scripted(move |connection| {
        while connection.request().is_some() {
            let status = current.load(Ordering::SeqCst);
            connection.write(format!("HTTP/1.1 {status} S\r\nContent-Length: {}\r\n\r\n{name}", name.len()));
        }
    });
    (backend, status)
}

/// Sends requests on one connection, and counts the responses from each of [`NAMES`].
fn shares(running: &TestProxy, requests: usize) -> [usize; 3] {
    let mut client = running.client();
    let names: Vec<String> = (0..requests).map(|_| client.get("a", "/").body).collect();

    // A request counts as active until shortly after its response, which would make another worker avoid its endpoint.
    // The proxy closes the connection only after that.
    client.half_close();
    assert_eq!(client.read_rest(), "");

    NAMES.map(|name| names.iter().filter(|other| *other == name).count())
}

/// The response to a request with one more header line.
fn get_with(running: &TestProxy, header: &str) -> TestResponse {
    running.send(&format!("GET / HTTP/1.1\r\nHost: a\r\n{header}\r\n\r\n"))
}

/// Waits until one request has ended for this reason.
fn await_reason(running: &TestProxy, reason: &str) {
    let line = format!("portcullis_requests_total{{reason=\"{reason}\"}} 1\n");
    eventually(|| running.metrics().contains(&line).then_some(()));
}

fn hash_by(key: HashKey) -> TrafficPolicy {
    TrafficPolicy {
        load_balancer: LoadBalancer::ConsistentHash(ConsistentHash::by(key)),
        ..TrafficPolicy::default()
    }
}

fn hash_by_user() -> TrafficPolicy {
    hash_by(HashKey::Header(HeaderName::new("x-user").unwrap()))
}

/// The backend of each of 100 users, each on a new connection.
fn backends_of_users(running: &TestProxy) -> Vec<String> {
    let request = |user| running.send(&format!("GET / HTTP/1.1\r\nHost: a\r\nX-User: {user}\r\n\r\n")).body;
    (0..100).map(request).collect()
}

fn distinct(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Connects from 127.0.0.`host`.
fn connect_from(host: u8, running: &TestProxy) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from(([127, 0, 0, host], 0)).into()).unwrap();
    socket.connect(&running.address().into()).unwrap();
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    socket.into()
}

fn read_all(mut stream: TcpStream) -> String {
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    text
}

#[test]
fn a_header_value_selects_the_same_endpoint_on_every_connection_and_proxy() {
    let backends = NAMES.map(Backend::named);
    let gateway = http(&backends.each_ref().map(|backend| backend.address));
    let (one, other) = (start(&gateway, &hash_by_user()), start(&gateway, &hash_by_user()));
    let placed = backends_of_users(&one);
    assert_eq!(distinct(&placed), NAMES);
    assert_eq!(backends_of_users(&one), placed);
    assert_eq!(backends_of_users(&other), placed);
}

#[test]
fn requests_without_the_header_use_round_robin() {
    let backends = NAMES.map(Backend::named);
    let running = start(&http(&backends.each_ref().map(|backend| backend.address)), &hash_by_user());
    let mut client = running.client();
    assert_eq!(distinct(&[(); 3].map(|()| client.get("a", "/").body)), NAMES);
}

#[test]
fn removing_an_endpoint_moves_only_its_own_keys() {
    let backends = NAMES.map(Backend::named);
    let addresses = backends.each_ref().map(|backend| backend.address);
    let mut running = start(&http(&addresses), &hash_by_user());
    let before = backends_of_users(&running);
    running.apply(&model(&http(&addresses[..2]), &hash_by_user()));
    let after = backends_of_users(&running);
    assert_eq!(distinct(&after), ["a", "b"]);
    assert_eq!(before.iter().zip(&after).find(|(before, after)| *before != "c" && before != after), None);
}

#[test]
fn the_keys_of_an_ejected_endpoint_go_where_they_would_without_it() {
    let (a, b) = (Backend::named("a"), Backend::named("b"));
    let running = start(&http(&[a.address, b.address, closed_port()]), &hash_by_user());
    assert_eq!(distinct(&backends_of_users(&running)), ["a", "b"], "failed connects try another endpoint");
    let without = start(&http(&[a.address, b.address]), &hash_by_user());
    assert_eq!(backends_of_users(&running), backends_of_users(&without));
    running.assert_metric("\nportcullis_upstream_connect_failures_total 5\n");
}

#[test]
fn a_changed_policy_applies_to_open_connections() {
    let backends = NAMES.map(Backend::named);
    let gateway = http(&backends.each_ref().map(|backend| backend.address));
    let mut running = start(&gateway, &TrafficPolicy::default());
    let mut client = running.client();
    let mut backends_used = || distinct(&[(); 3].map(|()| client.get("a", "/").body)).len();
    assert_eq!(backends_used(), 3);
    running.apply(&model(&gateway, &hash_by(HashKey::SourceAddress)));
    assert_eq!(backends_used(), 1);
    running.apply(&gateway.model());
    assert_eq!(backends_used(), 3);
}

#[test]
fn a_source_address_selects_the_same_endpoint_for_every_request() {
    let backends = NAMES.map(Backend::named);
    let gateway = http(&backends.each_ref().map(|backend| backend.address));
    let running = start(&gateway, &hash_by(HashKey::SourceAddress));
    let request = |host| Client::over(connect_from(host, &running)).get("a", "/").body;
    let placed: Vec<String> = (1..=61).map(request).collect();
    assert_eq!(distinct(&placed), NAMES);
    assert_eq!((1..=61).map(request).collect::<Vec<_>>(), placed);
}

#[test]
fn a_source_address_selects_the_same_endpoint_for_every_tcp_connection() {
    let backends = NAMES.map(|name| Backend::scripted(move |connection| connection.write(name)));
    let gateway = tcp(&backends.each_ref().map(|backend| backend.address));
    let running = start(&gateway, &hash_by(HashKey::SourceAddress));
    let connect = |host| read_all(connect_from(host, &running));
    let placed: Vec<String> = (1..=61).map(connect).collect();
    assert_eq!(distinct(&placed), NAMES);
    assert_eq!((1..=61).map(connect).collect::<Vec<_>>(), placed);
}

#[test]
fn query_parameters_cookies_and_several_keys_are_hashed() {
    let backends = NAMES.map(Backend::named);
    let gateway = http(&backends.each_ref().map(|backend| backend.address));
    let cookie = HashCookie { name: "id".into(), ttl: None, attributes: [].into() };
    let header = |name| HashKey::Header(HeaderName::new(name).unwrap());
    for (keys, request) in [
        (vec![HashKey::QueryParameter("id".into())], "/?other=NOISE&id=USER HTTP/1.1"),
        (vec![HashKey::Cookie(cookie)], "/ HTTP/1.1\r\nCookie: other=NOISE; id=USER"),
        (vec![header("x-a"), header("x-b"), header("x-c")], "/NOISE HTTP/1.1\r\nX-A: 1\r\nX-B: USER"),
    ] {
        let load_balancer = LoadBalancer::ConsistentHash(ConsistentHash { keys, table_size: 7 });
        let running = start(&gateway, &TrafficPolicy { load_balancer, ..TrafficPolicy::default() });
        let mut client = running.client();
        let mut place = |noise: &str, user: u8| {
            let request = request.replace("NOISE", noise).replace("USER", &user.to_string());
            client.send(format!("GET {request}\r\nHost: a\r\n\r\n"));
            client.read_response().body
        };
        let placed: Vec<String> = (0..61).map(|user| place("x", user)).collect();
        assert_eq!(distinct(&placed), NAMES, "{request}");
        assert_eq!((0..61).map(|user| place("y", user)).collect::<Vec<_>>(), placed, "{request}");
    }
}

#[test]
fn a_generated_cookie_leads_back_to_the_endpoint_that_responded() {
    let backends = NAMES.map(Backend::named);
    let attributes = [("SameSite".into(), "Strict".into())].into();
    let cookie = HashCookie { name: "id".into(), ttl: Some(Duration::from_secs(60)), attributes };
    let running =
        start(&http(&backends.each_ref().map(|one| one.address)), &hash_by(HashKey::Cookie(cookie)));
    for _ in 0..10 {
        let first = get_with(&running, "Cookie: other=1");
        let (cookie, attributes) = first.header("set-cookie").unwrap().split_once("; ").unwrap();
        assert_eq!(attributes, "Max-Age=60; SameSite=Strict; HttpOnly");
        let next = get_with(&running, &format!("Cookie: {cookie}"));
        assert_eq!((&next.body, next.header("set-cookie")), (&first.body, None));
    }
}

#[test]
fn the_connect_timeout_of_a_cluster_replaces_the_limit() {
    let (_backlog, address) = full_backlog();
    let policy =
        TrafficPolicy { connect_timeout: Some(Duration::from_millis(50)), ..TrafficPolicy::default() };
    let running = start(&http(&[address]), &policy);
    assert_eq!(running.client().get("a", "/").status, 504);
    eventually(|| {
        running.metrics().contains("portcullis_requests_total{reason=\"connect_timeout\"} 1\n").then_some(())
    });
    let running = start(&tcp(&[address]), &policy);
    assert_eq!(read_all(connect_from(1, &running)), "");
    eventually(|| {
        running
            .metrics()
            .contains("portcullis_sessions_total{protocol=\"tcp\",reason=\"connect_timeout\"} 1\n")
            .then_some(())
    });
}
