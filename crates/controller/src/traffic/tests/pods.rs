//! Pods that respond well, badly, or not at all.

use std::net::SocketAddr;
use std::sync::Arc;

use portcullis_telemetry::TrafficReportReader;
use portcullis_testkit::file_server::FileServer;
use portcullis_testkit::{ports, wait_for};

use super::{native_json, summary};
use crate::traffic::fleet::{FleetTargets, ProxyTarget};
use crate::traffic::limits::MAX_SERIES;
use crate::traffic::poller::{self, Targets};
use crate::traffic::source::Source;

fn address(server: &FileServer) -> SocketAddr {
    server.url("").trim_start_matches("http://").parse().unwrap()
}

fn reader(pods: Vec<(&str, SocketAddr)>) -> TrafficReportReader {
    let target = |(name, address): (&str, _)| ProxyTarget {
        name: name.into(),
        source: Source::NativePod(address),
        is_terminating: false,
    };
    let proxies: Vec<ProxyTarget> = pods.into_iter().map(target).collect();
    let ports = super::ports(&["shop"]);
    poller::reader(move || {
        Targets::from([(None, FleetTargets { ports: Arc::clone(&ports), proxies: Some(proxies.clone()) })])
    })
}

#[test]
fn a_pod_that_cannot_be_read_is_named_with_the_reason_and_the_others_count() {
    let [good, hanging, huge, invalid, many, old, redirecting] = std::array::from_fn(|_| FileServer::start());
    good.file("/traffic", native_json("shop", 5, 2).as_bytes());
    hanging.hang("/traffic");
    huge.file("/traffic", &vec![b' '; (8 << 20) + 1]);
    invalid.file("/traffic", native_json("shop", u64::MAX, 0).as_bytes());
    many.file(
        "/traffic",
        format!(r#"{{"version":1,"series":[{}{{}}]}}"#, "{},".repeat(MAX_SERIES)).as_bytes(),
    );
    let elsewhere = good.file("/elsewhere", b"");
    redirecting.raw(
        "/traffic",
        format!("HTTP/1.1 302 Found\r\nlocation: {elsewhere}\r\ncontent-length: 0\r\n\r\n").as_bytes(),
    );
    let closed = SocketAddr::from(([127, 0, 0, 1], ports::free()));
    let reader = reader(vec![
        ("closed", closed),
        ("good", address(&good)),
        ("hanging", address(&hanging)),
        ("huge", address(&huge)),
        ("invalid", address(&invalid)),
        ("many", address(&many)),
        ("old", address(&old)),
        ("redirecting", address(&redirecting)),
    ]);
    let refused = std::net::TcpStream::connect(closed).unwrap_err();
    let expected = [
        &format!("closed: cannot connect to {closed}: {refused}"),
        "hanging: it did not respond within 3s",
        "huge: its response is larger than 8 MiB",
        "invalid: its response is not a traffic report that this release can read",
        "many: it reports more than 10000 series",
        "old: it has no /traffic: it is an older release, or its EnvoyProxy disables metrics",
        "redirecting: it responded with 302 Found",
    ];
    let report = wait_for("all pods are read", || {
        let report = reader.read();
        let unread = report.coverage.unread.iter().map(|pod| format!("{}: {}", pod.name, pod.reason));
        let unread: Vec<String> = unread.collect();
        if unread == expected { Ok(report) } else { Err(format!("{unread:#?}")) }
    });
    assert_eq!(report.coverage.proxies, 1);
    assert_eq!(summary(&report), ["web shop app in-flight=2"]);

    good.file("/traffic", native_json("shop", 8, 0).as_bytes());
    wait_for("the increase", || summary(&reader.read()) == ["web shop app 2xx=3"]);
    assert!(!good.requests().iter().any(|request| request.contains("/elsewhere")));
}
