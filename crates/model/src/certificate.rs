//! Certificates with their keys, parsed and checked once.

use std::fmt;
use std::sync::Arc;

use rustls::crypto::aws_lc_rs::default_provider;
use rustls::sign::{CertifiedKey, SigningKey};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::public_key::PublicKey;

use crate::{HostPattern, HostRank, KeyType, Origin, PemError, pem};

/// A certificate chain and the private key that matches its leaf.
#[derive(Clone)]
pub struct Certificate {
    origin: Origin,
    key: Arc<CertifiedKey>,
    /// The private key in DER. rustls does not give the key back, and engines in other processes must be sent it.
    key_der: Arc<PrivateKeyDer<'static>>,
    /// The DNS names of the leaf's subjectAltName.
    names: Vec<HostPattern>,
    /// The earliest expiry in the chain, in seconds since the Unix epoch.
    not_after: i64,
    /// The validity period of the certificate that expires first, in seconds.
    lifetime: i64,
}

/// Why a Secret's certificate cannot be served. No message contains key material. A message without a subject, such as
/// "holds no PEM certificate", is about the Secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// There is no PEM block of a certificate.
    #[error("holds no PEM certificate")]
    NoCertificate,
    /// The certificate with this index, from 0, does not parse. Messages count from 1.
    #[error("certificate {} of the chain is malformed or truncated", .0 + 1)]
    MalformedCertificate(usize),
    /// There is no PEM block of a private key.
    #[error("holds no PEM private key")]
    NoKey,
    /// The key type is not supported.
    #[error("the private key is malformed or of a kind that is not supported")]
    UnsupportedKey,
    /// Leaf and key belong to different pairs.
    #[error("the private key does not belong to the leaf certificate")]
    KeyMismatch,
    /// There is something else in place of the PEM chain.
    #[error("tls.crt holds no PEM certificate: {0}")]
    NotCertificate(PemError),
    /// There is something else in place of the PEM key.
    #[error("tls.key holds no usable PEM private key: {0}")]
    NotKey(PemError),
    /// The key belongs to the certificate with this index, from 0, instead of the first one.
    #[error("the chain is out of order: the private key belongs to certificate {} of it, which must come first", .0 + 1)]
    LeafNotFirst(usize),
    /// The leaf has an RSA key of this many bits, which is too few or too many.
    #[error("its RSA key has {0} bits, and 2048 to 8192 are supported")]
    RsaKeySize(usize),
    /// The leaf's elliptic curve point is compressed, which TLS has deprecated (RFC 8422 §5.1.2).
    #[error("the leaf certificate has a compressed EC public key, which TLS clients reject")]
    CompressedKey,
}

impl Certificate {
    /// Parses a PEM chain, leaf first, and the PEM key of its leaf.
    ///
    /// An expired certificate is accepted: rejecting it would turn a warning into an outage.
    ///
    /// # Errors
    /// When either is missing or malformed, or they do not match.
    pub fn parse(origin: Origin, chain: &[u8], key: &[u8]) -> Result<Certificate, CertificateError> {
        let chain = parse_chain(chain)?;
        let key = match pem::private_key(key) {
            Ok(key) => key,
            Err(pem::KeyError::Damaged) => return Err(CertificateError::UnsupportedKey),
            Err(pem::KeyError::Missing) => {
                return Err(pem::diagnose(key).map_or(CertificateError::NoKey, CertificateError::NotKey));
            }
        };
        Certificate::from_der(origin, chain, key)
    }

