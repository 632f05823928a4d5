//! A path that a backend may read as a protected one does not reach it through another rule: on both engines, over every
//! version of HTTP, and in `explain`.
//!
//! A variant of a path is what a backend may normalise it to, as `/admin` for `//admin`. A request gets 400 if a
//! variant matches a rule whose protection the matched rule lacks. 401 means that the request reached ExternalAuth.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use portcullis_e2e::http::Connection;
use portcullis_e2e::{TestCa, files, manifests, ports, program};
use portcullis_testkit::wait_for;
use quinn::crypto::rustls::QuicClientConfig;
use serde_json::{Value, json};

use crate::differential::{ENVOY, NATIVE, auth_service, engines};

/// A path with more variants than Envoy checks. None of them is protected.
const TOO_MANY_VARIANTS: &str = "/a;b/c//d%2Fe%5Cf/g%3Bh";

/// Targets and their statuses, for requests whose credentials every ExternalAuth service rejects.
const CASES: [(&str, u16); 34] = [
    ("/admin", 401),
    ("//admin", 400),
    ("//admin?x=/", 400),
    ("/admin%2Fx", 400),
    ("/admin%2fx", 400),
    ("/x%2F..%2Fadmin", 400),
    ("/x%2f%2e%2e%2fadmin", 400),
    ("/admin;x", 400),
    ("/admin%3Bx", 400),
    ("/;x/admin", 400),
    ("/x/..%3b/admin", 400),
    ("/%5Cadmin", 400),
    ("/%5cadmin", 400),
    ("/\\admin", 400),
    // Only a backend that skips a normalisation step reads these as /admin.
    ("/admin%2F..%2Fx", 400),
    ("//admin/x%2F..%2F..%2Fy", 400),
    // Punctuation that the rule spells differently.
    ("/@team/keys:delete", 401),
    ("/%40team/keys:delete", 400),
    ("/@team/keys%3adelete", 400),
    ("/%40team/keys%3Alist", 200),
    ("/list%5B0%5D", 401),
    ("/list[0]", 400),
    // A variant matches a rule with the same protection, with none, and with a different one.
    ("/admin//same", 401),
    ("/admin/x%2F..%2F..%2Fopen", 401),
    ("/admin//other", 400),
    // Rules that fail closed: for an unknown filter, and for an ExternalAuth service that does not exist.
    ("//unresolved", 400),
    ("//serviceless", 400),
    ("/unresolved/x%2F..%2F..%2Fadmin", 500),
    ("/a%2Fb//c;d?e=//admin", 200),
    ("/a;b/c//d%2Fe%5Cf", 200),
    ("/administrator//x", 200),
    ("/?//admin", 200),
    // Too many variants for Envoy, and then for both engines.
    ("/admin;b/c//d%2Fe%5Cf/g%3Bh", 400),
    ("/a;b%2Fc%5Cd/e%3Bf%2F..%5Cg//h%2F%2Fi%5C%5Cj%2F..%2Fk%5C..%5Cl/%40/m;n%5Co%2Fp", 400),
];

fn auth(path: &str, service: &str) -> Value {
    let backend = json!({ "name": service, "port": 80 });
    let http = json!({ "path": path, "allowedResponseHeaders": ["x-want"] });
    json!({ "type": "ExternalAuth", "externalAuth": { "protocol": "HTTP", "backendRef": backend, "http": http } })
}

fn rule(prefix: &str, filters: &[Value]) -> Value {
    json!({ "matches": [{ "path": { "value": prefix } }], "filters": filters, "backendRefs": [{ "name": "a", "port": 80 }] })
}

/// A route for `a.test`.
fn route(rules: &[Value]) -> String {
    let spec = json!({ "parentRefs": [{ "name": "web" }], "hostnames": ["a.test"], "rules": rules });
    let (version, metadata) = ("gateway.networking.k8s.io/v1", json!({ "name": "protected" }));
    format!(
        "---\n{}\n",
        json!({ "apiVersion": version, "kind": "HTTPRoute", "metadata": metadata, "spec": spec })
    )
}

/// A Gateway with an open route for all hosts.
fn open(listeners: &str) -> String {
    manifests::gateway(listeners)
        + manifests::ROUTE
        + manifests::SERVICE
        + &manifests::service("auth", auth_service::start())
}

