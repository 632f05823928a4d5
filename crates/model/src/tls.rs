//! How a listener terminates its clients' TLS, and the TLS options that apply to both clients and backends.

mod certificate_checks;
mod names;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use certificate_checks::{CertificateChecks, SanKind, SanMatch};
pub use names::NamedTlsValue;

use crate::serial::is_default;
use crate::{CaSet, Certificate, HostPattern};

/// The TLS settings for one server name (SNI) of a listener, which come from an Ingress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HostTls {
    /// The certificate. It is presented only for this server name, whatever other names it has.
    pub certificate: Option<Arc<Certificate>>,
    /// The validation of client certificates. It applies only if the listener has no validation of its own.
    ///
    /// One connection can carry requests for several hosts, and other hosts must not trust this host's CAs. So the
    /// result is used only by this host's [`ClientCertificateCheck`](crate::ClientCertificateCheck) filter.
    pub clients: Option<Arc<ClientValidation>>,
}

/// How a listener terminates TLS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TlsServer {
    /// The certificates, in the order of `certificateRefs`. Among those whose key type the client supports, it gets the
    /// one with [the closest name](Certificate::rank_for). If several are equally close, it gets the first.
    ///
    /// The list is never empty in a model that is served. It can be empty in a model that is only inspected, because an
    /// automatic (ACME) certificate is not ordered then.
    pub certificates: Vec<Arc<Certificate>>,
    /// Versions, ciphers and ALPN.
    pub options: TlsOptions,
    /// Client certificate validation (mTLS). `None` accepts all clients.
    pub clients: Option<Arc<ClientValidation>>,
    /// The settings of Ingresses, by server name. Their certificates take precedence over `certificates`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub by_host: Arc<BTreeMap<HostPattern, HostTls>>,
}

impl TlsServer {
    /// All certificates that the listener may present, possibly with duplicates.
    pub fn all_certificates(&self) -> impl Iterator<Item = &Arc<Certificate>> {
        self.certificates.iter().chain(self.host_certificates().map(|(_, certificate)| certificate))
    }

    /// The server names that have a certificate of their own, each with that certificate.
    pub fn host_certificates(&self) -> impl Iterator<Item = (&HostPattern, &Arc<Certificate>)> {
        self.by_host.iter().filter_map(|(host, tls)| Some((host, tls.certificate.as_ref()?)))
    }

    /// The certificate from `by_host` for these `hosts`. Of the server names that cover all of `hosts` and have a
    /// certificate, the most specific one is used.
    #[must_use]
    pub fn host_certificate(&self, hosts: &HostPattern) -> Option<&Arc<Certificate>> {
        hosts.covering().find_map(|pattern| self.by_host.get(&pattern)?.certificate.as_ref())
    }

    /// The client validation from `by_host` for these `hosts`. Of the server names that cover all of `hosts` and have a
    /// validation, the most specific one is used.
    #[must_use]
    pub fn host_validation(&self, hosts: &HostPattern) -> Option<&Arc<ClientValidation>> {
        hosts.covering().find_map(|pattern| self.by_host.get(&pattern)?.clients.as_ref())
    }

    /// The server names that ask for client certificates, each with its validation.
    pub fn host_validations(&self) -> impl Iterator<Item = (&HostPattern, &Arc<ClientValidation>)> {
        self.by_host.iter().filter_map(|(host, tls)| Some((host, tls.clients.as_ref()?)))
    }
}

/// How client certificates are validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientValidation {
    /// What happens to clients without a valid certificate.
    pub mode: ClientMode,
    /// The trusted CAs. Only modes that accept untrusted certificates may have none.
    pub authorities: Arc<CaSet>,
    /// What a valid certificate must satisfy besides its chain.
    #[serde(skip_serializing_if = "is_default")]
    pub checks: Arc<CertificateChecks>,
}

/// What happens to clients without a valid certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ClientMode {
    /// Clients without a valid certificate are rejected.
    AllowValidOnly,
    /// All clients are served, and the backend decides. Only valid certificates are forwarded to it.
    AllowInsecureFallback,
    /// Clients without any certificate are served, and those with an invalid one are rejected.
    VerifyIfGiven,
    /// Clients without any certificate are rejected, and those with an invalid one are served.
    RequireAny,
}

/// TLS settings. Lists are in order of preference, and only `alpn` may be empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TlsOptions {
    /// The ALPN protocols; empty for an L4 listener that configures none. If only one HTTP version is listed, the other
    /// version is rejected, even for a client that does not use ALPN.
    pub alpn: Vec<Alpn>,
    /// Lowest version.
    pub min_version: TlsVersion,
    /// Highest version.
    pub max_version: TlsVersion,
    /// The cipher suites for TLS 1.2 and below. They have no effect on TLS 1.3.
    pub cipher_suites: Vec<CipherSuite>,
    /// The key exchange groups. This order takes precedence over the client's.
    pub curves: Vec<Curve>,
    /// The schemes that either peer may sign the handshake with.
    pub signature_schemes: Vec<SignatureScheme>,
}

