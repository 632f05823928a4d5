//! Certificates generated for a test.

use crate::client_builder;
use std::sync::Arc;

use portcullis_model::{Certificate, Origin};
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PublicKeyData, SanType, SignatureAlgorithm, date_time_ymd,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

/// The type of a certificate's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyAlgorithm {
    /// ECDSA on P-256.
    P256,
    /// ECDSA on P-384.
    P384,
    /// ECDSA on P-521.
    P521,
    /// RSA with 2,048 bits.
    Rsa2048,
    /// Ed25519.
    Ed25519,
}

impl KeyAlgorithm {
    fn generate(self) -> KeyPair {
        let algorithm: &'static SignatureAlgorithm = match self {
            KeyAlgorithm::P256 => &rcgen::PKCS_ECDSA_P256_SHA256,
            KeyAlgorithm::P384 => &rcgen::PKCS_ECDSA_P384_SHA384,
            KeyAlgorithm::P521 => &rcgen::PKCS_ECDSA_P521_SHA512,
            KeyAlgorithm::Rsa2048 => &rcgen::PKCS_RSA_SHA256,
            KeyAlgorithm::Ed25519 => &rcgen::PKCS_ED25519,
        };
        KeyPair::generate_for(algorithm).expect("generate a key")
    }
}

/// Describes a certificate. By default it is a leaf with a P-256 key, valid from 1975 to 4096.
#[derive(Clone)]
#[must_use]
pub struct CertificateBuilder {
    params: CertificateParams,
    algorithm: KeyAlgorithm,
}

impl CertificateBuilder {
    /// A certificate with these DNS names or IP addresses as subject alternative names.
    pub fn new(names: &[&str]) -> Self {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        Self { params: CertificateParams::new(names).expect("valid names"), algorithm: KeyAlgorithm::P256 }
    }

    /// Appends DNS subject alternative names.
    pub fn dns_names(mut self, names: &[&str]) -> Self {
        let names = names.iter().map(|name| SanType::DnsName((*name).try_into().expect("an ASCII name")));
        self.params.subject_alt_names.extend(names);
        self
    }

    /// Appends URI subject alternative names.
    pub fn uris(mut self, uris: &[&str]) -> Self {
        let uris = uris.iter().map(|uri| SanType::URI((*uri).try_into().expect("an ASCII URI")));
        self.params.subject_alt_names.extend(uris);
        self
    }

    /// Sets the common name, which is the subject's only attribute.
    pub fn common_name(mut self, name: &str) -> Self {
        self.params.distinguished_name.push(DnType::CommonName, name);
        self
    }

    /// Sets the type of the key.
    pub fn key(mut self, algorithm: KeyAlgorithm) -> Self {
        self.algorithm = algorithm;
        self
    }

    /// Makes it a CA certificate without a path length limit.
    pub fn ca(mut self) -> Self {
        self.params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        // RFC 5280, section 4.2.1.3, requires this extension of a CA. Some tests present a CA's certificate in a handshake.
        self.params.key_usages =
            vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
        self
    }

    /// Restricts the extended key usage to client authentication.
    pub fn client_auth(mut self) -> Self {
        self.params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self
    }

    /// Adds the TLS feature extension that requires an OCSP staple (RFC 7633).
    pub fn must_staple(mut self) -> Self {
        let status_request = vec![0x30, 3, 2, 1, 5];
        let extension = CustomExtension::from_oid_content(&[1, 3, 6, 1, 5, 5, 7, 1, 24], status_request);
        self.params.custom_extensions.push(extension);
        self
    }

    /// Sets the start of validity to midnight UTC of a date.
    pub fn not_before(mut self, year: i32, month: u8, day: u8) -> Self {
        self.params.not_before = date_time_ymd(year, month, day);
        self
    }

    /// Sets the end of validity to midnight UTC of a date.
    pub fn not_after(mut self, year: i32, month: u8, day: u8) -> Self {
        self.params.not_after = date_time_ymd(year, month, day);
        self
    }

    /// Generates a key and signs the certificate with it.
    #[must_use]
    pub fn self_signed(&self) -> CertAndKey {
        let key = self.algorithm.generate();
        CertAndKey::new(&self.params.self_signed(&key).expect("sign a certificate"), &key, "")
    }

    /// Generates a key and has `ca` sign the certificate.
    #[must_use]
    pub fn signed_by(&self, ca: &TestCa) -> CertAndKey {
        let key = self.algorithm.generate();
        let mut params = self.params.clone();
        // RFC 5280, section 4.2.1.1, requires the extension, and strict clients such as aioquic check for it.
        params.use_authority_key_identifier_extension = true;
        let certificate = params.signed_by(&key, &ca.issuer).expect("sign a certificate");
        CertAndKey::new(&certificate, &key, &ca.intermediates)
    }
}

