//! HTTPS: which listener and certificate, which settings, and where sessions resume.

use std::io::Read;
use std::sync::{Arc, Mutex};

use portcullis_model::{Alpn, Curve, ListenerProtocol, TlsOptions, TlsVersion};
use portcullis_proxy::ProxyOptions;
use portcullis_testkit::KeyAlgorithm;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    ClientSessionMemoryCache, ClientSessionStore, Resumption, Tls12ClientSessionValue,
    Tls13ClientSessionValue,
};
use rustls::{HandshakeKind, NamedGroup, ProtocolVersion};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::support::http2::{Http2, run};
use crate::support::tls::{Ca, TlsClient, connect, https};
use crate::support::{Backend, Client, Gateway, Rules, TestProxy};

fn rules() -> Rules {
    Rules::new().to("/", "web")
}

fn leaf(client: &TlsClient) -> Vec<u8> {
    client.stream.conn.peer_certificates().unwrap()[0].to_vec()
}

#[test]
fn the_server_name_chooses_the_most_specific_listener() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let wide = ca.https(&["*.example.test"]);
    let narrow = ca.https(&["a.example.test"]);
    let narrow_leaf = match &narrow {
        ListenerProtocol::Https(Some(server)) => server.certificates[0].certified_key().cert[0].to_vec(),
        _ => unreachable!(),
    };
    let gateway = Gateway::new()
        .listener("*.example.test", wide, rules())
        .listener("a.example.test", narrow, rules())
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let mut client = ca.connect(running.address(), "a.example.test").unwrap();
    assert_eq!(client.get("a.example.test", "/").body, "web");
    assert_eq!(leaf(&client), narrow_leaf);
    let mut client = ca.connect(running.address(), "b.example.test").unwrap();
    assert_eq!(client.get("b.example.test", "/").body, "web");
    assert_ne!(leaf(&client), narrow_leaf);
}

/// If no listener matches the server name, the connection is closed after the alert `unrecognized_name`.
#[test]
fn an_unknown_server_name_gets_an_alert() {
    let ca = Ca::new();
    let gateway = Gateway::new().listener("a.test", ca.https(&["a.test"]), Rules::new());
    let running = TestProxy::start(&gateway);
    for name in ["b.test", "127.0.0.1"] {
        let mut config = ca.client(&[]);
        config.enable_sni = name == "b.test"; // an IP address is never sent as a server name
        let mut connection =
            rustls::ClientConnection::new(Arc::new(config), ServerName::try_from(name.to_owned()).unwrap())
                .unwrap();
        let mut client = running.client();
        connection.write_tls(&mut client.stream).unwrap();
        let mut rest = Vec::new();
        let end = client.stream.read_to_end(&mut rest);
        assert!(end.is_ok() || end.unwrap_err().kind() == std::io::ErrorKind::ConnectionReset);
        connection.read_tls(&mut &rest[..]).unwrap();
        let alert = rustls::Error::AlertReceived(rustls::AlertDescription::UnrecognisedName);
        assert_eq!(connection.process_new_packets().unwrap_err(), alert, "{name}");
    }
}

#[test]
fn without_a_server_name_the_hostless_listener_serves() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("", ca.https(&["127.0.0.1", "any.test"]), rules())
        .listener("a.test", ca.https(&["a.test"]), rules())
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let mut client = ca.connect(running.address(), "127.0.0.1").unwrap();
    assert_eq!(client.get("any.test", "/").body, "web");
    assert_eq!(client.get("a.test", "/").status, 421);
}

/// RFC 9110 §15.5.20: a host that another listener serves is misdirected; one that none serves is not found.
#[test]
fn a_host_of_another_listener_is_misdirected() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("a.test", ca.https(&["a.test"]), rules())
        .listener("b.test", ca.https(&["b.test"]), rules())
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let mut client = ca.connect(running.address(), "a.test").unwrap();
    assert_eq!(client.get("b.test", "/").status, 421);
    assert_eq!(client.get("c.test", "/").status, 404);
    assert_eq!(client.get("A.test:8443", "/").status, 200);
}

