//! Scenarios for new, passed-through and idle connections, and for UDP.

use super::{HTTP1, HTTP2_OVER_TLS, HTTPS};
use crate::bench::case::{Case, NGINX, Scenario};
use crate::bench::metric::Metric::{Connection, Cpu};
use crate::bench::site::{Key, Protocol, Site};
use crate::bench::workload::Connections::{self, KeepAlive, New, Resumed};
use crate::bench::workload::{UdpPattern, Workload};

fn case(name: &str, site: Site, connections: Connections) -> Case {
    let case = Case::new(name, site, Workload::Client(connections));
    if site.protocol == Protocol::Http1 { case.with_all_peers() } else { case.with_peers() }
}

pub(super) fn http1_close() -> Scenario {
    Scenario {
        name: "http1-close",
        description: "A new client connection for each request, 64 at a time. Backend connections are reused.",
        cases: vec![case("GET 12 B", HTTP1, New).quick()],
    }
}

pub(super) fn tls() -> Scenario {
    Scenario {
        name: "tls",
        description: "TLS 1.3 with X25519 and AES-128-GCM. The client verifies these, and session resumption, on every connection.\n\
                A handshake includes its TCP connection and one request.",
        cases: vec![
            case("full handshake, P-256", HTTPS, New)
                .at_most_times(Cpu, 1.0, NGINX)
                .with_short_rounds()
                .quick(),
            case("full handshake, RSA 2048", HTTP1.with_tls(Key::Rsa2048), New),
            case("resumed handshake", HTTPS, Resumed).at_most_times(Cpu, 1.0, NGINX).quick(),
            case("keep-alive", HTTPS, KeepAlive),
        ],
    }
}

fn passthrough_cases(protocol: Protocol) -> Vec<Case> {
    let site = Site::new(protocol);
    vec![
        case("small exchanges", site, KeepAlive),
        case("throughput, 1 MiB each", Site { download: 1 << 20, ..site }, KeepAlive).quick(),
        case("new connections", site, New).at_most_times(Cpu, 1.0, NGINX),
    ]
}

pub(super) fn tcp() -> Scenario {
    let description =
        "64 proxied TCP connections. They carry HTTP/1.1, so that the client can verify the data.";
    Scenario { name: "tcp", description, cases: passthrough_cases(Protocol::Tcp) }
}

pub(super) fn tls_passthrough() -> Scenario {
    let description = "Like `tcp`, with TLS from the client to the backend. The proxy routes by SNI.";
    Scenario { name: "tls-passthrough", description, cases: passthrough_cases(Protocol::Passthrough) }
}

pub(super) fn udp() -> Scenario {
    let mut cases = Vec::new();
    for (way, echo) in [("echoed", true), ("one way", false)] {
        for (flows, size, batch) in [(4, 64, 1), (4, 1200, 1), (4, 1200, 16), (1000, 64, 1), (1000, 1200, 1)]
        {
            let name = format!("{way}, {flows} clients, {batch} × {size} B");
            let workload = Workload::Datagrams(UdpPattern { size, flows, batch, echo });
            let case = Case::new(name, Site::new(Protocol::Udp), workload)
                .with_nginx()
                .at_most_times(Cpu, 1.2, NGINX);
            cases.push(Case { quick: cases.is_empty(), ..case });
        }
    }
    let description = "Bursts of 64 datagrams, each sent when the previous one has arrived. Figures are per datagram and direction.\n\
                \"16 ×\" means 16 datagrams per system call (`UDP_SEGMENT`), as QUIC implementations send them.";
    Scenario { name: "udp", description, cases }
}

pub(super) fn idle() -> Scenario {
    /// More than one, because the memory of Traefik and Caddy depends on when they last collected garbage.
    const HEADLINE_ROUNDS: u32 = 3;
    let idle_case = |name, site| Case::new(name, site, Workload::Idle(10_000)).with_all_peers();
    Scenario {
        name: "idle",
        description: "Growth of resident memory for 10,000 idle connections that have each served one request and must serve another.\n\
                Kernel memory, and what nginx preallocates at startup, are not counted.",
        cases: vec![
            idle_case("HTTP/1.1", HTTP1).at_most(Connection, 1.5).with_rounds(HEADLINE_ROUNDS).quick(),
            idle_case("HTTP/1.1 over TLS", HTTPS)
                .at_most(Connection, 13.0)
                .at_most_times(Connection, 1.0, NGINX),
            idle_case("HTTP/2 over TLS", HTTP2_OVER_TLS).at_most_times(Connection, 1.0, NGINX),
        ],
    }
}
