//! A Gateway configured by an EnvoyProxy, served by either engine.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use portcullis_testkit::wait_for;
use tempfile::TempDir;

use crate::{Portcullis, files, http, ports};

/// An EnvoyProxy's reference to the Backend `collector`.
pub const COLLECTOR: &str = "backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: collector}]";

/// The manifests of the Gateway and its backend `app`, with `settings` as the EnvoyProxy's spec. Requests for `/x`
/// reach the backend; those for `/shop.Refused` do not.
#[must_use]
pub fn resources(settings: &str, port: u16) -> String {
    include_str!("governed/resources.yaml")
        .replace("SETTINGS", settings)
        .replace("LISTENED_AT", &port.to_string())
}

/// EnvoyProxy settings that send traces to the collector. `provider` and `rest` are YAML fields, added to
/// `tracing.provider` and to `tracing`.
#[must_use]
pub fn tracing(provider: &str, rest: &str) -> String {
    format!("{{telemetry: {{tracing: {{provider: {{{COLLECTOR}, {provider}}}, {rest}}}}}}}")
}

/// The running Gateway.
pub struct ConfiguredGateway {
    /// The process that serves it.
    pub running: Portcullis,
    /// The listener's address.
    pub address: SocketAddr,
    files: TempDir,
}

impl ConfiguredGateway {
    /// Starts the Gateway with these EnvoyProxy settings and further manifests. It uses Envoy if `envoy` is set,
    /// and otherwise the native proxy.
    #[must_use]
    pub fn by(envoy: Option<&Path>, settings: &str, others: &str) -> ConfiguredGateway {
        let (files, port) = (tempfile::tempdir().unwrap(), ports::free());
        fs::write(files.path().join("all.yaml"), resources(settings, port) + others).unwrap();
        let envoy = envoy.into_iter().flat_map(|envoy| ["--envoy", envoy.to_str().unwrap()]);
        let running = Portcullis::run(files.path(), ["--echo", "--workers", "1"].into_iter().chain(envoy));
        ConfiguredGateway { running, address: SocketAddr::from((Ipv4Addr::LOCALHOST, port)), files }
    }

    /// Replaces `from` with `to` in the manifests.
    pub fn change(&self, from: &str, to: &str) {
        let file = self.files.path().join("all.yaml");
        files::replace(&file, &fs::read_to_string(&file).unwrap().replace(from, to));
    }

    /// Sends a GET request with these header lines and returns the response.
    #[must_use]
    pub fn get(&self, path: &str, headers: &str) -> http::Response {
        let mut connection = http::Connection::open(self.address).unwrap();
        connection.send(format!("GET {path} HTTP/1.1\r\nHost: a.test\r\n{headers}\r\n").as_bytes()).unwrap();
        connection.receive("GET").unwrap()
    }

    /// Sends ten requests, which makes Envoy flush its telemetry immediately.
    pub fn get_ten_times(&self, path: &str, headers: &str) {
        for _ in 0..10 {
            assert_eq!(self.get(path, headers).status, 200);
        }
    }

    /// The Prometheus metrics page.
    #[must_use]
    pub fn metrics(&self) -> String {
        self.running.admin_get("/metrics").unwrap().text()
    }

    /// Waits until the metrics page contains `expected` and returns it. Workers publish their counters with a delay.
    pub fn metrics_with(&self, expected: &str) -> String {
        wait_for(expected, || {
            let metrics = self.metrics();
            if metrics.contains(expected) { Ok(metrics) } else { Err(metrics) }
        })
    }
}