fn protected() -> String {
    let unknown = json!({ "type": "ExtensionRef", "extensionRef": { "group": "a.test", "kind": "Guard", "name": "g" } });
    route(&[
        rule("/admin", &[auth("/one", "auth")]),
        rule("/admin/same", &[auth("/one", "auth")]),
        rule("/admin/other", &[auth("/two", "auth")]),
        rule("/@team/keys:delete", &[auth("/one", "auth")]),
        rule("/list%5B0%5D", &[auth("/one", "auth")]),
        rule("/unresolved", &[unknown]),
        rule("/serviceless", &[auth("/one", "missing")]),
    ])
}

/// The status, and the target that the backend received.
fn over_http1(server: SocketAddr, method: &str, target: &str, fields: &str) -> (u16, Option<String>) {
    let mut connection = Connection::open(server).unwrap();
    connection.send(format!("{method} {target} HTTP/1.1\r\n{fields}\r\n\r\n").as_bytes()).unwrap();
    let response = connection.receive(method).unwrap();
    let received: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let query = received["query"].as_str().filter(|query| !query.is_empty());
    let query = query.map_or_default(|query| format!("?{query}"));
    (response.status, received["path"].as_str().map(|path| format!("{path}{query}")))
}

fn request(scheme: &str, target: &str) -> http::Request<()> {
    http::Request::get(format!("{scheme}://a.test{target}")).header("authorization", "bad").body(()).unwrap()
}

async fn over_http2(server: SocketAddr, target: &str) -> u16 {
    let stream = tokio::net::TcpStream::connect(server).await.unwrap();
    let (mut requests, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let (response, _) = requests.send_request(request("http", target), true).unwrap();
    response.await.unwrap().status().as_u16()
}

async fn over_http3(server: SocketAddr, ca: &TestCa, target: &str) -> u16 {
    let tls = QuicClientConfig::try_from(ca.client(&[b"h3"])).unwrap();
    let endpoint = quinn::Endpoint::client((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let connecting = endpoint.connect_with(quinn::ClientConfig::new(Arc::new(tls)), server, "a.test");
    let quic = h3_quinn::Connection::new(connecting.unwrap().await.unwrap());
    let (_driver, mut requests) = h3::client::new(quic).await.unwrap();
    let mut stream = requests.send_request(request("https", target)).await.unwrap();
    // A server that has responded already may have stopped the stream.
    let _ = stream.finish().await;
    stream.recv_response().await.unwrap().status().as_u16()
}

#[test]
fn no_spelling_of_a_protected_path_is_served_by_a_rule_that_lacks_the_protection() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, ca) = (tempfile::tempdir().unwrap(), TestCa::default());
    let (port, quic) = (ports::free(), ports::free());
    let listeners = format!(
        "{{name: http, protocol: HTTP, port: {port}}}, {{name: open, protocol: HTTP, port: {port}, hostname: b.test}}, \
         {{name: h3, protocol: microgateway.airlock.com/http3, port: {quic}, tls: {{certificateRefs: [{{name: c}}]}}}}"
    );
    let secret = ca.issue(&["a.test"]).secret("c");
    fs::write(directory.path().join("all.yaml"), open(&listeners) + &protected() + "---\n" + &secret)
        .unwrap();
    let [native, _envoy] = engines(directory.path(), &envoy, &[]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    // Envoy resolves `..;` itself, before it matches (docs/tasks/envoy-differences.md).
    for (ip, dots_with_parameter, too_many) in [(NATIVE, 400, 200), (ENVOY, 401, 400)] {
        for (target, status) in
            CASES.into_iter().chain([("/x/..;/admin", dots_with_parameter), (TOO_MANY_VARIANTS, too_many)])
        {
            let http1_result =
                over_http1((ip, port).into(), "GET", target, "Host: a.test\r\nAuthorization: bad");
            assert_eq!(http1_result, (status, (status == 200).then(|| target.to_owned())), "{ip} {target}");
            let http2_status = runtime.block_on(over_http2((ip, port).into(), target));
            let http3_status = runtime.block_on(over_http3((ip, quic).into(), &ca, target));
            assert_eq!([http2_status, http3_status], [status; 2], "{ip} {target}");
        }
        for target in ["//admin", "/admin%2Fx", TOO_MANY_VARIANTS] {
            let unprotected = over_http1((ip, port).into(), "GET", target, "Host: b.test");
            assert_eq!(unprotected, (200, Some(target.to_owned())), "{ip}");
        }
    }
    let metrics = native.admin_get("/metrics").unwrap().text();
    assert!(metrics.contains("reason=\"ambiguous_path\""), "{metrics}");
}

/// curl encodes with lower-case digits. Envoy keeps their case, so there the protected rule does not match.
#[test]
fn lower_case_percent_encoding_does_not_bypass_a_protection() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
    let protected = route(&[rule("/caf%C3%A9", &[auth("/one", "auth")])]);
    let resources = open(&format!("{{name: http, protocol: HTTP, port: {port}}}")) + &protected;
    fs::write(directory.path().join("all.yaml"), resources).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    for (ip, lower_case) in [(NATIVE, 401), (ENVOY, 400)] {
        let status =
            |target| over_http1((ip, port).into(), "GET", target, "Host: a.test\r\nAuthorization: bad").0;
        let targets = ["/caf%C3%A9", "/caf%c3%a9", "/caf%C3%a9/x", "/caf%c3%a8"];
        assert_eq!(targets.map(status), [401, lower_case, lower_case, 200], "{ip}");
    }
}

#[test]
fn explain_names_the_variant_and_the_rule_that_protects_it() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("all.yaml");
    fs::write(&file, open("{name: http, protocol: HTTP, port: 80}") + &protected()).unwrap();
    let explain = |target: &str| -> Value {
        let url = format!("http://a.test{target}");
        let output = program::output(["explain", &url, "--from", file.to_str().unwrap(), "-o", "json"]);
        serde_json::from_slice(&output.stdout).unwrap()
    };
    for (target, status) in CASES {
        assert_eq!(explain(target)["reason"] == "ambiguous_path", status == 400, "{target}");
    }
    let explained = explain("/x/..;/admin");
    let message =
        "a backend may read the path as /admin, which is protected by rule 0 of HTTPRoute/default/protected";
    assert_eq!((&explained["status"], &explained["message"]), (&json!(400), &json!(message)));
}

