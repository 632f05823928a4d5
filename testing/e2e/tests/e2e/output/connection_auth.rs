//! On both engines, a connection that carried NTLM or Negotiate credentials is never handed to another client, whether it
//! leads to a backend, an ExternalAuth service or a mirror.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use portcullis_e2e::http::Connection;
use portcullis_e2e::{Portcullis, manifests, ports};

use crate::output::process::local;

const CREDENTIALS: [&[u8]; 5] = [
    b"Authorization: NTLM TlRMTVNTUAAB\r\n",
    b"authorization: negotiate YIIG\r\n",
    b"Proxy-Authorization: Ntlm TlRMTVNTUAAB\r\n",
    b"Authorization: Basic YQ==\r\nAuthorization: NTLM TlRMTVNTUAAB\r\n",
    b"Authorization: NTLM \xff\r\n",
];

/// A request as a backend received it.
struct ReceivedRequest {
    connection: usize,
    /// The values of `Authorization` and `Proxy-Authorization`.
    credentials: Vec<String>,
}

/// Responds with the number of the connection, reports each request before that, and ignores `Connection: close`. It lives as
/// long as the test's process.
fn numbering_backend() -> (u16, Receiver<ReceivedRequest>) {
    let listener = TcpListener::bind(local(0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    let (sender, received) = mpsc::channel();
    std::thread::spawn(move || {
        for (number, stream) in listener.incoming().map(Result::unwrap).enumerate() {
            let sender = sender.clone();
            std::thread::spawn(move || serve(&stream, number, &sender));
        }
    });
    (port, received)
}

fn serve(mut stream: &TcpStream, connection: usize, sender: &Sender<ReceivedRequest>) {
    let mut credentials = Vec::new();
    for line in BufReader::new(stream).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line).to_lowercase();
        if let Some((_, value)) = line.split_once("authorization:") {
            credentials.push(value.trim().to_owned());
        } else if line == "\r" {
            let _ =
                sender.send(ReceivedRequest { connection, credentials: std::mem::take(&mut credentials) });
            let response = format!("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n{connection:04}");
            let _ = stream.write_all(response.as_bytes());
        }
    }
}

/// Which backend connection serves a request with these header lines.
fn served_on(client: &mut Connection<TcpStream>, headers: &[u8]) -> String {
    client.send(&[b"GET / HTTP/1.1\r\nHost: a.test\r\n", headers, b"\r\n"].concat()).unwrap();
    let response = client.receive("GET").unwrap();
    assert_eq!(response.status, 200);
    response.text()
}

fn check(engine: &[&str]) {
    let (port, file) = (ports::free(), tempfile::NamedTempFile::with_suffix(".yaml").unwrap());
    std::fs::write(&file, manifests::http(port) + &manifests::service("a", numbering_backend().0)).unwrap();
    let _running = Portcullis::run(file.path(), [&["--workers", "1"], engine].concat());
    let client = || Connection::open(local(port)).unwrap();
    for credentials in CREDENTIALS {
        let case = credentials.escape_ascii();
        let (mut alice, mut bob) = (client(), client());
        let alice_connection = served_on(&mut alice, credentials);
        assert_ne!(served_on(&mut client(), b""), alice_connection, "{case}");
        assert_ne!(served_on(&mut bob, credentials), alice_connection, "{case}");
        assert_eq!(served_on(&mut alice, credentials), alice_connection, "the handshake goes on: {case}");
        drop(alice);
        assert_ne!(served_on(&mut client(), credentials), alice_connection, "{case}");
    }
    let pooled = served_on(&mut client(), b"");
    assert_eq!(
        served_on(&mut client(), b"Authorization: Bearer ntlm\r\n"),
        pooled,
        "all others share the pool"
    );
    assert_eq!(served_on(&mut client(), b""), pooled);
}

#[test]
fn the_native_engine_keeps_an_authenticated_connection_for_its_client() {
    check(&[]);
}

#[test]
fn envoy_keeps_an_authenticated_connection_for_its_client() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    check(&["--envoy", envoy.to_str().unwrap()]);
}

