//! HTTP/3 with third-party clients: quic-go and aioquic.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use portcullis_e2e::{Portcullis, TestCa, manifests, ports, program};
use portcullis_golang::{Output, Program};
use tungstenite::handshake::derive_accept_key;

mod guarded;

/// A gateway with an HTTP/3 listener, and a backend that echoes bodies.
struct Fixture {
    _gateway: Portcullis,
    folder: tempfile::TempDir,
    port: u16,
    offset: u16,
}

impl Fixture {
    fn start() -> Fixture {
        Fixture::start_with(&[], None, "")
    }

    /// The same, served by Envoy; `None` if Envoy is not available.
    fn with_envoy() -> Option<Fixture> {
        let envoy = portcullis_envoy::for_test()?;
        Some(Fixture::start_with(&["--envoy".to_owned(), envoy.display().to_string()], None, ""))
    }

    /// Starts with an engine's arguments, the Gateway's `tls` settings and further manifests.
    fn start_with(engine: &[String], tls: Option<&str>, others: &str) -> Fixture {
        let folder = tempfile::tempdir().unwrap();
        let ca = TestCa::default();
        fs::write(folder.path().join("ca.pem"), ca.pem()).unwrap();
        let offset = ports::free_offset(&[443]);
        let listener = "{name: h3, protocol: microgateway.airlock.com/http3, port: 443, hostname: edge.test, \
                        tls: {certificateRefs: [{name: edge}]}}";
        let mut gateway = manifests::gateway(listener);
        if let Some(tls) = tls {
            gateway = gateway.replace("  listeners:", &format!("  tls: {{{tls}}}\n  listeners:"));
        }
        let resources = [
            gateway,
            manifests::ROUTE.to_owned(),
            service(echo()),
            ca.issue(&["edge.test"]).secret("edge"),
            others.to_owned(),
        ];
        let served = folder.path().join("resources");
        fs::create_dir(&served).unwrap();
        fs::write(served.join("all.yaml"), resources.join("\n---\n")).unwrap();
        let arguments =
            ["--port-offset".to_owned(), offset.to_string(), "--workers".to_owned(), "3".to_owned()];
        let gateway = Portcullis::run(&served, arguments.into_iter().chain(engine.iter().cloned()));
        Fixture { _gateway: gateway, folder, port: 443 + offset, offset }
    }

    fn ca_file(&self) -> PathBuf {
        self.folder.path().join("ca.pem")
    }
}

