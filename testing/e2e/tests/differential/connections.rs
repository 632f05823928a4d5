//! What holds on both engines and shows in no single request.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::time::{Duration, Instant};

use portcullis_e2e::http::{self, Connection};
use portcullis_e2e::{Backend, files, manifests, ports};
use serde_json::Value;

use crate::{ENVOY, NATIVE, engines, gate};

/// Semantics §5: no open connection notices a change, and none is served by a half of it.
#[test]
fn a_connection_that_is_older_than_a_guard_is_guarded_and_stays() {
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

/// Behind a load balancer the client is who the PROXY header names. HTTP/1.0 needs no Host (semantics §3).
#[test]
fn backends_are_told_of_the_client_that_the_proxy_protocol_names() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    fs::write(folder.path().join("all.yaml"), manifests::served(port)).unwrap();
    let _engines = engines(folder.path(), &envoy, &["--proxy-protocol", &port.to_string()]);
    for ip in [NATIVE, ENVOY] {
        let mut connection = Connection::open((ip, port).into()).unwrap();
        connection.send(b"PROXY TCP4 192.0.2.7 192.0.2.1 5555 80\r\n").unwrap();
        connection.send(b"GET / HTTP/1.0\r\nX-Forwarded-For: 192.0.2.66\r\n\r\n").unwrap();
        let answer = connection.receive("GET").unwrap();
        assert_eq!(answer.status, 200, "{ip}");
        let seen: Value = serde_json::from_slice(&answer.body).unwrap();
        assert_eq!(seen["headers"]["x-forwarded-for"], "192.0.2.7", "{ip}");
    }
}

/// Semantics 2.7: a rule's retries are every request's, however many fail at once.
#[test]
fn many_requests_are_retried_at_once() {
    const MANY: usize = 20;
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port) = (tempfile::tempdir().unwrap(), ports::free());
    let backend = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let retrying = manifests::http(port).replace("- backendRefs", "- retry: {codes: [500]}\n    backendRefs");
    let service = manifests::service("a", backend.local_addr().unwrap().port());
    fs::write(folder.path().join("all.yaml"), retrying + &service).unwrap();
    let _engines = engines(folder.path(), &envoy, &[]);
    std::thread::spawn(move || {
        for status in [500, 200, 500, 200] {
            for mut stream in backend.incoming().flatten().take(MANY).collect::<Vec<_>>() {
                assert_ne!(stream.read(&mut [0; 4096]).unwrap(), 0);
                let answer = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
                stream.write_all(answer.as_bytes()).unwrap();
            }
        }
    });
    for ip in [NATIVE, ENVOY] {
        let ask = move || http::get((ip, port).into(), "a.test", "/").map(|answer| answer.status).ok();
        let asking = [(); MANY].map(|()| std::thread::spawn(ask));
        assert_eq!(asking.map(|asked| asked.join().unwrap()), [Some(200); MANY], "{ip}");
    }
}

/// Semantics 2.7: without `retry` a connection that cannot be made is followed by one to another endpoint, and with
/// `attempts: 0` by none, though both rules have one backend.
#[test]
fn an_endpoint_that_is_not_there_is_followed_by_another_unless_the_rule_says_no() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (folder, port, backend) = (tempfile::tempdir().unwrap(), ports::free(), Backend::named("a"));
    let once =
        "  - {matches: [{path: {value: /once}}], retry: {attempts: 0}, backendRefs: [{name: a, port: 80}]}\n";
    let two =
        manifests::service("a", backend.address.port()).replace("\"]}]", "\"]}, {addresses: [127.0.0.9]}]");
    fs::write(folder.path().join("all.yaml"), manifests::http(port) + once + &two).unwrap();
    let _engines = engines(folder.path(), &envoy, &[]);
    for ip in [NATIVE, ENVOY] {
        let status = |path| http::get((ip, port).into(), "a.test", path).unwrap().status;
        assert_eq!((0..50).map(|_| status("/once")).find(|status| *status != 200), Some(503), "{ip}");
        assert_eq!((0..50).map(|_| status("/")).find(|status| *status != 200), None, "{ip}");
    }
}
