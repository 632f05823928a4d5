//! The key types of HTTP/3 listeners, and the warning where Envoy cannot use Ed25519.
//!
//! OpenSSL has no HTTP/3 client, so the client here is quinn, and the certificates come from the `TestCa` that it
//! trusts.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};

use portcullis_e2e::{TestCa, manifests, ports, program};
use portcullis_testkit::KeyAlgorithm::{self, Ed25519, P256, P384, P521, Rsa2048};

use super::{Gateway, on_envoy};
use crate::http3_client::{Client, HOST};

/// The `protocol` of an HTTP/3 listener.
const HTTP3: &str = "microgateway.airlock.com/http3";

/// A Gateway with one listener, which has a certificate for each of these keys.
fn gateway_with_keys(ca: &TestCa, protocol: &str, port: u16, keys: &[KeyAlgorithm]) -> String {
    let references: String = (0..keys.len()).map(|index| format!("{{name: key-{index}}},")).collect();
    let listener =
        format!("{{name: a, port: {port}, protocol: {protocol}, tls: {{certificateRefs: [{references}]}}}}");
    let secrets = keys
        .iter()
        .enumerate()
        .map(|(index, key)| ca.issue_with_key(&[HOST], *key).secret(&format!("key-{index}")));
    secrets.fold(manifests::gateway(&listener), |all, secret| format!("{all}---\n{secret}"))
}

/// The response status with each type of listener key: 404, as there are no routes, or `None` if the request fails.
fn http3_statuses(engine: &[&str]) -> [Option<u16>; 5] {
    let ca = TestCa::default();
    [Rsa2048, P256, P384, P521, Ed25519].map(|key| {
        let port = ports::free();
        let _gateway = Gateway::start(&gateway_with_keys(&ca, HTTP3, port, &[key]), engine);
        let response = Client::new(SocketAddr::from((Ipv4Addr::LOCALHOST, port)), &ca).get("/");
        response.ok().map(|(status, _)| status)
    })
}

#[test]
fn http3_listeners_serve_every_key_type() {
    assert_eq!(http3_statuses(&[]), [Some(404); 5]);
}

#[test]
fn http3_listeners_serve_every_key_type_except_ed25519_on_envoy() {
    on_envoy(|engine| assert_eq!(http3_statuses(engine), [Some(404), Some(404), Some(404), Some(404), None]));
}

#[test]
fn check_warns_where_envoy_cannot_use_ed25519() {
    let (ca, folder) = (TestCa::default(), tempfile::tempdir().unwrap());
    let warns = |protocol, keys: &[KeyAlgorithm], engine: &[&str]| {
        fs::write(folder.path().join("all.yaml"), gateway_with_keys(&ca, protocol, 443, keys)).unwrap();
        let output = program::output(["check", folder.path().to_str().unwrap()].iter().chain(engine));
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).contains("PC0609")
    };
    for (protocol, keys, warns_on_envoy) in [
        (HTTP3, &[Ed25519][..], true),
        (HTTP3, &[P521], false),
        ("HTTPS", &[Rsa2048, Ed25519], true),
        ("HTTPS", &[P256, Ed25519], false),
    ] {
        assert_eq!(warns(protocol, keys, &["--envoy"]), warns_on_envoy, "{protocol} {keys:?}");
        assert!(!warns(protocol, keys, &[]), "{protocol} {keys:?}");
    }
}