/// The route's Service, with one endpoint.
fn service(backend: SocketAddr) -> String {
    format!(
        "\
apiVersion: v1
kind: Service
metadata: {{name: a}}
spec: {{ports: [{{port: 80}}]}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {{name: a, labels: {{kubernetes.io/service-name: a}}}}
addressType: IPv4
endpoints: [{{addresses: [\"{}\"]}}]
ports: [{{port: {}}}]
",
        backend.ip(),
        backend.port()
    )
}

/// An HTTP/1.1 backend that responds with the request's body, or else its method and path. It never responds to
/// `/never`.
fn echo() -> SocketAddr {
    portcullis_testkit::backend::spawn(|stream| serve(&stream))
}

fn serve(stream: &TcpStream) {
    let mut input = BufReader::new(stream);
    loop {
        let mut head = Vec::new();
        let mut line = String::new();
        while input.read_line(&mut line).is_ok_and(|read| read > 2) {
            head.push(std::mem::take(&mut line));
            if head.len() > 1 {
                let (name, value) = head.last().unwrap().split_once(':').unwrap();
                *head.last_mut().unwrap() = format!("{}:{value}", name.to_ascii_lowercase());
            }
        }
        let Some(first) = head.first() else { return };
        let method_and_path = first.rsplit_once(' ').unwrap().0.to_owned();
        if head.iter().any(|line| line.trim() == "upgrade: websocket") {
            return tunnel(input, &head);
        }
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
        let body = match (length, chunked(&head)) {
            (Some(length), _) => {
                let mut body = vec![0; length.trim().parse().unwrap()];
                input.read_exact(&mut body).unwrap();
                body
            }
            (None, true) => read_chunked_body(&mut input),
            (None, false) => Vec::new(),
        };
        // A missing body and an empty one cannot be told apart before the stream ends.
        let body = if body.is_empty() { method_and_path.clone().into_bytes() } else { body };
        if method_and_path.ends_with("/never") {
            let _ = input.read(&mut [0]); // until the peer closes
            return;
        }
        let sent_body = if method_and_path.starts_with("HEAD") { &[][..] } else { &body };
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", body.len());
        if { stream }.write_all(&[response.as_bytes(), sent_body].concat()).is_err() {
            return;
        }
    }
}

/// Accepts a WebSocket and echoes its messages.
fn tunnel(mut input: BufReader<&TcpStream>, head: &[String]) {
    let key = head.iter().find_map(|line| line.strip_prefix("sec-websocket-key: ")).unwrap();
    let accept = derive_accept_key(key.trim().as_bytes());
    let mut output = *input.get_ref();
    let response = format!(
        "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Accept: {accept}\r\n\r\n"
    );
    output.write_all(response.as_bytes()).unwrap();
    std::io::copy(&mut input, &mut output).unwrap();
}

fn chunked(head: &[String]) -> bool {
    head.iter().any(|line| line.trim() == "transfer-encoding: chunked")
}

/// Reads a chunked body and its trailers.
fn read_chunked_body(input: &mut impl BufRead) -> Vec<u8> {
    let mut body = Vec::new();
    loop {
        let mut line = String::new();
        input.read_line(&mut line).unwrap();
        let size = usize::from_str_radix(line.trim(), 16).unwrap();
        let mut chunk = vec![0; size];
        input.read_exact(&mut chunk).unwrap();
        body.extend_from_slice(&chunk);
        line.clear();
        while size == 0 && input.read_line(&mut line).unwrap() > 2 {
            line.clear();
        }
        if size == 0 {
            return body;
        }
        input.read_exact(&mut [0; 2]).unwrap();
    }
}

/// The checks that a client reports as passed.
fn passed_checks(client: &mut Command) -> Vec<String> {
    let output = client.stdin(Stdio::null()).stderr(Stdio::inherit()).output().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "it got as far as {stdout:?}");
    stdout.lines().map(str::to_owned).collect()
}

/// The quic-go client, if it can be built.
fn quic_go(fixture: &Fixture) -> Option<Command> {
    portcullis_golang::is_usable().then(|| {
        let sources = program::root().join("testing/http3");
        let (output, linker_flags) = (Output::Package("."), "-s -w");
        let client =
            Program { sources, name: "http3", toolchain: "auto", linker_flags, output }.build().unwrap();
        let mut command = Command::new(client);
        let address = format!("127.0.0.1:{}", fixture.port);
        command.args(["-address", &address, "-host", "edge.test", "-ca"]).arg(fixture.ca_file());
        command
    })
}

/// The checks of the client in `testing/http3`, which prints the name of each one that passes.
const QUIC_GO: [&str; 7] = ["get", "head", "body", "many at once", "websocket", "cancelled", "migration"];

#[test]
fn quic_go_is_served() {
    let fixture = Fixture::start();
    let Some(mut client) = quic_go(&fixture) else { return };
    assert_eq!(passed_checks(&mut client), QUIC_GO);
}

#[test]
fn quic_go_is_served_by_envoy() {
    let Some(fixture) = Fixture::with_envoy() else { return };
    let Some(mut client) = quic_go(&fixture) else { return };
    // Envoy does not respond to path validation probes from another port (docs/tasks/envoy-differences.md).
    assert_eq!(passed_checks(client.arg("--stays")), QUIC_GO[..6]);
}

/// The aioquic client, if it can be installed.
fn aioquic(fixture: &Fixture) -> Option<Command> {
    let mut command = Command::new(crate::python::with_requirements("testing/http3/requirements.txt")?);
    command.arg(Path::new("testing/http3/client.py")).current_dir(program::root());
    command.args(["--port", &fixture.port.to_string(), "--host", "edge.test", "--ca"]).arg(fixture.ca_file());
    Some(command)
}

/// The checks of `testing/http3/client.py`, which prints the name of each one that passes.
const AIOQUIC: [&str; 8] = [
    "get",
    "body",
    "trailers",
    "many_at_once",
    "websocket",
    "other_connection_ids",
    "other_keys",
    "malformed",
];

#[test]
fn aioquic_is_served() {
    let fixture = Fixture::start();
    let Some(mut client) = aioquic(&fixture) else { return };
    assert_eq!(passed_checks(&mut client), AIOQUIC);
}

#[test]
fn aioquic_is_served_by_envoy() {
    let Some(fixture) = Fixture::with_envoy() else { return };
    let Some(mut client) = aioquic(&fixture) else { return };
    assert_eq!(passed_checks(&mut client), AIOQUIC);
}

/// Alt-Svc advertises the bound port, including the port offset.
#[test]
fn responses_over_tls_advertise_http3() {
    for fixture in [Some(Fixture::start()), Fixture::with_envoy()].into_iter().flatten() {
        advertises_http3(&fixture);
    }
}

fn advertises_http3(fixture: &Fixture) {
    let output = Command::new("curl")
        .args(["-sS", "-o", "/dev/null", "-D", "-", "--cacert"])
        .arg(fixture.ca_file())
        .args(["--resolve", &format!("edge.test:{}:127.0.0.1", fixture.port)])
        .arg(format!("https://edge.test:{}/", fixture.port))
        .output()
        .unwrap();
    let head = String::from_utf8(output.stdout).unwrap();
    let alt_svc = head.lines().find_map(|line| line.strip_prefix("alt-svc: "));
    assert_eq!(
        alt_svc.map(str::trim),
        Some(&*format!("h3=\":{}\"; ma=86400", 443 + fixture.offset)),
        "{head}"
    );
}
