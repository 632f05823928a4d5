//! A Gateway configured by an EnvoyProxy, served by either engine.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use portcullis_testkit::wait_for;
use tempfile::TempDir;

use crate::{Portcullis, files, http, ports};

/// The `backendRefs` field with which an EnvoyProxy refers to the Backend `collector`.
pub const COLLECTOR_REFS: &str =
    "backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: collector}]";

/// The manifests of the Gateway and its backend `app`, with `settings` as the EnvoyProxy's spec. Requests for `/x`
/// reach the backend; those for `/shop.Refused` do not.
#[must_use]
pub fn gateway_manifests(settings: &str, port: u16) -> String {
    include_str!("configured_gateway/resources.yaml")
        .replace("SETTINGS", settings)
        .replace("LISTENER_PORT", &port.to_string())
}

/// EnvoyProxy settings that send traces to the collector. `provider_fields` and `tracing_fields` are YAML,
/// added to `tracing.provider` and to `tracing`.
#[must_use]
pub fn tracing_settings(provider_fields: &str, tracing_fields: &str) -> String {
    format!(
        "{{telemetry: {{tracing: {{provider: {{{COLLECTOR_REFS}, {provider_fields}}}, {tracing_fields}}}}}}}"
    )
}

/// The running Gateway.
pub struct ConfiguredGateway {
    /// The process that serves it.
    pub process: Portcullis,
    /// The listener's address.
    pub address: SocketAddr,
    files: TempDir,
}

impl ConfiguredGateway {
    /// Starts the Gateway with these EnvoyProxy settings and further manifests. It uses Envoy if `envoy` is set,
    /// and otherwise the native proxy.
    #[must_use]
    pub fn start(envoy: Option<&Path>, settings: &str, extra_manifests: &str) -> ConfiguredGateway {
        let (files, port) = (tempfile::tempdir().unwrap(), ports::free());
        fs::write(files.path().join("all.yaml"), gateway_manifests(settings, port) + extra_manifests)
            .unwrap();
        let envoy = envoy.into_iter().flat_map(|envoy| ["--envoy", envoy.to_str().unwrap()]);
        let process = Portcullis::run(files.path(), ["--echo", "--workers", "1"].into_iter().chain(envoy));
        ConfiguredGateway { process, address: SocketAddr::from((Ipv4Addr::LOCALHOST, port)), files }
    }

    /// Replaces `from` with `to` in the manifests.
    pub fn replace_in_manifests(&self, from: &str, to: &str) {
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
        self.process.admin_get("/metrics").unwrap().text()
    }

    /// Waits until the metrics page contains `expected` and returns it. Workers publish their counters with a delay.
    pub fn wait_for_metrics(&self, expected: &str) -> String {
        wait_for(expected, || {
            let metrics = self.metrics();
            if metrics.contains(expected) { Ok(metrics) } else { Err(metrics) }
        })
    }
}
