//! Listener certificates, client certificates and client CAs.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};

use portcullis_e2e::{TestCa, manifests, ports, program};
use portcullis_testkit::KeyAlgorithm::{self, Ed25519, P256, P384, P521, Rsa2048};
use portcullis_testkit::wait_for;

use super::{Gateway, VERSIONS, WEAK, on_envoy, pki};
use crate::openssl::{Kind, NAME, Pki};
use crate::takeover_http3::client::{Client, HOST};

const HTTP3: &str = "microgateway.airlock.com/http3";

/// Whether the handshake succeeds. The Gateways have no routes, so the response is 404.
fn is_served(pki: &Pki, port: u16, host: &str, arguments: &str) -> bool {
    pki.get(port, host, &format!("-CAfile ca-p256.crt {arguments}")).starts_with("HTTP/1.1 404 ")
}

fn check_listener_certificates(engine: &[&str]) {
    let (pki, port) = (pki(), ports::free());
    let names = Kind::ALL.map(|kind| format!("leaf-{}", kind.name()));
    let listeners = names.each_ref().map(|name| {
        format!(
            "{{name: {name}, hostname: {name}.test, port: {port}, protocol: HTTPS, \
             tls: {{certificateRefs: [{{name: {name}}}]}}}}"
        )
    });
    let secrets = names.each_ref().map(|name| pki.secret(name)).concat();
    let _gateway = Gateway::start(&(manifests::gateway(&listeners.join(", ")) + &secrets), engine);
    for name in &names {
        for version in VERSIONS {
            assert!(is_served(&pki, port, &format!("{name}.test"), version), "{name} {version}");
        }
    }
}

#[test]
fn a_listener_can_have_any_certificate() {
    check_listener_certificates(&[]);
}

#[test]
fn a_listener_can_have_any_certificate_on_envoy() {
    on_envoy(check_listener_certificates);
}

/// A Gateway that requires client certificates from any `ca-KIND`.
fn with_client_validation(pki: &Pki, port: u16) -> String {
    let cas = Kind::ALL.map(|kind| format!("ca-{}", kind.name()));
    let references =
        cas.each_ref().map(|ca| format!("{{group: '', kind: ConfigMap, name: {ca}}}")).join(", ");
    let listener = format!(
        "{{name: a, port: {port}, protocol: HTTPS, tls: {{certificateRefs: [{{name: leaf-p256}}]}}}}"
    );
    manifests::gateway(&listener)
        + &format!(
            "  tls: {{frontend: {{default: {{validation: {{caCertificateRefs: [{references}]}}}}}}}}\n"
        )
        + &pki.secret("leaf-p256")
        + &cas.map(|ca| pki.config_map(&ca)).concat()
}

fn check_client_certificates(engine: &[&str]) {
    let (pki, port) = (pki(), ports::free());
    let _gateway = Gateway::start(&with_client_validation(&pki, port), engine);
    let expect = |name: &str, chain: &str, expected: bool| {
        for version in VERSIONS {
            let arguments = format!("{version} -cert {name}.crt -key {name}.key {chain}");
            assert_eq!(is_served(&pki, port, NAME, &arguments), expected, "{arguments}");
        }
    };
    for kind in Kind::ALL {
        expect(&format!("leaf-{}", kind.name()), "", true);
        expect(&format!("under-{}", kind.name()), "", true);
    }

    pki.ca("intermediate", Kind::P384, Some("ca-v1"));
    pki.leaf("v1-under-intermediate", Kind::V1, "intermediate");
    expect("v1-under-intermediate", "-cert_chain intermediate.crt", true);
    expect("v1-under-intermediate", "", false);

    // A v1 certificate cannot say that it is not a CA, and must not be taken for one.
    pki.leaf("v1-under-leaf", Kind::V1, "leaf-v1");
    expect("v1-under-leaf", "-cert_chain leaf-v1.crt", false);

    // The issuer has a trusted CA's name, and another key.
    pki.ca("ca-rsa", Kind::Rsa, None);
    pki.leaf("forged", Kind::V1, "ca-rsa");
    expect("forged", "", false);
}

#[test]
fn clients_and_their_cas_can_have_any_certificate() {
    check_client_certificates(&[]);
}

#[test]
fn clients_and_their_cas_can_have_any_certificate_on_envoy() {
    on_envoy(check_client_certificates);
}

/// A Gateway with one listener, which has a certificate for each of these keys.
fn with_keys(ca: &TestCa, protocol: &str, port: u16, keys: &[KeyAlgorithm]) -> String {
    let references: String = (0..keys.len()).map(|index| format!("{{name: key-{index}}},")).collect();
    let listener =
        format!("{{name: a, port: {port}, protocol: {protocol}, tls: {{certificateRefs: [{references}]}}}}");
    let secrets = keys
        .iter()
        .enumerate()
        .map(|(index, key)| ca.issue_with_key(&[HOST], *key).secret(&format!("key-{index}")));
    secrets.fold(manifests::gateway(&listener), |all, secret| format!("{all}---\n{secret}"))
}

/// The status over HTTP/3 with each type of key. OpenSSL has no HTTP/3 client, so this uses quinn.
fn http3_statuses(engine: &[&str]) -> [Option<u16>; 5] {
    let ca = TestCa::default();
    [Rsa2048, P256, P384, P521, Ed25519].map(|key| {
        let port = ports::free();
        let _gateway = Gateway::start(&with_keys(&ca, HTTP3, port, &[key]), engine);
        let response = Client::new(SocketAddr::from((Ipv4Addr::LOCALHOST, port)), &ca).get("/");
        response.ok().map(|(status, _)| status)
    })
}

#[test]
fn an_http3_listener_can_have_any_key() {
    assert_eq!(http3_statuses(&[]), [Some(404); 5]);
}

#[test]
fn an_http3_listener_can_have_any_key_but_ed25519_on_envoy() {
    on_envoy(|engine| assert_eq!(http3_statuses(engine), [Some(404), Some(404), Some(404), Some(404), None]));
}

#[test]
fn check_warns_where_envoy_cannot_use_ed25519() {
    let (ca, folder) = (TestCa::default(), tempfile::tempdir().unwrap());
    let warns = |protocol, keys: &[KeyAlgorithm], engine: &[&str]| {
        fs::write(folder.path().join("all.yaml"), with_keys(&ca, protocol, 443, keys)).unwrap();
        let output = program::output(["check", folder.path().to_str().unwrap()].iter().chain(engine));
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).contains("PC0609")
    };
    for (protocol, keys, on_envoy) in [
        (HTTP3, &[Ed25519][..], true),
        (HTTP3, &[P521], false),
        ("HTTPS", &[Rsa2048, Ed25519], true),
        ("HTTPS", &[P256, Ed25519], false),
    ] {
        assert_eq!(warns(protocol, keys, &["--envoy"]), on_envoy, "{protocol} {keys:?}");
        assert!(!warns(protocol, keys, &[]), "{protocol} {keys:?}");
    }
}

#[test]
fn the_debug_log_says_why_a_weak_client_certificate_is_rejected() {
    let (pki, port) = (pki(), ports::free());
    let gateway = Gateway::start(&with_client_validation(&pki, port), &["--log", "debug"]);
    for (kind, cause) in WEAK {
        pki.leaf("weak", kind, "ca-rsa");
        assert!(!is_served(&pki, port, NAME, "-cipher ALL:@SECLEVEL=0 -cert weak.crt -key weak.key"));
        wait_for(cause, || gateway.log().contains(cause));
    }
}
