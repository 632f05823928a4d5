//! Certificates made for a test, and a client over TLS.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;

use portcullis_model::{CaBundle, Certificate, ListenerProtocol, TlsOptions, TlsServer};
use portcullis_testkit::{CertificateBuilder, KeyAlgorithm, TestCa};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{ClientConfig, ClientConnection, Resumption};
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::SingleCertAndKey;
use rustls::{StreamOwned, SupportedProtocolVersion};
use rustls_pki_types::ServerName;

use super::TEST_TIMEOUT;
use super::client::Client;
use super::model::origin;

/// A test CA whose certificates are model values, and the clients that trust it.
pub(crate) struct Ca {
    ca: TestCa,
    certificate: Arc<Certificate>,
}

/// A client's connection over TLS.
pub(crate) type TlsClient = Client<StreamOwned<ClientConnection, TcpStream>>;

impl Ca {
    pub(crate) fn new() -> Ca {
        Ca::from_test_ca(TestCa::default())
    }

    /// A self-signed certificate that is not a CA certificate.
    pub(crate) fn self_signed(name: &str) -> Ca {
        Ca::from_test_ca(TestCa::root(CertificateBuilder::new(&[name])))
    }

    fn from_test_ca(ca: TestCa) -> Ca {
        Ca { certificate: ca.certificate().to_model(origin("Secret", "tls")), ca }
    }

    /// An intermediate CA signed by this one. Clients trust only the root.
    pub(crate) fn intermediate(&self) -> Ca {
        Ca::from_test_ca(self.ca.intermediate())
    }

    /// The CA's own certificate.
    pub(crate) fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// Its certificate, as a trust anchor.
    pub(crate) fn bundle(&self) -> Arc<CaBundle> {
        Arc::new(CaBundle::parse(origin("ConfigMap", "ca"), self.ca.pem().as_bytes()).unwrap())
    }

    /// A verifier for the client certificates that it issued.
    pub(crate) fn client_verifier(&self) -> Arc<dyn ClientCertVerifier> {
        let provider = Arc::new(default_provider());
        WebPkiClientVerifier::builder_with_provider(self.ca.roots(), provider).build().unwrap()
    }

    /// A verifier for the server certificates that it issued.
    pub(crate) fn server_verifier(&self) -> Arc<dyn ServerCertVerifier> {
        let provider = Arc::new(default_provider());
        WebPkiServerVerifier::builder_with_provider(self.ca.roots(), provider).build().unwrap()
    }

    /// A server's certificate for these names.
    pub(crate) fn server(&self, names: &[&str]) -> Arc<Certificate> {
        self.issue(names, KeyAlgorithm::P256)
    }

    /// A server's certificate for these names and URIs.
    pub(crate) fn server_with_uris(&self, names: &[&str], uris: &[&str]) -> Arc<Certificate> {
        self.sign(&CertificateBuilder::new(names).uris(uris))
    }

    /// A certificate whose only name is its common name.
    pub(crate) fn server_with_common_name(&self, name: &str) -> Arc<Certificate> {
        self.sign(&CertificateBuilder::new(&[]).common_name(name))
    }

    /// A client's certificate.
    pub(crate) fn client_certificate(&self, name: &str) -> Arc<Certificate> {
        self.sign(&CertificateBuilder::new(&[]).common_name(name).client_auth())
    }

    /// A certificate for these names with a key of this kind.
    pub(crate) fn issue(&self, names: &[&str], kind: KeyAlgorithm) -> Arc<Certificate> {
        self.sign(&CertificateBuilder::new(names).key(kind))
    }

    fn sign(&self, certificate: &CertificateBuilder) -> Arc<Certificate> {
        certificate.signed_by(&self.ca).to_model(origin("Secret", "tls"))
    }

    /// An HTTPS listener protocol with an ECDSA certificate for these names.
    pub(crate) fn https(&self, names: &[&str]) -> ListenerProtocol {
        https(vec![self.issue(names, KeyAlgorithm::P256)], TlsOptions::default())
    }

    /// Client settings that offer these ALPN protocols, with session resumption disabled.
    pub(crate) fn client(&self, alpn: &[&str]) -> ClientConfig {
        let mut config = self.config(default_provider(), rustls::ALL_VERSIONS);
        config.alpn_protocols = alpn.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
        config
    }

    /// Client settings that present a certificate, if given.
    pub(crate) fn client_with_cert(&self, alpn: &[&str], certificate: Option<&Certificate>) -> ClientConfig {
        let mut config = self.client(alpn);
        if let Some(certificate) = certificate {
            let resolver = SingleCertAndKey::from((**certificate.certified_key()).clone());
            config.client_auth_cert_resolver = Arc::new(resolver);
        }
        config
    }

    /// Client settings with a different crypto provider.
    pub(crate) fn client_with(&self, provider: CryptoProvider) -> ClientConfig {
        self.config(provider, rustls::ALL_VERSIONS)
    }

    /// Client settings for one TLS version.
    pub(crate) fn client_for(&self, version: &'static SupportedProtocolVersion) -> ClientConfig {
        self.config(default_provider(), &[version])
    }

    fn config(
        &self,
        provider: CryptoProvider,
        versions: &[&'static SupportedProtocolVersion],
    ) -> ClientConfig {
        let builder = ClientConfig::builder_with_provider(Arc::new(provider));
        let builder = builder.with_protocol_versions(versions).unwrap();
        let mut config = builder.with_root_certificates(self.ca.roots()).with_no_client_auth();
        config.resumption = Resumption::disabled();
        config
    }

    /// A connection with a server name, as HTTP/1.1.
    pub(crate) fn connect(&self, address: SocketAddr, name: &str) -> io::Result<TlsClient> {
        connect(address, name, self.client(&["http/1.1"]))
    }
}

/// Turns an HTTPS listener protocol into one that also serves HTTP/3.
pub(crate) fn http3(https: ListenerProtocol) -> ListenerProtocol {
    match https {
        ListenerProtocol::Https(server) => ListenerProtocol::Http3(server),
        other => other,
    }
}

pub(crate) fn https(certificates: Vec<Arc<Certificate>>, options: TlsOptions) -> ListenerProtocol {
    ListenerProtocol::Https(Some(Arc::new(TlsServer {
        by_host: Arc::default(),
        certificates,
        options,
        clients: None,
    })))
}

/// A connection whose handshake is complete.
pub(crate) fn connect(address: SocketAddr, name: &str, config: ClientConfig) -> io::Result<TlsClient> {
    tls_handshake(TcpStream::connect(address)?, name, config)
}

pub(crate) fn tls_handshake(
    mut stream: TcpStream,
    name: &str,
    config: ClientConfig,
) -> io::Result<TlsClient> {
    stream.set_read_timeout(Some(TEST_TIMEOUT))?;
    stream.set_nodelay(true)?;
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let mut connection = ClientConnection::new(Arc::new(config), name).unwrap();
    while connection.is_handshaking() {
        connection.complete_io(&mut stream)?;
    }
    Ok(Client::over(StreamOwned::new(connection, stream)))
}
