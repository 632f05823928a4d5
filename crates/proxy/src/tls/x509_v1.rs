//! Accepts peers with an X.509 v1 certificate, which `openssl x509 -req` issued by default before OpenSSL 3.2.
//!
//! webpki parses only v3. A v1 certificate means the same as a v3 certificate without extensions (RFC 5280 §4.1.2.1). So we
//! give webpki a copy with the version field added, and it does all of the path validation. The issuer's signature covers
//! the original bytes and not the copy, so `V1SignatureAlgorithm` substitutes the original when that signature is checked.

use std::sync::Arc;
use std::time::Duration;

use rustls::crypto::aws_lc_rs::default_provider;
use rustls::{CertificateError, Error, OtherError, RootCertStore};
use rustls_pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm, UnixTime,
};
use webpki::{EndEntityCert, KeyUsage, RevocationOptions};
use x509_parser::asn1_rs::{FromDer, Sequence};

/// The DER tag of a sequence.
const SEQUENCE: u8 = 0x30;
/// The DER tag of an integer.
const INTEGER: u8 = 0x02;
/// `[0] EXPLICIT Version`, with the value v3.
const VERSION_3: [u8; 5] = [0xa0, 3, INTEGER, 1, 2];

/// An X.509 v1 leaf certificate.
#[derive(Debug)]
pub(crate) struct V1Certificate {
    /// The part of the certificate that the issuer has signed (the `TBSCertificate`).
    signed: Vec<u8>,
    /// The `TBSCertificate` with the version field added.
    signed_as_v3: Vec<u8>,
    /// The whole certificate with the version field added.
    as_v3: CertificateDer<'static>,
}

impl V1Certificate {
    /// `None` if the certificate has a version field, or is malformed.
    pub(crate) fn parse(der: &[u8]) -> Option<V1Certificate> {
        let (_, certificate) = Sequence::from_der(der).ok()?;

        // A certificate is a sequence of the signed fields, and then the signature with its algorithm.
        let (signature, fields) = Sequence::from_der(&certificate.content).ok()?;
        // Without a version, the serial number is the first field.
        if fields.content.first() != Some(&INTEGER) {
            return None;
        }

        let signed = certificate.content.strip_suffix(signature)?.to_vec();
        // Our parser tolerates trailing bytes and headers that are not strict DER. No signature covers those, and the copy
        // would hide them from webpki. So we encode the certificate again, and require the same bytes.
        if sequence(&signed, signature)? != der {
            return None;
        }

        let signed_as_v3 = sequence(&VERSION_3, &fields.content)?;
        let as_v3 = sequence(&signed_as_v3, signature)?.into();
        Some(V1Certificate { signed, signed_as_v3, as_v3 })
    }

    /// The copy that webpki can parse. Its public key is the original's; its signature is not valid.
    pub(super) fn as_v3(&self) -> &CertificateDer<'static> {
        &self.as_v3
    }

    /// Verifies that this is a client certificate that chains to one of `roots`.
    pub(super) fn verify_client(
        &self,
        roots: &RootCertStore,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        algorithms: &[&'static dyn SignatureVerificationAlgorithm],
        revocation: Option<RevocationOptions<'_>>,
    ) -> Result<(), Error> {
        let v1_algorithms: Vec<_> =
            algorithms.iter().map(|inner| V1SignatureAlgorithm { inner: *inner, leaf: self }).collect();
        let algorithms: Vec<&dyn SignatureVerificationAlgorithm> =
            v1_algorithms.iter().map(|algorithm| algorithm as _).collect();

        let leaf = EndEntityCert::try_from(&self.as_v3).map_err(to_rustls_error)?;
        let usage = KeyUsage::client_auth();

        // The final `None` means that we add no check of our own on the verified path.
        leaf.verify_for_usage(&algorithms, &roots.roots, intermediates, now, usage, revocation, None)
            .map_err(to_rustls_error)?;
        Ok(())
    }
}

/// Whether a certificate is a valid client certificate of a CA at `now`, for fuzzing. `None` if it is not X.509 v1, or
/// the CA is malformed.
#[must_use]
pub fn x509_v1_is_valid(leaf: &[u8], ca: &[u8], now: Duration) -> Option<bool> {
    let mut roots = RootCertStore::empty();
    roots.add(ca.into()).ok()?;
    let algorithms = default_provider().signature_verification_algorithms.all;
    let leaf = V1Certificate::parse(leaf)?;
    let now = UnixTime::since_unix_epoch(now);
    Some(leaf.verify_client(&roots, &[], now, algorithms, None).is_ok())
}

/// Converts a webpki error. The variant decides which alert the client gets.
fn to_rustls_error(error: webpki::Error) -> Error {
    Error::InvalidCertificate(match error {
        webpki::Error::UnknownIssuer => CertificateError::UnknownIssuer,
        webpki::Error::CertExpired { .. } => CertificateError::Expired,
        webpki::Error::CertNotValidYet { .. } => CertificateError::NotValidYet,
        webpki::Error::CertRevoked => CertificateError::Revoked,
        webpki::Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    })
}