impl Default for TlsOptions {
    fn default() -> TlsOptions {
        use SignatureScheme::{
            EcdsaSecp256r1Sha256, EcdsaSecp384r1Sha384, EcdsaSecp521r1Sha512, Ed25519, RsaPkcs1Sha256,
            RsaPkcs1Sha384, RsaPkcs1Sha512, RsaPssRsaeSha256, RsaPssRsaeSha384, RsaPssRsaeSha512,
        };
        TlsOptions {
            alpn: vec![Alpn::H2, Alpn::Http11],
            min_version: TlsVersion::V1_2,
            max_version: TlsVersion::V1_3,
            cipher_suites: vec![
                CipherSuite::EcdheEcdsaAes128GcmSha256,
                CipherSuite::EcdheRsaAes128GcmSha256,
                CipherSuite::EcdheEcdsaChacha20Poly1305,
                CipherSuite::EcdheRsaChacha20Poly1305,
                CipherSuite::EcdheEcdsaAes256GcmSha384,
                CipherSuite::EcdheRsaAes256GcmSha384,
            ],
            curves: vec![Curve::X25519MlKem768, Curve::X25519, Curve::P256],
            signature_schemes: vec![
                EcdsaSecp256r1Sha256,
                RsaPssRsaeSha256,
                RsaPkcs1Sha256,
                EcdsaSecp384r1Sha384,
                RsaPssRsaeSha384,
                RsaPkcs1Sha384,
                RsaPssRsaeSha512,
                RsaPkcs1Sha512,
                Ed25519,
                EcdsaSecp521r1Sha512,
            ],
        }
    }
}

impl TlsOptions {
    /// The defaults for connections to backends. They have every curve, because a TLS 1.2 server may only use an
    /// ECDSA certificate whose curve the client offers (RFC 8422 §5.1).
    #[must_use]
    pub fn for_backends() -> TlsOptions {
        let mut options = TlsOptions::default();
        options.curves.extend([Curve::P384, Curve::P521]);
        options
    }
}

/// A TLS version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum TlsVersion {
    /// TLS 1.0 (RFC 2246), which RFC 8996 deprecates.
    V1_0,
    /// TLS 1.1 (RFC 4346), which RFC 8996 deprecates.
    V1_1,
    /// TLS 1.2 (RFC 5246).
    V1_2,
    /// TLS 1.3 (RFC 8446).
    V1_3,
}

/// An application protocol (RFC 7301).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Alpn {
    /// `h2`
    H2,
    /// `http/1.1`
    Http11,
}

/// A cipher suite of TLS 1.2 and below.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "the names are OpenSSL's, spelled as Rust does")]
pub enum CipherSuite {
    EcdheEcdsaAes128GcmSha256,
    EcdheRsaAes128GcmSha256,
    EcdheEcdsaChacha20Poly1305,
    EcdheRsaChacha20Poly1305,
    EcdheEcdsaAes256GcmSha384,
    EcdheRsaAes256GcmSha384,
    EcdheEcdsaAes128Sha,
    EcdheRsaAes128Sha,
    EcdheEcdsaAes256Sha,
    EcdheRsaAes256Sha,
    Aes128GcmSha256,
    Aes256GcmSha384,
    Aes128Sha,
    Aes256Sha,
}

impl CipherSuite {
    /// Whether the suite encrypts with CBC. Only such suites exist below TLS 1.2 (RFC 5288 §4, RFC 7905 §2).
    #[must_use]
    pub fn is_cbc(self) -> bool {
        // OpenSSL's names do not mention CBC. Among the suites that we support, those that use CBC are exactly those
        // whose names end in `-SHA`, which stands for a SHA-1 MAC.
        self.as_str().ends_with("-SHA")
    }

    /// Whether the suite needs an RSA certificate. The other suites need an ECDSA or Ed25519 certificate.
    pub(crate) fn needs_rsa_key(self) -> bool {
        !self.as_str().starts_with("ECDHE-ECDSA-")
    }

    /// Whether the suite has RSA key exchange, in which the server signs nothing.
    pub(crate) fn has_rsa_key_exchange(self) -> bool {
        !self.as_str().starts_with("ECDHE-")
    }
}

/// A group for the key exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Curve {
    /// X25519 with ML-KEM-768, a post-quantum hybrid.
    X25519MlKem768,
    /// X25519 (RFC 7748)
    X25519,
    /// NIST P-256
    P256,
    /// NIST P-384
    P384,
    /// NIST P-521
    P521,
}

/// A signature scheme (RFC 8446 §4.2.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "the names are RFC 8446's, spelled as Rust does")]
pub enum SignatureScheme {
    EcdsaSecp256r1Sha256,
    EcdsaSecp384r1Sha384,
    RsaPssRsaeSha256,
    RsaPssRsaeSha384,
    RsaPssRsaeSha512,
    RsaPkcs1Sha256,
    RsaPkcs1Sha384,
    RsaPkcs1Sha512,
    Ed25519,
    EcdsaSecp521r1Sha512,
}
