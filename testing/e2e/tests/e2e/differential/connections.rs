//! Behaviour across requests and connections that both engines must share.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};

use portcullis_e2e::http::{self, Connection};
use portcullis_e2e::{Backend, manifests, ports};
use serde_json::Value;

use crate::differential::{ENVOY, NATIVE, engines};

/// Behind a load balancer, the PROXY header identifies the client. HTTP/1.0 needs no Host.
#[test]
fn backends_see_the_client_address_from_the_proxy_protocol() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
    fs::write(directory.path().join("all.yaml"), manifests::served(port)).unwrap();
    let _engines = engines(directory.path(), &envoy, &["--proxy-protocol", &port.to_string()]);
    for ip in [NATIVE, ENVOY] {
        let mut connection = Connection::open((ip, port).into()).unwrap();
        connection.send(b"PROXY TCP4 192.0.2.7 192.0.2.1 5555 80\r\n").unwrap();
        connection.send(b"GET / HTTP/1.0\r\nX-Forwarded-For: 192.0.2.66\r\n\r\n").unwrap();
        let response = connection.receive("GET").unwrap();
        assert_eq!(response.status, 200, "{ip}");
        let received: Value = serde_json::from_slice(&response.body).unwrap();
        assert_eq!(received["headers"]["x-forwarded-for"], "192.0.2.7", "{ip}");
    }
}

/// Every request gets its rule's retries, however many fail at once.
#[test]
fn many_requests_are_retried_at_once() {
    const REQUESTS: usize = 20;
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
    let backend = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let retrying = manifests::http(port).replace("- backendRefs", "- retry: {codes: [500]}\n    backendRefs");
    let service = manifests::service("a", backend.local_addr().unwrap().port());
    fs::write(directory.path().join("all.yaml"), retrying + &service).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    std::thread::spawn(move || {
        // For each engine: collect all first attempts and fail them together, then serve the retries.
        for status in [500, 200, 500, 200] {
            for mut stream in backend.incoming().flatten().take(REQUESTS).collect::<Vec<_>>() {
                assert_ne!(stream.read(&mut [0; 4096]).unwrap(), 0);
                let response =
                    format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
                stream.write_all(response.as_bytes()).unwrap();
            }
        }
    });
    for ip in [NATIVE, ENVOY] {
        let status = move || http::get((ip, port).into(), "a.test", "/").map(|response| response.status).ok();
        let clients = [(); REQUESTS].map(|()| std::thread::spawn(status));
        assert_eq!(clients.map(|client| client.join().unwrap()), [Some(200); REQUESTS], "{ip}");
    }
}

/// Without `retry`, a failed connection is retried on another endpoint; with `attempts: 0` it is
/// not, although both rules use the same backend.
#[test]
fn a_failed_connect_tries_another_endpoint_unless_attempts_is_zero() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port, backend) = (tempfile::tempdir().unwrap(), ports::free(), Backend::named("a"));
    let once =
        "  - {matches: [{path: {value: /once}}], retry: {attempts: 0}, backendRefs: [{name: a, port: 80}]}\n";
    // Nothing listens at the second endpoint, 127.0.0.9.
    let two_endpoints =
        manifests::service("a", backend.address.port()).replace("\"]}]", "\"]}, {addresses: [127.0.0.9]}]");
    fs::write(directory.path().join("all.yaml"), manifests::http(port) + once + &two_endpoints).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    for ip in [NATIVE, ENVOY] {
        let status = |path| http::get((ip, port).into(), "a.test", path).unwrap().status;
        assert_eq!((0..50).map(|_| status("/once")).find(|status| *status != 200), Some(503), "{ip}");
        assert_eq!((0..50).map(|_| status("/")).find(|status| *status != 200), None, "{ip}");
    }
}

/// `localhost` also resolves to an IPv6 address where nothing listens, and a response may exceed Envoy's default of
/// 100 headers.
#[test]
fn a_backend_is_resolved_by_name_and_may_send_many_headers() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
    let backend = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let route = manifests::http(port)
        .replace("name: a, port: 80", "group: gateway.envoyproxy.io, kind: Backend, name: a");
    let backend_by_name = format!(
        "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: Backend\nmetadata: {{name: a}}\n\
         spec: {{endpoints: [{{fqdn: {{hostname: localhost, port: {}}}}}]}}\n",
        backend.local_addr().unwrap().port()
    );
    fs::write(directory.path().join("all.yaml"), route + &backend_by_name).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    std::thread::spawn(move || {
        for mut stream in backend.incoming().flatten() {
            assert_ne!(stream.read(&mut [0; 4096]).unwrap(), 0);
            write!(stream, "HTTP/1.1 204 X\r\n{}\r\n", "Set-Cookie: a=b\r\n".repeat(120)).unwrap();
        }
    });
    for ip in [NATIVE, ENVOY] {
        let response = http::get((ip, port).into(), "a.test", "/").unwrap();
        assert_eq!((response.status, response.head.matches("a=b").count()), (204, 120), "{ip}");
    }
}
