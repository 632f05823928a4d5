//! Tests of L4 explanations, on resolved manifests.

use std::path::Path;

use portcullis_model::{Locality, Model};
use portcullis_resolve::{Engine, resolve};
use portcullis_store::{Change, Store};
use serde_json::{Value, json};

use super::connection_text::text;
use crate::render::Paint;
use crate::trace::l4::explain;
use crate::trace::{ConnectionQuery, Explainer, Outcome, QueryError, RequestQuery};

/// A TLS, a TCP, a UDP and an HTTP port.
const RESOURCES: &str = r#"
kind: GatewayClass
apiVersion: gateway.networking.k8s.io/v1
metadata: {name: c}
spec: {controllerName: portcullis.dev/gateway-controller}
---
kind: Gateway
apiVersion: gateway.networking.k8s.io/v1
metadata: {name: gw}
spec:
  gatewayClassName: c
  listeners:
  - {name: wide, port: 443, protocol: TLS, hostname: "*.test", tls: {mode: Passthrough}}
  - {name: deep, port: 443, protocol: TLS, hostname: "*.deep.test", tls: {mode: Passthrough}}
  - {name: tcp, port: 5432, protocol: TCP}
  - {name: udp, port: 53, protocol: UDP}
  - {name: http, port: 80, protocol: HTTP}
---
kind: TLSRoute
apiVersion: gateway.networking.k8s.io/v1
metadata: {name: any, creationTimestamp: "2020-01-01T00:00:00Z"}
spec: {parentRefs: [{name: gw, sectionName: wide}], hostnames: ["*.test"], rules: [{backendRefs: [{name: a, port: 1}]}]}
---
kind: TLSRoute
apiVersion: gateway.networking.k8s.io/v1
metadata: {name: one}
spec: {parentRefs: [{name: gw, sectionName: wide}], hostnames: [one.test], rules: [{backendRefs: [{name: a, port: 1, weight: 0}]}]}
---
kind: TCPRoute
apiVersion: gateway.networking.k8s.io/v1
metadata: {name: young, creationTimestamp: "2021-01-01T00:00:00Z"}
spec: {parentRefs: [{name: gw, sectionName: tcp}], rules: [{backendRefs: [{name: a, port: 1}]}]}
---
kind: TCPRoute
apiVersion: gateway.networking.k8s.io/v1
metadata: {name: old, creationTimestamp: "2020-01-01T00:00:00Z"}
spec:
  parentRefs: [{name: gw, sectionName: tcp}]
  rules: [{backendRefs: [{name: a, port: 1, weight: 3}, {name: nowhere, port: 1}]}]
---
kind: UDPRoute
apiVersion: gateway.networking.k8s.io/v1
metadata: {name: names}
spec: {parentRefs: [{name: gw, sectionName: udp}], rules: [{backendRefs: [{name: a, port: 1}]}]}
---
kind: Service
apiVersion: v1
metadata: {name: a}
spec: {ports: [{name: t, port: 1}, {name: u, port: 1, protocol: UDP}]}
---
kind: EndpointSlice
apiVersion: discovery.k8s.io/v1
metadata: {name: a-1, labels: {kubernetes.io/service-name: a}}
addressType: IPv4
ports: [{name: t, port: 7}]
endpoints: [{addresses: [192.0.2.1]}]
"#;

fn model() -> Model {
    model_of(RESOURCES)
}

fn model_of(resources: &str) -> Model {
    let loaded = portcullis_files::read(Path::new("all.yaml"), resources.as_bytes());
    assert!(loaded.diagnostics.iter().all(|found| !found.is_error()), "{:?}", loaded.diagnostics);
    let mut store = Store::new();
    store.apply(loaded.objects.into_iter().map(Change::Put));
    resolve(&store, &Engine::native_from_files().assuming_bound()).model.as_ref().clone()
}

fn explain_url(url: &str) -> (Value, String) {
    let query = ConnectionQuery::parse(url).unwrap().unwrap().at(0, Locality::default());
    let explanation = explain(&model(), &query);
    (serde_json::to_value(&explanation).unwrap(), text(&explanation, Paint::PLAIN))
}

/// The outcome, reason, listener and route for a URL, with `-` for an absent one.
fn outcome(url: &str) -> [String; 4] {
    let (explanation, _) = explain_url(url);
    ["/outcome", "/reason", "/listener/name", "/route/name"]
        .map(|place| explanation.pointer(place).and_then(Value::as_str).unwrap_or("-").to_owned())
}

