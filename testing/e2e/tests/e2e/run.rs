//! `portcullis run`: startup, invalid input, reloads and draining.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::{Command, Stdio};
use std::time::Duration;

use portcullis_e2e::files::replace;
use portcullis_e2e::{Portcullis, http, manifests, ports, program};
use portcullis_testkit::repeat_if_stalled;
use portcullis_testkit::wait_within;
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(60);

fn at(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

fn status(port: u16) -> Option<u16> {
    http::get(at(port), "a", "/").ok().map(|response| response.status)
}

#[test]
fn an_echo_backend_returns_the_request_and_its_service() {
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    fs::write(folder.path().join("all.yaml"), manifests::served(port)).unwrap();
    let _running = Portcullis::run(folder.path(), ["--echo"]);
    let response = http::get(at(port), "shop.test", "/a/b?x=1").unwrap();
    let echoed: Value = serde_json::from_slice(&response.body).unwrap();
    assert_eq!(echoed["service"], "default/a");
    assert_eq!((echoed["path"].as_str(), echoed["query"].as_str()), (Some("/a/b"), Some("x=1")));
    assert_eq!(echoed["host"], "shop.test");
}

#[test]
fn an_echo_backend_follows_its_service() {
    let folder = tempfile::tempdir().unwrap();
    let (port, file) = (ports::free(), folder.path().join("all.yaml"));
    fs::write(&file, manifests::http(port)).unwrap();
    let _running = Portcullis::run(folder.path(), ["--echo"]);
    assert_eq!(status(port), Some(500), "the Service is missing");
    replace(&file, &manifests::served(port));
    wait_within(TIMEOUT, "the new Service is served", || status(port) == Some(200));
    replace(&file, &manifests::http(port));
    wait_within(TIMEOUT, "the Service is gone", || status(port) == Some(500));
}

#[test]
fn a_directory_without_gateways_is_ready_and_serves_later_ones() {
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    fs::write(folder.path().join("service.yaml"), manifests::SERVICE).unwrap();
    let _running = Portcullis::run(folder.path(), ["--echo"]);
    fs::write(folder.path().join("all.yaml"), manifests::http(port)).unwrap();
    wait_within(TIMEOUT, "the Gateway is served", || status(port) == Some(200));
}

#[test]
fn all_startup_errors_are_reported_at_once_and_nothing_is_served() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("a.yaml"), "kind: [\n").unwrap();
    fs::write(folder.path().join("b.yaml"), manifests::served(0)).unwrap();
    let output =
        program::output(["run".as_ref(), folder.path().as_os_str(), "--admin".as_ref(), "off".as_ref()]);
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr.contains("a.yaml:") && stderr.contains("b.yaml:11:"), "{stderr}");
}

#[test]
fn a_file_that_breaks_later_keeps_its_last_good_version() {
    let folder = tempfile::tempdir().unwrap();
    let (port, file) = (ports::free(), folder.path().join("all.yaml"));
    fs::write(&file, manifests::served(port)).unwrap();
    let _running = Portcullis::run(folder.path(), ["--echo"]);
    replace(&file, "kind: [\n");
    let later = folder.path().join("zz.yaml");
    let other = ports::free();
    let gateway = manifests::http(other).replace("name: web", "name: other").replace("name: r}", "name: r2}");
    fs::write(&later, gateway).unwrap();
    wait_within(TIMEOUT, "a good file beside it is served", || status(other) == Some(200));
    assert_eq!(status(port), Some(200));
}

