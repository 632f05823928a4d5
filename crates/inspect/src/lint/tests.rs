//! Tests of the lint rules. The `PC07xx` codes are defined in `rules.rs`.

use portcullis_testkit::CertificateBuilder;

use super::*;
use crate::offline::{Offline, sample};

const ROUTE: &str = "\
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: r}
spec:
  parentRefs: [{name: web}]
  rules:
  - backendRefs: [{name: a, port: 80}]
---
apiVersion: v1
kind: Service
metadata: {name: a}
spec: {ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: a, labels: {kubernetes.io/service-name: a}}
addressType: IPv4
endpoints: [{addresses: [192.0.2.1]}]
ports: [{port: 80}]
";

const HTTP: &str = "{name: l, protocol: HTTP, port: 80}";
const HTTPS: &str =
    "{name: l, protocol: HTTPS, port: 443, hostname: a.test, tls: {certificateRefs: [{name: cert}]}}";

/// 1 March 2030.
const NOW: i64 = 1_898_553_600;

/// The code, object and path of each lint diagnostic for a manifest.
fn findings(text: &str) -> Vec<(&'static str, String, String)> {
    let (offline, _) = Offline::of(text);
    assert_eq!(offline.admission, []);
    let findings = lint(&offline.store, offline.resolver.resolved(), NOW, &mut Vec::new());
    findings
        .iter()
        .map(|d| (d.rule.code, d.object.as_ref().unwrap().to_string(), d.path.to_string()))
        .collect()
}

/// A Gateway with these listeners, a route attached to all of them, and its backend.
fn gateway(listeners: &str) -> String {
    sample::gateway(listeners) + ROUTE
}

/// A Secret with a certificate for `name` that expires on this day of March 2030.
fn secret(name: &str, day: u8) -> String {
    let certificate = CertificateBuilder::new(&[name]).not_before(2029, 1, 1).not_after(2030, 3, day);
    format!("---\n{}", certificate.self_signed().secret("cert"))
}

fn single_finding(code: &'static str, object: &str, path: &str) -> Vec<(&'static str, String, String)> {
    vec![(code, object.to_owned(), path.to_owned())]
}

#[test]
fn a_clean_configuration_has_no_findings() {
    assert_eq!(findings(&gateway(HTTP)), []);
    assert_eq!(findings(&format!("{}{}", gateway(HTTPS), secret("a.test", 30))), []);
}

/// The keys make a Secret a certificate, whatever its type.
#[test]
fn an_opaque_secret_with_both_entries_is_a_certificate() {
    let opaque = secret("a.test", 10).replace("kubernetes.io/tls", "Opaque");
    let expected = single_finding("PC0711", "Secret/default/cert", "data[tls.crt]");
    assert_eq!(
        findings(&format!("{}{opaque}", gateway(HTTPS))),
        expected,
        "only its upcoming expiry is reported"
    );
}

#[test]
fn expired_expiring_and_mismatched_certificates_are_reported() {
    let with = |name, day| findings(&format!("{}{}", gateway(HTTPS), secret(name, day)));
    assert_eq!(with("a.test", 1), single_finding("PC0710", "Secret/default/cert", "data[tls.crt]"));
    assert_eq!(with("a.test", 10), single_finding("PC0711", "Secret/default/cert", "data[tls.crt]"));
    assert_eq!(with("b.test", 30), single_finding("PC0712", "Secret/default/cert", "data[tls.crt]"));
    assert_eq!(with("*.test", 30), []);
    // Once each, whatever the number of addresses that the listener has.
    let both = [
        single_finding("PC0712", "Secret/default/cert", "data[tls.crt]"),
        single_finding("PC0711", "Secret/default/cert", "data[tls.crt]"),
    ];
    assert_eq!(with("b.test", 10), both.concat());
}

#[test]
fn a_duplicate_match_is_shadowed() {
    let twice = gateway(HTTP).replace(
        "  - backendRefs: [{name: a, port: 80}]\n",
        "  - backendRefs: [{name: a, port: 80}]\n  - backendRefs: [{name: a, port: 80}]\n",
    );
    assert_eq!(findings(&twice), single_finding("PC0701", "HTTPRoute/default/r", "spec.rules[1].matches[0]"));
}

#[test]
fn unused_services_and_certificates_are_reported() {
    let service = "---\napiVersion: v1\nkind: Service\nmetadata: {name: b}\nspec: {ports: [{port: 80}]}\n";
    let unused = format!("{}{service}", gateway(HTTP));
    assert_eq!(findings(&unused), single_finding("PC0720", "Service/default/b", ""));
    let unused = format!("{}{}", gateway(HTTP), secret("a.test", 30));
    assert_eq!(findings(&unused), single_finding("PC0721", "Secret/default/cert", ""));
}

