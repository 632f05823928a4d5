//! Downstream TLS: listener certificates, and client certificates and their CAs (mTLS).
//!
//! The client is `openssl s_client`. [`pki_with_all_kinds`] explains the certificates' names.

use portcullis_e2e::{manifests, ports};
use portcullis_testkit::wait_for;

use super::{Gateway, TLS_VERSION_FLAGS, WEAK_CERTIFICATES, on_envoy, pki_with_all_kinds};
use crate::openssl::{CertKind, LEAF_HOSTNAME, Pki};

/// Whether `s_client` completes a handshake with these arguments. The Gateways have no routes, so it then gets 404.
fn handshake_succeeds(pki: &Pki, port: u16, host: &str, arguments: &str) -> bool {
    pki.get(port, host, &format!("-CAfile ca-p256.crt {arguments}")).starts_with("HTTP/1.1 404 ")
}

/// Serves each `leaf-KIND` under its own hostname, and connects to it with each TLS version.
fn check_listener_certificates(engine: &[&str]) {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    let (pki, port) = (pki_with_all_kinds(), ports::free());
    let names = CertKind::ALL.map(|kind| format!("leaf-{}", kind.name()));
    let listeners = names.each_ref().map(|name| {
        format!(
            "{{name: {name}, hostname: {name}.test, port: {port}, protocol: HTTPS, \
             tls: {{certificateRefs: [{{name: {name}}}]}}}}"
        )
    });
    let secrets = names.each_ref().map(|name| pki.secret(name)).concat();
    let _gateway = Gateway::start(&(manifests::gateway(&listeners.join(", ")) + &secrets), engine);
    for name in &names {
        for version in TLS_VERSION_FLAGS {
            assert!(handshake_succeeds(&pki, port, &format!("{name}.test"), version), "{name} {version}");
        }
    }
}

#[test]
fn listeners_serve_every_supported_certificate_kind() {
    check_listener_certificates(&[]);
}

#[test]
fn listeners_serve_every_supported_certificate_kind_on_envoy() {
    on_envoy(check_listener_certificates);
}

/// The manifests of a Gateway that requires a client certificate and trusts every `ca-KIND`.
fn mtls_gateway(pki: &Pki, port: u16) -> String {
    let cas = CertKind::ALL.map(|kind| format!("ca-{}", kind.name()));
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

/// Every supported kind is accepted as a client certificate and as its CA. Invalid X.509 v1 chains are rejected.
fn check_client_certificates(engine: &[&str]) {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    let (pki, port) = (pki_with_all_kinds(), ports::free());
    let _gateway = Gateway::start(&mtls_gateway(&pki, port), engine);
    let assert_handshake = |name: &str, chain: &str, expected: bool| {
        for version in TLS_VERSION_FLAGS {
            let arguments = format!("{version} -cert {name}.crt -key {name}.key {chain}");
            assert_eq!(handshake_succeeds(&pki, port, LEAF_HOSTNAME, &arguments), expected, "{arguments}");
        }
    };
    let assert_accepted = |name: &str, chain: &str| assert_handshake(name, chain, true);
    let assert_rejected = |name: &str, chain: &str| assert_handshake(name, chain, false);
    for kind in CertKind::ALL {
        assert_accepted(&format!("leaf-{}", kind.name()), "");
        assert_accepted(&format!("issued-by-ca-{}", kind.name()), "");
    }

    // A certificate from an intermediate CA is accepted only if the client sends that CA too.
    pki.ca("intermediate", CertKind::P384, Some("ca-v1"));
    pki.leaf("v1-issued-by-intermediate", CertKind::V1, "intermediate");
    assert_accepted("v1-issued-by-intermediate", "-cert_chain intermediate.crt");
    assert_rejected("v1-issued-by-intermediate", "");

    // A v1 certificate cannot say that it is not a CA, and must not be taken for one.
    pki.leaf("v1-issued-by-leaf", CertKind::V1, "leaf-v1");
    assert_rejected("v1-issued-by-leaf", "-cert_chain leaf-v1.crt");

    // This replaces `ca-rsa` on disk, so the issuer has the name of a CA that the Gateway trusts, but another key.
    pki.ca("ca-rsa", CertKind::Rsa, None);
    pki.leaf("forged", CertKind::V1, "ca-rsa");
    assert_rejected("forged", "");
}

#[test]
fn mtls_accepts_every_supported_kind_of_client_certificate_and_ca() {
    check_client_certificates(&[]);
}

#[test]
fn mtls_accepts_every_supported_kind_of_client_certificate_and_ca_on_envoy() {
    on_envoy(check_client_certificates);
}

#[test]
fn the_debug_log_says_why_a_weak_client_certificate_is_rejected() {
    if !portcullis_workspace::skip::has_program("openssl") {
        return;
    }
    let (pki, port) = (pki_with_all_kinds(), ports::free());
    let gateway = Gateway::start(&mtls_gateway(&pki, port), &["--log", "debug"]);
    for (kind, cause) in WEAK_CERTIFICATES {
        pki.leaf("weak", kind, "ca-rsa");
        // Security level 0 lets OpenSSL send the weak certificate.
        let arguments = "-cipher ALL:@SECLEVEL=0 -cert weak.crt -key weak.key";
        assert!(!handshake_succeeds(&pki, port, LEAF_HOSTNAME, arguments));
        wait_for(cause, || gateway.log().contains(cause));
    }
}
