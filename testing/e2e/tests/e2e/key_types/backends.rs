//! Backend certificates, backend CAs, and the gateway's client certificate.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};

use portcullis_e2e::{http, manifests, ports};
use portcullis_testkit::wait_for;

use super::{Gateway, TLS_VERSION_FLAGS, WEAK_CERTIFICATES, on_envoy, pki_with_all_kinds};
use crate::openssl::{CertKind, LEAF_HOSTNAME, Pki, Server};

/// An `s_server`, and the `spec.tls` of its Backend.
struct Case {
    /// The name of the route, the Backend and the host.
    name: String,
    server: Server,
    tls: String,
    /// Text in the server's description of the session. `None` if the handshake must fail.
    expected: Option<String>,
}

impl Case {
    fn manifests(&self) -> String {
        let Case { name, server: Server { port, .. }, tls, .. } = self;
        format!(
            "---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {{name: {name}}}
spec:
  parentRefs: [{{name: web}}]
  hostnames: [{name}.test]
  rules: [{{backendRefs: [{{group: gateway.envoyproxy.io, kind: Backend, name: {name}}}]}}]
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {{name: {name}}}
spec: {{endpoints: [{{ip: {{address: 127.0.0.1, port: {port}}}}}], tls: {{sni: {LEAF_HOSTNAME}, {tls}}}}}
"
        )
    }
}

fn trusting(ca: &str) -> String {
    format!("caCertificateRefs: [{{group: '', kind: ConfigMap, name: {ca}}}]")
}

fn cases(pki: &Pki, kind: CertKind, version: &str) -> [Case; 4] {
    let name = kind.name();
    let (leaf, protocol) = (format!("leaf-{name}"), version.replace("-tls1_", "Protocol  : TLSv1."));
    let case = |role: &str, certificate: &str, arguments: &str, tls: String, expected: Option<&str>| Case {
        name: format!("{role}-{name}{}", version.replace('_', "")),
        server: pki.serve(certificate, &format!("{version} {arguments}")),
        tls,
        expected: expected.map(str::to_owned),
    };
    let with_identity = format!("{}, clientCertificateRef: {{name: {leaf}}}", trusting("ca-p256"));
    let require_identity = "-Verify 1 -verify_return_error -CAfile ca-p256.crt";
    [
        // An X.509 v1 certificate has no subjectAltName.
        case("verified", &leaf, "", trusting("ca-p256"), (kind != CertKind::V1).then_some(&protocol)),
        case("unverified", &leaf, "", "insecureSkipVerify: true".to_owned(), Some(&protocol)),
        case("ca", &format!("issued-by-ca-{name}"), "", trusting(&format!("ca-{name}")), Some(&protocol)),
        case("identity", "leaf-p256", require_identity, with_identity, Some(&format!("Subject: CN={leaf}"))),
    ]
}

/// Serves the cases, with these further manifests, and checks each.
fn check_cases(cases: &[Case], others: &str, engine: &[&str]) -> Gateway {
    let port = ports::free();
    let gateway = manifests::gateway(&format!("{{name: http, port: {port}, protocol: HTTP}}"));
    let gateway =
        Gateway::start(&(gateway + others + &cases.iter().map(Case::manifests).collect::<String>()), engine);
    for Case { name, expected, .. } in cases {
        let response = http::get(SocketAddr::from((Ipv4Addr::LOCALHOST, port)), &format!("{name}.test"), "/");
        let response = response.unwrap_or_else(|error| panic!("{name}: {error}\n{}", gateway.log()));
        let status = if expected.is_some() { 200 } else { 503 };
        assert_eq!(response.status, status, "{name}: {}\n{}", response.text(), gateway.log());
        assert!(expected.iter().all(|text| response.text().contains(text)), "{name}: {}", response.text());
    }
    gateway
}

/// Checks every kind in every role. `gateway_suffix` is YAML appended right after the Gateway's listeners.
fn check_all(gateway_suffix: &str, engine: &[&str]) -> Gateway {
    let (pki, mut others, mut all) = (pki_with_all_kinds(), gateway_suffix.to_owned(), Vec::new());
    for kind in CertKind::ALL {
        others += &pki.secret(&format!("leaf-{}", kind.name()));
        others += &pki.config_map(&format!("ca-{}", kind.name()));
        all.extend(TLS_VERSION_FLAGS.into_iter().flat_map(|version| cases(&pki, kind, version)));
    }
    check_cases(&all, &others, engine)
}

#[test]
fn backends_can_have_any_certificate_that_has_their_name() {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    let gateway = check_all("", &[]);
    let cause = "it is X.509 v1, so it has no subjectAltName to verify";
    wait_for(cause, || gateway.log().matches(cause).count() == TLS_VERSION_FLAGS.len());
}

#[test]
fn backends_can_have_any_certificate_that_has_their_name_on_envoy() {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    on_envoy(|engine| {
        let log = tempfile::NamedTempFile::new().unwrap();
        let access_log = format!(
            "  infrastructure: {{parametersRef: {{group: gateway.envoyproxy.io, kind: EnvoyProxy, name: p}}}}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {{name: p}}
spec: {{telemetry: {{accessLog: {{settings: [{{sinks: [{{type: File, file: {{path: {}}}}}]}}]}}}}}}
",
            log.path().display()
        );
        let _gateway = check_all(&access_log, engine);
        wait_for("the cause in the access log", || {
            let text = fs::read_to_string(&log).unwrap();
            let failures = text.lines().filter(|line| line.contains("verified-v1") && line.contains("SAN"));
            (failures.count() == TLS_VERSION_FLAGS.len()).then_some(()).ok_or(text)
        });
    });
}

#[test]
fn the_log_says_why_a_weak_backend_certificate_is_rejected() {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    let pki = Pki::new();
    pki.ca("ca", CertKind::Rsa, None);
    let cases = WEAK_CERTIFICATES.map(|(kind, _)| {
        pki.leaf(&kind.name(), kind, "ca");
        let server = pki.serve(&kind.name(), "-cipher ALL:@SECLEVEL=0");
        Case { name: kind.name(), server, tls: trusting("ca"), expected: None }
    });
    let gateway = check_cases(&cases, &pki.config_map("ca"), &[]);
    for (_, cause) in WEAK_CERTIFICATES {
        wait_for(cause, || gateway.log().contains(cause));
    }
}
