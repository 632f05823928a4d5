//! Client certificates: validation modes, checks beyond the chain, and X-Forwarded-Client-Cert.

use std::io::{Read, Write};
use std::sync::Arc;

use portcullis_model::{
    CaBundle, CaSet, Certificate, CertificateChecks, CertificateDetail, ClientMode, ClientValidation,
    ListenerProtocol, SanKind, SanMatch, StringMatch, TlsOptions, TlsServer, XfccMode, XfccOptions,
};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType, IsCa,
    KeyIdMethod, KeyPair, PublicKeyData, RevokedCertParams, SanType, date_time_ymd,
};
use rustls::client::{ClientConfig, Resumption};
use sha2::{Digest, Sha256};

use super::SHORT;
use crate::support::http3::{Http3, request};
use crate::support::model::{origin, tcp_route};
use crate::support::tls::{Ca, connect};
use crate::support::{Backend, Gateway, Rules, TestProxy, eventually, header_values};

/// A CA that also revokes certificates.
struct ClientCa(CertifiedIssuer<'static, KeyPair>);

/// A client's certificate, and the hashes that pin it.
struct ClientCert {
    model: Arc<Certificate>,
    hash: [u8; 32],
    spki_hash: [u8; 32],
}

fn params(name: &str, serial: u64) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.serial_number = Some(serial.into());
    params
}

impl ClientCa {
    fn params(name: &str, serial: u64) -> CertificateParams {
        let mut params = params(name, serial);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    }

    fn root() -> ClientCa {
        ClientCa(
            CertifiedIssuer::self_signed(ClientCa::params("root", 1), KeyPair::generate().unwrap()).unwrap(),
        )
    }

    fn intermediate(&self, serial: u64) -> ClientCa {
        let (params, key) = (ClientCa::params("intermediate", serial), KeyPair::generate().unwrap());
        ClientCa(CertifiedIssuer::signed_by(params, key, &self.0).unwrap())
    }

    /// A certificate whose chain includes this CA's.
    fn issue(&self, serial: u64, edit: impl FnOnce(&mut CertificateParams)) -> ClientCert {
        let (mut params, key) = (params("client", serial), KeyPair::generate().unwrap());
        edit(&mut params);
        let leaf = params.signed_by(&key, &self.0).unwrap();
        let chain = leaf.pem() + &self.0.pem();
        let model =
            Certificate::parse(origin("Secret", "client"), chain.as_bytes(), key.serialize_pem().as_bytes());
        ClientCert {
            model: Arc::new(model.unwrap()),
            hash: Sha256::digest(leaf.der()).into(),
            spki_hash: Sha256::digest(key.subject_public_key_info()).into(),
        }
    }

    /// A CRL that is valid until the start of a year.
    fn crl(&self, serials: &[u64], until: i32) -> Arc<str> {
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: (*serial).into(),
            revocation_time: date_time_ymd(2000, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date_time_ymd(2000, 1, 1),
            next_update: date_time_ymd(until, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.0).unwrap().pem().unwrap().into()
    }
}

/// A running HTTPS and HTTP/3 listener that trusts `ca`.
struct Fixture {
    ca: ClientCa,
    server_ca: Ca,
    backend: Backend,
    running: TestProxy,
}

impl Fixture {
    fn new() -> Fixture {
        let mut options = TestProxy::options();
        options.limits.revoked_client_time = SHORT * 20;
        let running = TestProxy::unconfigured(options);
        Fixture { ca: ClientCa::root(), server_ca: Ca::new(), backend: Backend::named("web"), running }
    }

    fn server(&self, mode: ClientMode, checks: CertificateChecks) -> Option<Arc<TlsServer>> {
        let bundle = CaBundle::parse(origin("ConfigMap", "ca"), self.ca.0.pem().as_bytes()).unwrap();
        let authorities = Arc::new(CaSet::new(vec![Arc::new(bundle)]).unwrap());
        let server = TlsServer {
            by_host: Arc::default(),
            certificates: vec![self.server_ca.server_with_uris(&["a.test"], &["spiffe://test/gateway"])],
            options: TlsOptions::default(),
            clients: Some(Arc::new(ClientValidation { mode, authorities, checks: Arc::new(checks) })),
        };
        Some(Arc::new(server))
    }