/// A certificate and its private key.
#[derive(Clone)]
pub struct CertAndKey {
    /// The certificate followed by any intermediates, in PEM.
    pub certificate: String,
    /// The private key, in PEM.
    pub key: String,
    /// The certificate alone, in DER.
    pub der: CertificateDer<'static>,
}

impl CertAndKey {
    fn new(certificate: &rcgen::Certificate, key: &KeyPair, intermediates: &str) -> Self {
        Self {
            certificate: certificate.pem() + intermediates,
            key: key.serialize_pem(),
            der: certificate.der().clone(),
        }
    }

    /// A self-signed leaf certificate for these names.
    #[must_use]
    pub fn self_signed(names: &[&str]) -> Self {
        CertificateBuilder::new(names).self_signed()
    }

    /// The private key, for a rustls configuration.
    #[must_use]
    pub fn private_key(&self) -> PrivateKeyDer<'static> {
        PrivateKeyDer::from_pem_slice(self.key.as_bytes()).expect("a valid key")
    }

    /// The SubjectPublicKeyInfo, in DER.
    #[must_use]
    pub fn public_key_info(&self) -> Vec<u8> {
        self.key_pair().subject_public_key_info()
    }

    /// The model's certificate, as if read from the Secret `origin`.
    #[must_use]
    pub fn to_model(&self, origin: Origin) -> Arc<Certificate> {
        let parsed = Certificate::parse(origin, self.certificate.as_bytes(), self.key.as_bytes());
        Arc::new(parsed.expect("a valid certificate"))
    }

    /// The YAML manifest of a `kubernetes.io/tls` Secret that holds it.
    #[must_use]
    pub fn secret(&self, name: &str) -> String {
        let indent = |pem: &str| pem.lines().map(|line| format!("    {line}\n")).collect::<String>();
        format!(
            "apiVersion: v1\nkind: Secret\nmetadata: {{name: {name}}}\ntype: kubernetes.io/tls\nstringData:\n  \
             tls.crt: |\n{}  tls.key: |\n{}",
            indent(&self.certificate),
            indent(&self.key)
        )
    }

    fn key_pair(&self) -> KeyPair {
        KeyPair::from_pem(&self.key).expect("a valid key")
    }
}

/// A certificate authority. [`TestCa::default`] generates a new root.
pub struct TestCa {
    issuer: Issuer<'static, KeyPair>,
    identity: CertAndKey,
    /// The PEM certificates appended to each one that it issues. Empty for a root.
    intermediates: String,
    roots: Arc<RootCertStore>,
}

impl Default for TestCa {
    fn default() -> Self {
        Self::root(CertificateBuilder::new(&[]).common_name("Test CA").ca())
    }
}

impl TestCa {
    /// A root with this self-signed certificate, which need not be a valid CA certificate.
    #[must_use]
    pub fn root(certificate: CertificateBuilder) -> Self {
        let identity = certificate.self_signed();
        let mut roots = RootCertStore::empty();
        roots.add(identity.der.clone()).expect("a valid root");
        let issuer = Issuer::new(certificate.params, identity.key_pair());
        Self { issuer, identity, intermediates: String::new(), roots: Arc::new(roots) }
    }

    /// An intermediate CA signed by this one.
    #[must_use]
    pub fn intermediate(&self) -> Self {
        let certificate = CertificateBuilder::new(&[]).common_name("Test Intermediate CA").ca();
        let identity = certificate.signed_by(self);
        let issuer = Issuer::new(certificate.params, identity.key_pair());
        Self { issuer, intermediates: identity.certificate.clone(), identity, roots: self.roots() }
    }

    /// Issues a certificate with a P-256 key for these names.
    #[must_use]
    pub fn issue(&self, names: &[&str]) -> CertAndKey {
        CertificateBuilder::new(names).signed_by(self)
    }

    /// Issues a certificate with this type of key for these names.
    #[must_use]
    pub fn issue_with_key(&self, names: &[&str], algorithm: KeyAlgorithm) -> CertAndKey {
        CertificateBuilder::new(names).key(algorithm).signed_by(self)
    }

    /// The CA's own certificate and key.
    #[must_use]
    pub fn certificate(&self) -> &CertAndKey {
        &self.identity
    }

    /// The CA's own certificate, in PEM.
    #[must_use]
    pub fn pem(&self) -> String {
        self.identity.certificate.clone()
    }

    /// A trust store that holds only this CA's root.
    #[must_use]
    pub fn roots(&self) -> Arc<RootCertStore> {
        Arc::clone(&self.roots)
    }

    /// A client configuration that trusts only this CA and offers these ALPN protocols.
    #[must_use]
    pub fn client(&self, alpn: &[&[u8]]) -> Arc<ClientConfig> {
        let mut config = client_builder().with_root_certificates(self.roots()).with_no_client_auth();
        config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
        Arc::new(config)
    }
}
