//! The names of TLS settings' values, as users write them and as Envoy expects them.

use super::{Alpn, CipherSuite, Curve, SignatureScheme};

/// A TLS setting's value that has a name. The names are those of RFC 7301 and RFC 8446, of OpenSSL for cipher suites,
/// and of BoringSSL for groups.
pub trait NamedTlsValue: Copy + PartialEq + 'static {
    /// Every value with its name.
    const NAMES: &'static [(&'static str, Self)];

    /// The value that has this name, if there is one.
    #[must_use]
    fn parse(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(listed, _)| *listed == name).map(|(_, value)| *value)
    }

    /// The value's name.
    #[must_use]
    fn as_str(self) -> &'static str {
        Self::NAMES.iter().find(|(_, value)| *value == self).map_or("", |(name, _)| name)
    }
}

impl NamedTlsValue for Alpn {
    const NAMES: &'static [(&'static str, Alpn)] = &[("h2", Alpn::H2), ("http/1.1", Alpn::Http11)];
}

impl NamedTlsValue for CipherSuite {
    const NAMES: &'static [(&'static str, CipherSuite)] = &[
        ("ECDHE-ECDSA-AES128-GCM-SHA256", CipherSuite::EcdheEcdsaAes128GcmSha256),
        ("ECDHE-RSA-AES128-GCM-SHA256", CipherSuite::EcdheRsaAes128GcmSha256),
        ("ECDHE-ECDSA-CHACHA20-POLY1305", CipherSuite::EcdheEcdsaChacha20Poly1305),
        ("ECDHE-RSA-CHACHA20-POLY1305", CipherSuite::EcdheRsaChacha20Poly1305),
        ("ECDHE-ECDSA-AES256-GCM-SHA384", CipherSuite::EcdheEcdsaAes256GcmSha384),
        ("ECDHE-RSA-AES256-GCM-SHA384", CipherSuite::EcdheRsaAes256GcmSha384),
        ("ECDHE-ECDSA-AES128-SHA", CipherSuite::EcdheEcdsaAes128Sha),
        ("ECDHE-RSA-AES128-SHA", CipherSuite::EcdheRsaAes128Sha),
        ("ECDHE-ECDSA-AES256-SHA", CipherSuite::EcdheEcdsaAes256Sha),
        ("ECDHE-RSA-AES256-SHA", CipherSuite::EcdheRsaAes256Sha),
        ("AES128-GCM-SHA256", CipherSuite::Aes128GcmSha256),
        ("AES256-GCM-SHA384", CipherSuite::Aes256GcmSha384),
        ("AES128-SHA", CipherSuite::Aes128Sha),
        ("AES256-SHA", CipherSuite::Aes256Sha),
    ];
}

impl NamedTlsValue for Curve {
    const NAMES: &'static [(&'static str, Curve)] = &[
        ("X25519MLKEM768", Curve::X25519MlKem768),
        ("X25519", Curve::X25519),
        ("P-256", Curve::P256),
        ("P-384", Curve::P384),
        ("P-521", Curve::P521),
    ];
}

impl NamedTlsValue for SignatureScheme {
    const NAMES: &'static [(&'static str, SignatureScheme)] = &[
        ("ecdsa_secp256r1_sha256", SignatureScheme::EcdsaSecp256r1Sha256),
        ("ecdsa_secp384r1_sha384", SignatureScheme::EcdsaSecp384r1Sha384),
        ("rsa_pss_rsae_sha256", SignatureScheme::RsaPssRsaeSha256),
        ("rsa_pss_rsae_sha384", SignatureScheme::RsaPssRsaeSha384),
        ("rsa_pss_rsae_sha512", SignatureScheme::RsaPssRsaeSha512),
        ("rsa_pkcs1_sha256", SignatureScheme::RsaPkcs1Sha256),
        ("rsa_pkcs1_sha384", SignatureScheme::RsaPkcs1Sha384),
        ("rsa_pkcs1_sha512", SignatureScheme::RsaPkcs1Sha512),
        ("ed25519", SignatureScheme::Ed25519),
        ("ecdsa_secp521r1_sha512", SignatureScheme::EcdsaSecp521r1Sha512),
    ];
}