/// HTTP/2 clients coalesce all hosts of a certificate onto one connection. The listener's own hosts are served,
/// another listener's get 421, and unknown ones 404. The connection stays open.
#[test]
fn hosts_that_share_a_connection_are_served_misdirected_or_not_found() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let narrow = Rules::new().to("/", "web");
    let gateway = Gateway::new()
        .listener("*.a.test", ca.https(&["*.a.test", "own.b.test", "none.test"]), rules())
        .listener("own.a.test", ca.https(&["own.a.test"]), narrow)
        .listener("own.b.test", ca.https(&["own.b.test"]), rules())
        .http("none.test", rules()) // a different protocol, so it serves no host on TLS connections
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    run(async {
        let mut client = Http2::over_tls(running.address(), "one.a.test", &ca).await;
        for (host, status) in [
            ("one.a.test", 200),
            ("two.a.test", 200),
            ("x.y.a.test", 200),
            ("own.a.test", 421),
            ("own.b.test", 421),
            ("none.test", 404),
            ("a.test", 404),
            ("Two.A.test:443", 200),
        ] {
            let request = http::Request::get(format!("https://{host}/")).body(()).unwrap();
            assert_eq!(client.send(request).await.unwrap().status(), status, "{host}");
        }
    });
}

/// A client that trusts only the root needs all intermediate certificates.
#[test]
fn the_full_chain_is_sent() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let protocol = https(vec![ca.intermediate().server(&["a.test"])], TlsOptions::default());
    let gateway = Gateway::new().listener("a.test", protocol, rules()).backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let mut client = ca.connect(running.address(), "a.test").unwrap();
    assert_eq!(client.get("a.test", "/").body, "web");
    assert_eq!(client.stream.conn.peer_certificates().unwrap().len(), 2);
}

/// A listener without a usable certificate keeps its hostname from broader ones.
#[test]
fn a_listener_without_a_certificate_fails_its_handshakes_and_keeps_its_host() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("*.example.test", ca.https(&["*.example.test"]), rules())
        .listener("a.example.test", ListenerProtocol::Https(None), rules())
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    assert!(ca.connect(running.address(), "a.example.test").is_err());
    let mut client = ca.connect(running.address(), "b.example.test").unwrap();
    assert_eq!(client.get("b.example.test", "/").body, "web");
    assert_eq!(client.get("a.example.test", "/").status, 421);
}

/// Of several certificates: the one that names the host, then one that the client can verify, then the first.
#[test]
fn the_certificate_fits_the_name_and_then_the_client() {
    use rustls::SignatureScheme as Scheme;
    let ca = Ca::new();
    let rsa = ca.issue(&["a.test"], KeyAlgorithm::Rsa2048);
    let ecdsa = ca.issue(&["a.test"], KeyAlgorithm::P256);
    let other = ca.issue(&["b.test"], KeyAlgorithm::P256);
    let der = |certificate: &Arc<portcullis_model::Certificate>| certificate.certified_key().cert[0].to_vec();
    let protocol = https(vec![other.clone(), rsa.clone(), ecdsa.clone()], TlsOptions::default());
    let running = TestProxy::start(&Gateway::new().listener("", protocol, Rules::new()));
    let seen = |name, schemes: Option<&[Scheme]>| {
        let mut config = ca.client(&[]);
        if let Some(schemes) = schemes {
            let mut provider = rustls::crypto::aws_lc_rs::default_provider();
            let mapping = provider.signature_verification_algorithms.mapping;
            let kept: Vec<_> =
                mapping.iter().filter(|(scheme, _)| schemes.contains(scheme)).copied().collect();
            provider.signature_verification_algorithms.mapping = kept.leak();
            config = ca.client_with(provider);
        }
        leaf(&connect(running.address(), name, config).unwrap())
    };
    assert_eq!(seen("a.test", None), der(&rsa), "the first that fits");
    assert_eq!(seen("b.test", None), der(&other));
    assert_eq!(seen("a.test", Some(&[Scheme::ECDSA_NISTP256_SHA256])), der(&ecdsa));
}