#[test]
fn a_file_that_grows_past_a_budget_keeps_its_last_good_version() {
    let folder = tempfile::tempdir().unwrap();
    let (port, file) = (ports::free(), folder.path().join("all.yaml"));
    fs::write(&file, manifests::served(port)).unwrap();
    let running = Portcullis::run(folder.path(), ["--echo"]);
    // Two files that exceed the limits on input: nested YAML aliases that expand enormously, and one very long list.
    let aliased_list =
        |name: &str, node: &str, aliases| format!("[&{name} {node}{}]", format!(",*{name}").repeat(aliases));
    let matches = aliased_list("m", &format!("{{headers: {}}}", aliased_list("h", "{bad: 1}", 15)), 63);
    let rules = aliased_list("r", &format!("{{matches: {matches}}}"), 15);
    let exploding =
        manifests::ROUTE.replace("\n  - backendRefs: [{name: a, port: 80}]", &format!(" {rules}"));
    let flat = format!("[{}]", "a,".repeat(600_000));
    for (index, text) in [exploding.repeat(100), flat].iter().enumerate() {
        replace(&file, text);
        // Files are read in order, so this one is served only when the other has been read.
        let other = ports::free();
        let gateway = manifests::http(other).replace("name: web", &format!("name: other{index}"));
        let gateway = gateway.replace("name: r}", &format!("name: r{index}}}"));
        replace(&folder.path().join(format!("later{index}.yaml")), &gateway);
        wait_within(TIMEOUT, "a good file beside it is served", || status(other) == Some(200));
        assert_eq!(status(port), Some(200));
    }
    let memory = fs::read_to_string(format!("/proc/{}/status", running.pid())).unwrap();
    let peak = memory.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    assert!(peak.trim_end_matches("kB").trim().parse::<u64>().unwrap() < 500_000, "{peak}");
}

#[test]
fn a_port_in_use_is_retried_and_the_rest_is_served() {
    let folder = tempfile::tempdir().unwrap();
    let occupied = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let (port, other) = (occupied.local_addr().unwrap().port(), ports::free());
    let listeners =
        format!("{{name: a, protocol: HTTP, port: {other}}}, {{name: b, protocol: HTTP, port: {port}}}");
    let text = [&manifests::gateway(&listeners), manifests::ROUTE, manifests::SERVICE].concat();
    fs::write(folder.path().join("all.yaml"), text).unwrap();
    let _running = Portcullis::run(folder.path(), ["--echo"]);
    assert_eq!(status(other), Some(200));
    drop(occupied);
    wait_within(TIMEOUT, "the port is served once it is free", || status(port) == Some(200));
}

#[test]
fn sigterm_drains_and_exits_with_0() {
    repeat_if_stalled(Duration::from_secs(2), || {
        let folder = tempfile::tempdir().unwrap();
        let port = ports::free();
        fs::write(folder.path().join("all.yaml"), manifests::served(port)).unwrap();
        let mut running = Portcullis::run(folder.path(), ["--echo", "--drain-delay", "2s"]);
        let mut keep_alive = http::Connection::open(at(port)).unwrap();
        assert_eq!(keep_alive.get("a", "/").unwrap().status, 200);
        running.terminate();
        wait_within(TIMEOUT, "readiness fails", || {
            running.admin_get("/readyz").is_some_and(|response| response.status == 503)
        });
        assert_eq!(status(port), Some(200), "new connections are taken while load balancers notice");
        assert_eq!(keep_alive.get("a", "/").unwrap().status, 200);
        assert_eq!(running.wait(), Some(0));
    });
}

#[test]
fn a_second_signal_exits_immediately() {
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    fs::write(folder.path().join("all.yaml"), manifests::served(port)).unwrap();
    let mut running = Portcullis::run(folder.path(), ["--echo", "--drain-delay", "1h"]);
    running.terminate();
    wait_within(TIMEOUT, "readiness fails", || {
        running.admin_get("/readyz").is_some_and(|response| response.status == 503)
    });
    running.terminate();
    assert_eq!(running.wait(), Some(0));
}

#[test]
fn startup_prints_curl_commands_that_work() {
    if !portcullis_workspace::skip::has_program("curl") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let port = ports::free();
    fs::write(folder.path().join("all.yaml"), manifests::served(port)).unwrap();
    let mut child = Command::new(program::binary())
        .arg("run")
        .arg(folder.path())
        .args(["--echo", "--bind", "127.0.0.1", "--admin", "off"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut lines = std::io::BufRead::lines(std::io::BufReader::new(child.stdout.take().unwrap()));
    let command =
        lines.find_map(|line| line.unwrap().split_once("  #").map(|(command, _)| command.trim().to_owned()));
    let output = Command::new("sh").args(["-c", &format!("{} -s", command.unwrap())]).output().unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    let echoed: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(echoed["service"], "default/a");
}
