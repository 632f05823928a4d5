//! Kinds of private keys, and the TLS options that they work with.

use std::fmt;

use crate::{SignatureScheme, TlsOptions, TlsVersion};

/// The kind of a certificate's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyType {
    /// RSA.
    Rsa,
    /// ECDSA on P-256.
    P256,
    /// ECDSA on P-384.
    P384,
    /// ECDSA on P-521.
    P521,
    /// Ed25519.
    Ed25519,
}

impl KeyType {
    /// Whether a server with such a key and these options can complete a handshake with any client.
    #[must_use]
    pub fn can_serve(self, options: &TlsOptions) -> bool {
        let allows = |version| (options.min_version..=options.max_version).contains(&version);
        let schemes = || options.signature_schemes.iter().filter(|scheme| key_type_of(**scheme) == self);
        let suites =
            || options.cipher_suites.iter().filter(|suite| suite.needs_rsa_key() == (self == KeyType::Rsa));
        let in_tls_1_3 = schemes().any(|scheme| !is_pkcs1(*scheme));
        let in_tls_1_2 = suites().any(|suite| suite.has_rsa_key_exchange() || schemes().next().is_some());
        // Earlier versions negotiate no signature scheme, and have no Ed25519.
        let below_tls_1_2 = self != KeyType::Ed25519 && suites().any(|suite| suite.is_cbc());
        allows(TlsVersion::V1_3) && in_tls_1_3
            || allows(TlsVersion::V1_2) && in_tls_1_2
            || options.min_version < TlsVersion::V1_2 && below_tls_1_2
    }
}

fn key_type_of(scheme: SignatureScheme) -> KeyType {
    use SignatureScheme as Scheme;
    match scheme {
        Scheme::EcdsaSecp256r1Sha256 => KeyType::P256,
        Scheme::EcdsaSecp384r1Sha384 => KeyType::P384,
        Scheme::EcdsaSecp521r1Sha512 => KeyType::P521,
        Scheme::Ed25519 => KeyType::Ed25519,
        Scheme::RsaPssRsaeSha256
        | Scheme::RsaPssRsaeSha384
        | Scheme::RsaPssRsaeSha512
        | Scheme::RsaPkcs1Sha256
        | Scheme::RsaPkcs1Sha384
        | Scheme::RsaPkcs1Sha512 => KeyType::Rsa,
    }
}

/// TLS 1.3 has no PKCS #1 signatures in the handshake (RFC 8446 §4.2.3).
fn is_pkcs1(scheme: SignatureScheme) -> bool {
    use SignatureScheme::{RsaPkcs1Sha256, RsaPkcs1Sha384, RsaPkcs1Sha512};
    matches!(scheme, RsaPkcs1Sha256 | RsaPkcs1Sha384 | RsaPkcs1Sha512)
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
