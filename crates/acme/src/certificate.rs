//! Keys and certificates: the request to the CA, what it issues, and the response to a TLS-ALPN-01 challenge.

use instant_acme::CertificateIdentifier;
use portcullis_model::{Certificate, CertificateError, Origin};
use portcullis_store::KeyedChain;
use rcgen::{CertificateParams, CertificateSigningRequest, CustomExtension, DistinguishedName, KeyPair};

use crate::error::AcmeError;
use crate::schedule::Validity;

/// A certificate that the CA has issued, with its key.
pub(crate) struct IssuedCertificate {
    pub(crate) pem: KeyedChain,
    pub(crate) validity: Validity,
    /// The certificate's ID in requests for renewal information (RFC 9773 §4.1). `None` if it has no authority key
    /// identifier.
    pub(crate) identifier: Option<CertificateIdentifier<'static>>,
}

impl IssuedCertificate {
    /// Parses `pem`, which has both the private key and the chain, and checks that they can be served for `hostname`.
    pub(crate) fn parse(pem: &str, hostname: &str) -> Result<IssuedCertificate, AcmeError> {
        // The parser records the object that its input came from. There is none here, so only the hostname is given.
        let origin = Origin { kind: "".into(), namespace: "".into(), name: hostname.into() };
        // One PEM text holds both the chain and the key.
        let certificate = Certificate::parse(origin, pem.as_bytes(), pem.as_bytes())?;
        if !certificate.names().iter().any(|name| name.matches(hostname)) {
            return Err(AcmeError::Unexpected("the certificate is for another hostname"));
        }

        let leaf = certificate.certified_key().cert.first().ok_or(CertificateError::NoCertificate)?;
        let (_, parsed) = x509_parser::parse_x509_certificate(leaf)
            .map_err(|_| CertificateError::MalformedCertificate(0))?;
        let dates = parsed.validity();
        Ok(IssuedCertificate {
            pem: KeyedChain(pem.into()),
            validity: Validity::from_seconds(dates.not_before.timestamp(), dates.not_after.timestamp()),
            identifier: CertificateIdentifier::try_from(leaf).ok().map(CertificateIdentifier::into_owned),
        })
    }
}

/// A new ECDSA P-256 key, and the request to certify it for `hostname`.
pub(crate) fn signing_request(hostname: &str) -> Result<(KeyPair, CertificateSigningRequest), AcmeError> {
    let key = KeyPair::generate()?;
    let mut parameters = CertificateParams::new([hostname.to_owned()])?;

    // Clear `rcgen`'s default subject. The hostname is only in the subjectAltName.
    parameters.distinguished_name = DistinguishedName::new();
    let request = parameters.serialize_request(&key)?;
    Ok((key, request))
}

/// The self-signed certificate that responds to a TLS-ALPN-01 challenge (RFC 8737 §3). `digest` is the SHA-256 digest of
/// the key authorization.
pub(crate) fn for_challenge(hostname: &str, digest: &[u8]) -> Result<KeyedChain, AcmeError> {
    let key = KeyPair::generate()?;
    let mut parameters = CertificateParams::new([hostname.to_owned()])?;
    parameters.custom_extensions.push(CustomExtension::new_acme_identifier(digest));
    Ok(KeyedChain((key.serialize_pem() + &parameters.self_signed(&key)?.pem()).into()))
}
