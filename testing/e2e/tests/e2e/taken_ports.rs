//! Ports that another process holds: `status --admin` and `check --admin` report each, and `/readyz` fails only if all are taken.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

use portcullis_e2e::{Portcullis, manifests, ports, program};
use portcullis_testkit::wait_for;

/// The output of `status --admin` in this format.
fn status(file: &Path, running: &Portcullis, format: &str) -> String {
    let admin = running.admin.to_string();
    let output = program::output(["status", file.to_str().unwrap(), "--admin", &admin, "-o", format]);
    String::from_utf8(output.stdout).unwrap()
}

/// Waits until `/readyz` has this status, and `status --admin` reports exactly these ports.
fn wait_for_state(file: &Path, running: &Portcullis, readiness: u16, taken: &[u16]) {
    let mut expected: Vec<String> = taken.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    expected.sort();
    wait_for(&format!("{readiness} with {expected:?}"), || {
        let text = status(file, running, "text");
        let errors = text.split("cannot listen on ").skip(1);
        let mut named: Vec<&str> =
            errors.filter_map(|error| Some(error.split_once(": the port is in use")?.0)).collect();
        named.sort_unstable();
        named.dedup();
        let found = running.admin_get("/readyz").map(|response| response.status);
        (named == expected && found == Some(readiness)).then_some(()).ok_or(format!("{found:?}\n{text}"))
    });
}

fn taken_ports_are_reported(options: &[&str]) {
    let (folder, [a, b]) = (tempfile::tempdir().unwrap(), [ports::free(), ports::free()]);
    let [first, second] = [a, b].map(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap());
    let listeners = format!("{{name: a, protocol: HTTP, port: {a}}}, {{name: b, protocol: HTTP, port: {b}}}");
    let file = folder.path().join("all.yaml");
    fs::write(&file, manifests::gateway(&listeners)).unwrap();
    let arguments = ["run", file.to_str().unwrap(), "--bind", "127.0.0.1", "--workers", "1"];
    let running = Portcullis::begin(&folder.path().join("log"), arguments.iter().chain(options));
    wait_for_state(&file, &running, 503, &[a, b]);
    let table = status(&file, &running, "table");
    assert!(table.contains("\nFailing   Gateway/default/web ") && table.contains("\n1 failing, "), "{table}");
    drop(first);
    wait_for_state(&file, &running, 200, &[b]);
    let check = program::output(["check", file.to_str().unwrap(), "--admin", &running.admin.to_string()]);
    let text = String::from_utf8(check.stdout).unwrap();
    assert_eq!(check.status.code(), Some(1), "{text}");
    assert!(text.contains(&format!("cannot listen on 127.0.0.1:{b}: the port is in use")), "{text}");
    drop(second);
    wait_for_state(&file, &running, 200, &[]);
}

#[test]
fn the_native_proxy_reports_taken_ports() {
    taken_ports_are_reported(&[]);
}

#[test]
fn envoy_reports_taken_ports() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    taken_ports_are_reported(&["--envoy", envoy.to_str().unwrap()]);
}
