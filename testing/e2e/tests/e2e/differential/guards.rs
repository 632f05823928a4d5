//! Protections hold on both engines, also on connections that predate them and for any response of the service.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use portcullis_e2e::http::Connection;
use portcullis_e2e::{Collector, TestCa, files, manifests, ports};
use rustls::{ClientConnection, StreamOwned};
use serde_json::{Value, json};

use crate::differential::{ENVOY, NATIVE, engines, gate};

/// Semantics §5: a change does not close open connections, and is never applied partially.
#[test]
fn a_new_protection_applies_to_open_connections() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    let file = folder.path().join("all.yaml");
    fs::write(&file, manifests::served(port)).unwrap();
    let _engines = engines(folder.path(), &envoy, &[]);
    let ask = |connection: &mut Connection<_>| {
        connection.send(b"GET / HTTP/1.1\r\nHost: a.test\r\nAuthorization: bad\r\n\r\n").unwrap();
        connection.receive("GET").unwrap()
    };
    let open = |ip: Ipv4Addr| Connection::open((ip, port).into()).unwrap();
    let mut older = [NATIVE, ENVOY].map(open);
    assert_eq!(older.each_mut().map(|older| ask(older).status), [200, 200]);
    let guard = "- filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: gate, port: 80}, \
                 http: {allowedResponseHeaders: [x-user]}}}]\n    backendRefs";
    let guarded = manifests::served(port).replace("- backendRefs", guard);
    files::replace(&file, &(guarded + &manifests::service("gate", gate::start())));
    let end = Instant::now() + Duration::from_secs(30);
    for (ip, older) in [NATIVE, ENVOY].into_iter().zip(&mut older) {
        while ask(&mut open(ip)).status != 401 {
            assert!(Instant::now() < end, "{ip} does not guard the rule");
        }
        let answer = ask(older);
        assert_eq!((answer.status, answer.header("connection")), (401, None), "{ip}");
    }
}

/// Semantics 1.8: a client that connected before mTLS was required has presented no certificate.
#[test]
fn a_connection_from_before_mtls_gets_421() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port, authority) = (tempfile::tempdir().unwrap(), ports::free(), TestCa::default());
    let listener =
        format!("{{name: s, protocol: HTTPS, port: {port}, tls: {{certificateRefs: [{{name: c}}]}}}}");
    let gateway = manifests::gateway(&listener);
    let ca = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "ca" }, "data": { "ca.crt": authority.pem() } });
    let secret = authority.issue(&["a.test"]).secret("c");
    let rest = format!("{}{}---\n{secret}---\n{ca}\n", manifests::ROUTE, manifests::SERVICE);
    let file = folder.path().join("all.yaml");
    fs::write(&file, gateway.clone() + &rest).unwrap();
    let _engines = engines(folder.path(), &envoy, &[]);
    let open = |ip| {
        let tls = ClientConnection::new(authority.client(&[]), "a.test".try_into().unwrap()).unwrap();
        let mut connection = Connection::over(StreamOwned::new(tls, TcpStream::connect((ip, port)).unwrap()));
        assert_eq!(connection.get("a.test", "/").unwrap().status, 200);
        connection
    };
    // Each connection is used only once more, because a draining Envoy may close it after any response.
    let older = [NATIVE, ENVOY].map(|ip| [ip; 50].map(open));
    let demand = "  tls: {frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}}}\n";
    files::replace(&file, &(gateway + demand + &rest));
    for older in older {
        let mut statuses = older.into_iter().map(|mut older| {
            std::thread::sleep(Duration::from_millis(100)); // a reload has no event that a client could await
            older.get("a.test", "/").unwrap().status
        });
        assert_eq!(statuses.find(|status| *status != 200), Some(421));
    }
}

