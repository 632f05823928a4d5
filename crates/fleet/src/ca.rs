//! The certificate authority (CA) for mTLS between proxies and controllers, and its rotation without downtime.
//!
//! A *signer* is one CA certificate with its key. Proxies and controllers accept the certificates of every signer in their *trust bundle*, but
//! they get a new bundle at different times. So a new signer is first only added to the bundle, and starts to sign a while later. The old one
//! stays in the bundle until it expires. A peer that learns of a rotation late can then still talk to all the others. Only a signer that has
//! already expired is replaced at once.
//!
//! Nothing here reads the clock: the current time is always passed in.

mod issuing;

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use rcgen::{Issuer, KeyPair};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use x509_parser::prelude::{FromDer, X509Certificate};

pub use issuing::IssuedCertificate;

/// The validity period of a CA certificate.
const LIFETIME: Duration = Duration::from_secs(365 * DAY);
/// How long before its expiry a CA certificate is rotated.
const RENEW_BEFORE: Duration = Duration::from_secs(120 * DAY);
/// The tolerated clock skew. Certificates are backdated by this much.
const CLOCK_SKEW: Duration = Duration::from_secs(3600);
const DAY: u64 = 24 * 3600;

/// Why the CA cannot be loaded or cannot sign.
#[derive(Debug, thiserror::Error)]
pub enum CaError {
    /// A key of the Secret is missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A value cannot be parsed.
    #[error("{0} cannot be read")]
    Unreadable(&'static str),
    /// Generating a key or signing failed.
    #[error("cannot sign: {0}")]
    Signing(#[from] rcgen::Error),
}

/// A CA certificate and its private key.
#[derive(Clone)]
struct Signer {
    certificate: String,
    key: String,
    not_before: SystemTime,
    not_after: SystemTime,
}

/// The signing key and the trust bundle that proxies and controllers share.
#[derive(Clone)]
pub struct CertificateAuthority {
    signer: Signer,
    /// The next signer, which is already in the trust bundle but does not sign yet.
    next: Option<Signer>,
    /// The certificates of previous signers, as PEM.
    previous: Vec<String>,
}

/// The key of the trust bundle in the Secret.
const BUNDLE: &str = "ca.crt";
/// The keys in the Secret for the current signer.
const SIGNER: SignerKeys = SignerKeys { certificate: "signer.crt", private_key: "signer.key" };
/// The keys in the Secret for the next signer.
const NEXT: SignerKeys = SignerKeys { certificate: "next.crt", private_key: "next.key" };

/// The keys under which the Secret stores one signer.
#[derive(Clone, Copy)]
struct SignerKeys {
    certificate: &'static str,
    private_key: &'static str,
}

/// The period in which a certificate is valid.
struct Validity {
    not_before: SystemTime,
    not_after: SystemTime,
}

impl CertificateAuthority {
    /// Generates a new CA.
    ///
    /// # Errors
    /// If key generation fails.
    pub fn new(now: SystemTime) -> Result<CertificateAuthority, CaError> {
        Ok(CertificateAuthority { signer: Signer::new(now)?, next: None, previous: Vec::new() })
    }

    /// Loads the CA from a Secret's data.
    ///
    /// # Errors
    /// If an entry is missing or cannot be parsed.
    pub fn read(data: &BTreeMap<String, Vec<u8>>) -> Result<CertificateAuthority, CaError> {
        let signer = Signer::read(data, SIGNER)?;
        let next = if data.contains_key(NEXT.certificate) { Some(Signer::read(data, NEXT)?) } else { None };

        // The bundle's other certificates are those of previous signers.
        let is_signer = |pem: &String| {
            *pem == signer.certificate || next.as_ref().is_some_and(|next| *pem == next.certificate)
        };
        let previous = certificates(text(data, BUNDLE)?).filter(|pem| !is_signer(pem)).collect();
        Ok(CertificateAuthority { signer, next, previous })
    }

    /// The data to store in the Secret.
    #[must_use]
    pub fn data(&self) -> BTreeMap<&'static str, String> {
        let mut data = BTreeMap::from([
            (BUNDLE, self.bundle()),
            (SIGNER.certificate, self.signer.certificate.clone()),
            (SIGNER.private_key, self.signer.key.clone()),
        ]);
        if let Some(next) = &self.next {
            data.insert(NEXT.certificate, next.certificate.clone());
            data.insert(NEXT.private_key, next.key.clone());
        }
        data
    }

    /// The trust bundle, as PEM: the certificates of the current, the next and the previous signers.
    #[must_use]
    pub fn bundle(&self) -> String {
        let mut bundle = self.signer.certificate.clone();
        if let Some(next) = &self.next {
            bundle.push_str(&next.certificate);
        }
        for certificate in &self.previous {
            bundle.push_str(certificate);
        }
        bundle
    }

    /// Whether the certificate that signs has expired.
    #[must_use]
    pub fn is_expired(&self, now: SystemTime) -> bool {
        self.signer.not_after <= now
    }

    /// The CA after the next step of its rotation, or `None` if no step is due.
    ///
    /// `overlap` is how long the current signer goes on signing after the next one has been added to the trust bundle. It does not apply if the
    /// current signer has expired.
    ///
    /// # Errors
    /// If key generation fails.
    pub fn renewed(
        &self,
        now: SystemTime,
        overlap: Duration,
    ) -> Result<Option<CertificateAuthority>, CaError> {
        let is_unexpired = |pem: &&String| pem_validity(pem).is_some_and(|validity| now < validity.not_after);
        let mut previous: Vec<String> = self.previous.iter().filter(is_unexpired).cloned().collect();

        // Envoy accepts nothing that an expired CA has signed, so an overlap would only prolong the outage.
        if self.is_expired(now) {
            let signer = match &self.next {
                Some(next) if now < next.not_after => next.clone(),
                _ => Signer::new(now)?,
            };
            return Ok(Some(CertificateAuthority { signer, next: None, previous }));
        }

        match &self.next {
            // The next signer has been in the bundle for long enough, and takes over. Its `not_before` was backdated, so adding `CLOCK_SKEW` gives
            // the time of its creation.
            Some(next) if next.not_before + CLOCK_SKEW + overlap <= now => {
                previous.insert(0, self.signer.certificate.clone());
                Ok(Some(CertificateAuthority { signer: next.clone(), next: None, previous }))
            }

            // The rotation begins: a next signer is created, and so joins the bundle.
            None if self.signer.not_after <= now + RENEW_BEFORE => Ok(Some(CertificateAuthority {
                signer: self.signer.clone(),
                next: Some(Signer::new(now)?),
                previous,
            })),
            // A previous signer has expired, and leaves the bundle.
            _ if previous != self.previous => Ok(Some(CertificateAuthority { previous, ..self.clone() })),
            _ => Ok(None),
        }
    }

    /// Also trusts everything that `other` trusts. This is for when the Secret of `other` was lost: peers with its certificates can then still connect.
    #[must_use]
    pub fn with_trust_from(mut self, other: &CertificateAuthority) -> CertificateAuthority {
        let own_bundle = self.bundle();
        self.previous.extend(certificates(&other.bundle()).filter(|pem| !own_bundle.contains(pem.as_str())));
        self
    }
}

impl Signer {
    fn new(now: SystemTime) -> Result<Signer, CaError> {
        let key = KeyPair::generate()?;
        let certificate = issuing::ca_params(now, LIFETIME).self_signed(&key)?.pem();
        Ok(Signer {
            certificate,
            key: key.serialize_pem(),
            not_before: now - CLOCK_SKEW,
            not_after: now + LIFETIME,
        })
    }

