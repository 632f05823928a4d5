//! Kinds of private keys, and the TLS options that they work with.

use std::fmt;

use crate::{CipherSuite, SignatureScheme, TlsOptions, TlsVersion};

/// The kind of a certificate's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyType {
    /// RSA.
    Rsa,
    /// ECDSA on P-256.
    P256,
    /// ECDSA on P-384.
    P384,
    /// ECDSA on P-521, for which no listener has a signature algorithm.
    P521,
    /// Ed25519.
    Ed25519,
}

impl KeyType {
    /// Whether a server with such a key and these options can complete a handshake with any client.
    #[must_use]
    pub fn can_serve(self, options: &TlsOptions) -> bool {
        use CipherSuite::{EcdheRsaAes128GcmSha256, EcdheRsaAes256GcmSha384, EcdheRsaChacha20Poly1305};
        let is_rsa = |suite: &CipherSuite| {
            matches!(suite, EcdheRsaAes128GcmSha256 | EcdheRsaAes256GcmSha384 | EcdheRsaChacha20Poly1305)
        };
        let has_suite = options.cipher_suites.iter().any(|suite| is_rsa(suite) == (self == KeyType::Rsa));
        let supports_tls_1_2 = options.min_version == TlsVersion::V1_2 && has_suite;
        let supports_tls_1_3 = options.max_version == TlsVersion::V1_3;
        options.signature_schemes.iter().any(|scheme| {
            use SignatureScheme as Scheme;
            // TLS 1.3 has no PKCS #1 signatures in the handshake (RFC 8446 §4.2.3).
            let (key, valid_in_tls_1_3) = match scheme {
                Scheme::EcdsaSecp256r1Sha256 => (KeyType::P256, true),
                Scheme::EcdsaSecp384r1Sha384 => (KeyType::P384, true),
                Scheme::Ed25519 => (KeyType::Ed25519, true),
                Scheme::RsaPssRsaeSha256 | Scheme::RsaPssRsaeSha384 | Scheme::RsaPssRsaeSha512 => {
                    (KeyType::Rsa, true)
                }
                Scheme::RsaPkcs1Sha256 | Scheme::RsaPkcs1Sha384 | Scheme::RsaPkcs1Sha512 => {
                    (KeyType::Rsa, false)
                }
            };
            key == self && (supports_tls_1_2 || supports_tls_1_3 && valid_in_tls_1_3)
        })
    }
}

impl fmt::Display for KeyType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            KeyType::Rsa => "RSA",
            KeyType::P256 => "ECDSA P-256",
            KeyType::P384 => "ECDSA P-384",
            KeyType::P521 => "ECDSA P-521",
            KeyType::Ed25519 => "Ed25519",
        })
    }
}