    /// Parses a chain, leaf first, and the key of its leaf from DER, as a remote proxy receives them.
    ///
    /// # Errors
    /// When the chain is empty, something is malformed, or chain and key do not match.
    pub fn from_der(
        origin: Origin,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Certificate, CertificateError> {
        let parsed = parse_x509_chain(&chain)?;
        let leaf = parsed.first().ok_or(CertificateError::NoCertificate)?;
        let names = dns_names(leaf);

        let Ok(signer) = default_provider().key_provider.load_private_key(key.clone_key()) else {
            // The leaf's public key may show more exactly what is wrong with the pair.
            return Err(public_key_error(leaf).unwrap_or(CertificateError::UnsupportedKey));
        };
        check_key_matches_leaf(&parsed, &*signer)?;

        let validities = parsed.iter().map(|certificate| certificate.validity());
        let first_to_expire = validities.min_by_key(|validity| validity.not_after.timestamp());
        let validity = first_to_expire.unwrap_or(leaf.validity());
        let not_after = validity.not_after.timestamp();
        let lifetime = not_after.saturating_sub(validity.not_before.timestamp());
        let certified = CertifiedKey::new(chain, signer);
        Ok(Certificate {
            origin,
            key: Arc::new(certified),
            key_der: Arc::new(key),
            names,
            not_after,
            lifetime,
        })
    }

    /// Adds an OCSP response in DER (RFC 6960) for stapling. A response that is not one complete DER sequence is
    /// ignored, because clients would abort the handshake if it were stapled.
    #[must_use]
    pub fn with_staple(self, response: &[u8]) -> Certificate {
        if !is_der_sequence(response) {
            return self;
        }
        let mut key = (*self.key).clone();
        key.ocsp = Some(response.to_vec());
        Certificate { key: Arc::new(key), ..self }
    }

    /// The Secret that the certificate came from.
    #[must_use]
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// The chain, the signing key and any OCSP response, as rustls uses them.
    #[must_use]
    pub fn certified_key(&self) -> &Arc<CertifiedKey> {
        &self.key
    }

    /// The algorithm of the certificate's key.
    #[must_use]
    pub fn key_type(&self) -> KeyType {
        use rustls::SignatureScheme::{
            ECDSA_NISTP256_SHA256, ECDSA_NISTP384_SHA384, ECDSA_NISTP521_SHA512, ED25519,
        };
        let types = [
            (ECDSA_NISTP256_SHA256, KeyType::P256),
            (ECDSA_NISTP384_SHA384, KeyType::P384),
            (ECDSA_NISTP521_SHA512, KeyType::P521),
            (ED25519, KeyType::Ed25519),
        ];

        // rustls does not name a key's curve, but tells which signature schemes the key supports.
        for (scheme, key_type) in types {
            if self.key.key.choose_scheme(&[scheme]).is_some() {
                return key_type;
            }
        }

        // RSA is the only other kind of key that rustls loads.
        KeyType::Rsa
    }

    /// The private key in DER, for engines in other processes. Never display it.
    #[must_use]
    pub fn private_key(&self) -> &PrivateKeyDer<'static> {
        &self.key_der
    }

    /// The DNS names of the leaf's subjectAltName. The common name is ignored.
    #[must_use]
    pub fn names(&self) -> &[HostPattern] {
        &self.names
    }

    /// How specific the certificate's best name for `host` is. `host` must be in lower case. `None` if no name matches,
    /// so that a client would reject the certificate.
    ///
    /// A wildcard in a certificate stands for exactly one label (RFC 9525 §6.3). This differs from a wildcard in a
    /// listener's hostname, which stands for one or more labels.
    #[must_use]
    pub fn rank_for(&self, host: &str) -> Option<HostRank> {
        let parent_domain = host.split_once('.').map(|(_, parent_domain)| parent_domain);
        let matching = self.names.iter().filter(|name| match name {
            HostPattern::Exact(name) => name.as_str() == host,
            HostPattern::Suffix(name) => Some(name.as_str()) == parent_domain,
            HostPattern::Any => false,
        });
        matching.map(HostPattern::rank).max()
    }

    /// The earliest expiry in the chain, in seconds since the Unix epoch.
    #[must_use]
    pub fn not_after(&self) -> i64 {
        self.not_after
    }

    /// The whole validity period of the certificate that expires at [`not_after`](Self::not_after), in seconds.
    #[must_use]
    pub fn lifetime(&self) -> i64 {
        self.lifetime
    }
}

/// Whether the bytes are one DER sequence from end to end (X.690 §8.1.3, §10.1), with less than 64 KiB of content.
fn is_der_sequence(der: &[u8]) -> bool {
    // 0x30 is the tag of a sequence. A length below 0x80 takes one byte. Otherwise 0x81 or 0x82 says that the length
    // follows in one or two bytes.
    match der {
        [0x30, len, rest @ ..] if *len < 0x80 => rest.len() == usize::from(*len),
        [0x30, 0x81, len, rest @ ..] => rest.len() == usize::from(*len),
        [0x30, 0x82, high, low, rest @ ..] => rest.len() == usize::from(u16::from_be_bytes([*high, *low])),
        _ => false,
    }
}

/// Decodes the certificates of a PEM text, which must have at least one.
fn parse_chain(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let chain = pem::certificates(text).map_err(CertificateError::MalformedCertificate)?;
    if chain.is_empty() {
        return Err(
            pem::diagnose(text).map_or(CertificateError::NoCertificate, CertificateError::NotCertificate)
        );
    }
    Ok(chain)
}