    fn gateway(&self, mode: ClientMode, checks: CertificateChecks) -> Gateway {
        let protocol = ListenerProtocol::Http3(self.server(mode, checks));
        Gateway::new()
            .listener("a.test", protocol, Rules::new().to("/", "web"))
            .backend("web", &[self.backend.address])
    }

    fn validate(&mut self, mode: ClientMode, checks: CertificateChecks) {
        self.running.apply(&self.gateway(mode, checks).model());
    }

    fn config(&self, alpn: &str, certificate: Option<&ClientCert>) -> ClientConfig {
        self.server_ca.client_with_cert(&[alpn], certificate.map(|certificate| &*certificate.model))
    }

    /// The head that the backend receives, or `None` if the client is rejected.
    fn forwarded(&self, config: ClientConfig) -> Option<String> {
        let mut client = connect(self.running.address(), "a.test", config).ok()?;
        client
            .stream
            .write_all(b"GET / HTTP/1.1\r\nHost: a.test\r\nX-Forwarded-Client-Cert: given\r\n\r\n")
            .ok()?;
        client.stream.read_exact(&mut [0]).ok()?;
        Some(self.backend.head())
    }

    /// Whether a client is served, which must not depend on the transport.
    fn admits(&self, certificate: Option<&ClientCert>) -> bool {
        let over_tcp = self.forwarded(self.config("http/1.1", certificate)).is_some();
        let quic = Http3::connect(self.running.quic(), "a.test", self.config("h3", certificate));
        let over_quic =
            quic.is_ok_and(|client| client.exchange(request("GET", "a.test", "/"), b"", None).is_ok());
        assert_eq!(over_tcp, over_quic);
        over_quic && !self.backend.head().is_empty()
    }
}

#[test]
fn each_mode_admits_its_clients() {
    let mut fixture = Fixture::new();
    let (valid, invalid) = (fixture.ca.issue(2, |_| {}), ClientCa::root().issue(2, |_| {}));
    for (mode, expected) in [
        (ClientMode::AllowValidOnly, [true, false, false]),
        (ClientMode::VerifyIfGiven, [true, false, true]),
        (ClientMode::RequireAny, [true, true, false]),
        (ClientMode::AllowInsecureFallback, [true, true, true]),
    ] {
        fixture.validate(mode, CertificateChecks::default());
        assert_eq!(
            [Some(&valid), Some(&invalid), None].map(|client| fixture.admits(client)),
            expected,
            "{mode:?}"
        );
    }
}

#[test]
fn one_subject_alternative_name_of_the_right_kind_must_match() {
    let mut fixture = Fixture::new();
    let client = fixture.ca.issue(2, |params| {
        params.subject_alt_names = vec![
            SanType::DnsName("*.clients.test".try_into().unwrap()),
            SanType::Rfc822Name("me@a.test".try_into().unwrap()),
            SanType::IpAddress("2001:db8::1".parse().unwrap()),
            SanType::URI("spiffe://test/client".try_into().unwrap()),
            SanType::OtherName((vec![1, 2, 3], "other".into())),
        ];
    });
    let nameless = fixture.ca.issue(3, |_| {});
    let exact = |text: &str| StringMatch::Exact(text.into());
    for (kind, value, expected) in [
        (SanKind::Dns, exact("one.clients.test"), true),
        (SanKind::Dns, exact("one.two.clients.test"), false),
        (SanKind::Dns, exact("me@a.test"), false),
        (SanKind::Email, StringMatch::Suffix("@a.test".into()), true),
        (SanKind::IpAddress, exact("2001:db8::1"), true),
        (SanKind::Uri, StringMatch::Prefix("spiffe://test/".into()), true),
        (SanKind::Uri, exact("spiffe://test/"), false),
        (SanKind::Other("1.2.3".into()), exact("other"), true),
        (SanKind::Other("1.2.4".into()), exact("other"), false),
    ] {
        let subject_alt_names = vec![SanMatch { kind, value }];
        let checks = CertificateChecks { subject_alt_names, ..CertificateChecks::default() };
        fixture.validate(ClientMode::AllowValidOnly, checks.clone());
        assert_eq!(
            [fixture.admits(Some(&client)), fixture.admits(Some(&nameless))],
            [expected, false],
            "{checks:?}"
        );
    }
}

#[test]
fn either_hash_pins_a_certificate_whose_chain_is_valid() {
    let mut fixture = Fixture::new();
    let [one, two, three] = [2, 3, 4].map(|serial| fixture.ca.issue(serial, |_| {}));
    let foreign = ClientCa::root().issue(2, |_| {});
    let (certificate_hashes, spki_hashes) = (vec![one.hash, foreign.hash], vec![two.spki_hash]);
    let checks = CertificateChecks { certificate_hashes, spki_hashes, ..CertificateChecks::default() };
    fixture.validate(ClientMode::AllowValidOnly, checks);
    assert_eq!(
        [&one, &two, &three, &foreign].map(|client| fixture.admits(Some(client))),
        [true, true, false, false]
    );
}

#[test]
fn every_checked_issuer_needs_a_current_crl_that_does_not_list_the_certificate() {
    let mut fixture = Fixture::new();
    let issuer = fixture.ca.intermediate(2);
    let client = issuer.issue(3, |_| {});
    let root = &fixture.ca;
    // The issuer has serial number 2 and the client 3. Lists that are valid until the year 4000 are current.
    let cases = [
        ("nothing is revoked", vec![root.crl(&[], 4000), issuer.crl(&[9], 4000)], false, true),
        ("the leaf is revoked", vec![root.crl(&[], 4000), issuer.crl(&[3], 4000)], true, false),
        ("its issuer is revoked", vec![root.crl(&[2], 4000), issuer.crl(&[], 4000)], false, false),
        ("its issuer is not checked", vec![root.crl(&[2], 4000), issuer.crl(&[], 4000)], true, true),
        ("a list is missing", vec![issuer.crl(&[], 4000)], false, false),
        ("a list has expired", vec![issuer.crl(&[], 2001)], true, false),
        ("a list is malformed", vec!["nonsense".into()], true, false),
    ];
    for (case, crls, crl_leaf_only, expected) in cases {
        let checks = CertificateChecks { crls, crl_leaf_only, ..CertificateChecks::default() };
        fixture.validate(ClientMode::AllowValidOnly, checks);
        assert_eq!(fixture.admits(Some(&client)), expected, "{case}");
    }
}

#[test]
fn an_expired_certificate_can_be_allowed() {
    let mut fixture = Fixture::new();
    let expire = |params: &mut CertificateParams| params.not_after = date_time_ymd(2001, 1, 1);
    let (expired, foreign) = (fixture.ca.issue(2, expire), ClientCa::root().issue(2, expire));
    for allow_expired in [false, true] {
        fixture.validate(
            ClientMode::AllowValidOnly,
            CertificateChecks { allow_expired, ..CertificateChecks::default() },
        );
        assert_eq!([fixture.admits(Some(&expired)), fixture.admits(Some(&foreign))], [allow_expired, false]);
    }
}

#[test]
fn neither_an_open_connection_nor_a_session_outlives_a_revocation() {
    let mut fixture = Fixture::new();
    let client = fixture.ca.issue(2, |_| {});
    fixture.validate(ClientMode::VerifyIfGiven, CertificateChecks::default());
    let mut config = fixture.config("http/1.1", Some(&client));
    config.resumption = Resumption::in_memory_sessions(64);
    let mut open = connect(fixture.running.address(), "a.test", config.clone()).unwrap();
    let mut anonymous =
        connect(fixture.running.address(), "a.test", fixture.config("http/1.1", None)).unwrap();
    assert_eq!([open.get("a.test", "/").status, anonymous.get("a.test", "/").status], [200, 200]);
    let crls = vec![fixture.ca.crl(&[2], 4000)];
    fixture.validate(ClientMode::VerifyIfGiven, CertificateChecks { crls, ..CertificateChecks::default() });
    assert_eq!([open.get("a.test", "/").status, anonymous.get("a.test", "/").status], [421, 200]);
    assert_eq!(fixture.forwarded(config), None);
    fixture.validate(ClientMode::RequireAny, CertificateChecks::default());
    assert_eq!(anonymous.get("a.test", "/").status, 421);
}

#[test]
fn a_tls_routes_connection_is_closed_after_a_revocation() {
    let mut fixture = Fixture::new();
    let client = fixture.ca.issue(2, |_| {});
    let [before, after] = [&[][..], &[2]].map(|serials| {
        let checks =
            CertificateChecks { crls: vec![fixture.ca.crl(serials, 4000)], ..CertificateChecks::default() };
        let server = fixture.server(ClientMode::AllowValidOnly, checks);
        let protocol = ListenerProtocol::TlsTerminate(server, vec![tcp_route(&[("web", 1)])]);
        Gateway::new().l4_listener("a.test", protocol).backend("web", &[fixture.backend.address]).model()
    });
    fixture.running.apply(&before);
    let mut open =
        connect(fixture.running.address(), "a.test", fixture.config("http/1.1", Some(&client))).unwrap();
    assert_eq!(open.get("a.test", "/").status, 200);
    fixture.running.apply(&after);
    assert_eq!(open.read_rest(), "");
    let ended =
        |line: &str| line.contains("protocol=\"tls\"") && line.ends_with("reason=\"client_certificate\"} 1");
    eventually(|| fixture.running.metrics().lines().any(ended).then_some(()));
}

#[test]
fn the_client_certificate_header_follows_its_mode() {
    let mut fixture = Fixture::new();
    let client = fixture.ca.issue(2, |params| {
        params.distinguished_name.push(DnType::OrganizationName, "Org");
        params.subject_alt_names = vec![SanType::DnsName("c.test".try_into().unwrap())];
    });
    // Each request also carries a header of its own, with the value `given`.
    let unverified = ClientCa::root().issue(2, |_| {});
    let hash: String = client.hash.map(|byte| format!("{byte:02x}")).concat();
    let element = format!("By=spiffe://test/gateway;Hash={hash};Subject=\"O=Org,CN=client\";DNS=c.test");
    let appended = format!("given, {element}");
    for (mode, expected) in [
        (XfccMode::Sanitize, ["", ""]),
        (XfccMode::ForwardOnly, ["given", ""]),
        (XfccMode::AppendForward, [&appended, ""]),
        (XfccMode::SanitizeSet, [&element, ""]),
        (XfccMode::AlwaysForwardOnly, ["given", "given"]),
    ] {
        let xfcc = XfccOptions { mode, details: vec![CertificateDetail::Dns, CertificateDetail::Subject] };
        let gateway = fixture.gateway(ClientMode::RequireAny, CertificateChecks::default());
        fixture.running.apply(&gateway.client_options(|options| options.headers.xfcc = Some(xfcc)).model());
        let found = [&client, &unverified].map(|client| {
            let head = fixture.forwarded(fixture.config("http/1.1", Some(client))).unwrap();
            header_values(&head, "x-forwarded-client-cert").concat()
        });
        assert_eq!(found, expected, "{mode:?}");
    }
}

#[test]
fn the_certificate_and_its_chain_are_forwarded_as_url_encoded_pem() {
    let mut fixture = Fixture::new();
    let client = fixture.ca.issue(2, |_| {});
    let xfcc = XfccOptions {
        mode: XfccMode::SanitizeSet,
        details: vec![CertificateDetail::Cert, CertificateDetail::Chain],
    };
    let gateway = fixture.gateway(ClientMode::AllowValidOnly, CertificateChecks::default());
    fixture.running.apply(&gateway.client_options(|options| options.headers.xfcc = Some(xfcc)).model());
    let head = fixture.forwarded(fixture.config("http/1.1", Some(&client))).unwrap();
    let header = header_values(&head, "x-forwarded-client-cert").concat();
    let escapes = [("%0A", "\n"), ("%20", " "), ("%2B", "+"), ("%2F", "/"), ("%3D", "=")];
    let decoded = escapes.iter().fold(header, |text, (escape, plain)| text.replace(escape, plain));
    let [_, leaf, ";Chain=", chain, ""] = decoded.split('"').collect::<Vec<_>>()[..] else {
        panic!("{decoded}")
    };
    assert_eq!(chain, format!("{leaf}{}", fixture.ca.0.pem()));
}
