//! A request means the same to a backend, whichever HTTP versions the client and the backend use.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};

use http::Version;
use portcullis_e2e::http::Connection;
use portcullis_e2e::{Portcullis, TestCa, manifests, ports};
use portcullis_testkit::backend;
use tempfile::TempDir;

use crate::differential::raw_clients::RawRequest;
use crate::differential::{ENVOY, NATIVE, auth_service, engines};

const RULES: &str = "  - matches: [{headers: [{name: x-backend, value: HTTP/2.0}]}]
    backendRefs: [{name: h2c, port: 80}]
  - matches: [{path: {value: /protected}}, {queryParams: [{name: admin, value: '1'}]}]
    filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 80}, http: {}}}]
    backendRefs: [{name: a, port: 80}]
  - matches:
    - {path: {value: /caf%C3%A9}}
    - {queryParams: [{name: drink, value: café}]}
    - {queryParams: [{name: food, type: RegularExpression, value: 'cr.+pe'}]}
    filters: [{type: URLRewrite, urlRewrite: {hostname: matched.test}}]
    backendRefs: [{name: a, port: 80}]
";
const BACKEND_VERSIONS: [Version; 2] = [Version::HTTP_11, Version::HTTP_2];

/// A request as a backend received it.
#[derive(Debug, Default)]
struct ReceivedRequest {
    target: Vec<u8>,
    host: Option<String>,
    content_length: Option<String>,
}

fn serve_http1(mut stream: &TcpStream, received: &Sender<ReceivedRequest>) {
    let mut lines = BufReader::new(stream).split(b'\n').map_while(Result::ok);
    while let Some(request_line) = lines.next() {
        let target = request_line.split(|byte| *byte == b' ').nth(1).unwrap_or_default().to_vec();
        let mut request = ReceivedRequest { target, ..ReceivedRequest::default() };
        for line in lines.by_ref().take_while(|line| line != b"\r") {
            match String::from_utf8_lossy(&line).to_lowercase().split_once(':') {
                Some(("host", value)) => request.host = Some(value.trim().to_owned()),
                Some(("content-length", value)) => request.content_length = Some(value.trim().to_owned()),
                _ => {}
            }
        }
        let _ = received.send(request);
        let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n");
    }
}

fn serve_http2(stream: TcpStream, received: &Sender<ReceivedRequest>) {
    crate::h2c_backend::serve(stream, |request| {
        let length = request.headers().get("content-length");
        let _ = received.send(ReceivedRequest {
            target: request.uri().path_and_query().unwrap().as_str().into(),
            host: request.uri().host().map(str::to_owned),
            content_length: length.map(|length| length.to_str().unwrap().to_owned()),
        });
    });
}

/// Both engines, in front of an HTTP/1.1 and an HTTP/2 backend.
struct Fixture {
    port: u16,
    quic_port: u16,
    ca: TestCa,
    received: Receiver<ReceivedRequest>,
    _engines: [Portcullis; 2],
    _directory: TempDir,
}

impl Fixture {
    fn start() -> Option<Fixture> {
        let envoy = portcullis_envoy::for_test()?;
        let (directory, ca) = (tempfile::tempdir().unwrap(), TestCa::default());
        let (port, quic_port) = (ports::free(), ports::free());
        let (sender, received) = channel();
        let other_sender = sender.clone();
        let http1 = backend::spawn(move |stream| serve_http1(&stream, &sender));
        let http2 = backend::spawn(move |stream| serve_http2(stream, &other_sender));
        let gateway = manifests::gateway(&format!(
            "{{name: http, protocol: HTTP, port: {port}}}, {{name: h3, protocol: microgateway.airlock.com/http3, \
             port: {quic_port}, tls: {{certificateRefs: [{{name: c}}]}}}}"
        ));
        let services = [
            manifests::service("a", http1.port()),
            manifests::service("h2c", http2.port()).replacen(
                "port: 80}",
                "port: 80, appProtocol: kubernetes.io/h2c}",
                1,
            ),
            manifests::service("auth", auth_service::start()),
        ];
        let secret = ca.issue(&["a.test"]).secret("c");
        let resources = format!("{gateway}{}{RULES}{}---\n{secret}", manifests::ROUTE, services.concat());
        fs::write(directory.path().join("all.yaml"), resources).unwrap();
        let engines = engines(directory.path(), &envoy, &[]);
        Some(Fixture { port, quic_port, ca, received, _engines: engines, _directory: directory })
    }

    /// What the backend of a version received, if anything.
    fn forward(
        &self,
        ip: Ipv4Addr,
        client: Version,
        backend: Version,
        request: RawRequest<'_>,
    ) -> Option<ReceivedRequest> {
        let backend = format!("{backend:?}");
        let headers = [request.headers, &[("x-backend", backend.as_str())]].concat();
        let request = RawRequest { headers: &headers, ..request };
        match client {
            Version::HTTP_2 => request.send_http2((ip, self.port).into()),
            Version::HTTP_3 => request.send_http3((ip, self.quic_port).into(), &self.ca),
            _ => request.send_http1((ip, self.port).into()),
        }
        self.received.try_recv().ok()
    }
}

/// Each engine with each client version.
fn clients() -> impl Iterator<Item = (Ipv4Addr, Version)> {
    let versions = [Version::HTTP_11, Version::HTTP_2, Version::HTTP_3];
    [NATIVE, ENVOY].into_iter().flat_map(move |ip| versions.map(|version| (ip, version)))
}

