//! What a real Envoy's statistics say about known traffic.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::num::NonZeroU32;
use std::time::Duration;

use portcullis_fleet::host::{Envoy, Options};
use portcullis_telemetry::{MissingFigure, TrafficCoverage, TrafficReportReader};
use portcullis_testkit::file_server::FileServer;
use portcullis_testkit::{ports, wait_for};
use portcullis_xds::Settings;
use tokio::net::UnixListener;
use tokio::runtime::{Builder, Runtime};

use super::{backend, gateway, model, route, summary};
use crate::envoy::LocalEnvoy;
use crate::reconciler::DataPlane;
use crate::traffic::local_envoy_reader;

const POLICIES: &str = "---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: limited}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: limited}]
  rateLimit: {local: {rules: [{limit: {requests: 1, unit: Hour}}]}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: {name: hanging}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: hanging}]
  circuitBreaker: {maxParallelRequests: 2}
";

/// Envoy is killed when it is dropped.
struct RunningEnvoy {
    reader: TrafficReportReader,
    _envoy: Envoy,
    _runtime: Runtime,
    _folder: tempfile::TempDir,
}

fn start(manifests: &str) -> Option<RunningEnvoy> {
    let program = portcullis_envoy::for_test()?;
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let socket = folder.path().join("xds.sock");
    let (envoy, reader) = runtime.block_on(async {
        let (local_envoy, _) = LocalEnvoy::new(Settings::default(), Vec::new());
        local_envoy.apply(&model(manifests));
        let server = local_envoy.server().clone();
        let listener = UnixListener::bind(&socket).unwrap();
        tokio::spawn(async move { server.serve_unix(listener).await });
        let mut options = Options::new("local", "local", socket);
        options.concurrency = NonZeroU32::new(1);
        let envoy = Envoy::start(&program, options).await.unwrap();
        envoy.ready().await.unwrap();
        let reader = local_envoy_reader(envoy.admin().clone(), local_envoy.models());
        (envoy, reader)
    });
    Some(RunningEnvoy { reader, _envoy: envoy, _runtime: runtime, _folder: folder })
}

fn send(port: u16, path: &str) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.write_all(format!("GET {path} HTTP/1.1\r\nhost: a.test\r\n\r\n").as_bytes()).unwrap();
    stream
}

fn status(port: u16, path: &str) -> u16 {
    let mut line = String::new();
    BufReader::new(send(port, path)).read_line(&mut line).unwrap();
    line[9..12].parse().unwrap()
}

fn site(port: u16, server: &FileServer) -> String {
    let app = server.url("").rsplit(':').next().unwrap().parse().unwrap();
    // Without the header, Envoy could reuse the connection just as the server closes it.
    server.raw("/limited", b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    server.raw("/broken", b"HTTP/1.1 500 Oops\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    server.raw("/closing", b"");
    server.hang("/hanging");
    server.hang("/slow");
    [
        gateway(port),
        backend("app", app),
        // Dots end the cluster's name in Envoy's own labels.
        backend("stuck.v1-a", app),
        backend("dead", ports::free()),
        route("broken", "app", ""),
        route("closing", "app", ""),
        route("hanging", "stuck.v1-a", ""),
        route("invalid", "absent", ""),
        route("limited", "app", ""),
        route("slow", "app", "timeouts: {request: 300ms}"),
        route("unreachable", "dead", ""),
        POLICIES.to_owned(),
    ]
    .concat()
}

#[test]
#[ignore = "needs Envoy"]
fn each_fault_is_counted_under_its_route_with_its_reason() {
    let port = ports::free();
    let server = FileServer::start();
    let Some(envoy) = start(&site(port, &server)) else { return };
    let missing =
        BTreeSet::from([MissingFigure::Reasons, MissingFigure::Waits, MissingFigure::UnmatchedHosts]);
    let coverage = TrafficCoverage { proxies: 1, unread: Vec::new(), missing };
    wait_for("an Envoy without traffic is read", || envoy.reader.read().coverage == coverage);

    let _waiting = [send(port, "/hanging"), send(port, "/hanging")];
    wait_for("both are forwarded", || server.requests().len() == 2);
    for (path, expected) in [
        ("/broken", 500),
        ("/closing", 502),
        ("/hanging", 503),
        ("/invalid", 500),
        ("/limited", 200),
        ("/limited", 429),
        ("/limited", 429),
        ("/slow", 504),
        ("/unreachable", 503),
        ("/nowhere", 404),
    ] {
        assert_eq!(status(port, path), expected, "{path}");
    }
    let expected = [
        // Response heads have a route only if no other has their backend.
        "web - app heads=4",
        "web broken app 5xx=1",
        "web closing app 5xx=1 failed:upstream_reset=1",
        "web hanging stuck.v1-a 5xx=1 refused:upstream_overflow=1 refused-with-5xx=1 heads=1 in-flight=2",
        "web invalid - 5xx=1 failed:backend_invalid=1",
        "web limited - 4xx=2 refused:rate_limited=2",
        "web limited app 2xx=1",
        "web slow app 5xx=1 failed:request_timeout=1",
        "web unreachable dead 5xx=1 failed:connect_failed=1 heads=1",
        "web - unmatched=1",
    ];
    wait_for("the figures", || {
        let lines = summary(&envoy.reader.read());
        if lines == expected { Ok(()) } else { Err(format!("{lines:#?}")) }
    });
    let median = wait_for("Envoy has merged its histograms", || {
        let report = envoy.reader.read();
        let is_slow = |route: &portcullis_model::Origin| &*route.name == "slow";
        let slow = report.series.iter().find(|series| series.key.route.as_ref().is_some_and(is_slow))?;
        slow.totals.durations.quantile(0.5)
    });
    assert!(median >= Duration::from_millis(250), "{median:?}");
}