/// rustls picks by the client's order; the listener's order of preference holds nevertheless.
#[test]
fn the_key_exchange_group_follows_the_servers_preference() {
    let ca = Ca::new();
    let running = TestProxy::start(&Gateway::new().listener("", ca.https(&["a.test"]), Rules::new()));
    let group = |groups: &[&'static dyn rustls::crypto::SupportedKxGroup]| {
        let mut provider = rustls::crypto::aws_lc_rs::default_provider();
        provider.kx_groups = groups.to_vec();
        let client = connect(running.address(), "a.test", ca.client_with(provider)).unwrap();
        client.stream.conn.negotiated_key_exchange_group().unwrap().name()
    };
    use rustls::crypto::aws_lc_rs::kx_group::{SECP256R1, X25519, X25519MLKEM768};
    assert_eq!(group(&[SECP256R1, X25519, X25519MLKEM768]), NamedGroup::X25519MLKEM768);
    assert_eq!(group(&[SECP256R1, X25519]), NamedGroup::X25519);
    assert_eq!(group(&[SECP256R1]), NamedGroup::secp256r1);
}

#[test]
fn versions_and_curves_follow_the_options() {
    let ca = Ca::new();
    let certificate = ca.issue(&["a.test"], KeyAlgorithm::P256);
    let old =
        TlsOptions { max_version: TlsVersion::V1_2, curves: vec![Curve::P384], ..TlsOptions::default() };
    let protocol = https(vec![certificate.clone()], old);
    let running = TestProxy::start(&Gateway::new().listener("", protocol, Rules::new()));
    let client = ca.connect(running.address(), "a.test").unwrap();
    assert_eq!(client.stream.conn.protocol_version(), Some(ProtocolVersion::TLSv1_2));
    assert_eq!(client.stream.conn.negotiated_key_exchange_group().unwrap().name(), NamedGroup::secp384r1);
}

/// A listener with a single ALPN protocol refuses the other one, even from clients that do not use ALPN.
#[test]
fn a_single_alpn_protocol_is_enforced_for_clients_without_alpn() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let certificate = ca.issue(&["a.test"], KeyAlgorithm::P256);
    for (alpn, serves_http1) in [(Alpn::H2, false), (Alpn::Http11, true)] {
        let options = TlsOptions { alpn: vec![alpn], ..TlsOptions::default() };
        let protocol = https(vec![certificate.clone()], options);
        let gateway = Gateway::new().listener("", protocol, rules()).backend("web", &[backend.address]);
        let running = TestProxy::start(&gateway);
        let mut client = connect(running.address(), "a.test", ca.client(&[])).unwrap();
        client.send("GET / HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\n\r\n");
        assert_eq!(client.read_rest().starts_with("HTTP/1.1 200"), serves_http1, "{alpn:?}");
        let mut client = connect(running.address(), "a.test", ca.client(&[])).unwrap();
        client.send("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0");
        let response = client.stream.sock.peek(&mut [0]).map(|_| client.read_exactly(9));
        // An HTTP/2 server starts with SETTINGS: type 4, in the fourth byte of the frame header.
        let http2 = response.is_ok_and(|frame| frame.as_bytes()[3] == 4);
        assert_eq!(http2, !serves_http1, "{alpn:?}");
    }
}

/// HTTP and HTTPS share a port, distinguished by the first byte.
#[test]
fn http_and_https_share_a_port() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let gateway = Gateway::new()
        .http("", Rules::new().to("/clear", "web"))
        .listener("a.test", ca.https(&["a.test"]), Rules::new().to("/tls", "web"))
        .backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let mut client = ca.connect(running.address(), "a.test").unwrap();
    assert_eq!((client.get("a.test", "/tls").status, client.get("a.test", "/clear").status), (200, 404));
    let mut client = running.client();
    assert_eq!((client.get("a.test", "/tls").status, client.get("a.test", "/clear").status), (404, 200));
}

