//! The memory cost of an idle connection. A separate test binary, so that nothing else allocates meanwhile.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

#[path = "holder/holder.rs"]
mod holder;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{ListenerProtocol, Model, Port, TlsOptions, TlsServer};
use portcullis_proxy::{InheritedFds, Proxy, ProxyHandle, ProxyOptions};
use portcullis_testkit::model::origin;
use portcullis_testkit::{ListenerBuilder, TestCa};
use rustix::process::{Resource, getrlimit};
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use holder::Holder;

/// The binary's allocator, whose size classes are part of the cost.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PLAINTEXT_CONNECTIONS: usize = 10_000;
/// For each HTTP version.
const TLS_CONNECTIONS: usize = 1_000;

const HTTP1_REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: a\r\n\r\n";
/// The preface, SETTINGS and their acknowledgement, and HEADERS with `GET https://a/`.
const HTTP2_REQUEST: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\0\x04\x01\0\0\0\0\
                               \0\0\x06\x01\x05\0\0\0\x01\x82\x87\x84\x41\x01a";
/// The type, flags and stream of the HEADERS frame that ends its response.
const HTTP2_RESPONSE: &[u8] = b"\x01\x05\0\0\0\x01";

/// This process's resident memory without its code, in bytes.
fn resident() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse::<usize>().unwrap() * 1024
}

fn start(model: &Arc<Model>) -> (ProxyHandle, SocketAddr) {
    let mut options = ProxyOptions { workers: 1, ..ProxyOptions::default() };
    // On a busy machine the test outlasts the default.
    options.limits.idle_timeout = Duration::from_secs(3600);
    let (proxy, reports) = Proxy::start(options, InheritedFds::default()).unwrap();
    proxy.apply(model);
    (proxy, reports.recv_timeout(Duration::from_secs(10)).unwrap().result.unwrap())
}

/// Like [`holder::model`], with TLS.
fn https_model(ca: &TestCa) -> Arc<Model> {
    let certificates = vec![ca.issue(&["a"]).to_model(origin("Secret", "a"))];
    let server =
        TlsServer { by_host: Arc::default(), certificates, options: TlsOptions::default(), clients: None };
    let protocol = ListenerProtocol::Https(Some(Arc::new(server)));
    let listener = ListenerBuilder::new(origin("Gateway", "gateway"), "https").protocol(protocol).build();
    let address = *holder::model().ports.keys().next().unwrap();
    let mut model = Model::default();
    model.ports.insert(address, Arc::new(Port { listeners: vec![listener].into() }));
    Arc::new(model)
}

/// Completes a request, and returns only the socket, so that the client's session takes no memory.
fn request_over_tls(
    address: SocketAddr,
    config: &Arc<ClientConfig>,
    request: &[u8],
    end: &[u8],
) -> TcpStream {
    let session = ClientConnection::new(Arc::clone(config), "a".try_into().unwrap()).unwrap();
    let mut client = StreamOwned::new(session, TcpStream::connect(address).unwrap());
    client.sock.set_nodelay(true).unwrap();
    client.sock.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    client.write_all(request).unwrap();
    let mut response = Vec::new();
    while !response.windows(end.len()).any(|window| window == end) {
        let mut buffer = [0; 1024];
        let read = client.read(&mut buffer).unwrap();
        assert_ne!(read, 0, "{response:?}");
        response.extend_from_slice(&buffer[..read]);
    }
    client.sock
}

fn assert_cost<T>(kind: &str, connections: usize, max_bytes: usize, open: impl FnOnce() -> T) -> T {
    let before = resident();
    let opened = open();
    let bytes = resident().saturating_sub(before) / connections;
    println!("{kind}: {bytes} bytes for each of {connections} idle connections");
    assert!(bytes <= max_bytes, "{kind}: {bytes} bytes for each of {connections} idle connections");
    opened
}

/// Each connection has served one request. All stay open to the end, so that none reuses the memory of another.
#[test]
fn idle_connections_stay_within_their_memory_budgets() {
    let mut holder = Holder::start();
    let ca = TestCa::default();
    let (secure, address) = start(&https_model(&ca));
    let cases: [(&str, &[u8], &[u8], usize); 2] =
        [("h2", HTTP2_REQUEST, HTTP2_RESPONSE, 14_000), ("http/1.1", HTTP1_REQUEST, b"\r\n\r\n", 11_000)];
    let _clients = cases.map(|(alpn, request, end, max_bytes)| {
        let config = ca.client(&[alpn.as_bytes()]);
        let open = |_| request_over_tls(address, &config, request, end);
        let first = open(0); // what is allocated once does not count
        (
            first,
            assert_cost(alpn, TLS_CONNECTIONS, max_bytes, || Vec::from_iter((1..=TLS_CONNECTIONS).map(open))),
        )
    });

    let (plaintext, address) = start(&holder::model());
    let descriptors = getrlimit(Resource::Nofile).maximum.map_or(usize::MAX, |limit| limit as usize);
    let connections = PLAINTEXT_CONNECTIONS.min(descriptors.saturating_sub(4 * TLS_CONNECTIONS + 100));
    assert_cost("plaintext", connections, 1_500, || holder.open(address, connections, "asking"));
    assert_eq!(secure.open_connections(), 2 * (TLS_CONNECTIONS as u64 + 1));
    assert_eq!(plaintext.open_connections(), connections as u64);
    holder.close();
}
