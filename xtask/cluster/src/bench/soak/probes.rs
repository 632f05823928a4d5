//! The kinds of request, and the failures that an outage excuses. `testing/bench/soak` has their routes.

use serde::Serialize;

use super::Engine;
use super::outages::Dependency;

const PLAINTEXT: &str = "127.0.0.1:80";
const TLS: &str = "127.0.0.1:443";
/// The status of a request that got no response.
const NO_RESPONSE: u16 = 0;

/// The client reads it as `probe` in `testing/bench/load/soak.go`.
#[derive(Serialize)]
pub(super) struct Probe {
    pub(super) name: &'static str,
    protocol: &'static str,
    address: &'static str,
    host: String,
    path: &'static str,
    encoding: &'static str,
    tls: bool,
    token: bool,
    upload: bool,
    status: u16,
    pub(super) watch: Option<&'static str>,
    timed: bool,
    /// The failing dependency of its route.
    #[serde(skip)]
    pub(super) dependency: Option<Dependency>,
    /// The statuses that an outage of that dependency excuses.
    #[serde(skip)]
    pub(super) excused: &'static [u16],
}

pub(super) fn all(engine: Engine) -> Vec<Probe> {
    [stable(), changing(), exposed(engine)].into_iter().flatten().collect()
}

fn stable() -> Vec<Probe> {
    vec![
        Probe { encoding: "gzip", ..http1("HTTP/1.1, gzip", "site") },
        Probe { path: "/flaky", upload: true, ..http1("HTTP/1.1, retried upload", "site") },
        Probe { encoding: "br", token: true, ..secure("HTTP/2, JWT, Brotli", "http2", "api") },
        Probe { upload: true, ..secure("HTTP/2, upload", "http2", "site") },
        Probe {
            encoding: "zstd",
            token: true,
            upload: true,
            ..secure("HTTP/3, JWT, Zstandard", "http3", "api")
        },
        Probe { status: 401, ..http1("no token", "api") },
        Probe { path: "/soak.Echo/Say", ..secure("gRPC", "grpc", "grpc") },
        Probe { path: "/websocket", ..secure("WebSocket", "websocket", "site") },
        Probe { timed: false, ..secure("event streams", "events", "site") },
        Probe { protocol: "tcp", address: "127.0.0.1:81", upload: true, ..http1("TCP", "site") },
        Probe { protocol: "udp", address: "127.0.0.1:82", ..http1("UDP", "site") },
    ]
}

fn changing() -> Vec<Probe> {
    let renewed = |name, protocol| Probe {
        address: "127.0.0.1:444",
        watch: Some("certificate"),
        ..secure(name, protocol, "site")
    };
    vec![
        Probe { watch: Some("x-version"), ..http1("changing route", "route") },
        Probe { watch: Some("x-ratelimit-limit"), ..http1("changing policy", "policy") },
        Probe { watch: Some("x-endpoint"), ..http1("changing endpoints", "endpoints") },
        renewed("changing certificate, HTTP/2", "http2"),
        renewed("changing certificate, HTTP/3", "http3"),
        Probe { watch: Some("x-version"), token: true, ..http1("replaced protected route", "protected") },
        Probe { status: 401, ..http1("replaced protected route, no token", "protected") },
    ]
}

fn exposed(engine: Engine) -> Vec<Probe> {
    // The native proxy keeps its keys and addresses. Envoy loses the keys with a route change, and the addresses with
    // NXDOMAIN.
    let on_envoy = |statuses: &'static [u16]| if engine == Engine::Envoy { statuses } else { &[] };
    let during =
        |dependency, excused, probe| Probe { dependency: Some(dependency), excused, timed: false, ..probe };
    let websocket =
        Probe { path: "/websocket", ..secure("failing backend, WebSocket", "websocket", "failing") };
    vec![
        during(Dependency::Backend, &[502, 503], http1("failing backend", "failing")),
        during(Dependency::Backend, &[NO_RESPONSE], websocket),
        during(Dependency::Backend, &[], http1("one failing endpoint of two", "failover")),
        during(Dependency::Jwks, on_envoy(&[401]), Probe { token: true, ..http1("failing JWKS", "jwks") }),
        during(Dependency::Jwks, &[], Probe { status: 401, ..http1("failing JWKS, no token", "jwks") }),
        during(Dependency::Dns, on_envoy(&[503]), http1("failing DNS", "dns")),
    ]
}

fn http1(name: &'static str, route: &str) -> Probe {
    Probe {
        name,
        protocol: "http1",
        address: PLAINTEXT,
        host: format!("{route}.soak.test"),
        path: "/",
        encoding: "",
        tls: false,
        token: false,
        upload: false,
        status: 200,
        watch: None,
        timed: true,
        dependency: None,
        excused: &[],
    }
}

fn secure(name: &'static str, protocol: &'static str, route: &str) -> Probe {
    Probe { protocol, address: TLS, tls: true, ..http1(name, route) }
}
