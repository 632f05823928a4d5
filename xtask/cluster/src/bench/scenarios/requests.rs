//! Scenarios for requests on keep-alive connections, in each protocol.

use super::{HTTP1, HTTP2_OVER_TLS};
use crate::bench::case::{Case, ENVOY, FLOOR, HAPROXY, NGINX, Scenario};
use crate::bench::headlines;
use crate::bench::metric::Metric::{Cpu, P99, User};
use crate::bench::site::{Key, Protocol, Site};
use crate::bench::workload::{Connections, Workload};

const SIZES: [(&str, usize); 4] =
    [("12 B", 12), ("1 KiB", 1 << 10), ("64 KiB", 64 << 10), ("1 MiB", 1 << 20)];

/// Rounds of the headline cases with large bodies. Their runs are not shortened, because the requests that are cut off at
/// the end of a run would then weigh more, and most for the slowest proxy.
const LARGE_BODY_ROUNDS: u32 = 36;

pub(super) fn http1() -> Scenario {
    let with_targets = |name, workload, [nginx, envoy]: [f64; 2]| {
        let case = Case::new(name, HTTP1, workload).with_peers();
        case.at_most_times(Cpu, nginx, NGINX).at_most_times(Cpu, envoy, ENVOY).at_most_times(User, 1.0, NGINX)
    };
    let mut cases = vec![
        with_targets("GET 12 B", Workload::Wrk, [0.85, 0.3])
            .with_floor()
            .at_most_times(Cpu, 1.25, FLOOR)
            .quick(),
        with_targets("at 60 % of the slowest", Workload::Paced(0.6), [0.95, 0.33]),
        Case::new("at half of saturation", HTTP1, Workload::Paced(0.5))
            .with_nginx()
            .at_most_times(P99, 1.1, NGINX)
            .quick(),
    ];
    let gets = SIZES.map(|(size, download)| (format!("GET {size}"), Site { download, ..HTTP1 }));
    let posts = SIZES.map(|(size, upload)| (format!("POST {size}"), Site { upload, ..HTTP1 }));
    let bodies = gets.into_iter().skip(1).chain(posts);
    for (name, site) in bodies {
        let case = Case::new(name, site, Workload::Wrk).with_all_peers();
        let is_headline = headlines::includes("http1", &case.name);
        cases.push(if is_headline { case.with_rounds(LARGE_BODY_ROUNDS) } else { case });
    }
    let description = "HTTP/1.1 on 64 keep-alive connections, saturated by wrk. The fixed-rate cases use 12-byte responses, at a fraction\n\
                of the slowest proxy's maximum rate. The floor is a relay that parses nothing.";
    Scenario { name: "http1", description, cases }
}

/// An h2load case whose target is at most 0.4 times the CPU cost of Envoy.
fn streams(name: &str, site: Site) -> Case {
    Case::new(name, site, Workload::H2load { connections: 1, streams: 100 })
        .with_all_peers()
        .at_most_times(Cpu, 0.4, ENVOY)
}

pub(super) fn http2() -> Scenario {
    Scenario {
        name: "http2",
        description: "100 streams on one connection, from h2load. The backend uses HTTP/1.1.",
        cases: vec![
            streams("plaintext", Site::new(Protocol::Http2)),
            streams("over TLS", HTTP2_OVER_TLS).quick(),
        ],
    }
}

pub(super) fn grpc() -> Scenario {
    // With all calls on one connection, a proxy could read and write them in a few large batches.
    let load = Workload::H2load { connections: 16, streams: 4 };
    let case = Case::new("unary", Site::new(Protocol::Grpc), load)
        .with_all_peers()
        .at_most_times(Cpu, 0.4, ENVOY)
        .at_most_times(Cpu, 0.9, HAPROXY);
    Scenario {
        name: "grpc",
        description: "Calls with 12 bytes each way, from h2load to a grpc-go server: four at a time on each of 16 connections. Both sides\n\
                use plaintext HTTP/2.",
        cases: vec![case.with_short_rounds().quick()],
    }
}

pub(super) fn http3() -> Scenario {
    const HTTP2: &str = "Portcullis, HTTP/2 over TLS";
    let case = Case::new(
        "GET 12 B",
        Site::new(Protocol::Http3).with_tls(Key::P256),
        Workload::Client(Connections::Shared),
    )
    .with_envoy()
    .compared_with(HTTP2, |it| it.site = HTTP2_OVER_TLS)
    .at_most_times(Cpu, 1.0, ENVOY)
    .at_most_times(Cpu, 1.5, HTTP2);
    Scenario {
        name: "http3",
        description: "64 concurrent requests on 16 connections, from quic-go. These builds of nginx and HAProxy have no HTTP/3.",
        cases: vec![case.quick()],
    }
}

pub(super) fn websocket() -> Scenario {
    let case =
        Case::new("echo of 12 B", Site::new(Protocol::WebSocket), Workload::Client(Connections::KeepAlive));
    Scenario {
        name: "websocket",
        description: "64 WebSockets. A message and its echo count as one request.",
        cases: vec![case.with_all_peers().quick()],
    }
}