fn get(target: &[u8]) -> RawRequest<'_> {
    RawRequest { method: "GET", target, headers: &[] }
}

fn percent_decoded(mut target: &[u8]) -> Vec<u8> {
    let mut decoded = Vec::new();
    while let [byte, rest @ ..] = target {
        let digits = rest.get(..2).filter(|_| *byte == b'%');
        let value = digits.and_then(|digits| u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok());
        decoded.push(value.unwrap_or(*byte));
        target = &rest[if value.is_some() { 2 } else { 0 }..];
    }
    decoded
}

#[test]
fn bytes_that_clients_leave_unencoded_reach_the_backend() {
    let Some(fixture) = Fixture::start() else { return };
    let targets: [&[u8]; 8] = [
        b"/s?q={\"a\":1}",
        b"/s?q=<>",
        b"/s?q=[`|^\\]&r=100%",
        b"/\"<>[`]^{|}",
        "/é".as_bytes(),
        "/s?q=é".as_bytes(),
        b"/\xe9",
        b"/s?q=\xe9",
    ];
    for ((ip, client), target) in clients().flat_map(|client| targets.map(|target| (client, target))) {
        for backend in BACKEND_VERSIONS {
            let case = format!("{ip}, {client:?} to {backend:?}: {}", target.escape_ascii());
            // Envoy never encodes a query, and the HTTP/2 backend's library rejects some bytes there.
            let is_query_rejected = target.contains(&b'?') && http::Uri::try_from(target).is_err();
            if ip == ENVOY && backend == Version::HTTP_2 && is_query_rejected {
                continue;
            }
            let received = fixture.forward(ip, client, backend, get(target)).map(|received| received.target);
            assert!(ip == ENVOY || received.as_ref().is_some_and(|target| target.is_ascii()), "{case}");
            // See "Malformed HTTP/1 requests" in docs/tasks/envoy-differences.md.
            let is_rejected = ip == ENVOY && client == Version::HTTP_11 && !target.is_ascii();
            let expected = (!is_rejected).then(|| target.to_vec());
            assert_eq!(received.as_deref().map(percent_decoded), expected, "{case}");
        }
    }
}

#[test]
fn non_ascii_bytes_match_like_their_percent_encoding() {
    let Some(fixture) = Fixture::start() else { return };
    for (ip, client) in clients().filter(|client| *client != (ENVOY, Version::HTTP_11)) {
        let host = |target: &str| fixture.forward(ip, client, Version::HTTP_11, get(target.as_bytes()))?.host;
        for target in ["/café", "/caf%C3%A9", "/?drink=café", "/?drink=caf%C3%A9", "/?é=é&food=crêpe"] {
            assert_eq!(host(target).as_deref(), Some("matched.test"), "{ip}, {client:?}: {target}");
        }
        assert_eq!(host("/cafè?drink=cafè").as_deref(), Some("a.test"), "{ip}, {client:?}");
    }
}

#[test]
fn non_ascii_bytes_do_not_hide_a_protected_query_parameter() {
    let Some(fixture) = Fixture::start() else { return };
    for (ip, client) in clients().filter(|client| *client != (ENVOY, Version::HTTP_11)) {
        let is_forwarded = |target: &[u8]| {
            let request = RawRequest { headers: &[("authorization", "bad")], ..get(target) };
            fixture.forward(ip, client, Version::HTTP_11, request).is_some()
        };
        let targets: [&[u8]; 3] = [b"/?a=\xe9&admin=0", b"/?a=\xe9&admin=1", b"/?\xe9=0&admin=1"];
        assert_eq!(targets.map(is_forwarded), [true, false, false], "{ip}, {client:?}");
    }
}

#[test]
fn an_empty_body_keeps_its_length() {
    let Some(fixture) = Fixture::start() else { return };
    for (ip, client) in clients() {
        let length = |backend, method, headers| {
            let request = RawRequest { method, target: b"/", headers };
            fixture.forward(ip, client, backend, request).expect("it is forwarded").content_length
        };
        for backend in BACKEND_VERSIONS {
            let case = format!("{ip}, {client:?} to {backend:?}");
            for method in ["POST", "PUT", "DELETE"] {
                let length = length(backend, method, &[("content-length", "0")][..]);
                assert_eq!(length.as_deref(), Some("0"), "{case}: {method}");
            }
            assert_eq!(length(backend, "GET", &[]), None, "{case}");
        }
        // The end of the stream is all that says that this body is empty.
        if client == Version::HTTP_2 {
            assert_eq!(length(Version::HTTP_11, "POST", &[]).as_deref(), Some("0"), "{ip}");
        }
    }
}

/// nginx, like RFC 9112 §3.2, rejects an HTTP/1.1 request without a Host. It also rejects an empty one.
#[test]
fn an_http10_request_without_host_is_forwarded_with_one() {
    let Some(fixture) = Fixture::start() else { return };
    for ip in [NATIVE, ENVOY] {
        for head in ["OPTIONS / HTTP/1.0", "GET / HTTP/1.0\r\nX-Backend: HTTP/2.0", "GET /protected HTTP/1.0"]
        {
            let mut connection = Connection::open((ip, fixture.port).into()).unwrap();
            connection.send(format!("{head}\r\n\r\n").as_bytes()).unwrap();
            assert_eq!(connection.receive("GET").unwrap().status, 204, "{ip}: {head}");
            assert_eq!(fixture.received.try_recv().unwrap().host.as_deref(), Some("0.0.0.0"), "{ip}: {head}");
        }
    }
}