#[test]
fn the_scheme_is_passed_to_the_backend() {
    use crate::support::backend::header_values;
    let backend = Backend::named("web");
    let ca = Ca::new();
    let gateway =
        Gateway::new().listener("", ca.https(&["a.test"]), rules()).backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    ca.connect(running.address(), "a.test").unwrap().get("a.test", "/");
    assert_eq!(header_values(&backend.head(), "x-forwarded-proto"), ["https"]);
}

/// A client session cache that offers every session to every server.
#[derive(Debug)]
pub(crate) struct SharedSessionCache(ClientSessionMemoryCache);

impl SharedSessionCache {
    pub(crate) fn new() -> Arc<SharedSessionCache> {
        Arc::new(SharedSessionCache(ClientSessionMemoryCache::new(64)))
    }
}

fn shared_name() -> ServerName<'static> {
    ServerName::try_from("anyone.test").unwrap()
}

impl ClientSessionStore for SharedSessionCache {
    fn set_kx_hint(&self, _: ServerName<'static>, group: NamedGroup) {
        self.0.set_kx_hint(shared_name(), group);
    }
    fn kx_hint(&self, _: &ServerName<'_>) -> Option<NamedGroup> {
        self.0.kx_hint(&shared_name())
    }
    fn set_tls12_session(&self, _: ServerName<'static>, value: Tls12ClientSessionValue) {
        self.0.set_tls12_session(shared_name(), value);
    }
    fn tls12_session(&self, _: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        self.0.tls12_session(&shared_name())
    }
    fn remove_tls12_session(&self, _: &ServerName<'static>) {
        self.0.remove_tls12_session(&shared_name());
    }
    fn insert_tls13_ticket(&self, _: ServerName<'static>, value: Tls13ClientSessionValue) {
        self.0.insert_tls13_ticket(shared_name(), value);
    }
    fn take_tls13_ticket(&self, _: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        self.0.take_tls13_ticket(&shared_name())
    }
}

#[test]
fn a_session_resumes_in_the_process_that_takes_over_unless_its_listener_has_changed() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let gateway = |options| {
        let listener = https(vec![ca.server(&["a.test"])], options);
        Gateway::new().listener("a.test", listener, rules()).backend("web", &[backend.address])
    };
    let changed = TlsOptions { curves: vec![Curve::X25519], ..TlsOptions::default() };
    for (tls_options, is_resumed) in [(TlsOptions::default(), true), (changed, false)] {
        let options = ProxyOptions { port_offset: portcullis_testkit::ports::free(), ..TestProxy::options() };
        let mut config = ca.client(&["http/1.1"]);
        config.resumption = Resumption::store(SharedSessionCache::new());
        let resumes = |running: &TestProxy| {
            let mut client = connect(running.address(), "a.test", config.clone()).unwrap();
            assert_eq!(client.get("a.test", "/").body, "web");
            client.stream.conn.handshake_kind() == Some(HandshakeKind::Resumed)
        };
        let old = TestProxy::with_options(&gateway(TlsOptions::default()), options.clone());
        assert!(!resumes(&old));
        let new = old.hand_over_to(&gateway(tls_options), options);
        drop(old);
        assert_eq!(resumes(&new), is_resumed);
    }
}

