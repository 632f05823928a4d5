//! The certificate authority (CA) for mTLS between proxies and controllers, and its rotation without downtime.
//!
//! A new CA certificate is trusted for a while before it signs anything, and the old one stays trusted until it
//! expires. So a peer that learns of a rotation late still trusts all the others. Only an expired CA is replaced at
//! once. The current time is always passed in.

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
    /// The next signer, which is already trusted.
    next: Option<Signer>,
    /// The certificates of previous signers, as PEM.
    previous: Vec<String>,
}

/// The key of the trust bundle in the Secret.
const BUNDLE: &str = "ca.crt";
/// The keys in the Secret for the certificate and private key of the current signer, and of the next one.
const SIGNER: (&str, &str) = ("signer.crt", "signer.key");
const NEXT: (&str, &str) = ("next.crt", "next.key");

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
        let next = data.contains_key(NEXT.0).then(|| Signer::read(data, NEXT)).transpose()?;
        let bundle = text(data, BUNDLE)?;
        let signers = [Some(&signer), next.as_ref()];
        let is_previous = |pem: &String| !signers.iter().flatten().any(|signer| signer.certificate == *pem);
        let previous = certificates(bundle).filter(is_previous).collect();
        Ok(CertificateAuthority { signer, next, previous })
    }

    /// The data to store in the Secret.
    #[must_use]
    pub fn data(&self) -> BTreeMap<&'static str, String> {
        let mut data = BTreeMap::from([
            (BUNDLE, self.bundle()),
            (SIGNER.0, self.signer.certificate.clone()),
            (SIGNER.1, self.signer.key.clone()),
        ]);
        if let Some(next) = &self.next {
            data.insert(NEXT.0, next.certificate.clone());
            data.insert(NEXT.1, next.key.clone());
        }
        data
    }

    /// The trust bundle, as PEM.
    #[must_use]
    pub fn bundle(&self) -> String {
        let signers = std::iter::once(&self.signer).chain(&self.next);
        signers.map(|signer| &signer.certificate).chain(&self.previous).map(String::as_str).collect()
    }

    /// Whether the certificate that signs has expired.
    #[must_use]
    pub fn is_expired(&self, now: SystemTime) -> bool {
        self.signer.not_after <= now
    }

    /// The next step of the rotation, if one is due. `overlap` is how long a new CA certificate is trusted before
    /// it signs, unless the current one has expired.
    ///
    /// # Errors
    /// If key generation fails.
    pub fn renewed(
        &self,
        now: SystemTime,
        overlap: Duration,
    ) -> Result<Option<CertificateAuthority>, CaError> {
        let previous =
            self.previous.iter().filter(|pem| validity_of(pem).is_some_and(|(_, not_after)| now < not_after));
        let mut previous: Vec<String> = previous.cloned().collect();

        // Envoy accepts nothing that an expired CA has signed, so an overlap would only prolong the outage.
        if self.is_expired(now) {
            let signer = match &self.next {
                Some(next) if now < next.not_after => next.clone(),
                _ => Signer::new(now)?,
            };
            return Ok(Some(CertificateAuthority { signer, next: None, previous }));
        }

        match &self.next {
            Some(next) if next.not_before + CLOCK_SKEW + overlap <= now => {
                previous.insert(0, self.signer.certificate.clone());
                Ok(Some(CertificateAuthority { signer: next.clone(), next: None, previous }))
            }
            None if self.signer.not_after <= now + RENEW_BEFORE => Ok(Some(CertificateAuthority {
                signer: self.signer.clone(),
                next: Some(Signer::new(now)?),
                previous,
            })),
            _ if previous != self.previous => Ok(Some(CertificateAuthority { previous, ..self.clone() })),
            _ => Ok(None),
        }
    }

    /// Adds another CA's trust bundle, so that peers with certificates from a lost CA stay connected.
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

    fn read(
        data: &BTreeMap<String, Vec<u8>>,
        names: (&'static str, &'static str),
    ) -> Result<Signer, CaError> {
        let certificate = certificates(text(data, names.0)?).next();
        let certificate = certificate.ok_or(CaError::Unreadable(names.0))?;
        let (not_before, not_after) = validity_of(&certificate).ok_or(CaError::Unreadable(names.0))?;
        let key = text(data, names.1)?.to_owned();
        let signer = Signer { certificate, key, not_before, not_after };
        signer.issuer().map_err(|_| CaError::Unreadable(names.1))?;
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

/// A certificate's `notBefore` and `notAfter`.
fn validity(certificate: &CertificateDer<'_>) -> Option<(SystemTime, SystemTime)> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let at = |seconds: i64| Some(SystemTime::UNIX_EPOCH + Duration::from_secs(u64::try_from(seconds).ok()?));
    let validity = certificate.validity();
    Some((at(validity.not_before.timestamp())?, at(validity.not_after.timestamp())?))
}

/// The same for a PEM certificate.
fn validity_of(pem: &str) -> Option<(SystemTime, SystemTime)> {
    validity(&CertificateDer::from_pem_slice(pem.as_bytes()).ok()?)
}

#[cfg(test)]
mod tests;