#[test]
fn a_request_to_a_tcp_or_tls_listener_goes_where_its_connection_goes() {
    let explainer = Explainer::new(&model());
    for (request, connection) in [
        ("https://two.test/a", "tls://two.test"),
        ("https://one.test/", "tls://one.test"),
        ("https://x.deep.test/", "tls://x.deep.test"),
        ("https://elsewhere.example/", "tls://elsewhere.example"),
        ("http://db.test:5432/", "tcp://db.test:5432"),
        ("https://db.test:5432/", "tls://db.test:5432"),
    ] {
        let explained = json!(explainer.explain(&RequestQuery::new("GET", request, &[]).unwrap()));
        let (expected, _) = explain_url(connection);
        for place in
            ["/outcome", "/reason", "/listener", "/route", "/backends/0/endpoints", "/backends/1/reason"]
        {
            assert_eq!(explained.pointer(place), expected.pointer(place), "{request} {place}");
        }
    }
    let explained = explainer.explain(&RequestQuery::new("GET", "https://two.test/a", &[]).unwrap());
    assert_eq!(
        explained.summary(),
        "forwarded as a connection: the listener does not read requests, so no filter applies"
    );
}

#[test]
fn a_request_is_rejected_if_every_backend_of_its_connection_is_invalid() {
    let model = model_of(&RESOURCES.replace("{name: a, port: 1, weight: 3}, ", ""));
    let query = RequestQuery::new("GET", "http://db.test:5432/", &[]).unwrap();
    let explained = Explainer::new(&model).explain(&query);
    assert_eq!(
        (explained.outcome, explained.reason, explained.protected_by),
        (Outcome::Reject, Some("backend_invalid"), None)
    );
}

#[test]
fn the_sni_selects_listener_and_route() {
    assert_eq!(outcome("tls://two.test"), ["forward", "-", "wide", "any"]);
    assert_eq!(outcome("tls://one.test:443/"), ["reject", "zero_weight", "wide", "one"]);
    assert_eq!(outcome("tls://x.deep.test"), ["reject", "no_rule", "deep", "-"]);
    assert_eq!(outcome("tls://elsewhere.example"), ["reject", "unknown_server_name", "-", "-"]);
    assert_eq!(outcome("tls://127.0.0.1"), ["reject", "unknown_server_name", "-", "-"]);
}

#[test]
fn without_sni_the_oldest_route_wins() {
    assert_eq!(outcome("tcp://db.test:5432"), ["forward", "-", "tcp", "old"]);
    assert_eq!(outcome("tls://db.test:5432"), ["forward", "-", "tcp", "old"]);
    assert_eq!(outcome("udp://dns.test:53"), ["forward", "-", "udp", "names"]);
    assert_eq!(outcome("tcp://db.test:53"), ["reject", "no_listener", "-", "-"]);
    assert_eq!(outcome("tcp://db.test:80"), ["reject", "no_listener", "-", "-"]);
    let (explanation, summary) = explain_url("tcp://db.test:5432");
    let shares: Vec<_> =
        (0..2).map(|index| explanation.pointer(&format!("/backends/{index}/share")).unwrap()).collect();
    assert_eq!(shares, [&json!(75.0), &json!(25.0)]);
    assert_eq!(
        summary,
        "tcp://db.test:5432
result     forwarded unchanged to an endpoint
listener   tcp of Gateway default/gw (TCP, port 5432, every host)
route      TCPRoute default/old
backends   75% Service default/a:1
             192.0.2.1:7 ready
           25% Service default/nowhere:1
             not forwarded (backend_invalid): Service default/nowhere does not exist
not chosen TCPRoute default/young: only one route can serve, and this one is newer or sorts later by name
"
    );
}

#[test]
fn invalid_urls_are_rejected() {
    let rejection = |url: &str| ConnectionQuery::parse(url).unwrap().unwrap_err();
    for url in ["tls://", "tcp://a", "udp://a/x:1", "tls://u@a"] {
        assert!(matches!(rejection(url), QueryError::Host(_)), "{url}");
    }
    assert!(ConnectionQuery::parse("http://a").is_none());
    assert!(ConnectionQuery::parse("a:1").is_none());
}
