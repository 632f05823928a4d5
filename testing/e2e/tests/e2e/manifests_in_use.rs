//! Real-world manifests are served by both engines, or `check`, `explain` and the log name the actual cause.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portcullis_e2e::files::replace;
use portcullis_e2e::http::{self, Connection};
use portcullis_e2e::{Backend, Portcullis, manifests, ports, program};
use portcullis_testkit::{KeyAlgorithm, TestCa, wait_for};
use rustls::pki_types::ServerName;
use rustls::{ClientConnection, StreamOwned};
use serde_json::{Value, json};
use tempfile::TempDir;

const API: &str = "apiVersion: gateway.networking.k8s.io/v1";

/// A folder of manifests, and a log beside it.
struct Folder(TempDir);

impl Folder {
    fn with(text: &str) -> Folder {
        let folder = Folder(tempfile::tempdir().unwrap());
        fs::create_dir(folder.served()).unwrap();
        folder.write("all.yaml", text);
        folder
    }

    fn served(&self) -> PathBuf {
        self.0.path().join("served")
    }

    fn write(&self, name: &str, text: &str) {
        replace(&self.served().join(name), text);
    }

    fn run(&self, envoy: Option<&PathBuf>) -> Portcullis {
        let served = self.served();
        let mut arguments = vec!["run", served.to_str().unwrap(), "--bind", "127.0.0.1"];
        arguments.extend(envoy.into_iter().flat_map(|envoy| ["--envoy", envoy.to_str().unwrap()]));
        let mut program = Portcullis::begin(&self.0.path().join("log"), arguments);
        program.wait_until_ready();
        program
    }

    fn await_log(&self, text: &str) {
        wait_for(&format!("a warning with {text:?}"), || {
            let log = fs::read_to_string(self.0.path().join("log")).unwrap();
            if log.lines().any(|line| line.contains("WARN") && line.contains(text)) {
                Ok(())
            } else {
                Err(log)
            }
        });
    }

    /// The exit code and JSON output of a command that takes the folder as its last argument.
    fn json(&self, arguments: &[&str]) -> (i32, Value) {
        let output = program::output([arguments, &[self.served().to_str().unwrap(), "-o", "json"]].concat());
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap())
    }

    /// The exit code of `check`, and its errors and warnings as `code: message`.
    fn check(&self, options: &[&str]) -> (i32, Vec<String>) {
        let (code, output) = self.json(&[&["check"], options].concat());
        let found =
            output["diagnostics"].as_array().unwrap().iter().filter(|found| found["severity"] != "info");
        let line = |found: &Value| {
            format!("{}: {}", found["code"].as_str().unwrap(), found["message"].as_str().unwrap())
        };
        (code, found.map(line).collect())
    }
}

