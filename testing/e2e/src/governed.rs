//! A Gateway that an EnvoyProxy governs, served by either engine.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use portcullis_testkit::wait_for;
use tempfile::TempDir;

use crate::{Portcullis, files, http, ports};

/// How an EnvoyProxy names the Backend `collector`.
pub const COLLECTOR: &str = "backendRefs: [{group: gateway.envoyproxy.io, kind: Backend, name: collector}]";

/// The Gateway, with `app` behind it: requests for `/x` reach it, those for `/shop.Refused` do not.
#[must_use]
pub fn resources(settings: &str, port: u16) -> String {
    include_str!("governed/resources.yaml")
        .replace("SETTINGS", settings)
        .replace("LISTENED_AT", &port.to_string())
}

/// What an EnvoyProxy says of traces that go to the collector.
#[must_use]
pub fn tracing(provider: &str, rest: &str) -> String {
    format!("{{telemetry: {{tracing: {{provider: {{{COLLECTOR}, {provider}}}, {rest}}}}}}}")
}

/// The Gateway while it is served.
pub struct Governed {
    /// Who serves it.
    pub running: Portcullis,
    /// Where it is served.
    pub address: SocketAddr,
    files: TempDir,
}

impl Governed {
    /// With an EnvoyProxy of these settings, and other objects beside; by an Envoy, or else by our own data plane.
    #[must_use]
    pub fn by(envoy: Option<&Path>, settings: &str, others: &str) -> Governed {
        let (files, port) = (tempfile::tempdir().unwrap(), ports::free());
        fs::write(files.path().join("all.yaml"), resources(settings, port) + others).unwrap();
        let envoy = envoy.into_iter().flat_map(|envoy| ["--envoy", envoy.to_str().unwrap()]);
        let running = Portcullis::run(files.path(), ["--echo", "--workers", "1"].into_iter().chain(envoy));
        Governed { running, address: SocketAddr::from((Ipv4Addr::LOCALHOST, port)), files }
    }

    /// Puts one text in the place of another in its resources.
    pub fn change(&self, from: &str, to: &str) {
        let file = self.files.path().join("all.yaml");
        files::replace(&file, &fs::read_to_string(&file).unwrap().replace(from, to));
    }

    /// The answer to a request with these lines of headers.
    #[must_use]
    pub fn asked(&self, path: &str, headers: &str) -> http::Answer {
        let mut connection = http::Connection::open(self.address).unwrap();
        connection.send(format!("GET {path} HTTP/1.1\r\nHost: a.test\r\n{headers}\r\n").as_bytes()).unwrap();
        connection.receive("GET").unwrap()
    }

    /// Ten requests, which make an Envoy tell of them at once.
    pub fn ask_often(&self, path: &str, headers: &str) {
        for _ in 0..10 {
            assert_eq!(self.asked(path, headers).status, 200);
        }
    }

    /// What Prometheus is told.
    #[must_use]
    pub fn metrics(&self) -> String {
        self.running.admin_get("/metrics").unwrap().text()
    }

    /// Metrics once a line of theirs is there: workers tell what they count a little later.
    pub fn metrics_with(&self, wanted: &str) -> String {
        wait_for(wanted, || {
            let metrics = self.metrics();
            if metrics.contains(wanted) { Ok(metrics) } else { Err(metrics) }
        })
    }
}
