//! Which of a listener's certificates a client gets, on both engines and according to `explain`.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;

use portcullis_e2e::manifests::{gateway, policy};
use portcullis_e2e::{Engine, Engines, TestCa, echo, program};
use portcullis_testkit::KeyAlgorithm::{P256, Rsa2048};
use quinn::crypto::rustls::QuicClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ClientConnection, SignatureScheme};

fn over_tcp(server: SocketAddr, host: &'static str, config: Arc<ClientConfig>) -> CertificateDer<'static> {
    let mut client = ClientConnection::new(config, host.try_into().unwrap()).unwrap();
    let handshake = client.complete_io(&mut TcpStream::connect(server).unwrap());
    handshake.unwrap_or_else(|error| panic!("{server} {host}: {error}"));
    client.peer_certificates().unwrap()[0].clone()
}

fn over_quic(server: SocketAddr, host: &str, ca: &TestCa) -> CertificateDer<'static> {
    let config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(ca.client(&[b"h3"])).unwrap()));
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let endpoint = quinn::Endpoint::client((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let connection = endpoint.connect_with(config, server, host).unwrap().await;
        let identity = connection.unwrap_or_else(|error| panic!("{server} {host}: {error}")).peer_identity();
        identity.unwrap().downcast::<Vec<CertificateDer<'static>>>().unwrap().remove(0)
    })
}

/// A client that accepts only RSA signatures in the handshake.
fn rsa_client(ca: &TestCa) -> Arc<ClientConfig> {
    let mut provider = rustls::crypto::aws_lc_rs::default_provider();
    let algorithms = &mut provider.signature_verification_algorithms;
    let kept = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == SignatureScheme::RSA_PSS_SHA256);
    algorithms.mapping = kept.copied().collect::<Vec<_>>().leak();
    let builder =
        ClientConfig::builder_with_provider(Arc::new(provider)).with_safe_default_protocol_versions();
    Arc::new(builder.unwrap().with_root_certificates(ca.roots()).with_no_client_auth())
}

/// Server names, and the Secrets of their certificates.
const MIXED_CASE: [(&str, &str); 4] =
    [("A.x.TEST", "exact"), ("C.a.X.test", "deeper"), ("B.A.X.TEST", "exact"), ("Other.X.test", "wildcard")];

/// `Listener.tls`: "the longest matching SNI out of all available certificates".
#[test]
fn the_closest_name_that_the_client_can_verify_wins_whatever_the_order() {
    let ca = TestCa::default();
    let certificates = [
        ("wildcard", &["*.x.test"][..], P256),
        ("wildcard-rsa", &["*.x.test"], Rsa2048),
        ("deeper", &["*.a.x.test"], P256),
        ("exact", &["a.x.test", "b.a.x.test"], P256),
        ("both", &["*.x.test", "both.x.test"], P256),
        ("pair", &["pair.x.test"], P256),
        ("pair-rsa", &["pair.x.test"], Rsa2048),
        ("only-rsa", &["rsa.x.test"], Rsa2048),
    ]
    .map(|(secret, names, key)| (secret, ca.issue_with_key(names, key)));
    let secret_of = |leaf| certificates.iter().find(|(_, issued)| issued.der == leaf).unwrap().0;
    let references = certificates.each_ref().map(|(secret, _)| format!("{{name: {secret}}}")).join(", ");
    let secrets = certificates.each_ref().map(|(secret, issued)| issued.secret(secret)).join("---\n");
    let manifests = |_, port| {
        gateway(&format!(
            "{{name: https, protocol: HTTPS, port: {port}, tls: {{certificateRefs: [{references}]}}}}"
        )) + &policy("ClientTrafficPolicy", "Gateway", "web", "http3: {}")
            + "---\n"
            + &secrets
    };
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    for (host, expected) in [
        ("other.x.test", "wildcard"),
        ("a.x.test", "exact"),
        ("c.a.x.test", "deeper"),
        ("b.a.x.test", "exact"),
        ("both.x.test", "both"),
        ("pair.x.test", "pair"),
        ("rsa.x.test", "only-rsa"),
    ] {
        for engine in Engine::ALL {
            let server = engines.address(engine);
            assert_eq!(secret_of(over_tcp(server, host, ca.client(&[]))), expected, "{engine:?} {host}");
            assert_eq!(secret_of(over_quic(server, host, &ca)), expected, "{engine:?} {host} over QUIC");
        }
        let url = format!("https://{host}:{}/", engines.address(Engine::Native).port());
        let file = engines.file(Engine::Native);
        let explained = program::output(["explain", &url, "--from", file.to_str().unwrap()]);
        let explained = String::from_utf8(explained.stdout).unwrap();
        let mut words = explained.split([' ', ',', '\n']);
        assert!(words.any(|word| word == format!("default/{expected}")), "{explained}");
    }
    for (host, expected) in MIXED_CASE {
        for engine in Engine::ALL {
            let leaf = over_tcp(engines.address(engine), host, ca.client(&[]));
            assert_eq!(secret_of(leaf), expected, "{engine:?} {host}");
        }
    }
    for (host, expected) in [("pair.x.test", "pair-rsa"), ("a.x.test", "wildcard-rsa")] {
        for engine in Engine::ALL {
            let leaf = over_tcp(engines.address(engine), host, rsa_client(&ca));
            assert_eq!(secret_of(leaf), expected, "{engine:?} {host} with RSA only");
        }
    }
}

#[test]
fn a_tls_listener_offers_any_protocol_with_the_certificate_of_its_name() {
    let ca = TestCa::default();
    let objects = [
        echo::service("app"),
        ca.issue(&["a.test"]).secret("a"),
        ca.issue(&["db.test"]).secret("db"),
        "apiVersion: gateway.networking.k8s.io/v1\nkind: TLSRoute\nmetadata: {name: db}\n\
         spec: {parentRefs: [{name: web}], hostnames: ['*.test'], rules: [{backendRefs: [{name: app, port: 80}]}]}\n".to_owned(),
    ];
    let tls = "mode: Terminate, certificateRefs: [{name: a}, {name: db}], options: {portcullis.dev/alpn-protocols: 'postgresql, h2'}";
    let manifests = |_, port| {
        gateway(&format!("{{name: tls, protocol: TLS, port: {port}, tls: {{{tls}}}}}"))
            + &policy("ClientTrafficPolicy", "Gateway", "web", "tcpKeepalive: {}")
            + &objects.join("---\n")
    };
    let Some(engines) = Engines::start_each(&Engine::ALL, |_| Vec::new(), manifests) else { return };
    let selected = |engine| {
        let config = ca.client(&[b"h2", b"mqtt", b"postgresql"]);
        let mut client = ClientConnection::new(config, "DB.test".try_into().unwrap()).unwrap();
        client.complete_io(&mut TcpStream::connect(engines.address(engine)).unwrap()).unwrap();
        String::from_utf8_lossy(client.alpn_protocol().unwrap()).into_owned()
    };
    assert_eq!(Engine::ALL.map(selected), ["postgresql"; 2]);

    engines.replace_in_manifests("tcpKeepalive: {}", "tls: {alpnProtocols: [mqtt]}");
    portcullis_testkit::wait_for("the policy's list applies", || Engine::ALL.map(selected) == ["mqtt"; 2]);
}