#[test]
fn a_listener_without_routes_and_a_service_without_endpoints() {
    let two = gateway(&format!("{HTTP}, {{name: idle, protocol: HTTP, port: 81}}"));
    let idle = two.replace("parentRefs: [{name: web}]", "parentRefs: [{name: web, sectionName: l}]");
    assert_eq!(findings(&idle), single_finding("PC0722", "Gateway/default/web", "spec.listeners[1]"));
    let bare = gateway(HTTP).replace("endpoints: [{addresses: [192.0.2.1]}]", "endpoints: []");
    assert_eq!(findings(&bare), single_finding("PC0723", "Service/default/a", ""));
}

#[test]
fn a_host_without_a_certificate_is_reported_once() {
    let https = "{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: cert}]}}";
    let route = ROUTE.replace("  rules:", "  hostnames: [shop.test]\n  rules:") + "---\n";
    let plain = sample::ingress("i", "", "/");
    let with_tls = |entry: &str| plain.replace("  rules:", &format!("  tls: [{entry}]\n  rules:"));
    for (name, object, expected) in [
        ("a.test", route.clone(), "PC0714 HTTPRoute/default/r spec.hostnames"),
        ("shop.test", route.clone(), ""),
        ("*.test", route, ""),
        ("a.test", with_tls("{hosts: [shop.test]}"), "PC0714 Ingress/default/i spec.rules"),
        ("a.test", with_tls("{hosts: [shop.test], secretName: own}"), ""),
        // Resolution reports this one (PC0906).
        ("a.test", with_tls("{hosts: [shop.test], secretName: missing}"), ""),
        ("a.test", plain.clone(), "PC0715 Ingress/default/i spec.rules"),
    ] {
        let base = sample::shop().replace(
            "port: 80}]\n---\napiVersion: net",
            &format!("port: 80}}, {https}]\n---\napiVersion: net"),
        );
        let own = secret("shop.test", 30).replace("name: cert", "name: own");
        let text = format!("{base}{object}{}\n{own}", secret(name, 30));
        let found = findings(&text).into_iter().filter(|(code, ..)| ["PC0714", "PC0715"].contains(code));
        let found: Vec<String> =
            found.map(|(code, object, path)| format!("{code} {object} {path}")).collect();
        assert_eq!(found.join(", "), expected, "{name} {object}");
    }
}

#[test]
fn an_annotation_for_routes_is_reported_where_it_has_no_effect() {
    let route = "HTTPRoute/default/r";
    for (name, field, key, object) in [
        ("r", "annotations", "portcullis.dev/max-body-size", None),
        ("r", "annotations", "portcullis.dev/other", None),
        ("r", "annotations", "portcullis.dev/maxBodySize", Some(route)),
        ("r", "labels", "portcullis.dev/error-pages", Some(route)),
        ("a", "annotations", "portcullis.dev/max-body-size", Some("Service/default/a")),
        ("r", "annotations", "portcullis.dev/skip-authentication", Some(route)),
        ("r", "annotations", "portcullis.dev/skip-auth", Some(route)),
    ] {
        let metadata = format!("metadata: {{name: {name}, {field}: {{{key}: 1Mi}}}}");
        let text = gateway(HTTP).replace(&format!("metadata: {{name: {name}}}"), &metadata);
        let expected =
            object.map(|object| single_finding("PC0741", object, &format!("metadata.{field}[{key}]")));
        assert_eq!(findings(&text), expected.unwrap_or_default(), "{metadata}");
    }
}

#[test]
fn a_path_prefix_for_authelia_needs_its_trailing_slash() {
    for (prefix, is_reported) in [
        ("/api/authz/ext-authz", true),
        ("/auth/api/authz/own", true),
        ("/api/authz/ext-authz/", false),
        ("/check", false),
    ] {
        let expected =
            |object, path| if is_reported { single_finding("PC0705", object, path) } else { Vec::new() };
        let policy = format!(
            "---\napiVersion: gateway.envoyproxy.io/v1alpha1\nkind: SecurityPolicy\nmetadata: {{name: p}}\n\
             spec: {{targetRefs: [{{group: gateway.networking.k8s.io, kind: HTTPRoute, name: r}}], \
             extAuth: {{http: {{backendRefs: [{{name: a, port: 80}}], path: {prefix}}}}}}}\n"
        );
        let in_policy = findings(&(gateway(HTTP) + &policy));
        assert_eq!(in_policy, expected("SecurityPolicy/default/p", "spec.extAuth.http.path"), "{prefix}");

        let filter = format!(
            "[{{type: ExternalAuth, externalAuth: {{protocol: HTTP, backendRef: {{name: a, port: 80}}, http: {{path: {prefix}}}}}}}]"
        );
        let in_rule =
            gateway(HTTP).replace("  - backendRefs:", &format!("  - filters: {filter}\n    backendRefs:"));
        assert_eq!(findings(&in_rule), expected("HTTPRoute/default/r", "spec.rules"), "{prefix}");

        let in_listener = gateway(&HTTP.replace('}', &format!(", filters: {{requests: {filter}}}}}")));
        assert_eq!(findings(&in_listener), expected("Gateway/default/web", "spec.listeners"), "{prefix}");
    }
}