/// The listener's service sets the header that the protected rule matches.
#[test]
fn variants_are_matched_after_listener_filters() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
    let filters = json!({ "requests": [auth("/listener/verbose", "auth")] });
    let mut admin = rule("/admin", &[auth("/rule", "auth")]);
    admin["matches"][0]["headers"] = json!([{ "name": "x-want", "value": "1" }]);
    let listener = format!("{{name: http, protocol: HTTP, port: {port}, filters: {filters}}}");
    fs::write(directory.path().join("all.yaml"), open(&listener) + &route(&[admin])).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    for ip in [NATIVE, ENVOY] {
        let status = |target| over_http1((ip, port).into(), "GET", target, "Host: a.test").0;
        assert_eq!(["//admin", "/admin//x", "//open", "/"].map(status), [400, 200, 200, 200], "{ip}");
    }
}

/// The gateway responds to a preflight itself where the rule has CORS. Elsewhere it is an OPTIONS request like any other.
#[test]
fn a_preflight_is_checked_only_if_it_would_be_forwarded() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
    let cors = json!({ "type": "CORS", "cors": { "allowOrigins": ["https://app.test"] } });
    let rules = route(&[rule("/admin", &[auth("/rule", "auth"), cors])]);
    let resources = open(&format!("{{name: http, protocol: HTTP, port: {port}}}")) + &rules;
    fs::write(directory.path().join("all.yaml"), resources).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    let fields = "Host: a.test\r\nOrigin: https://app.test\r\nAccess-Control-Request-Method: GET";
    for ip in [NATIVE, ENVOY] {
        let outcome = |target| over_http1((ip, port).into(), "OPTIONS", target, fields);
        let expected = [(200, None), (400, None), (200, Some("//open".to_owned()))];
        assert_eq!(["/admin/a%2Fb", "//admin", "//open"].map(outcome), expected, "{ip}");
    }
}

#[test]
fn the_check_reaches_open_connections_and_ends_with_the_last_protection() {
    let Some(envoy) = portcullis_envoy::for_test() else { return };
    let (directory, port) = (tempfile::tempdir().unwrap(), ports::free());
    let (file, unprotected) =
        (directory.path().join("all.yaml"), open(&format!("{{name: http, protocol: HTTP, port: {port}}}")));
    fs::write(&file, &unprotected).unwrap();
    let _engines = engines(directory.path(), &envoy, &[]);
    let mut connections = [NATIVE, ENVOY].map(|ip| Connection::open((ip, port).into()).unwrap());
    files::replace(&file, &(unprotected.clone() + &protected()));
    for connection in &mut connections {
        await_status(400, || connection.get("a.test", "//admin").unwrap().status);
    }
    files::replace(&file, &unprotected);
    for ip in [NATIVE, ENVOY] {
        await_status(200, || over_http1((ip, port).into(), "GET", TOO_MANY_VARIANTS, "Host: a.test").0);
    }
}

fn await_status(expected: u16, mut status: impl FnMut() -> u16) {
    wait_for(&format!("status {expected}"), || status() == expected);
}
