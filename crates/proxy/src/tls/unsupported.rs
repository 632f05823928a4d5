//! Gives a useful error when a peer's certificate is rejected for something that the TLS library does not support.
//!
//! The library's own errors would mislead an operator. It says "bad signature" for an RSA key that is too short, and names
//! an unsupported algorithm only by its encoded bytes.

use std::fmt;
use std::sync::Arc;

use rustls::{CertificateError, Error, OtherError};
use rustls_pki_types::CertificateDer;
use x509_parser::oid_registry::{OID_PKCS1_MD5WITHRSAENC, OID_PKCS1_SHA1WITHRSA};
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::public_key::PublicKey;

/// What is not supported about a certificate.
#[derive(thiserror::Error)]
pub(crate) enum UnsupportedCertificate {
    #[error("it is X.509 v1, so it has no subjectAltName to verify")]
    NoNames,
    #[error("an RSA key in the chain has {0} bits, and 2048 to 8192 are supported")]
    RsaKeySize(usize),
    #[error("a certificate in the chain is signed with SHA-1 or MD5")]
    WeakDigest,
}

/// rustls shows our error to the operator in its `Debug` form, so that form is the readable message too.
impl fmt::Debug for UnsupportedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl From<UnsupportedCertificate> for Error {
    fn from(cause: UnsupportedCertificate) -> Error {
        CertificateError::Other(OtherError(Arc::new(cause))).into()
    }
}

/// If a signature check has failed because a certificate in the peer's chain has an unsupported key size or digest,
/// returns an error that says so. Otherwise returns `error` unchanged.
pub(crate) fn clarify(
    error: Error,
    leaf: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
) -> Error {
    let mut chain = std::iter::once(leaf.as_ref()).chain(intermediates.iter().map(AsRef::as_ref));
    let cause = match error {
        Error::InvalidCertificate(CertificateError::BadSignature) => chain.find_map(unsupported_rsa_key_size),
        Error::InvalidCertificate(CertificateError::UnsupportedSignatureAlgorithmContext { .. }) => {
            chain.find_map(weak_digest)
        }
        _ => None,
    };
    cause.map_or(error, Error::from)
}

/// The cause, if a certificate has an RSA key of an unsupported size.
fn unsupported_rsa_key_size(der: &[u8]) -> Option<UnsupportedCertificate> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let PublicKey::RSA(key) = certificate.public_key().parsed().ok()? else { return None };
    let bits = key.key_size();
    if (2048..=8192).contains(&bits) { None } else { Some(UnsupportedCertificate::RsaKeySize(bits)) }
}

/// The cause, if a certificate other than a root is signed with SHA-1 or MD5.
fn weak_digest(der: &[u8]) -> Option<UnsupportedCertificate> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let is_weak =
        [OID_PKCS1_SHA1WITHRSA, OID_PKCS1_MD5WITHRSAENC].contains(certificate.signature_algorithm.oid());
    // A root's own signature is never checked.
    let is_root = certificate.subject() == certificate.issuer();
    (is_weak && !is_root).then_some(UnsupportedCertificate::WeakDigest)
}
