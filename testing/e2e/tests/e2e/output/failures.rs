//! The first failure of a backend is logged, with the backend and the cause, and its repetitions are not.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};

use portcullis_e2e::{TestCa, manifests, ports};
use portcullis_testkit::wait_for;

use crate::output::process::{Process, get, local};

/// Stops the process and returns its failure log lines, without timestamps.
fn failures(mut process: Process) -> Vec<String> {
    process.terminate();
    let log = process.read("stderr");
    log.lines().filter_map(|line| Some(line.split_once(" WARN backend failure: ")?.1.to_owned())).collect()
}

fn seven_503s(port: u16, resources: &str) -> Vec<String> {
    let process = Process::run(resources, &[], |_| {});
    (0..7).for_each(|_| assert_eq!(get(port, "/", "").status, 503));
    failures(process)
}

#[test]
fn a_refused_connection_is_logged_once() {
    let (port, closed) = (ports::free(), ports::free());
    assert_eq!(
        seven_503s(port, &(manifests::http(port) + &manifests::service("a", closed))),
        [format!(
            "connection refused backend=Service/default/a:80 endpoint=127.0.0.1:{closed} reason=connect_refused"
        )]
    );
}

#[test]
fn a_backend_without_endpoints_is_logged_once() {
    let port = ports::free();
    assert_eq!(
        seven_503s(port, &manifests::served(port)),
        ["no ready endpoints backend=Service/default/a:80 reason=no_endpoint"]
    );
}

#[test]
fn a_failed_tls_handshake_is_logged_once_with_its_cause() {
    let (port, plaintext) = (ports::free(), TcpListener::bind(local(0)).unwrap());
    let endpoint = plaintext.local_addr().unwrap();
    std::thread::spawn(move || {
        for mut stream in plaintext.incoming().take(7).map(Result::unwrap) {
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });
    let policy = format!(
        "---
{{apiVersion: v1, kind: ConfigMap, metadata: {{name: ca}}, data: {{ca.crt: {:?}}}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {{name: a}}
spec:
  targetRefs: [{{group: '', kind: Service, name: a}}]
  validation: {{hostname: a.test, caCertificateRefs: [{{group: '', kind: ConfigMap, name: ca}}]}}
",
        TestCa::default().pem()
    );
    let resources = manifests::http(port) + &manifests::service("a", endpoint.port()) + &policy;
    assert_eq!(
        seven_503s(port, &resources),
        [format!(
            "the TLS handshake failed backend=Service/default/a:80 endpoint={endpoint} reason=upstream_tls \
             cause=\"the peer sent something other than TLS\""
        )]
    );
}

fn l4(protocol: &str, port: u16, endpoint: u16) -> Process {
    let gateway = manifests::gateway(&format!("{{name: l4, protocol: {protocol}, port: {port}}}"));
    let route = manifests::ROUTE.replace("HTTPRoute", &format!("{protocol}Route"));
    let service =
        manifests::service("a", endpoint).replace("[{port:", &format!("[{{protocol: {protocol}, port:"));
    Process::run(&(gateway + &route + &service), &["--drain-timeout", "1s"], |_| {})
}

#[test]
fn a_tcp_backend_that_refuses_is_logged_once() {
    let (port, closed) = (ports::free(), ports::free());
    let process = l4("TCP", port, closed);
    for _ in 0..7 {
        let _ = TcpStream::connect(local(port)).unwrap().read(&mut [0]); // until it is closed
    }
    assert_eq!(
        failures(process),
        [format!(
            "connection refused backend=Service/default/a:80 endpoint=127.0.0.1:{closed} reason=connect_refused"
        )]
    );
}

#[test]
fn a_udp_backend_that_refuses_is_logged_once() {
    let (port, closed) = (ports::free(), ports::free());
    let (process, client) = (l4("UDP", port, closed), UdpSocket::bind(local(0)).unwrap());
    wait_for("the failure", || {
        client.send_to(b"?", local(port)).unwrap();
        process.read("stderr").contains("backend failure").then_some(())
    });
    assert_eq!(
        failures(process),
        [format!(
            "connection refused backend=Service/default/a:80/udp endpoint=127.0.0.1:{closed} reason=connect_refused"
        )]
    );
}
