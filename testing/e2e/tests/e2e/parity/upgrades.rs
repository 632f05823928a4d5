//! Protocol upgrades (RFC 9110 §7.8).
//!
//! Each case runs on both engines. The backend accepts an upgrade under `/tunnel`, and otherwise responds with the
//! request that it received.

use std::io::{BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use bytes::Bytes;
use portcullis_e2e::{TestCa, manifests};

use super::backend::{self, header, read_head};
use super::{
    ENGINES, ENVOY, Engines, NATIVE, TO_BACKEND, block_on, ca_config_map, external_auth, head, http_listener,
    http2, route,
};

/// The example of RFC 6455 §1.3.
const KEY: &str = "dGhlIHNhbXBsZSBub25jZQ==";
const ACCEPT: &str = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";

pub(super) fn offer(protocol: &str) -> String {
    format!("connection: upgrade\r\nupgrade: {protocol}\r\nsec-websocket-key: {KEY}\r\n")
}

/// Upgrades a connection. Returns it with the response head.
pub(super) fn open(
    engines: &Engines,
    engine: Ipv4Addr,
    method: &str,
    protocol: &str,
) -> (BufReader<TcpStream>, String) {
    let mut stream = BufReader::new(engines.connect(engine));
    stream.get_mut().write_all(head(&format!("{method} /tunnel"), &offer(protocol)).as_bytes()).unwrap();
    let response = read_head(&mut stream).unwrap();
    assert!(response.starts_with("HTTP/1.1 101 "), "{engine}, {protocol}: {response}");
    (stream, response)
}

pub(super) fn assert_echoes(tunnel: &mut BufReader<TcpStream>) {
    tunnel.get_mut().write_all(b"ping").unwrap();
    let mut echo = [0; 4];
    tunnel.read_exact(&mut echo).unwrap();
    assert_eq!(&echo, b"ping");
}

/// What comes back through an extended CONNECT (RFC 8441). `None` if it opens no tunnel.
pub(super) async fn extended_connect(engines: &Engines, engine: Ipv4Addr, protocol: &str) -> Option<Bytes> {
    let request = http::Request::connect("http://a.test/tunnel").extension(h2::ext::Protocol::from(protocol));
    let (response, mut body) =
        http2(engines, engine).await.send_request(request.body(()).unwrap(), false).unwrap();
    let response = response.await.ok().filter(|response| response.status() == 200)?;
    body.send_data("ping".into(), false).unwrap();
    response.into_body().data().await?.ok()
}

fn plain() -> Option<Engines> {
    Engines::with_rules(&format!("{{{TO_BACKEND}}}"), "")
}

#[test]
fn any_protocol_gets_a_tunnel() {
    let Some(engines) = plain() else { return };
    for engine in ENGINES {
        for (method, protocol) in [("GET", "websocket"), ("POST", "SPDY/3.1"), ("GET", "made-up")] {
            let (mut tunnel, response) = open(&engines, engine, method, protocol);
            assert_eq!(header(&response, "upgrade"), Some(protocol), "{engine}");
            assert_eq!(header(&response, "sec-websocket-accept"), Some(ACCEPT), "{engine}");
            assert_echoes(&mut tunnel);
        }
    }
}

#[test]
fn a_backend_may_decline_an_upgrade() {
    let Some(engines) = plain() else { return };
    for engine in ENGINES {
        let response = engines.request(engine, "GET /", &offer("made-up"));
        let seen = response.text();
        assert_eq!((response.status, header(&seen, "upgrade")), (200, Some("made-up")), "{engine}");
        assert!(!seen.contains("x-portcullis"), "{engine}: {seen}");
    }
}

/// The backend would accept these, and later requests would then bypass routing.
#[test]
fn protocols_that_carry_http_are_ignored() {
    let Some(engines) = plain() else { return };
    for engine in ENGINES {
        for protocol in
            ["h2c", "H2C", "h2c,\th2", "h2c\r\nupgrade: h2c", "HTTP/2.0", "TLS/1.2", "TLS/1.3, HTTP/1.1"]
        {
            let mut connection = engines.send(engine, "GET /tunnel", &offer(protocol));
            let response = connection.receive("GET").unwrap();
            assert_eq!(
                (response.status, header(&response.text(), "upgrade")),
                (200, None),
                "{engine}: {protocol}"
            );
            assert_eq!(connection.get("a.test", "/").unwrap().status, 200, "{engine}: {protocol}");
        }
        let mixed = engines.request(engine, "GET /", &offer("made-up, h2c")).text();
        assert!(!mixed.contains("h2c"), "{engine}: {mixed}");
        let forged = offer("made-up") + "x-portcullis-upgrade: h2c\r\n";
        assert_eq!(
            header(&engines.request(engine, "GET /", &forged).text(), "upgrade"),
            Some("made-up"),
            "{engine}"
        );
    }
}

#[test]
fn extended_connect_opens_only_websockets() {
    let Some(engines) = plain() else { return };
    for engine in ENGINES {
        assert_eq!(
            block_on(extended_connect(&engines, engine, "websocket")),
            Some("ping".into()),
            "{engine}"
        );
        for protocol in ["h2c", "made-up"] {
            assert_eq!(block_on(extended_connect(&engines, engine, protocol)), None, "{engine}: {protocol}");
        }
    }
}

#[test]
fn upgrades_bypass_neither_external_auth_nor_the_path_check() {
    let denying = external_auth("/status/401", "forwardBody: {maxSize: 100}");
    let allowing = external_auth("/status/200", "forwardBody: {maxSize: 100}");
    let rules = format!(
        "{{matches: [{{path: {{value: /tunnel/denied}}}}], filters: [{denying}], {TO_BACKEND}}}, \
         {{matches: [{{path: {{value: /tunnel}}}}], filters: [{allowing}], {TO_BACKEND}}}"
    );
    let Some(engines) = Engines::with_rules(&rules, "") else { return };
    for engine in ENGINES {
        for protocol in ["websocket", "SPDY/3.1"] {
            let status = |target| engines.request(engine, target, &offer(protocol)).status;
            let targets = ["GET /tunnel/denied", "GET /tunnel/denied;x", "GET /unrouted", "GET /tunnel"];
            assert_eq!(targets.map(status), [401, 400, 404, 101], "{engine}: {protocol}");
        }
    }
}

/// Bytes after a declined upgrade are the client's next request, or are dropped. They never reach the backend unrouted.
#[test]
fn data_before_the_101_is_not_forwarded() {
    let (sender, heads) = std::sync::mpsc::channel();
    let recorder = portcullis_testkit::backend::spawn(move |socket| {
        let mut stream = BufReader::new(socket);
        while let Some(head) = read_head(&mut stream) {
            sender.send(head.split(' ').nth(1).unwrap().to_owned()).unwrap();
            let _ = stream.get_mut().write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
        }
    });
    let manifests = |port| http_listener(port) + &manifests::prefix("a", "/open", recorder.port());
    let Some(engines) = Engines::start(manifests) else { return };
    for engine in ENGINES {
        let mut connection = portcullis_e2e::http::Connection::over(engines.connect(engine));
        let requests = head("GET /open", &offer("made-up")) + &head("GET /secret", "connection: close\r\n");
        connection.send(requests.as_bytes()).unwrap();
        assert_eq!(connection.receive("GET").unwrap().status, 200, "{engine}");
        connection.rest().unwrap();
        assert_eq!(heads.try_iter().collect::<Vec<_>>(), ["/open"], "{engine}");
    }
}

/// Envoy would hold the body back until a 101, for which the backend needs the body.
#[test]
fn envoy_rejects_an_upgrade_with_a_body() {
    let Some(engines) = plain() else { return };
    for (engine, status) in [(NATIVE, 200), (ENVOY, 403)] {
        let mut connection = engines.send(engine, "POST /", &(offer("made-up") + "content-length: 2\r\n"));
        connection.send(b"ab").unwrap();
        assert_eq!(connection.receive("POST").unwrap().status, status, "{engine}");
        let chunked = offer("made-up") + "transfer-encoding: chunked\r\n";
        assert_eq!(engines.request(engine, "POST /", &chunked).status, status, "{engine}");
        // Without `Connection: upgrade` it is an ordinary request.
        let mut connection = engines.send(engine, "POST /", "upgrade: made-up\r\ncontent-length: 2\r\n");
        connection.send(b"ab").unwrap();
        assert!(connection.receive("POST").unwrap().text().ends_with("\r\n\r\nab"), "{engine}");
    }
}

#[test]
fn rules_match_on_the_offered_protocol() {
    let redirect = "filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]";
    let rules = format!(
        "{{matches: [{{headers: [{{name: Upgrade, value: SPDY/3.1}}]}}], {redirect}}}, {{{TO_BACKEND}}}"
    );
    let Some(engines) = Engines::with_rules(&rules, "") else { return };
    for engine in ENGINES {
        let status = |protocol| engines.request(engine, "GET /tunnel", &offer(protocol)).status;
        assert_eq!(["SPDY/3.1", "websocket"].map(status), [302, 101], "{engine}");
    }
}

/// Serves a Service `a` that is reached over TLS.
fn with_tls_backend(ca: &TestCa, service: &str) -> Option<Engines> {
    let policy = "---\napiVersion: gateway.networking.k8s.io/v1\nkind: BackendTLSPolicy\nmetadata: {name: t}\n\
        spec: {targetRefs: [{group: '', kind: Service, name: a}], \
        validation: {hostname: a.test, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}\n";
    Engines::start(|port| {
        http_listener(port) + &route(&format!("{{{TO_BACKEND}}}")) + service + policy + &ca_config_map(ca)
    })
}

#[test]
fn upgrades_use_http1_to_a_tls_backend_that_offers_h2() {
    let ca = TestCa::default();
    let Some(engines) = with_tls_backend(&ca, &manifests::service("a", backend::over_tls(&ca))) else {
        return;
    };
    for engine in ENGINES {
        for protocol in ["websocket", "SPDY/3.1"] {
            assert_echoes(&mut open(&engines, engine, "GET", protocol).0);
        }
        assert_eq!(
            block_on(extended_connect(&engines, engine, "websocket")),
            Some("ping".into()),
            "{engine}"
        );
        // Other requests still negotiate h2, upon which this backend closes.
        assert_ne!(engines.request(engine, "GET /", "").status, 200, "{engine}");
    }
}

#[test]
fn websockets_use_extended_connect_to_a_tls_backend_with_only_http2() {
    let ca = TestCa::default();
    let service = manifests::service("a", backend::http2(Some(&ca)));
    let service = service.replace("[{port: 80}]", "[{port: 80, appProtocol: kubernetes.io/h2c}]");
    let Some(engines) = with_tls_backend(&ca, &service) else { return };
    for engine in ENGINES {
        assert_eq!(
            block_on(extended_connect(&engines, engine, "websocket")),
            Some("ping".into()),
            "{engine}"
        );
    }
}