/// A gRPC service's header replaces the client's. If it is invalid, the request is denied.
#[test]
fn a_backend_gets_the_grpc_services_header_or_no_request() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let field = |number: u8, content: &[u8]| [&[number << 3 | 2, content.len() as u8], content].concat();
    for (word, expected) in [("ann", json!("ann")), ("ann\r\nx-admin: 1", Value::Null)] {
        let header = [field(1, b"x-user"), field(2, word.as_bytes())].concat();
        // CheckResponse.ok_response.headers.header
        let service = Collector::replying(&field(3, &field(2, &field(1, &header))));
        let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
        let guard = "- filters: [{type: ExternalAuth, externalAuth: {protocol: GRPC, backendRef: {name: gate, port: 80}, \
                     grpc: {}}}]\n    backendRefs";
        let guarded = manifests::served(port).replace("- backendRefs", guard);
        fs::write(
            folder.path().join("all.yaml"),
            guarded + &manifests::service("gate", service.address.port()),
        )
        .unwrap();
        let _engines = engines(folder.path(), &envoy, &[]);
        for ip in [NATIVE, ENVOY] {
            let mut connection = Connection::open((ip, port).into()).unwrap();
            connection.send(b"GET / HTTP/1.1\r\nHost: a.test\r\nX-User: root\r\n\r\n").unwrap();
            let answer = connection.receive("GET").unwrap();
            let seen: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
            assert_eq!(
                (&seen["headers"]["x-user"], answer.status >= 500),
                (&expected, expected.is_null()),
                "{ip}"
            );
        }
    }
}

/// A denial has the rule's CORS headers, even if the rule only redirects.
#[test]
fn a_rejection_has_the_cors_of_a_rule_without_backends() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    let rule = "- filters:
    - {type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: gate, port: 80}, http: {}}}
    - {type: CORS, cors: {allowOrigins: ['https://app.test']}}
    - {type: RequestRedirect, requestRedirect: {hostname: b.test}}
  - backendRefs";
    let guarded = manifests::served(port).replace("- backendRefs", rule);
    fs::write(folder.path().join("all.yaml"), guarded + &manifests::service("gate", gate::start())).unwrap();
    let _engines = engines(folder.path(), &envoy, &[]);
    for ip in [NATIVE, ENVOY] {
        for (word, status) in [("bad", 401), ("good", 302)] {
            let mut connection = Connection::open((ip, port).into()).unwrap();
            let fields = format!("Host: a.test\r\nOrigin: https://app.test\r\nAuthorization: {word}");
            connection.send(format!("GET / HTTP/1.1\r\n{fields}\r\n\r\n").as_bytes()).unwrap();
            let answer = connection.receive("GET").unwrap();
            let told = ["access-control-allow-origin", "vary"].map(|name| answer.header(name));
            assert_eq!((answer.status, told), (status, [Some("https://app.test"), Some("Origin")]), "{ip}");
        }
    }
}

/// Semantics 1.11, with more listeners than Envoy gets route tables for, so that some share one.
#[test]
fn no_connection_reaches_the_hosts_of_another_listener() {
    const LISTENERS: usize = 20;
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port, authority) = (tempfile::tempdir().unwrap(), ports::free(), TestCa::default());
    let host = |number: usize| format!("h{number}.a.test");
    let listener = |number| {
        let tls = "tls: {certificateRefs: [{name: c}]}";
        format!("{{name: l{number}, hostname: {}, protocol: HTTPS, port: {port}, {tls}}}", host(number))
    };
    let gateway = manifests::gateway(&(0..LISTENERS).map(listener).collect::<Vec<_>>().join(", "));
    let secret = authority.issue(&["*.a.test"]).secret("c");
    let all = format!("{gateway}{}{}---\n{secret}", manifests::ROUTE, manifests::SERVICE);
    fs::write(folder.path().join("all.yaml"), all).unwrap();
    let _engines = engines(folder.path(), &envoy, &[]);
    for (ip, own) in [NATIVE, ENVOY].into_iter().flat_map(|ip| (0..LISTENERS).map(move |own| (ip, own))) {
        let tls = ClientConnection::new(authority.client(&[]), host(own).try_into().unwrap()).unwrap();
        let mut connection = Connection::over(StreamOwned::new(tls, TcpStream::connect((ip, port)).unwrap()));
        for asked in 0..=LISTENERS {
            let claim = format!("x-portcullis-listener: Gateway/default/web/l{asked}/{}", host(asked));
            connection
                .send(format!("GET / HTTP/1.1\r\nHost: {}\r\n{claim}\r\n\r\n", host(asked)).as_bytes())
                .unwrap();
            let expected = match asked {
                LISTENERS => 404,
                asked if asked == own => 200,
                _ => 421,
            };
            assert_eq!(connection.receive("GET").unwrap().status, expected, "{ip}: {asked} at {own}");
        }
    }
}