/// Serves manifests whose filters refer to the Service `b`. `test` gets a function that sends a request with some header lines
/// as a new client, and returns the one request that `b` received for it.
fn with_service(
    engine: &[&str],
    manifests: impl Fn(u16) -> String,
    test: impl Fn(&dyn Fn(&[u8]) -> ReceivedRequest),
) {
    let (port, file) = (ports::free(), tempfile::NamedTempFile::with_suffix(".yaml").unwrap());
    let (service, received) = numbering_backend();
    let services = manifests::service("a", numbering_backend().0) + &manifests::service("b", service);
    std::fs::write(&file, manifests(port) + &services).unwrap();
    let _running = Portcullis::run(file.path(), [&["--workers", "1"], engine].concat());
    test(&|headers| {
        served_on(&mut Connection::open(local(port)).unwrap(), headers);
        let request = received.recv_timeout(Duration::from_secs(30)).unwrap();
        assert!(received.try_recv().is_err(), "a second request: {}", headers.escape_ascii());
        request
    });
}

fn rule_with(filter: &str, port: u16) -> String {
    manifests::http(port).replace("- backendRefs", &format!("- filters: [{filter}]\n    backendRefs"))
}

fn listener_with(filter: &str, port: u16) -> String {
    let listener = format!("{{name: http, protocol: HTTP, port: {port}, filters: {{requests: [{filter}]}}}}");
    manifests::gateway(&listener) + manifests::ROUTE
}

fn check_external_auth(engine: &[&str]) {
    let on_rule: fn(&str, u16) -> String = rule_with;
    // If the service may replace `Authorization`, the client's value reaches it by a different mechanism.
    for (attach_filter, replaced) in
        [(on_rule, "x-user"), (on_rule, "authorization"), (listener_with, "x-user")]
    {
        let filter = format!(
            "{{type: ExternalAuth, externalAuth: {{protocol: HTTP, backendRef: {{name: b, port: 80}}, \
             http: {{allowedHeaders: [proxy-authorization], allowedResponseHeaders: [{replaced}]}}}}}}"
        );
        with_service(
            engine,
            |port| attach_filter(&filter, port),
            |send| {
                let large = format!("Authorization: Negotiate {}\r\n", "A".repeat(20_000));
                for credentials in CREDENTIALS.into_iter().chain([large.as_bytes()]) {
                    let case = format!("{replaced}: {:.80}", credentials.escape_ascii().to_string());
                    let alice = send(credentials);
                    assert!(has_connection_auth(&alice), "the service gets the credentials: {case}");
                    assert_ne!(send(b"").connection, alice.connection, "{case}");
                    assert_ne!(send(credentials).connection, alice.connection, "{case}");
                }
                let pooled = send(b"").connection;
                assert_eq!(
                    send(b"Authorization: Bearer ntlm\r\n").connection,
                    pooled,
                    "all others share the pool"
                );
                assert_eq!(send(b"").connection, pooled);
            },
        );
    }
}

fn has_connection_auth(request: &ReceivedRequest) -> bool {
    request.credentials.iter().any(|value| value.contains("ntlm ") || value.contains("negotiate "))
}

fn mirrored(port: u16) -> String {
    rule_with("{type: RequestMirror, requestMirror: {backendRef: {name: b, port: 80}}}", port)
}

#[test]
fn the_native_engine_shares_no_such_connection_to_an_auth_service() {
    check_external_auth(&[]);
}

#[test]
fn envoy_shares_no_such_connection_to_an_auth_service() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    check_external_auth(&["--envoy", envoy.to_str().unwrap()]);
}

#[test]
fn the_native_engine_shares_no_such_connection_to_a_mirror() {
    with_service(&[], mirrored, |send| {
        for credentials in CREDENTIALS {
            let alice = send(credentials);
            assert!(has_connection_auth(&alice), "{}", credentials.escape_ascii());
            assert_ne!(send(b"").connection, alice.connection, "{}", credentials.escape_ascii());
        }
    });
}

#[test]
fn envoy_redacts_such_credentials_for_a_mirror_and_no_others() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    with_service(&["--envoy", envoy.to_str().unwrap()], mirrored, |send| {
        for credentials in CREDENTIALS {
            assert_eq!(send(credentials).credentials, ["redacted"], "{}", credentials.escape_ascii());
        }
        assert_eq!(send(b"Authorization: Bearer ntlm\r\n").credentials, ["bearer ntlm"]);
        assert_eq!(send(b"").credentials, [""; 0]);
    });
}
