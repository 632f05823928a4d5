//! Cases that are each run on both engines: where Envoy's defaults differ from the native proxy, and [`policies`].
//!
//! Where Envoy cannot be configured to agree, a test asserts both results, so that docs/tasks/envoy.md stays true.

mod backend;
mod forwarding;
mod local_replies;
mod policies;
mod silence;
mod upgrades;
mod uploads;

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use portcullis_e2e::http::{Connection, Response};
use portcullis_e2e::{Portcullis, manifests, ports};
use tempfile::TempDir;

const NATIVE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 1);
const ENVOY: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const ENGINES: [Ipv4Addr; 2] = [NATIVE, ENVOY];

/// Longer than any awaited event takes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A rule's reference to the Service `a`.
const TO_BACKEND: &str = "backendRefs: [{name: a, port: 80}]";

/// Both engines, serving the same manifests on one port of their own addresses.
struct Engines {
    port: u16,
    _processes: [Portcullis; 2],
    folder: TempDir,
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
        let envoy = portcullis_envoy::for_test()?;
        let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
        let processes = [(NATIVE, options), (ENVOY, &["--envoy", envoy.to_str().unwrap()])].map(
            |(engine, engine_options)| {
                let file = folder.path().join(format!("{engine}.yaml"));
                fs::write(&file, manifests(engine, port)).unwrap();
                Portcullis::run_on(
                    engine,
                    &file,
                    [&["--workers", "1", "--log", "error"], engine_options].concat(),
                )
            },
        );
        Some(Engines { port, _processes: processes, folder })
    }

    /// The file of manifests that an engine serves.
    fn file(&self, engine: Ipv4Addr) -> PathBuf {
        self.folder.path().join(format!("{engine}.yaml"))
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

fn http_listener(port: u16) -> String {
    manifests::gateway(&format!("{{name: http, protocol: HTTP, port: {port}}}"))
}

/// An HTTPRoute. `rules` is the content of a YAML flow sequence.
fn route(rules: &str) -> String {
    format!(
        "---\napiVersion: gateway.networking.k8s.io/v1\nkind: HTTPRoute\nmetadata: {{name: r}}\n\
         spec: {{parentRefs: [{{name: web}}], rules: [{rules}]}}\n"
    )
}

/// The ConfigMap `ca`.
fn ca_config_map(ca: &portcullis_e2e::TestCa) -> String {
    let data = serde_json::json!({ "ca.crt": ca.pem() });
    format!("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: ca}}\ndata: {data}\n")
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
