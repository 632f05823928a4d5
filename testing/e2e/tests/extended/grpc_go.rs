//! gRPC through the gateway with grpc-go at both ends: gRPC's interoperability tests and grpcurl, with plaintext
//! and TLS on both sides.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use portcullis_e2e::{Portcullis, TestCa, manifests, ports, program};
use portcullis_golang::{Output, Program};

/// Every case that needs no cloud service. They include unary, client-streaming, server-streaming and bidirectional
/// calls.
const CASES: [&str; 15] = [
    "empty_unary",
    "large_unary",
    "client_streaming",
    "server_streaming",
    "ping_pong",
    "empty_stream",
    "timeout_on_sleeping_server",
    "cancel_after_begin",
    "cancel_after_first_response",
    "status_code_and_message",
    "special_status_message",
    "custom_metadata",
    "unimplemented_method",
    "unimplemented_service",
    "rpc_soak",
];

/// Builds a program of the Go module; `None` if Go is not installed.
pub(crate) fn build_go_program(name: &'static str, package: &'static str) -> Option<PathBuf> {
    if !portcullis_golang::is_usable() {
        return None;
    }
    let sources = program::root().join("testing/grpc");
    let output = Output::Package(package);
    let program = Program { sources, name, toolchain: "auto", linker_flags: "-s -w", output };
    Some(program.build().expect("it builds"))
}

/// A server that prints its address when it listens. It is killed when dropped.
pub(crate) struct Server {
    child: Child,
    pub(crate) port: u16,
}

impl Server {
    pub(crate) fn spawn(command: &mut Command) -> Server {
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let mut address = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut address).unwrap();
        let port = address.trim().rsplit(':').next().unwrap().parse().unwrap();
        Server { child, port }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A plaintext listener with a plaintext server, and a TLS listener with a TLS server.
struct Fixture {
    _servers: [Server; 2],
    _gateway: Portcullis,
    folder: tempfile::TempDir,
    plaintext: u16,
    tls: u16,
}

impl Fixture {
    fn start() -> Option<Fixture> {
        let server = build_go_program("grpc-server", ".")?;
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str| folder.path().join(name);
        let ca = TestCa::default();
        let (edge, inside) = (ca.issue(&["edge.test"]), ca.issue(&["inside.test"]));
        fs::write(file("ca.pem"), ca.pem()).unwrap();
        fs::write(file("inside.crt"), &inside.certificate).unwrap();
        fs::write(file("inside.key"), &inside.key).unwrap();
        let (certificate, key) = (file("inside.crt"), file("inside.key"));
        let servers = [
            Server::spawn(&mut Command::new(&server)),
            Server::spawn(Command::new(&server).arg("-certificate").arg(certificate).arg("-key").arg(key)),
        ];
        let (plaintext, tls) = (ports::free(), ports::free());
        let listeners = format!(
            "{{name: clear, protocol: HTTP, port: {plaintext}}}, \
             {{name: tls, protocol: HTTPS, port: {tls}, tls: {{certificateRefs: [{{name: edge}}]}}}}"
        );
        let mut resources = manifests::gateway(&listeners);
        for (name, server) in ["clear", "tls"].iter().zip(&servers) {
            resources += &route_and_service(name, server.port);
        }
        resources += &backend_tls_policy(&ca.pem());
        resources += "---\n";
        resources += &edge.secret("edge");
        let served = folder.path().join("resources");
        fs::create_dir(&served).unwrap();
        fs::write(served.join("all.yaml"), resources).unwrap();
        let gateway = Portcullis::run(&served, [] as [&str; 0]);
        Some(Fixture { _servers: servers, _gateway: gateway, folder, plaintext, tls })
    }

    fn ca_file(&self) -> PathBuf {
        self.folder.path().join("ca.pem")
    }
}

/// A route from a listener to the Service of the same name.
fn route_and_service(name: &str, port: u16) -> String {
    let route = format!(
        r#"---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {{name: {name}}}
spec:
  parentRefs: [{{name: web, sectionName: {name}}}]
  rules:
  - matches:
    - method: {{service: grpc.testing.TestService}}
    - method: {{type: RegularExpression, service: "grpc\\.reflection\\..*"}}
    backendRefs: [{{name: {name}, port: 80}}]
"#
    );
    route + &manifests::service(name, port)
}

/// The BackendTLSPolicy for the Service `tls`.
fn backend_tls_policy(ca: &str) -> String {
    format!(
        r#"---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {{name: tls}}
spec:
  targetRefs: [{{group: "", kind: Service, name: tls}}]
  validation: {{hostname: inside.test, caCertificateRefs: [{{group: "", kind: ConfigMap, name: inside}}]}}
---
apiVersion: v1
kind: ConfigMap
metadata: {{name: inside}}
data:
  ca.crt: |
    {}
"#,
        ca.trim_end().replace('\n', "\n    ")
    )
}

#[test]
fn every_interoperability_case_passes() {
    let Some(client) = build_go_program("grpc-interop-client", "google.golang.org/grpc/interop/client")
    else {
        return;
    };
    let fixture = Fixture::start().expect("there is Go");
    let run = |case: &str, port: u16, extra_arguments: &[String]| {
        let mut command = Command::new(&client);
        command.args([&format!("--test_case={case}"), &format!("--server_port={port}")]);
        let output = command.args(["--server_host=127.0.0.1"]).args(extra_arguments).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{case} at {port}: {stderr}");
    };
    let ca = format!("--ca_file={}", fixture.ca_file().display());
    let tls = ["--use_tls", "--use_test_ca", "--server_host_override=edge.test", &ca];
    for case in CASES {
        run(case, fixture.plaintext, &[]);
        run(case, fixture.tls, &tls.map(str::to_owned));
    }
}

#[test]
fn grpcurl_can_use_reflection_and_make_calls() {
    let Some(grpcurl) = build_go_program("grpcurl", "github.com/fullstorydev/grpcurl/cmd/grpcurl") else {
        return;
    };
    let fixture = Fixture::start().expect("there is Go");
    let ca = fixture.ca_file();
    let (plaintext, tls) = (format!("127.0.0.1:{}", fixture.plaintext), format!("127.0.0.1:{}", fixture.tls));
    let secure = ["-cacert", ca.to_str().unwrap(), "-authority", "edge.test"];
    for (address, tls_arguments) in [(plaintext, &["-plaintext"][..]), (tls, &secure)] {
        let run = |before: &[&str], after: &[&str]| {
            let mut command = Command::new(&grpcurl);
            let output = command.args(tls_arguments).args(before).arg(&address).args(after).output().unwrap();
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "{after:?} at {address}: {stderr}");
            String::from_utf8(output.stdout).unwrap()
        };
        assert!(run(&[], &["list"]).contains("grpc.testing.TestService"));
        assert!(run(&[], &["describe", "grpc.testing.TestService.FullDuplexCall"]).contains("stream"));
        let unary = run(&["-d", r#"{"responseSize": 3}"#], &["grpc.testing.TestService/UnaryCall"]);
        assert!(unary.contains(r#""body": "AAAA""#), "{unary}");
        let twice =
            r#"{"responseParameters": [{"size": 1}, {"size": 2}]} {"responseParameters": {"size": 3}}"#;
        let duplex = run(&["-d", twice], &["grpc.testing.TestService/FullDuplexCall"]);
        assert_eq!(duplex.matches("payload").count(), 3, "{duplex}");
    }
}
