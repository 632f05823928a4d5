//! OTLP responses in which the collector rejects some items.

use std::fs;
use std::net::Ipv4Addr;

use portcullis_e2e::configured_gateway::{COLLECTOR_REFS, gateway_manifests};
use portcullis_e2e::{Collector, Portcullis, http, ports};
use portcullis_testkit::wait_for;

/// An export response whose `partial_success` has 2 rejected items and the message "too old".
const RESPONSE: &[u8] = b"\x0a\x0b\x08\x02\x12\x07too old";

#[test]
fn rejected_items_are_counted_each_time_and_logged_once() {
    let logs = format!(
        "accessLog: {{settings: [{{sinks: [{{type: OpenTelemetry, openTelemetry: {{{COLLECTOR_REFS}}}}}]}}]}}"
    );
    let traces = format!("tracing: {{provider: {{{COLLECTOR_REFS}, type: OpenTelemetry}}}}");
    for telemetry in [logs, traces] {
        let (collector, files, port) =
            (Collector::replying(RESPONSE), tempfile::tempdir().unwrap(), ports::free());
        let (manifests, log) = (files.path().join("all.yaml"), files.path().join("log"));
        let settings = format!("{{telemetry: {{{telemetry}}}}}");
        fs::write(&manifests, gateway_manifests(&settings, port) + &collector.backend("collector")).unwrap();
        let arguments =
            ["run", manifests.to_str().unwrap(), "--echo", "--workers", "1", "--bind", "127.0.0.1"];
        let mut running = Portcullis::begin(&log, arguments);
        running.wait_until_ready();
        for lost in [2, 4] {
            assert_eq!(http::get((Ipv4Addr::LOCALHOST, port).into(), "a.test", "/x").unwrap().status, 200);
            let metric = format!("portcullis_telemetry_lost_total {lost}\n");
            wait_for(&metric, || running.admin_get("/metrics").unwrap().text().contains(&metric));
        }
        let log = fs::read_to_string(log).unwrap();
        let lines: Vec<&str> = log.lines().filter(|line| line.contains("partially succeeded")).collect();
        assert!(
            matches!(lines[..], [line] if line.contains("rejected=2") && line.contains("too old")),
            "{log}"
        );
    }
}
