//! Downstream TLS.

mod names;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use names::Named;

use crate::{CaSet, Certificate};

/// How a listener terminates TLS.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TlsServer {
    /// In the order of `certificateRefs`; never empty. Chosen by name, then by what the client can verify, then
    /// by order.
    pub certificates: Vec<Arc<Certificate>>,
    /// Versions, ciphers and ALPN.
    pub options: TlsOptions,
    /// Client certificate validation (mTLS). `None` accepts all clients.
    pub clients: Option<Arc<ClientValidation>>,
}

/// How client certificates are validated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientValidation {
    /// What happens to clients without a valid one.
    pub mode: ClientMode,
    /// The trusted CAs.
    pub authorities: Arc<CaSet>,
}

/// What happens to clients without a valid certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ClientMode {
    /// They are rejected.
    AllowValidOnly,
    /// They are served, and the backend decides. Only valid certificates are forwarded to it.
    AllowInsecureFallback,
}

/// TLS settings. Lists are in order of preference, and only `alpn` may be empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TlsOptions {
    /// The ALPN protocols; empty for an L4 listener that configures none. If only one is listed, the others are
    /// rejected even for clients without ALPN.
    pub alpn: Vec<Alpn>,
    /// Lowest version.
    pub min_version: TlsVersion,
    /// Highest version.
    pub max_version: TlsVersion,
    /// The cipher suites for TLS 1.2. They have no effect on TLS 1.3.
    pub cipher_suites: Vec<CipherSuite>,
    /// The key exchange groups. This order takes precedence over the client's.
    pub curves: Vec<Curve>,
    /// Schemes that the server signs with.
    pub signature_schemes: Vec<SignatureScheme>,
}

impl Default for TlsOptions {
    fn default() -> TlsOptions {
        use SignatureScheme::{
            EcdsaSecp256r1Sha256, EcdsaSecp384r1Sha384, Ed25519, RsaPkcs1Sha256, RsaPkcs1Sha384,
            RsaPkcs1Sha512, RsaPssRsaeSha256, RsaPssRsaeSha384, RsaPssRsaeSha512,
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
            ],
        }
    }
}

/// A supported TLS version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum TlsVersion {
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

/// A cipher suite of TLS 1.2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "the names are OpenSSL's, spelled as Rust does")]
pub enum CipherSuite {
    EcdheEcdsaAes128GcmSha256,
    EcdheRsaAes128GcmSha256,
    EcdheEcdsaChacha20Poly1305,
    EcdheRsaChacha20Poly1305,
    EcdheEcdsaAes256GcmSha384,
    EcdheRsaAes256GcmSha384,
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
}
