//! Host ownership with real traffic on both engines, and what `explain` and `diff` say about it.

use std::fmt::Write as _;
use std::fs;
use std::net::TcpStream;

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{config_map, gateway, ingress, ingress_class};
use portcullis_e2e::{Case, CertAndKey, Engine, Engines, TestCa, echo, program};
use rustls::{ClientConnection, StreamOwned};

const LIST: &str = "shop.x.test: shop; *.apps.test: shop; free.apps.test: evil; empty.x.test: shop";
const ANNOTATION: &str = ", annotations: {portcullis.dev/host-owners: owners}";
const API: &str = "apiVersion: gateway.networking.k8s.io/v1";
const OLD: &str = "creationTimestamp: '2020-01-01T00:00:00Z'";

/// A Gateway with host owners and these listeners, and a Service named after each namespace.
fn shared_gateway(listeners: &str) -> String {
    let mut yaml = gateway(listeners).replace("{name: web}", &format!("{{name: web{ANNOTATION}}}"));
    yaml += "  allowedListeners: {namespaces: {from: All}}\n";
    yaml += &config_map("owners", &[("hosts", &LIST.replace("; ", "\n"))]);
    yaml += &echo::service("default");
    for namespace in ["shop", "evil"] {
        yaml += &in_namespace(namespace, &echo::service(namespace));
    }
    yaml
}

fn in_namespace(namespace: &str, yaml: &str) -> String {
    let moved = yaml.replace("metadata: {", &format!("metadata: {{namespace: {namespace}, "));
    format!("---\n{moved}\n")
}

/// A route to the Service of its namespace. Those of `evil` are the oldest.
fn route(kind: &str, (namespace, name): (&str, &str), hostnames: &str, matches: &str) -> String {
    let age = if namespace == "evil" { OLD } else { "" };
    format!(
        "---\n{{{API}, kind: {kind}, metadata: {{namespace: {namespace}, name: {name}, {age}}}, spec: {{\
         parentRefs: [{{name: web, namespace: default}}], hostnames: [{hostnames}], \
         rules: [{{matches: [{matches}], backendRefs: [{{name: {namespace}, port: 80}}]}}]}}}}\n"
    )
}

fn plaintext(port: u16) -> String {
    let path = |path: &str| format!("{{path: {{value: {path}}}}}");
    shared_gateway(&format!(
        "{{name: http, protocol: HTTP, port: {port}, allowedRoutes: {{namespaces: {{from: All}}}}}}"
    )) + &route("HTTPRoute", ("shop", "cart"), "shop.x.test", &path("/cart"))
        + &route("HTTPRoute", ("shop", "wide"), "'*.test'", &path("/wide"))
        + &route(
            "HTTPRoute",
            ("default", "status"),
            "",
            &format!("{}, {}", path("/status"), path("/cart/status")),
        )
        + &route("HTTPRoute", ("evil", "login"), "shop.x.test, evil.x.test", &path("/cart/login"))
        + &route("HTTPRoute", ("evil", "wildcard"), "'*.x.test', '*.apps.test'", &path("/"))
        + &route("HTTPRoute", ("evil", "any"), "", &path("/"))
        + &route("GRPCRoute", ("evil", "calls"), "", "{method: {service: cart}}")
}

#[test]
fn requests_for_a_listed_host_reach_only_its_namespaces() {
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), |_, port| plaintext(port)) else {
        return;
    };
    let get = |name: &str, host: &str, path: &str| Case::get(name, path).header("host", host);
    let call =
        Case::new("a foreign GRPCRoute", "POST", "/cart/add").header("content-type", "application/grpc");
    engines.check(&[
        get("an older, more specific route", "shop.x.test", "/cart/login").backend("shop"),
        get("another spelling", "SHOP.x.test.:80", "/cart/login").backend("shop"),
        call.header("host", "shop.x.test").backend("shop"),
        get("a path that the owner lacks", "shop.x.test", "/other").status(404),
        get("an owner without a route", "empty.x.test", "/").status(404),
        get("the owner's wildcard", "shop.x.test", "/wide").backend("shop"),
        get("the Gateway's namespace", "shop.x.test", "/status").backend("default"),
        get("the exact hostname still precedes", "shop.x.test", "/cart/status").backend("shop"),
        get("below a listed wildcard", "a.b.apps.test", "/").status(404),
        get("the most specific entry", "free.apps.test", "/wide").backend("evil"),
        get("the route's other host", "evil.x.test", "/cart/login").backend("evil"),
        get("an unlisted host", "other.example", "/").backend("evil"),
    ]);
    engines.replace_in_manifests("shop.x.test: shop", "shop.x.test: my_shop");
    engines.eventually(&get("an invalid entry", "shop.x.test", "/cart").status(404));
    engines.replace_in_manifests("host-owners: owners", "host-owners: missing");
    engines.eventually(&get("a missing ConfigMap", "other.example", "/").status(404));
    engines.check(&[get("the Gateway's namespace stays", "shop.x.test", "/status").backend("default")]);
}