    /// Loads a signer from a Secret's data, and checks that it can be used to sign.
    fn read(data: &BTreeMap<String, Vec<u8>>, keys: SignerKeys) -> Result<Signer, CaError> {
        let certificate = certificates(text(data, keys.certificate)?)
            .next()
            .ok_or(CaError::Unreadable(keys.certificate))?;
        let Validity { not_before, not_after } =
            pem_validity(&certificate).ok_or(CaError::Unreadable(keys.certificate))?;
        let key = text(data, keys.private_key)?.to_owned();

        let signer = Signer { certificate, key, not_before, not_after };
        signer.issuer().map_err(|_| CaError::Unreadable(keys.private_key))?;
        Ok(signer)
    }

    fn issuer(&self) -> Result<Issuer<'static, KeyPair>, CaError> {
        Ok(Issuer::from_ca_cert_pem(&self.certificate, KeyPair::from_pem(&self.key)?)?)
    }
}

fn text<'a>(data: &'a BTreeMap<String, Vec<u8>>, name: &'static str) -> Result<&'a str, CaError> {
    let bytes = data.get(name).ok_or(CaError::Missing(name))?;
    std::str::from_utf8(bytes).map_err(|_| CaError::Unreadable(name))
}

/// Each certificate of a bundle, as normalized PEM.
fn certificates(bundle: &str) -> impl Iterator<Item = String> {
    let parsed = CertificateDer::pem_slice_iter(bundle.as_bytes()).filter_map(Result::ok);
    parsed.map(|certificate| issuing::pem(&certificate))
}

/// A certificate's validity period. `None` if the certificate cannot be parsed.
fn validity(certificate: &CertificateDer<'_>) -> Option<Validity> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    Some(Validity {
        not_before: from_unix_time(parsed.validity().not_before.timestamp())?,
        not_after: from_unix_time(parsed.validity().not_after.timestamp())?,
    })
}

fn from_unix_time(seconds: i64) -> Option<SystemTime> {
    let seconds = u64::try_from(seconds).ok()?;
    Some(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
}

/// The validity period of a certificate in PEM.
fn pem_validity(pem: &str) -> Option<Validity> {
    validity(&CertificateDer::from_pem_slice(pem.as_bytes()).ok()?)
}

#[cfg(test)]
mod tests;