/// The native engine, and Envoy where there is one.
fn engines() -> Vec<Option<PathBuf>> {
    [None].into_iter().chain(portcullis_envoy::for_test().map(Some)).collect()
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

fn secret(chain: &str, key: &str) -> String {
    let (chain, key) = (STANDARD.encode(chain), STANDARD.encode(key));
    format!(
        "---\napiVersion: v1\nkind: Secret\nmetadata: {{name: site}}\ndata: {{tls.crt: {chain}, tls.key: {key}}}\n"
    )
}

/// `sessionName` is how earlier Gateway API releases named the session cookie.
#[test]
fn an_earlier_session_shape_and_a_backend_with_ws_and_wss_are_served() {
    let backend = Backend::named("a");
    for engine in engines() {
        let port = ports::free();
        let gateway = manifests::gateway(&format!("{{name: http, protocol: HTTP, port: {port}}}"));
        let folder = Folder::with(&format!(
            "{gateway}---
{API}
kind: HTTPRoute
metadata: {{name: cart}}
spec:
  parentRefs: [{{name: web}}]
  rules:
  - sessionPersistence: {{type: Cookie, sessionName: cart}}
    filters: [{{type: ResponseHeaderModifier, responseHeaderModifier: {{set: [{{name: x-policy, value: 'a;  b'}}]}}}}]
    backendRefs: [{{group: gateway.envoyproxy.io, kind: Backend, name: chat}}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {{name: chat}}
spec:
  appProtocols: [gateway.envoyproxy.io/ws, gateway.envoyproxy.io/wss]
  endpoints: [{{ip: {{address: 127.0.0.1, port: {}}}}}]
",
            backend.address.port()
        ));
        assert_eq!(folder.check(&[]), (0, vec![]));
        let _running = folder.run(engine.as_ref());
        let response = http::get(loopback(port), "a.test", "/").unwrap();
        assert_eq!((response.status, response.header("x-policy")), (200, Some("a;  b")), "{engine:?}");
        let cookie = response.header("set-cookie").and_then(|cookie| cookie.split_once('='));
        assert_eq!(cookie.map(|(name, _)| name), Some("cart"), "{engine:?}");
    }
}

#[test]
fn a_tcp_route_is_served_behind_terminated_tls_with_a_concatenated_chain() {
    let (backend, ca) = (Backend::named("a"), TestCa::default());
    let pair = ca.issue(&["a.test", "127.0.0.1"]);
    let chain = format!("\u{feff}{}{}", pair.certificate.trim_end(), ca.pem());
    for engine in engines() {
        let port = ports::free();
        let gateway = manifests::gateway(&format!(
            "{{name: queue, protocol: TLS, port: {port}, tls: {{mode: Terminate, certificateRefs: [{{name: site}}]}}, \
             allowedRoutes: {{kinds: [{{kind: TCPRoute}}]}}}}"
        ));
        let route = manifests::ROUTE.replace("HTTPRoute", "TCPRoute");
        let service = manifests::service("a", backend.address.port());
        let folder = Folder::with(&format!("{gateway}{route}{service}{}", secret(&chain, &pair.key)));
        assert_eq!(folder.check(&[]), (0, vec![]));
        let _running = folder.run(engine.as_ref());
        // A client sends no SNI to an IP address.
        for name in ["a.test", "127.0.0.1"] {
            let mut tls = ClientConnection::new(ca.client(&[]), ServerName::try_from(name).unwrap()).unwrap();
            let mut socket = TcpStream::connect(loopback(port)).unwrap();
            tls.complete_io(&mut socket).unwrap();
            assert_eq!(tls.peer_certificates().unwrap().len(), 2, "{engine:?} {name}");
            let response = Connection::over(StreamOwned::new(tls, socket)).get("a.test", "/").unwrap();
            assert_eq!(response.status, 200, "{engine:?} {name}");
        }
    }
}

#[test]
fn a_p521_certificate_passes_check() {
    let pair = TestCa::default().issue_with_key(&["a.test"], KeyAlgorithm::P521);
    let gateway = manifests::gateway(
        "{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: site}]}}",
    );
    let folder = Folder::with(&format!("{gateway}{}", secret(&pair.certificate, &pair.key)));
    assert_eq!(folder.check(&[]), (0, vec![]));
    assert_eq!(folder.check(&["--envoy"]), (0, vec![]));
}

fn policy(kind: &str, target_kind: &str, target: &str) -> String {
    format!(
        "---\napiVersion: example.com/v1\nkind: {kind}\nmetadata: {{name: p}}\n\
         spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: {target_kind}, name: {target}}}]}}\n"
    )
}

#[test]
fn a_policy_that_is_not_read_is_a_warning_at_the_start_and_after_a_reload() {
    let no_effect = |kind: &str, target: &str| {
        format!("{kind} of group example.com is not read, so it has no effect on {target}")
    };
    for engine in engines() {
        let policies = policy("Deny", "Gateway", "web") + &policy("Early", "HTTPRoute", "later");
        let folder = Folder::with(&(manifests::served(ports::free()) + &policies));
        let at_start = no_effect("Deny", "Gateway/default/web");
        assert_eq!(folder.check(&[]), (0, vec![format!("PC0261: {at_start}")]));
        let _running = folder.run(engine.as_ref());
        folder.await_log(&at_start);
        folder.write("policy.yaml", &policy("Password", "HTTPRoute", "r"));
        folder.await_log(&no_effect("Password", "HTTPRoute/default/r"));
        folder.write("route.yaml", &manifests::ROUTE.replace("name: r", "name: later"));
        folder.await_log(&no_effect("Early", "HTTPRoute/default/later"));
    }
}

#[test]
fn check_and_explain_say_that_nothing_serves_a_route_on_a_rejected_listener_set() {
    let set = format!(
        "---\n{API}\nkind: ListenerSet\nmetadata: {{name: more}}\n\
         spec: {{parentRef: {{name: web}}, listeners: [{{name: extra, protocol: HTTP, port: 81}}]}}\n"
    );
    let folder = Folder::with(
        &(manifests::served(80).replace("[{name: web}]", "[{kind: ListenerSet, name: more}]") + &set),
    );
    let message = "nothing serves the route through ListenerSet default/more (listener extra: the ListenerSet is not accepted)";
    let (code, found) = folder.check(&[]);
    assert_eq!((code, found.len(), &found[0]), (1, 2, &format!("PC0405: {message}")));
    let not_served = |url| folder.json(&["explain", url, "--from"]).1["notServed"].clone();
    assert_eq!(
        not_served("http://a.test:81/"),
        json!([{"route": "HTTPRoute/default/r", "message": message}])
    );
    assert_eq!(not_served("http://a.test/"), Value::Null);
}

#[test]
fn two_gateways_on_a_port_collide_in_files_and_not_in_a_cluster() {
    let second = format!(
        "---\n{API}\nkind: Gateway\nmetadata: {{name: younger}}\n\
         spec: {{gatewayClassName: portcullis, listeners: [{{name: http, protocol: HTTP, port: 80}}]}}\n"
    );
    let folder = Folder::with(&(manifests::served(80) + &second));
    let expected = "PC0326: an older Gateway at the same address serves this port and hostname: default/web";
    assert_eq!(folder.check(&[]), (1, vec![expected.to_owned()]));
    assert_eq!(folder.check(&["--for", "cluster"]), (0, vec![]));
    assert_eq!(folder.check(&["--for", "cluster", "--envoy"]), (0, vec![]));
}

#[test]
fn the_error_of_an_ingress_is_logged_with_its_annotation() {
    let ingress = manifests::ingress("a", &[("ssl-passthrough", "true")], &["Prefix a.test/ a"]);
    let folder =
        Folder::with(&(manifests::http_gateway(ports::free()) + &manifests::ingress_class(&[]) + &ingress));
    let _running = folder.run(None);
    folder.await_log("nginx.ingress.kubernetes.io/ssl-passthrough");
}

#[test]
fn an_unserved_ingress_is_named_in_check_and_in_the_log() {
    let folder = Folder::with("apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: app}\n");
    let message = "it has no class, and no Gateway serves a default IngressClass";
    assert_eq!(folder.check(&[]), (0, vec![format!("PC0262: {message}")]));
    let _running = folder.run(None);
    folder.await_log(message);
}