/// Each namespace has one of the certificates, which `evil` offers in Ingresses and in a ListenerSet.
fn with_tls(port: u16, certificates: &[(&str, CertAndKey)]) -> String {
    let listener = |hostname: &str| {
        format!(
            "{{name: https, protocol: HTTPS, port: {port}, {hostname} tls: {{certificateRefs: [{{name: cert}}]}}, \
             allowedRoutes: {{namespaces: {{from: All}}}}}}"
        )
    };
    let mut yaml = shared_gateway(&listener("")) + &ingress_class(&[]);
    for (namespace, certificate) in certificates {
        yaml += &in_namespace(namespace, &certificate.secret("cert"));
    }
    let ingresses = [
        ("shop", "", "a.apps.test"),
        ("evil", OLD, "a.apps.test"),
        ("evil", OLD, "*.apps.test"),
        ("evil", OLD, "free.apps.test"),
    ];
    for (namespace, age, host) in ingresses {
        let name = host.replace('*', "all");
        let _ = writeln!(
            yaml,
            "---\n{{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {{namespace: {namespace}, name: {name}, {age}}}, \
             spec: {{ingressClassName: nginx, tls: [{{secretName: cert}}], rules: [{{host: '{host}'}}], \
             defaultBackend: {{service: {{name: {namespace}, port: {{number: 80}}}}}}}}}}"
        );
    }
    let _ = writeln!(
        yaml,
        "---\n{{{API}, kind: ListenerSet, metadata: {{namespace: evil, name: set, {OLD}}}, \
         spec: {{parentRef: {{name: web, namespace: default}}, listeners: [{}]}}}}",
        listener("hostname: '*.x.test',")
    );
    yaml + &route("HTTPRoute", ("shop", "cart"), "shop.x.test", "")
}

#[test]
fn handshakes_for_a_listed_host_get_only_the_certificates_of_its_namespaces() {
    let ca = TestCa::default();
    let certificates =
        ["default", "shop", "evil"].map(|owner| (owner, ca.issue(&["*.x.test", "*.apps.test"])));
    let manifests = |_, port| with_tls(port, &certificates);
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    let cases = [
        // The server name, the host, the namespace of the certificate, and the status.
        ("shop.x.test", "shop.x.test", "default", 200),
        ("other.x.test", "other.x.test", "evil", 404),
        ("other.x.test", "shop.x.test", "evil", 421),
        ("a.apps.test", "a.apps.test", "shop", 200),
        ("b.apps.test", "b.apps.test", "default", 404),
        ("free.apps.test", "free.apps.test", "evil", 200),
        ("free.apps.test", "b.apps.test", "evil", 421),
    ];
    for (engine, (name, host, namespace, status)) in
        Engine::ALL.into_iter().flat_map(|engine| cases.map(|case| (engine, case)))
    {
        let client = ClientConnection::new(ca.client(&[]), name.try_into().unwrap()).unwrap();
        let mut stream = StreamOwned::new(client, TcpStream::connect(engines.address(engine)).unwrap());
        let response = Connection::over(&mut stream).get(host, "/").unwrap();
        let leaf = &stream.conn.peer_certificates().unwrap()[0];
        let presented = certificates.iter().find(|(_, issued)| issued.der == *leaf).unwrap().0;
        assert_eq!(
            (presented, response.status),
            (namespace, status),
            "{engine:?}: {host} on a connection for {name}"
        );
    }
}

/// Ingresses of `shop` and `evil` on a shared host without owners. That of `shop` has a listed alias. That of `evil`
/// is a canary.
fn alias_of_a_shared_host(port: u16) -> String {
    let listener =
        format!("{{name: http, protocol: HTTP, port: {port}, allowedRoutes: {{namespaces: {{from: All}}}}}}");
    let class = ingress_class(&[]).replace(
        "portcullis.dev/config-map:",
        "portcullis.dev/shared-hosts: 'true', portcullis.dev/config-map:",
    );
    shared_gateway(&listener)
        + &class
        + &ingress("shop/main", &[("server-alias", "shop.x.test")], &["Prefix open.test/ shop"])
        + &ingress("evil/other", &[("canary", "true"), ("canary-weight", "100")], &["Prefix open.test/ evil"])
}

#[test]
fn a_canary_of_another_namespace_gets_no_request_for_a_listed_alias_of_a_shared_host() {
    let manifests = |_, port| alias_of_a_shared_host(port);
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    let get = |name: &str, host: &str| Case::get(name, "/").header("host", host);
    engines.check(&[
        get("the shared host", "open.test").backend("evil"),
        get("the listed alias", "shop.x.test").status(404),
    ]);
    for engine in Engine::ALL {
        engines.wait_for_log(engine, "shop.x.test is not served: namespace evil may not serve it");
    }

    engines.replace_in_manifests("canary: \"true\"", "canary: \"false\"");
    engines.eventually(&get("the listed alias without the canary", "shop.x.test").backend("shop"));
}

#[test]
fn explain_names_the_excluded_routes_and_diff_shows_a_host_that_loses_its_owners() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, yaml: &str| {
        let path = folder.path().join(name);
        fs::write(&path, yaml).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let yaml = plaintext(80);
    let old = write("old.yaml", &yaml);
    let explained = program::output(["explain", "http://shop.x.test/other", "--from", &old]);
    let explained = String::from_utf8(explained.stdout).unwrap();
    for expected in ["http@shop.x.test", "404", "HTTPRoute/evil/wildcard: namespace evil does not get"] {
        assert!(explained.contains(expected), "{expected}: {explained}");
    }
    for edited in [yaml.replace("shop.x.test: shop", ""), yaml.replace(ANNOTATION, "")] {
        let output = program::output(["diff", &old, &write("new.yaml", &edited)]);
        let text = String::from_utf8(output.stdout).unwrap();
        assert_eq!(output.status.code(), Some(3), "{text}");
        for expected in ["- host owners: shop.x.test only from namespaces default, shop", "evil/login"] {
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }
}
