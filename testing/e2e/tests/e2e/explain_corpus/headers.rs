//! `test` and the native proxy agree on the headers that a listener removes or sets.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};

use portcullis_e2e::http::Connection;
use portcullis_e2e::manifests::{
    gateway, http_gateway, ingress, ingress_class, policy, route, secured_route,
};
use portcullis_e2e::{Engine, Engines, Portcullis, echo, ports, program};
use serde_json::{Map, json};

const HEADERS: [(&str, &str); 14] = [
    ("x-forwarded-client-cert", "anyone"),
    ("x-forwarded-for", "10.0.0.1"),
    ("x-forwarded-host", "b.test"),
    ("x-forwarded-port", "443"),
    ("x-forwarded-proto", "https"),
    ("x_forwarded_proto", "https"),
    ("x-original-forwarded-host", "b.test"),
    ("forwarded", "for=10.0.0.1"),
    ("keep-alive", "timeout=5"),
    ("upgrade", "websocket"),
    ("connection", "x-listed"),
    ("x-listed", "yes"),
    ("x-early", "yes"),
    ("under_score", "yes"),
];

/// The ClientTrafficPolicy of each listener.
const LISTENERS: [&str; 4] = [
    "",
    "clientIPDetection: {xForwardedFor: {trustedCIDRs: [127.0.0.1/32]}}, headers: {withUnderscoresAction: Allow}",
    "headers: {withUnderscoresAction: DropHeader, xForwardedClientCert: {mode: AlwaysForwardOnly}}",
    "headers: {earlyRequestHeaders: {set: [{name: x-forwarded-port, value: '443'}], remove: [x-early]}}",
];

/// For each header, a rule that matches it, one that denies it, and a snippet that denies it.
fn manifests(ports: &[u16]) -> String {
    let listeners = ports.iter().map(|port| format!("{{name: p{port}, protocol: HTTP, port: {port}}}"));
    let mut text = gateway(&Vec::from_iter(listeners).join(", ")) + &echo::service("app");
    text += &ingress_class(&[("allow-snippet-annotations", "true")]);
    for (port, settings) in ports.iter().zip(LISTENERS).skip(1) {
        text += &policy("ClientTrafficPolicy", "Gateway", &format!("p{port}"), settings)
            .replace("kind: Gateway, name: ", "kind: Gateway, name: web, sectionName: ");
    }
    for (index, (name, value)) in HEADERS.into_iter().enumerate() {
        let condition = format!("matches: [{{headers: [{{name: {name}, value: '{value}'}}], ");
        text += &route(&format!("match{index}"), "").replace("matches: [{", &condition);
        let rule =
            format!("{{action: Deny, principal: {{headers: [{{name: {name}, values: ['{value}']}}]}}}}");
        text += &secured_route(
            &format!("deny{index}"),
            &format!("authorization: {{defaultAction: Allow, rules: [{rule}]}}"),
        );
        let snippet = format!("if ($http_{} = '{value}') {{ return 451; }}", name.replace('-', "_"));
        let path = format!("Prefix snippet.test/snippet{index} app");
        text += &ingress(&format!("snippet{index}"), &[("configuration-snippet", &snippet)], &[&path]);
    }
    text
}

/// Sends a request. Returns its status, and the test case that expects what has happened.
fn observe(address: SocketAddr, kind: &str, index: usize, headers: &[(&str, &str)]) -> (u16, String) {
    let port = address.port();
    let lines = Vec::from_iter(headers.iter().map(|(name, value)| format!("{name}: {value}\r\n"))).concat();
    let head = format!("GET /{kind}{index} HTTP/1.1\r\nHost: {kind}.test:{port}\r\n{lines}\r\n");
    let mut connection = Connection::open(address).unwrap();
    connection.send(head.as_bytes()).unwrap();
    let status = connection.receive("GET").unwrap().status;

    let expect = if status == 200 { json!({"outcome": "forward"}) } else { json!({"status": status}) };
    let headers = Map::from_iter(headers.iter().map(|(name, value)| ((*name).to_owned(), json!(value))));
    let request = json!({"url": format!("http://{kind}.test:{port}/{kind}{index}"), "headers": headers});
    (status, format!("- {}\n", json!({"request": request, "expect": expect})))
}

