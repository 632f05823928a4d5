//! External authorization, mTLS and listener isolation hold on both engines (the native proxy and Envoy), also on
//! connections opened before they were configured and for any response of the authorization service.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use portcullis_e2e::http::Connection;
use portcullis_e2e::{Collector, TestCa, files, manifests, ports};
use portcullis_testkit::wait_for;
use rustls::{ClientConnection, StreamOwned};
use serde_json::{Value, json};

use crate::differential::{ENVOY, NATIVE, auth_service, engines};

/// A change does not close open connections, and is never applied partially.
#[test]
fn a_new_protection_applies_to_open_connections() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
    let file = directory.path().join("all.yaml");
    fs::write(&file, manifests::served(port)).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    let send = |connection: &mut Connection<_>| {
        connection.send(b"GET / HTTP/1.1\r\nHost: a.test\r\nAuthorization: bad\r\n\r\n").unwrap();
        connection.receive("GET").unwrap()
    };
    let open = |ip: Ipv4Addr| Connection::open((ip, port).into()).unwrap();
    let mut existing = [NATIVE, ENVOY].map(open);
    assert_eq!(existing.each_mut().map(|existing| send(existing).status), [200, 200]);
    let auth_filter = "- filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 80}, \
                 http: {allowedResponseHeaders: [x-user]}}}]\n    backendRefs";
    let protected = manifests::served(port).replace("- backendRefs", auth_filter);
    files::replace(&file, &(protected + &manifests::service("auth", auth_service::start())));
    let end = Instant::now() + Duration::from_secs(30);
    for (ip, existing) in [NATIVE, ENVOY].into_iter().zip(&mut existing) {
        while send(&mut open(ip)).status != 401 {
            assert!(Instant::now() < end, "{ip} does not protect the rule");
        }
        let response = send(existing);
        assert_eq!((response.status, response.header("connection")), (401, None), "{ip}");
    }
}

/// A client that connected before mTLS was required has presented no certificate.
#[test]
fn a_connection_from_before_mtls_gets_421() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port, test_ca) = (tempfile::tempdir().unwrap(), ports::free(), TestCa::default());
    let listener =
        format!("{{name: s, protocol: HTTPS, port: {port}, tls: {{certificateRefs: [{{name: c}}]}}}}");
    let gateway = manifests::gateway(&listener);
    let ca = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "ca" }, "data": { "ca.crt": test_ca.pem() } });
    let secret = test_ca.issue(&["a.test"]).secret("c");
    let rest = format!("{}{}---\n{secret}---\n{ca}\n", manifests::ROUTE, manifests::SERVICE);
    let file = directory.path().join("all.yaml");
    fs::write(&file, gateway.clone() + &rest).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    let connect = |ip: Ipv4Addr| {
        let tls = ClientConnection::new(test_ca.client(&[]), "a.test".try_into().unwrap()).unwrap();
        Connection::over(StreamOwned::new(tls, TcpStream::connect((ip, port)).unwrap()))
    };
    let open = |ip| {
        let mut connection = connect(ip);
        assert_eq!(connection.get("a.test", "/").unwrap().status, 200);
        connection
    };
    // Each connection is used only once more, because a draining Envoy may close it after any response.
    let existing = [NATIVE, ENVOY].map(|ip| [ip; 50].map(open));
    let mtls = "  tls: {frontend: {default: {validation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}}}\n";
    files::replace(&file, &(gateway + mtls + &rest));
    for (ip, existing) in [NATIVE, ENVOY].into_iter().zip(existing) {
        wait_for("a new connection needs a certificate", || connect(ip).get("a.test", "/").is_err());
        let mut statuses = existing.into_iter().map(|mut existing| {
            std::thread::sleep(Duration::from_millis(100)); // Envoy's routes may follow its listener
            existing.get("a.test", "/").unwrap().status
        });
        assert_eq!(statuses.find(|status| *status != 200), Some(421));
    }
}

