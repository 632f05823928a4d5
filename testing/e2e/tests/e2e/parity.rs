//! Cases that are each run on both engines: where Envoy's defaults differ from the native proxy, and [`policies`].
//!
//! Where Envoy cannot be configured to agree, a test asserts both results, so that docs/tasks/envoy-differences.md stays true.

mod backend;
mod envoy_gateway_class;
mod error_pages;
mod forwarding;
mod local_replies;
mod log_types;
mod policies;
mod route_settings;
mod silence;
mod upgrades;
mod uploads;
mod weights;

use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use portcullis_e2e::Engine;
use portcullis_e2e::http::{Connection, Response};
use portcullis_e2e::manifests::{self, http_gateway as http_listener};

const NATIVE: Ipv4Addr = Engine::Native.ip();
const ENVOY: Ipv4Addr = Engine::Envoy.ip();
const ENGINES: [Ipv4Addr; 2] = [NATIVE, ENVOY];

/// Longer than any awaited event takes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A rule's reference to the Service `a`.
const TO_BACKEND: &str = "backendRefs: [{name: a, port: 80}]";

/// Both engines, serving the same manifests on one port of their own addresses.
struct Engines {
    port: u16,
    running: portcullis_e2e::Engines,
}

impl Engines {
    /// Serves an HTTPRoute with these rules, the Service `a` with a [`backend`], and further manifests. `None` if Envoy is
    /// unavailable and the test may be skipped.
    fn with_rules(rules: &str, extra_yaml: &str) -> Option<Engines> {
        Engines::start(|port| http_listener(port) + &route(rules) + &backend::service("a") + extra_yaml)
    }

    /// Serves the manifests for a free port.
    fn start(manifests: impl Fn(u16) -> String) -> Option<Engines> {
        Engines::start_each(&[], |_, port| manifests(port))
    }

    /// Like [`Self::start`], with manifests for each engine, and options for the native proxy.
    fn start_each(options: &[&str], manifests: impl Fn(Ipv4Addr, u16) -> String) -> Option<Engines> {
        let options = |engine: Engine| if engine == Engine::Native { options.to_vec() } else { Vec::new() };
        let running = portcullis_e2e::Engines::start_each(&Engine::ALL, options, |engine, port| {
            manifests(engine.ip(), port)
        })?;
        Some(Engines { port: running.port, running })
    }

    /// The file of manifests that an engine serves.
    fn file(&self, engine: Ipv4Addr) -> PathBuf {
        self.running.file(if engine == NATIVE { Engine::Native } else { Engine::Envoy })
    }

    fn connect(&self, engine: Ipv4Addr) -> TcpStream {
        let stream = TcpStream::connect((engine, self.port)).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Sends a request head on a new connection. Each line of `headers` ends in CRLF.
    fn send(&self, engine: Ipv4Addr, method_and_target: &str, headers: &str) -> Connection<TcpStream> {
        let mut connection = Connection::over(self.connect(engine));
        connection.send(head(method_and_target, headers).as_bytes()).unwrap();
        connection
    }

    /// Like [`Self::send`], and returns the first response.
    fn request(&self, engine: Ipv4Addr, method_and_target: &str, headers: &str) -> Response {
        self.send(engine, method_and_target, headers).receive("GET").unwrap()
    }
}

fn head(method_and_target: &str, headers: &str) -> String {
    format!("{method_and_target} HTTP/1.1\r\nhost: a.test\r\n{headers}\r\n")
}

/// An HTTPRoute. `rules` is the content of a YAML flow sequence.
fn route(rules: &str) -> String {
    manifests::route_with_rules("r", rules)
}

/// The ConfigMap `ca`.
fn ca_config_map(ca: &portcullis_e2e::TestCa) -> String {
    manifests::config_map("ca", &[("ca.crt", &ca.pem())])
}

/// An ExternalAuth filter that asks the [`backend`] at this path prefix.
fn external_auth(prefix: &str, extra_yaml: &str) -> String {
    format!(
        "{{type: ExternalAuth, externalAuth: {{protocol: HTTP, backendRef: {{name: a, port: 80}}, \
         http: {{path: {prefix}, allowedResponseHeaders: [x-user]}}, {extra_yaml}}}}}"
    )
}

/// Runs a future to its end, within [`TIMEOUT`].
fn block_on<F: Future>(future: F) -> F::Output {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, future).await }).unwrap()
}

/// An HTTP/2 connection whose peer's settings have arrived.
async fn http2(engines: &Engines, engine: Ipv4Addr) -> h2::client::SendRequest<bytes::Bytes> {
    let stream = tokio::net::TcpStream::connect((engine, engines.port)).await.unwrap();
    let (client, mut connection) = h2::client::handshake(stream).await.unwrap();
    let mut pings = connection.ping_pong().unwrap();
    tokio::spawn(connection);
    pings.ping(h2::Ping::opaque()).await.unwrap();
    client
}
