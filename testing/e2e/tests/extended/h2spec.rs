//! HTTP/2 conformance of listeners, checked by h2spec. It targets RFC 7540; its successor RFC 9113 allows a little
//! more.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use portcullis_e2e::{Portcullis, TestCa, manifests, ports, program};
use portcullis_golang::{Output, Program};

/// How many cases h2spec 2.2.1 has, the strict ones included.
const CASES: usize = 146;

/// The h2spec binary; `None` if Go is not installed.
fn h2spec() -> Option<PathBuf> {
    if !portcullis_golang::is_usable() {
        return None;
    }
    let program = Program {
        sources: program::root().join("testing/h2spec"),
        name: "h2spec",
        toolchain: "auto",
        linker_flags: "-s -w",
        output: Output::Package("github.com/summerwind/h2spec/cmd/h2spec"),
    };
    Some(program.build().expect("it builds"))
}

/// A Gateway with a plaintext and a TLS listener that send every host to an echo backend.
fn resources(plaintext: u16, tls: u16) -> String {
    let pair = TestCa::default().issue(&["localhost"]);
    let listeners = format!(
        "{{name: http, protocol: HTTP, port: {plaintext}}}, \
         {{name: https, protocol: HTTPS, port: {tls}, tls: {{certificateRefs: [{{name: pair}}]}}}}"
    );
    let indented = |pem: &str| pem.replace('\n', "\n    ");
    let secret = format!(
        "---
apiVersion: v1
kind: Secret
metadata: {{name: pair}}
type: kubernetes.io/tls
stringData:
  tls.crt: |
    {}
  tls.key: |
    {}
",
        indented(&pair.certificate),
        indented(&pair.key)
    );
    [&manifests::gateway(&listeners), manifests::ROUTE, manifests::SERVICE, &secret].concat()
}

/// Runs all cases and returns how many there were, and the titles of those that failed.
fn check_cases(h2spec: &PathBuf, port: u16, arguments: &[&str]) -> (usize, Vec<String>) {
    let folder = tempfile::tempdir().unwrap();
    let report = folder.path().join("report.xml");
    let mut command = Command::new(h2spec);
    command.args(["--strict", "--timeout", "5", "--port", &port.to_string()]).args(arguments);
    command.arg("--junit-report").arg(&report).stdout(Stdio::null());
    command.status().expect("it starts");
    let report = fs::read_to_string(report).expect("it reports");
    let cases: Vec<&str> = report.split("<testcase ").skip(1).collect();
    let failed = cases.iter().filter(|case| case.contains("<error>") || case.contains("<failure>"));
    let title = |case: &&str| case.split('"').nth(3).unwrap_or_default().to_owned();
    (cases.len(), failed.map(title).collect())
}

#[test]
fn every_clause_holds_over_tls_and_in_plaintext() {
    let Some(h2spec) = h2spec() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (plaintext, tls) = (ports::free(), ports::free());
    fs::write(folder.path().join("all.yaml"), resources(plaintext, tls)).unwrap();
    let _running = Portcullis::run(folder.path(), ["--echo"]);
    assert_eq!(check_cases(&h2spec, tls, &["--tls", "--insecure"]), (CASES, Vec::new()));
    // A plaintext listener also serves HTTP/1.1, so an invalid preface is a malformed HTTP/1.1 request: it gets 400
    // and the connection is closed. RFC 9113 §3.4 lets a server omit GOAWAY in that case, since the peer is not
    // using HTTP/2. h2spec expects a close without a response.
    assert_eq!(
        check_cases(&h2spec, plaintext, &[]),
        (CASES, vec!["Sends invalid connection preface".to_owned()])
    );
}