/// A session resumes only on its original listener, on any worker and across configuration changes.
#[test]
fn a_session_resumes_only_where_it_began() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let gateway = Gateway::new()
        .listener("a.test", ca.https(&["a.test"]), rules())
        .listener("b.test", ca.https(&["b.test"]), rules())
        .backend("web", &[backend.address])
        .also_at([127, 0, 0, 2]);
    let mut options = TestProxy::options();
    options.workers = 2;
    let running = TestProxy::with_options(&gateway, options);
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        let mut config = ca.client_for(version);
        config.resumption = Resumption::store(SharedSessionCache::new());
        let kind = |address, name: &str| {
            let mut client = connect(address, name, config.clone()).unwrap();
            assert_eq!(client.get(name, "/").body, "web"); // TLS 1.3 tickets arrive after the handshake
            client.stream.conn.handshake_kind().unwrap()
        };
        let (here, there) = (running.bound[0].1, running.bound[1].1);
        assert_ne!(here.ip(), there.ip());
        assert_eq!(kind(here, "a.test"), HandshakeKind::Full);
        for _ in 0..6 {
            assert_eq!(kind(here, "a.test"), HandshakeKind::Resumed, "{version:?}");
        }
        assert_ne!(kind(here, "b.test"), HandshakeKind::Resumed, "another listener, {version:?}");
        assert_eq!(kind(here, "b.test"), HandshakeKind::Resumed);
        assert_ne!(kind(there, "b.test"), HandshakeKind::Resumed, "another address, {version:?}");
    }
}

#[test]
fn a_new_certificate_serves_new_connections_and_ends_no_old_one() {
    let backend = Backend::named("web");
    let ca = Ca::new();
    let gateway = || {
        let protocol = ca.https(&["a.test"]);
        Gateway::new().listener("a.test", protocol, rules()).backend("web", &[backend.address])
    };
    let mut running = TestProxy::start(&gateway());
    let mut old = ca.connect(running.address(), "a.test").unwrap();
    running.apply(&gateway().model());
    let new = ca.connect(running.address(), "a.test").unwrap();
    assert_ne!(leaf(&old), leaf(&new));
    assert_eq!(old.get("a.test", "/").body, "web");
}

#[test]
fn a_stalled_handshake_times_out() {
    let ca = Ca::new();
    let gateway = Gateway::new().listener("", ca.https(&["a.test"]), Rules::new());
    let running = TestProxy::with_limits(&gateway, |limits| {
        limits.head_timeout = std::time::Duration::from_millis(100);
    });
    let mut client: Client = running.client();
    // The first three bytes of a TLS handshake record.
    client.send(b"\x16\x03\x01");
    assert_eq!(client.read_rest(), "");
}

/// RFC 6066 §8: the certificate's OCSP response is stapled for clients that request it.
#[test]
fn an_ocsp_response_is_stapled() {
    #[derive(Debug)]
    struct OcspRecorder(Arc<dyn ServerCertVerifier>, Mutex<Vec<u8>>);
    impl ServerCertVerifier for OcspRecorder {
        fn verify_server_cert(
            &self,
            leaf: &CertificateDer<'_>,
            intermediates: &[CertificateDer<'_>],
            name: &ServerName<'_>,
            ocsp: &[u8],
            now: UnixTime,
        ) -> Result<ServerCertVerified, rustls::Error> {
            *self.1.lock().unwrap() = ocsp.to_vec();
            self.0.verify_server_cert(leaf, intermediates, name, &[], now)
        }
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            self.0.verify_tls12_signature(message, leaf, signed)
        }
        fn verify_tls13_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &rustls::DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            self.0.verify_tls13_signature(message, leaf, signed)
        }
        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            self.0.supported_verify_schemes()
        }
    }
    let ca = Ca::new();
    let response = [0x30, 0x03, 0x0a, 0x01, 0x00];
    let certificate = (*ca.server(&["a.test"])).clone().with_staple(&response);
    let listener = https(vec![Arc::new(certificate)], TlsOptions::default());
    let backend = Backend::named("web");
    let gateway = Gateway::new().listener("a.test", listener, rules()).backend("web", &[backend.address]);
    let running = TestProxy::start(&gateway);
    let recorder = Arc::new(OcspRecorder(ca.server_verifier(), Mutex::default()));
    let mut config = ca.client(&["http/1.1"]);
    config.dangerous().set_certificate_verifier(Arc::clone(&recorder) as _);
    let mut client = connect(running.address(), "a.test", config).unwrap();
    assert_eq!(client.get("a.test", "/").body, "web");
    assert_eq!(*recorder.1.lock().unwrap(), response);
}