/// Parses each certificate of a chain. The error names the first one that is malformed.
fn parse_x509_chain<'c>(
    chain: &'c [CertificateDer<'_>],
) -> Result<Vec<X509Certificate<'c>>, CertificateError> {
    let mut parsed = Vec::with_capacity(chain.len());
    for (index, der) in chain.iter().enumerate() {
        let Ok((_, certificate)) = X509Certificate::from_der(der.as_ref()) else {
            return Err(CertificateError::MalformedCertificate(index));
        };
        parsed.push(certificate);
    }
    Ok(parsed)
}

/// Checks that the private key belongs to the first certificate of the chain.
///
/// rustls has such a check too. But it cannot parse an X.509 v1 certificate, and reports a mismatch for a valid pair.
fn check_key_matches_leaf(
    chain: &[X509Certificate<'_>],
    key: &dyn SigningKey,
) -> Result<(), CertificateError> {
    // If rustls cannot derive the public key, there is nothing to compare, and the pair is accepted.
    let Some(public_key) = key.public_key() else { return Ok(()) };
    match chain.iter().position(|certificate| certificate.public_key().raw == public_key.as_ref()) {
        Some(0) => Ok(()),
        Some(index) => Err(CertificateError::LeafNotFirst(index)),
        None => Err(chain.first().and_then(public_key_error).unwrap_or(CertificateError::KeyMismatch)),
    }
}

/// Why the leaf's public key is unsupported, if it is.
fn public_key_error(leaf: &X509Certificate<'_>) -> Option<CertificateError> {
    match leaf.public_key().parsed().ok()? {
        PublicKey::RSA(key) if !(2048..=8192).contains(&key.key_size()) => {
            Some(CertificateError::RsaKeySize(key.key_size()))
        }
        // A compressed point starts with 2 or 3 (SEC 1 §2.3.3).
        PublicKey::EC(point) if matches!(point.data().first(), Some(2 | 3)) => {
            Some(CertificateError::CompressedKey)
        }
        _ => None,
    }
}

/// The DNS names in the leaf's subjectAltName, without any that would match every host.
fn dns_names(leaf: &X509Certificate<'_>) -> Vec<HostPattern> {
    let Ok(Some(extension)) = leaf.subject_alternative_name() else { return Vec::new() };

    let mut patterns = Vec::new();
    for name in &extension.value.general_names {
        let GeneralName::DNSName(name) = name else { continue };
        let pattern = HostPattern::parse(name);
        if pattern != HostPattern::Any {
            patterns.push(pattern);
        }
    }
    patterns
}

/// Two certificates are equal when they come from the same object and present the same chain and OCSP response. The
/// private keys need no comparison, because each matches its leaf.
impl PartialEq for Certificate {
    fn eq(&self, other: &Certificate) -> bool {
        self.origin == other.origin && self.key.cert == other.key.cert && self.key.ocsp == other.key.ocsp
    }
}

impl Eq for Certificate {}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificate")
            .field("origin", &self.origin)
            .field("names", &self.names)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use portcullis_testkit::{CertificateBuilder, KeyAlgorithm};

    use super::*;
    use crate::{CipherSuite, SignatureScheme, TlsOptions, TlsVersion};

    /// A self-signed certificate and its key, in PEM.
    fn pair(algorithm: KeyAlgorithm) -> (String, String) {
        let generated = CertificateBuilder::new(&["a.test"]).key(algorithm).self_signed();
        (generated.certificate, generated.key)
    }

    fn parse(chain: &str, key: &str) -> Result<Certificate, CertificateError> {
        let origin = Origin { kind: "Secret".into(), namespace: "n".into(), name: "site".into() };
        Certificate::parse(origin, chain.as_bytes(), key.as_bytes())
    }

    #[test]
    fn a_chain_that_is_pasted_together_keeps_its_intermediate() {
        let [(leaf, key), (intermediate, _)] = [(); 2].map(|()| pair(KeyAlgorithm::P256));
        let clean = parse(&format!("{leaf}{intermediate}"), &key).unwrap();
        assert_eq!(clean.certified_key().cert.len(), 2);
        let all = format!("{}{}{intermediate}", key.trim_end(), leaf.trim_end());
        assert_eq!(parse(&all, &all).as_ref(), Ok(&clean));
        assert_eq!(parse(&format!("\u{feff}{leaf}{intermediate}"), &format!("\u{feff}{key}")), Ok(clean));
    }

    #[test]
    fn a_rejection_names_the_true_cause() {
        let [(leaf, key), (other, other_key)] = [(); 2].map(|()| pair(KeyAlgorithm::P256));
        let truncated = format!("{leaf}{}", &other[..100]);
        for (chain, key, expected) in [
            (&leaf, &other_key, CertificateError::KeyMismatch),
            (&format!("{other}{leaf}"), &key, CertificateError::LeafNotFirst(1)),
            (&truncated, &key, CertificateError::MalformedCertificate(1)),
            (&key, &leaf, CertificateError::NotCertificate(PemError::PrivateKey)),
            (&leaf, &leaf, CertificateError::NotKey(PemError::Certificate)),
            (
                &leaf,
                &key.replace("PRIVATE", "ENCRYPTED PRIVATE"),
                CertificateError::NotKey(PemError::Encrypted),
            ),
            (&leaf, &key[..60].to_owned(), CertificateError::UnsupportedKey),
        ] {
            assert_eq!(parse(chain, key), Err(expected));
        }
    }

    /// Signatures are not verified here, so the version can be changed in place.
    #[test]
    fn a_certificate_of_version_1_belongs_to_its_key() {
        let (leaf, key) = pair(KeyAlgorithm::P256);
        let v3 = parse(&leaf, &key).unwrap();
        let mut der = v3.certified_key().cert[0].to_vec();
        // The DER of `[0] INTEGER 2`, which means v3. The value 0 means v1.
        let version = der.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).unwrap() + 4;
        der[version] = 0;
        let v1 = Certificate::from_der(v3.origin().clone(), vec![der.into()], v3.private_key().clone_key());
        assert_eq!(v1.map(|v1| v1.key_type()), Ok(KeyType::P256));
    }

    #[test]
    fn a_key_needs_a_signature_algorithm_and_below_tls_1_3_a_cipher() {
        let key_type = |algorithm| {
            let (leaf, key) = pair(algorithm);
            parse(&leaf, &key).unwrap().key_type()
        };
        assert_eq!(key_type(KeyAlgorithm::P384), KeyType::P384);
        assert_eq!(key_type(KeyAlgorithm::P521), KeyType::P521);
        assert_eq!(key_type(KeyAlgorithm::Ed25519), KeyType::Ed25519);
        let defaults = TlsOptions::default;
        let rsa_suite = || vec![CipherSuite::EcdheRsaAes128GcmSha256];
        let pkcs1 = || vec![SignatureScheme::RsaPkcs1Sha256];
        let tls_1_0 = |suite| TlsOptions {
            min_version: TlsVersion::V1_0,
            max_version: TlsVersion::V1_0,
            cipher_suites: vec![suite],
            ..defaults()
        };
        for (key, options, expected) in [
            (KeyType::P384, defaults(), true),
            (KeyType::P521, defaults(), true),
            (KeyType::P521, TlsOptions { signature_schemes: pkcs1(), ..defaults() }, false),
            (KeyType::P256, tls_1_0(CipherSuite::EcdheEcdsaAes128Sha), true),
            (KeyType::Ed25519, tls_1_0(CipherSuite::EcdheEcdsaAes128Sha), false),
            (KeyType::P256, tls_1_0(CipherSuite::Aes128Sha), false),
            (KeyType::Rsa, tls_1_0(CipherSuite::Aes128Sha), true),
            (KeyType::P256, TlsOptions { cipher_suites: rsa_suite(), ..defaults() }, true),
            (
                KeyType::P256,
                TlsOptions { cipher_suites: rsa_suite(), max_version: TlsVersion::V1_2, ..defaults() },
                false,
            ),
            (KeyType::Rsa, TlsOptions { signature_schemes: pkcs1(), ..defaults() }, true),
            (
                KeyType::Rsa,
                TlsOptions { signature_schemes: pkcs1(), min_version: TlsVersion::V1_3, ..defaults() },
                false,
            ),
        ] {
            assert_eq!(key.can_serve(&options), expected, "{key} {options:?}");
        }
    }

    #[test]
    fn a_staple_must_be_exactly_one_der_sequence() {
        let long = [&[0x30, 0x82, 0x01, 0x00][..], &[0; 256]].concat();
        let medium = [&[0x30, 0x81, 0x80][..], &[0; 128]].concat();
        for good in [&[0x30, 0x03, 1, 2, 3][..], &medium, &long] {
            assert!(is_der_sequence(good), "{good:?}");
        }
        for bad in [&b"-----BEGIN"[..], &[], &[0x30, 0x03, 1, 2], &[0x30, 0x02, 1, 2, 3], &long[..200]] {
            assert!(!is_der_sequence(bad), "{bad:?}");
        }
    }
}
