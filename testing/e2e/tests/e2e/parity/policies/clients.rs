//! ClientTrafficPolicy: the client's address and its certificate.

use std::net::Ipv4Addr;
use std::sync::Arc;

use portcullis_e2e::http::Connection;
use portcullis_e2e::{CertAndKey, TestCa, manifests};
use portcullis_testkit::CertificateBuilder;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::client_policy;
use crate::parity::backend::{self, header};
use crate::parity::{ENGINES, Engines, TO_BACKEND, ca_config_map, route};

/// Serves a Gateway with this `clientIPDetection`, whose responses name the detected address in `x-client`.
fn detecting(detection: &str) -> Option<Engines> {
    let client = "{name: x-client, value: '%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%'}";
    let settings =
        format!("clientIPDetection: {detection}, headers: {{lateResponseHeaders: {{set: [{client}]}}}}");
    Engines::with_policies(&client_policy(&settings))
}

#[test]
fn behind_one_trusted_hop_the_client_is_the_last_forwarded_address() {
    let Some(engines) = detecting("{xForwardedFor: {numTrustedHops: 1}}") else { return };
    for engine in ENGINES {
        for (sent, client, forwarded) in [
            ("x-forwarded-for: 203.0.113.7\r\n", "203.0.113.7", "203.0.113.7,127.0.0.1"),
            ("x-forwarded-for: 192.0.2.1, 203.0.113.7\r\n", "203.0.113.7", "192.0.2.1,203.0.113.7,127.0.0.1"),
            ("", "127.0.0.1", "127.0.0.1"),
        ] {
            let response = engines.request(engine, "GET /", sent);
            let received = header(&response.text(), "x-forwarded-for").unwrap().replace(' ', "");
            assert_eq!(
                (response.header("x-client"), &*received),
                (Some(client), forwarded),
                "{engine} {sent}"
            );
        }
    }
}

#[test]
fn with_fail_closed_a_request_without_the_client_address_header_gets_403() {
    let Some(engines) = detecting("{customHeader: {name: x-real-ip, failClosed: true}}") else { return };
    for engine in ENGINES {
        let response = engines.request(engine, "GET /", "x-real-ip: 203.0.113.7\r\n");
        assert_eq!((response.status, response.header("x-client")), (200, Some("203.0.113.7")), "{engine}");
        let statuses =
            ["", "x-real-ip: nobody\r\n"].map(|sent| engines.request(engine, "GET /", sent).status);
        assert_eq!(statuses, [403, 403], "{engine}");
    }
}

#[test]
fn client_validation_requires_a_trusted_certificate_with_a_listed_name() {
    let ca = TestCa::default();
    let validation = "tls: {clientValidation: {caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}], \
                      subjectAltNames: {dnsNames: [{type: Exact, value: shop.test}]}}}";
    let manifests = |port| {
        let listener =
            format!("{{name: s, protocol: HTTPS, port: {port}, tls: {{certificateRefs: [{{name: c}}]}}}}");
        [
            manifests::gateway(&listener),
            route(&format!("{{{TO_BACKEND}}}")),
            backend::service("a"),
            format!("---\n{}", ca.issue(&["a.test"]).secret("c")),
            ca_config_map(&ca),
            client_policy(validation),
        ]
        .concat()
    };
    let Some(engines) = Engines::start(manifests) else { return };
    // `None` if the handshake fails.
    let status = |engine: Ipv4Addr, client: Option<&CertAndKey>| {
        let config = ClientConfig::builder().with_root_certificates(ca.roots());
        let config = match client {
            Some(pair) => config.with_client_auth_cert(vec![pair.der.clone()], pair.private_key()).unwrap(),
            None => config.with_no_client_auth(),
        };
        let tls = ClientConnection::new(Arc::new(config), "a.test".try_into().unwrap()).unwrap();
        let mut connection = Connection::over(StreamOwned::new(tls, engines.connect(engine)));
        connection.get("a.test", "/").ok().map(|response| response.status)
    };
    let issue =
        |name: &str, issuer: &TestCa| CertificateBuilder::new(&[name]).client_auth().signed_by(issuer);
    let (listed, unlisted) = (issue("shop.test", &ca), issue("other.test", &ca));
    let untrusted = issue("shop.test", &TestCa::default());
    for engine in ENGINES {
        let statuses =
            [Some(&listed), Some(&unlisted), Some(&untrusted), None].map(|client| status(engine, client));
        assert_eq!(statuses, [Some(200), None, None, None], "{engine}");
    }
}
