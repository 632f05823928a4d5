//! Access logs configured by EnvoyProxy: both engines write the same lines, each Gateway to its own files.
//!
//! The formats and conditions that explain the expected lines are in `access_logs/resources.yaml` and
//! `access_logs/chosen.yaml`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, iter, thread};

use portcullis_e2e::{Portcullis, http, ports};
use serde_json::{Value, json};

/// Two Gateways on one port, each with its own logs, and one without logs.
const RESOURCES: &str = include_str!("access_logs/resources.yaml");

/// Waits until a file has `count` lines and returns them.
fn lines(file: &Path, count: usize) -> Vec<String> {
    let end = Instant::now() + Duration::from_secs(20);
    let read = || fs::read_to_string(file).unwrap_or_default();
    // Envoy flushes its files once a second, without a signal.
    while read().lines().count() < count && Instant::now() < end {
        thread::sleep(Duration::from_millis(20));
    }
    read().lines().map(str::to_owned).collect()
}

fn parse_json(line: &str) -> Value {
    serde_json::from_str(line).unwrap_or_else(|error| panic!("{line}: {error}"))
}

fn get_status(address: SocketAddr, host: &str, path: &str) -> u16 {
    let mut connection = http::Connection::open(address).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nX-Name: abcdefgh\r\n\r\n");
    connection.send(request.as_bytes()).unwrap();
    connection.receive("GET").unwrap().status
}

fn check(arguments: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    let file = folder.path().join("all.yaml");
    let resources = RESOURCES.replace("FOLDER", folder.path().to_str().unwrap());
    fs::write(&file, resources.replace("LISTENED_AT", &port.to_string())).unwrap();
    let _running = Portcullis::run(&file, iter::once("--echo").chain(arguments.iter().copied()));
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let statuses = [("a.test", "/x?q"), ("b.test", "/x"), ("c.test", "/x"), ("a.test", "/none")];
    assert_eq!(statuses.map(|(host, path)| get_status(address, host, path)), [200, 200, 200, 404]);

    let (text_lines, json_lines) =
        (lines(&folder.path().join("words"), 2), lines(&folder.path().join("objects"), 1));
    let cluster = "http1:Service/default/app:80";
    assert_eq!(
        text_lines[0],
        format!("GET /x?q HTTP/1.1 200 - via_upstream abcde told - {cluster} 127.0.0.1 100%")
    );
    assert!(text_lines[1].starts_with("GET /none HTTP/1.1 404 NR "), "{}", text_lines[1]);
    assert!(text_lines[1].ends_with(" abcde - - - 127.0.0.1 100%"), "{}", text_lines[1]);
    assert_eq!(text_lines.len(), 2);
    assert_eq!(lines(&folder.path().join("words-too"), 2), text_lines);
    let expected = json!({"code": 200, "path": "/x", "none": null, "both": "HTTP/1.1 -", "host": "b.test"});
    assert_eq!(json_lines.iter().map(|line| parse_json(line)).collect::<Vec<_>>(), [expected]);
    let standard = parse_json(&lines(&folder.path().join("standard"), 1)[0]);
    // The default JSON format has 24 fields.
    assert_eq!(standard.as_object().unwrap().len(), 24);
    assert_eq!(standard["method"], "GET");
    assert_eq!(standard["x-request-id"].as_str().unwrap().len(), 36);
    assert!(standard["downstream_remote_address"].as_str().unwrap().starts_with("127.0.0.1:"));
    assert!(standard["duration"].is_u64(), "{standard}");
    assert_eq!(standard["x-forwarded-for"], "127.0.0.1");
    assert_eq!(standard["upstream_cluster"], cluster);
}

#[test]
fn lines_follow_their_configured_formats() {
    check(&[]);
}

#[test]
fn envoy_writes_the_same_lines() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    check(&["--envoy", envoy.to_str().unwrap()]);
}

/// A line is logged if any CEL condition matches. Connections and attempts have their own logs.
#[test]
fn envoy_logs_only_matching_requests() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    let file = folder.path().join("all.yaml");
    let resources =
        include_str!("access_logs/chosen.yaml").replace("FOLDER", folder.path().to_str().unwrap());
    fs::write(&file, resources.replace("LISTENED_AT", &port.to_string())).unwrap();
    let _running = Portcullis::run(&file, ["--echo", "--envoy", envoy.to_str().unwrap()]);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    assert_eq!(["/x", "/none"].map(|path| get_status(address, "a.test", path)), [200, 404]);
    let written = |name, count| lines(&folder.path().join(name), count);
    assert_eq!(written("connections", 2), ["connection from 127.0.0.1"; 2]);
    assert_eq!(written("attempts", 1), ["/x at http1:Service/default/app:80"]);
    assert_eq!(written("failures", 1), ["/none 404"]);
}

/// A line is written if any of the setting's `matches` is true.
#[test]
fn only_matching_requests_are_logged() {
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    let file = folder.path().join("all.yaml");
    let resources =
        include_str!("access_logs/chosen.yaml").replace("FOLDER", folder.path().to_str().unwrap());
    fs::write(&file, resources.replace("LISTENED_AT", &port.to_string())).unwrap();
    let _running = Portcullis::run(&file, ["--echo"]);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    assert_eq!(["/x", "/none"].map(|path| get_status(address, "a.test", path)), [200, 404]);
    assert_eq!(lines(&folder.path().join("failures"), 1), ["/none 404"]);
}
