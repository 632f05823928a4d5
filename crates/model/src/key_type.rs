//! Kinds of private keys, and the TLS options that they work with. A listener's versions, cipher suites and signature
//! schemes may together rule out its certificate's key, so that every handshake would fail. This module detects that.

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
    /// ECDSA on P-521.
    P521,
    /// Ed25519.
    Ed25519,
}

impl KeyType {
    /// Whether a server with such a key and these options can complete a handshake with at least some client.
    #[must_use]
    pub fn can_serve(self, options: &TlsOptions) -> bool {
        let versions = options.min_version..=options.max_version;
        (versions.contains(&TlsVersion::V1_3) && self.works_in_tls_1_3(options))
            || (versions.contains(&TlsVersion::V1_2) && self.works_in_tls_1_2(options))
            || (options.min_version < TlsVersion::V1_2 && self.works_below_tls_1_2(options))
    }

    /// TLS 1.3 needs a signature scheme for the key. Its cipher suites do not depend on the key.
    fn works_in_tls_1_3(self, options: &TlsOptions) -> bool {
        options.signature_schemes.iter().any(|&scheme| key_type_of(scheme) == self && !is_pkcs1(scheme))
    }

    /// TLS 1.2 needs a cipher suite for the key, and also a signature scheme unless the suite uses RSA key exchange.
    fn works_in_tls_1_2(self, options: &TlsOptions) -> bool {
        let can_sign = options.signature_schemes.iter().any(|&scheme| key_type_of(scheme) == self);
        self.usable_suites(options).any(|suite| can_sign || suite.has_rsa_key_exchange())
    }

    /// TLS 1.0 and 1.1 need a CBC suite for the key. They negotiate no signature scheme, and have no Ed25519.
    fn works_below_tls_1_2(self, options: &TlsOptions) -> bool {
        self != KeyType::Ed25519 && self.usable_suites(options).any(|suite| suite.is_cbc())
    }

    /// The allowed cipher suites that work with this kind of key.
    fn usable_suites(self, options: &TlsOptions) -> impl Iterator<Item = &CipherSuite> {
        let is_rsa = self == KeyType::Rsa;
        options.cipher_suites.iter().filter(move |suite| suite.needs_rsa_key() == is_rsa)
    }
}

/// The kind of key that signs with a scheme.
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

/// Whether a scheme is PKCS #1, which TLS 1.3 does not allow in the handshake (RFC 8446 §4.2.3).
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