/// A DER sequence whose content is `first` followed by `rest` (X.690 §8.1.3). `None` if the content has 64 KiB or more,
/// which webpki would reject too.
fn sequence(first: &[u8], rest: &[u8]) -> Option<Vec<u8>> {
    let header: &[u8] = match u16::try_from(first.len() + rest.len()).ok()?.to_be_bytes() {
        [0, low @ ..0x80] => &[SEQUENCE, low],
        [0, low] => &[SEQUENCE, 0x81, low],
        [high, low] => &[SEQUENCE, 0x82, high, low],
    };
    Some([header, first, rest].concat())
}

/// Wraps a signature algorithm. When webpki asks it to check the signature over the leaf's v3 copy, it checks that
/// signature over the original v1 bytes instead. All other signatures in the chain are checked as usual.
#[derive(Debug)]
struct V1SignatureAlgorithm<'a> {
    inner: &'static dyn SignatureVerificationAlgorithm,
    leaf: &'a V1Certificate,
}

impl SignatureVerificationAlgorithm for V1SignatureAlgorithm<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let message = if message == self.leaf.signed_as_v3 { &self.leaf.signed } else { message };
        self.inner.verify_signature(key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.signature_alg_id()
    }
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    use portcullis_testkit::CertAndKey;

    use super::*;

    /// A CA and a leaf that is valid for 30 days, both X.509 v1 with Ed25519 keys, from `openssl req`.
    const CA: &str = "\
        MIHUMIGHAhRPHldc8IJ7+Db4x/xq/2X8ovkyszAFBgMrZXAwDTELMAkGA1UEAwwCY2EwHhcNMjYxMjI2MDMxNjUwWhcN\
        MzYxMjIzMDMxNjUwWjANMQswCQYDVQQDDAJjYTAqMAUGAytlcAMhAL1OZ9iBYjQnlhR7QgD9i5/eAPDuFFMeFe686wtu\
        95KHMAUGAytlcANBAPo0s0XYNyvDNyyHuBJyDmCunYcOh33J4TEWLqEylnMM6HrcEE25HSeC/cFRwiOWvIdLnN/gTd1H\
        Drz7+jW/Ug0=";
    const LEAF: &str = "\
        MIHYMIGLAhRjBTYbzN4ur94IKIDMP1bZXB9GJTAFBgMrZXAwDTELMAkGA1UEAwwCY2EwHhcNMjYxMjI2MDMxNjUwWhcN\
        MjcwMTI1MDMxNjUwWjARMQ8wDQYDVQQDDAZjbGllbnQwKjAFBgMrZXADIQDtQTGD5fMO1GeUIB/PoiLx7h4gEllNPjYu\
        TphLi/OBVjAFBgMrZXADQQARoeatW9VpdaJDYBgPe4iHvpqZjND+6UIhOJ0IFxQ+NGraeQW7JwvXKG8mNvOP1xW6mvU4\
        dt/Z6WpPsGJ2CaEA";
    /// The second day of the leaf's validity, in seconds since the Unix epoch.
    const VALID_AT: u64 = 1_798_341_410;
    const DAY: u64 = 86_400;

    fn leaf() -> Vec<u8> {
        BASE64_STANDARD.decode(LEAF).unwrap()
    }

    fn verify(leaf: &[u8], now: u64) -> Option<Result<(), Error>> {
        let mut roots = RootCertStore::empty();
        roots.add(BASE64_STANDARD.decode(CA).unwrap().into()).unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now));
        let algorithms = default_provider().signature_verification_algorithms.all;
        Some(V1Certificate::parse(leaf)?.verify_client(&roots, &[], now, algorithms, None))
    }

    #[test]
    fn a_v1_certificate_is_accepted_only_within_its_validity_period() {
        assert_eq!(verify(&leaf(), VALID_AT), Some(Ok(())));
        assert_eq!(verify(&leaf(), VALID_AT + 30 * DAY), Some(Err(CertificateError::Expired.into())));
        assert_eq!(verify(&leaf(), VALID_AT - 2 * DAY), Some(Err(CertificateError::NotValidYet.into())));
    }

    #[test]
    fn a_v1_ca_is_valid_as_its_own_client() {
        let ca = BASE64_STANDARD.decode(CA).unwrap();
        assert_eq!(x509_v1_is_valid(&ca, &ca, Duration::from_secs(VALID_AT)), Some(true));
    }

    #[test]
    fn flipping_any_bit_invalidates_the_certificate() {
        for bit in 0..leaf().len() * 8 {
            let mut changed = leaf();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_ne!(verify(&changed, VALID_AT), Some(Ok(())), "bit {bit}");
        }
    }

    #[test]
    fn other_input_is_left_to_webpki() {
        assert!(V1Certificate::parse(&CertAndKey::self_signed(&["a.test"]).der).is_none());
        assert!(V1Certificate::parse(&[leaf(), vec![0]].concat()).is_none());
        assert!((0..leaf().len()).all(|length| V1Certificate::parse(&leaf()[..length]).is_none()));
    }
}