#[test]
fn rules_and_filters_see_the_same_headers_in_test_as_in_the_proxy() {
    let folder = tempfile::tempdir().unwrap();
    let ports = LISTENERS.map(|_| ports::free());
    fs::write(folder.path().join("all.yaml"), manifests(&ports)).unwrap();
    let running = Portcullis::run(folder.path(), [""; 0]);

    let mut cases = "portcullisTest: v1\nclientAddress: 127.0.0.1\ncases:\n".to_owned();
    let mut statuses = std::collections::BTreeSet::new();
    for port in ports {
        for kind in ["match", "deny", "snippet"] {
            for (index, own) in HEADERS.into_iter().enumerate() {
                let without_underscores =
                    Vec::from_iter(HEADERS.into_iter().filter(|(name, _)| !name.contains('_')));
                for headers in [&[][..], &[own], &without_underscores] {
                    let (status, case) = observe((Ipv4Addr::LOCALHOST, port).into(), kind, index, headers);
                    statuses.insert(status);
                    cases += &case;
                }
            }
        }
    }
    drop(running);

    fs::write(folder.path().join("all.test.yaml"), cases).unwrap();
    let output =
        String::from_utf8(program::output(["test", folder.path().to_str().unwrap()]).stdout).unwrap();
    assert!(output.contains("504 cases: 504 passed, 0 failed"), "{output}");
    assert!([200, 403, 404, 451].iter().all(|status| statuses.contains(status)), "{statuses:?}");
}

#[test]
fn a_request_without_an_address_cannot_name_its_own_certificate() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("all.yaml"), manifests(&[80])).unwrap();
    let explanation = super::explain(
        folder.path(),
        80,
        "GET",
        "match.test",
        "/match0",
        &["x-forwarded-client-cert: anyone"],
    );
    assert_eq!(explanation["status"], 404);
}

#[test]
fn test_removes_the_control_headers_that_envoy_removes() {
    let removed = "decorator-operation downstream-service-cluster downstream-service-node expected-rq-timeout-ms \
                   external-address force-trace internal ip-tags max-retries original-path retriable-header-names \
                   retriable-status-codes retry-grpc-on retry-on upstream-alt-stat-name upstream-rq-per-try-timeout-ms \
                   upstream-rq-timeout-alt-response upstream-rq-timeout-ms";
    let names = Vec::from_iter(removed.split(' ').chain(["other"]).map(|name| format!("x-envoy-{name}")));
    let mut routes = echo::service("app");
    for (index, name) in names.iter().enumerate() {
        let condition = format!("matches: [{{headers: [{{name: {name}, value: '1'}}], ");
        routes += &route(&format!("match{index}"), "").replace("matches: [{", &condition);
    }
    let Some(engines) =
        Engines::start_each(&[Engine::Envoy], |_| Vec::new(), |_, port| http_gateway(port) + &routes)
    else {
        return;
    };

    let address = engines.address(Engine::Envoy);
    let observed =
        names.iter().enumerate().map(|(index, name)| observe(address, "match", index, &[(name, "1")]));
    let (statuses, cases): (Vec<u16>, String) = observed.unzip();
    assert_eq!(statuses, [&[404; 18][..], &[200]].concat());

    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("all.yaml"), http_gateway(address.port()) + &routes).unwrap();
    fs::write(folder.path().join("all.test.yaml"), format!("portcullisTest: v1\ncases:\n{cases}")).unwrap();
    let output = program::output(["test", "--envoy", folder.path().to_str().unwrap()]).stdout;
    let output = String::from_utf8(output).unwrap();
    assert!(output.contains("19 cases: 19 passed, 0 failed"), "{output}");
}
