//! Scenarios for new, passed-through and idle connections, and for UDP.

use super::{HTTP1, HTTP2_OVER_TLS, HTTPS};
use crate::bench::case::{Case, NGINX, Scenario};
use crate::bench::metric::Metric::{Connection, Cpu};
use crate::bench::site::{Key, Protocol, Site};
use crate::bench::workload::Connections::{self, KeepAlive, New, Resumed};
use crate::bench::workload::{UdpPattern, Workload};

fn case(name: &str, site: Site, connections: Connections) -> Case {
    Case::new(name, site, Workload::Client(connections)).beside_peers()
}

pub(super) fn http1_close() -> Scenario {
    Scenario {
        name: "http1-close",
        about: "A new connection for each request, 64 at a time. Those to the backend are kept.",
        cases: vec![case("GET 12 B", HTTP1, New).quick()],
    }
}

pub(super) fn tls() -> Scenario {
    Scenario {
        name: "tls",
        about: "TLS 1.3 with X25519 and AES-128-GCM for all; the client checks that, and whether the session was resumed, on every\n\
                connection. A handshake's figure includes its connection and one request.",
        cases: vec![
            case("full handshake, P-256", HTTPS, New).at_most_times(Cpu, 1.0, NGINX).quick(),
            case("full handshake, RSA 2048", HTTP1.secured(Key::Rsa2048), New),
            case("resumed handshake", HTTPS, Resumed).at_most_times(Cpu, 1.0, NGINX).quick(),
            case("kept connections", HTTPS, KeepAlive),
        ],
    }
}

fn passthrough_cases(protocol: Protocol) -> Vec<Case> {
    let site = Site::of(protocol);
    vec![
        case("small exchanges", site, KeepAlive),
        case("throughput, 1 MiB each", Site { download: 1 << 20, ..site }, KeepAlive).quick(),
        case("new connections", site, New),
    ]
}

pub(super) fn tcp() -> Scenario {
    let about = "64 connections whose bytes are passed on unread. They carry HTTP/1.1, so that the client can check them.";
    Scenario { name: "tcp", about, cases: passthrough_cases(Protocol::Tcp) }
}

pub(super) fn tls_passthrough() -> Scenario {
    let about = "As `tcp`, with TLS from client to backend; the proxy routes by the server's name.";
    Scenario { name: "tls-passthrough", about, cases: passthrough_cases(Protocol::Passthrough) }
}

pub(super) fn udp() -> Scenario {
    let mut cases = Vec::new();
    for (way, echo) in [("answered", true), ("one way", false)] {
        for (flows, size, batch) in [(4, 64, 1), (4, 1200, 1), (4, 1200, 16), (1000, 64, 1), (1000, 1200, 1)]
        {
            let name = format!("{way}, {flows} clients, {batch} × {size} B");
            let workload = Workload::Datagrams(UdpPattern { size, flows, batch, echo });
            let case = Case::new(name, Site::of(Protocol::Udp), workload)
                .beside_nginx()
                .at_most_times(Cpu, 1.2, NGINX);
            cases.push(Case { quick: cases.is_empty(), ..case });
        }
    }
    let about = "Bursts of 64 datagrams, the next when the last has arrived. Figures are for one datagram in one direction. \"16 ×\"\n\
                 are sent by one call (`UDP_SEGMENT`), as implementations of QUIC do.";
    Scenario { name: "udp", about, cases }
}

pub(super) fn idle() -> Scenario {
    let held = |name, site| Case::new(name, site, Workload::Idle(10_000)).beside_peers();
    Scenario {
        name: "idle",
        about: "10,000 connections that have had one answer, and have to take another request afterwards. Counted is by how much the\n\
                proxy's resident memory grows: neither what the kernel holds, nor what nginx sets aside at its start.\n\n\
                Over HTTP/2 we stay above nginx. The `h2` crate keeps buffers for reading, writing and HPACK as long as a connection\n\
                lives, and rustls one for records: a resident page each, 16 KB in all, and no option releases them.",
        cases: vec![
            held("HTTP/1.1", HTTP1).at_most(Connection, 10.0).quick(),
            held("HTTP/1.1 over TLS", HTTPS).at_most(Connection, 13.0).at_most_times(Connection, 1.0, NGINX),
            held("HTTP/2 over TLS", HTTP2_OVER_TLS).at_most_times(Connection, 1.0, NGINX),
        ],
    }
}