/// A gRPC service's header replaces the client's. If it is invalid, the request is denied.
#[test]
fn a_backend_gets_the_grpc_services_header_or_no_request() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    // Encodes a length-delimited protobuf field shorter than 128 bytes.
    let field = |number: u8, content: &[u8]| [&[number << 3 | 2, content.len() as u8], content].concat();
    for (value, expected) in [("ann", json!("ann")), ("ann\r\nx-admin: 1", Value::Null)] {
        let header = [field(1, b"x-user"), field(2, value.as_bytes())].concat();
        // CheckResponse.ok_response.headers.header
        let service = Collector::replying(&field(3, &field(2, &field(1, &header))));
        let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
        let auth_filter = "- filters: [{type: ExternalAuth, externalAuth: {protocol: GRPC, backendRef: {name: auth, port: 80}, \
                     grpc: {}}}]\n    backendRefs";
        let protected = manifests::served(port).replace("- backendRefs", auth_filter);
        fs::write(
            directory.path().join("all.yaml"),
            protected + &manifests::service("auth", service.address.port()),
        )
        .unwrap();
        let _engines = engines(directory.path(), &envoy, &[]);
        for ip in [NATIVE, ENVOY] {
            let mut connection = Connection::open((ip, port).into()).unwrap();
            connection.send(b"GET / HTTP/1.1\r\nHost: a.test\r\nX-User: root\r\n\r\n").unwrap();
            let response = connection.receive("GET").unwrap();
            let received: Value = serde_json::from_slice(&response.body).unwrap_or_default();
            assert_eq!(
                (&received["headers"]["x-user"], response.status >= 500),
                (&expected, expected.is_null()),
                "{ip}"
            );
        }
    }
}

/// A denial has the rule's CORS headers, even if the rule only redirects.
#[test]
fn a_denial_has_the_cors_headers_of_a_rule_without_backends() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
    let rule = "- filters:
    - {type: ExternalAuth, externalAuth: {protocol: HTTP, backendRef: {name: auth, port: 80}, http: {}}}
    - {type: CORS, cors: {allowOrigins: ['https://app.test']}}
    - {type: RequestRedirect, requestRedirect: {hostname: b.test}}
  - backendRefs";
    let protected = manifests::served(port).replace("- backendRefs", rule);
    fs::write(
        directory.path().join("all.yaml"),
        protected + &manifests::service("auth", auth_service::start()),
    )
    .unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    for ip in [NATIVE, ENVOY] {
        for (value, status) in [("bad", 401), ("good", 302)] {
            let mut connection = Connection::open((ip, port).into()).unwrap();
            let fields = format!("Host: a.test\r\nOrigin: https://app.test\r\nAuthorization: {value}");
            connection.send(format!("GET / HTTP/1.1\r\n{fields}\r\n\r\n").as_bytes()).unwrap();
            let response = connection.receive("GET").unwrap();
            let cors_headers = ["access-control-allow-origin", "vary"].map(|name| response.header(name));
            assert_eq!(
                (response.status, cors_headers),
                (status, [Some("https://app.test"), Some("Origin")]),
                "{ip}"
            );
        }
    }
}

/// There are more listeners than Envoy gets route tables for, so that some share one.
#[test]
fn no_connection_reaches_the_hosts_of_another_listener() {
    const LISTENERS: usize = 20;
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port, test_ca) = (tempfile::tempdir().unwrap(), ports::free(), TestCa::default());
    let host = |number: usize| format!("h{number}.a.test");
    let listener = |number| {
        let tls = "tls: {certificateRefs: [{name: c}]}";
        format!("{{name: l{number}, hostname: {}, protocol: HTTPS, port: {port}, {tls}}}", host(number))
    };
    let gateway = manifests::gateway(&(0..LISTENERS).map(listener).collect::<Vec<_>>().join(", "));
    let secret = test_ca.issue(&["*.a.test"]).secret("c");
    let all = format!("{gateway}{}{}---\n{secret}", manifests::ROUTE, manifests::SERVICE);
    fs::write(directory.path().join("all.yaml"), all).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    for (ip, connected) in
        [NATIVE, ENVOY].into_iter().flat_map(|ip| (0..LISTENERS).map(move |connected| (ip, connected)))
    {
        let tls = ClientConnection::new(test_ca.client(&[]), host(connected).try_into().unwrap()).unwrap();
        let mut connection = Connection::over(StreamOwned::new(tls, TcpStream::connect((ip, port)).unwrap()));
        for requested in 0..=LISTENERS {
            let spoofed_header =
                format!("x-portcullis-listener: Gateway/default/web/l{requested}/{}", host(requested));
            connection
                .send(
                    format!("GET / HTTP/1.1\r\nHost: {}\r\n{spoofed_header}\r\n\r\n", host(requested))
                        .as_bytes(),
                )
                .unwrap();
            let expected = match requested {
                LISTENERS => 404,
                requested if requested == connected => 200,
                _ => 421,
            };
            assert_eq!(
                connection.receive("GET").unwrap().status,
                expected,
                "{ip}: {requested} at {connected}"
            );
        }
    }
}
