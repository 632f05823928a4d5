//! Trusted CA certificates, parsed and checked once.
//!
//! A bundle may also hold certificates that are not CAs. Such a certificate is only *pinned*: a peer is trusted if it
//! presents exactly that certificate.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls_pki_types::CertificateDer;
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::x509::X509Version;

use crate::{Origin, PemError, pem};

/// The CA certificates that one object holds: at least one, each of them well formed.
#[derive(Clone, PartialEq, Eq)]
pub struct CaBundle {
    origin: Origin,
    certificates: Vec<CaCertificate>,
}

/// One certificate of a bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CaCertificate {
    der: CertificateDer<'static>,
    /// Whether the certificate may sign others (RFC 5280 §4.2.1.9). If not, it can only be used as a pinned certificate.
    is_ca: bool,
    /// From `notBefore` to `notAfter`, in seconds since the Unix epoch.
    validity_period: RangeInclusive<i64>,
}

/// Why an object's CA certificates cannot be used. A message without a subject, such as "holds no PEM certificate", is
/// about that object.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CaError {
    /// There is no PEM block of a certificate.
    #[error("holds no PEM certificate")]
    NoCertificate,
    /// There is something else in place of PEM certificates.
    #[error("holds no PEM certificate: {0}")]
    NotCertificate(PemError),
    /// The certificate with this index, from 0, does not parse. Messages count from 1.
    #[error("certificate {} is malformed or truncated", .0 + 1)]
    Malformed(usize),
}

impl CaBundle {
    /// Parses PEM certificates. One malformed certificate makes the whole bundle invalid, because we cannot tell whom
    /// the bundle was meant to trust.
    ///
    /// # Errors
    /// When there is no certificate, or one is malformed.
    pub fn parse(origin: Origin, pem: &[u8]) -> Result<CaBundle, CaError> {
        let certificates = pem::certificates(pem).map_err(CaError::Malformed)?;
        if certificates.is_empty() {
            return Err(pem::diagnose(pem).map_or(CaError::NoCertificate, CaError::NotCertificate));
        }
        CaBundle::from_der(origin, certificates)
    }

    /// Parses certificates in DER, as a remote proxy receives them.
    ///
    /// # Errors
    /// When there is no certificate, or one is malformed.
    pub fn from_der(origin: Origin, certificates: Vec<CertificateDer<'static>>) -> Result<CaBundle, CaError> {
        if certificates.is_empty() {
            return Err(CaError::NoCertificate);
        }

        let mut parsed = Vec::with_capacity(certificates.len());
        for (index, der) in certificates.into_iter().enumerate() {
            parsed.push(CaCertificate::parse(der).ok_or(CaError::Malformed(index))?);
        }
        Ok(CaBundle { origin, certificates: parsed })
    }

    /// The bundle's certificates, in order.
    pub fn certificates(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.certificates.iter().map(|certificate| &certificate.der)
    }

    /// The object that the bundle came from.
    #[must_use]
    pub fn origin(&self) -> &Origin {
        &self.origin
    }
}

impl CaCertificate {
    /// Parses one certificate. `None` if it is malformed, or is a CA that rustls cannot use.
    fn parse(der: CertificateDer<'static>) -> Option<CaCertificate> {
        let (rest, parsed) = X509Certificate::from_der(&der).ok()?;
        if !rest.is_empty() {
            return None;
        }
        let validity = parsed.validity();
        let validity_period = validity.not_before.timestamp()..=validity.not_after.timestamp();

        let is_ca = match parsed.basic_constraints().ok()? {
            Some(constraints) => constraints.value.ca,
            // X.509 v1 certificates have no extensions, and so cannot say that they are CAs. Some old CAs still use them.
            None => parsed.version() == X509Version::V1,
        };
        if is_ca {
            // Check now that rustls accepts this CA, by adding it to a throwaway store. `CaSet::new` would silently skip it
            // otherwise.
            RootCertStore::empty().add(der.clone()).ok()?;
        }
        Some(CaCertificate { der, is_ca, validity_period })
    }
}

impl fmt::Debug for CaBundle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({} certificates)", self.origin, self.certificates.len())
    }
}

/// CA certificates of one or more objects.
#[derive(Clone)]
pub struct CaSet {
    bundles: Vec<Arc<CaBundle>>,
    /// The CAs among the bundles' certificates, as rustls needs them.
    roots: Arc<RootCertStore>,
}

impl CaSet {
    /// Combines the certificates of these bundles. `None` if there are no bundles.
    #[must_use]
    pub fn new(bundles: Vec<Arc<CaBundle>>) -> Option<CaSet> {
        if bundles.is_empty() {
            return None;
        }
        let mut roots = RootCertStore::empty();
        let authorities =
            bundles.iter().flat_map(|bundle| &bundle.certificates).filter(|certificate| certificate.is_ca);
        roots.add_parsable_certificates(authorities.map(|certificate| certificate.der.clone()));
        Some(CaSet { bundles, roots: Arc::new(roots) })
    }

    /// The set that trusts nothing.
    #[must_use]
    pub fn empty() -> CaSet {
        CaSet { bundles: Vec::new(), roots: Arc::new(RootCertStore::empty()) }
    }

    /// The bundles that the set was built from.
    #[must_use]
    pub fn bundles(&self) -> &[Arc<CaBundle>] {
        &self.bundles
    }

    /// The objects that the certificates came from.
    pub fn origins(&self) -> impl Iterator<Item = &Origin> {
        self.bundles.iter().map(|bundle| bundle.origin())
    }

    /// The trust anchors. May be empty.
    #[must_use]
    pub fn roots(&self) -> &Arc<RootCertStore> {
        &self.roots
    }

    /// The certificates that may sign others, in order.
    pub fn authorities(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.certificates().filter(|certificate| certificate.is_ca).map(|certificate| &certificate.der)
    }

    /// All certificates in order: CAs and pinned leaves.
    pub fn all(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.certificates().map(|certificate| &certificate.der)
    }

    /// Whether `leaf` is byte for byte one of the set's certificates, and is valid at `now`, in seconds since the Unix
    /// epoch. Such a certificate is trusted regardless of its issuer.
    #[must_use]
    pub fn is_pinned(&self, leaf: &[u8], now: i64) -> bool {
        let identical = self.certificates().find(|listed| *listed.der == *leaf);
        identical.is_some_and(|listed| listed.validity_period.contains(&now))
    }

    fn certificates(&self) -> impl Iterator<Item = &CaCertificate> {
        self.bundles.iter().flat_map(|bundle| &bundle.certificates)
    }
}

/// Two sets are equal if they have the same certificates in the same order, whatever objects those come from.
impl PartialEq for CaSet {
    fn eq(&self, other: &CaSet) -> bool {
        self.certificates().eq(other.certificates())
    }
}

impl Eq for CaSet {}

impl fmt::Debug for CaSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.bundles).finish()
    }
}

#[cfg(test)]
mod tests {
    use portcullis_testkit::{CertAndKey, CertificateBuilder};

    use super::*;

    fn origin() -> Origin {
        Origin { kind: "ConfigMap".into(), namespace: "n".into(), name: "ca".into() }
    }

    fn ca() -> CertAndKey {
        CertificateBuilder::new(&["a.test"]).ca().self_signed()
    }

    fn parse(pem: &str) -> Result<CaBundle, CaError> {
        CaBundle::parse(origin(), pem.as_bytes())
    }

    #[test]
    fn one_malformed_certificate_invalidates_the_bundle() {
        let good = ca().certificate;
        let broken = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert_eq!(parse("").unwrap_err(), CaError::NoCertificate);
        assert_eq!(parse("no PEM at all").unwrap_err(), CaError::NoCertificate);
        assert_eq!(parse(broken).unwrap_err(), CaError::Malformed(0));
        assert_eq!(parse(&format!("{good}{broken}")).unwrap_err(), CaError::Malformed(1));
        assert_eq!(parse(&format!("text\n{good}{good}")).unwrap().certificates.len(), 2);
    }

    #[test]
    fn a_bundle_that_is_pasted_together_keeps_every_ca() {
        let [one, two] = [(); 2].map(|()| ca());
        let bundle = parse(&format!("\u{feff}{}{}", one.certificate.trim_end(), two.certificate)).unwrap();
        assert_eq!(bundle.certificates().collect::<Vec<_>>(), [&one.der, &two.der]);
        let binary = CaBundle::parse(origin(), &one.der).unwrap_err();
        assert_eq!(binary, CaError::NotCertificate(PemError::Binary));
    }

    /// RFC 5280 §4.2.1.9: a certificate that is not a CA must not sign others.
    #[test]
    fn a_leaf_is_pinned_and_is_not_a_trust_anchor() {
        let leaf = CertAndKey::self_signed(&["a.test"]);
        let authority = ca();
        let bundle = Arc::new(parse(&format!("{}{}", leaf.certificate, authority.certificate)).unwrap());
        let set = CaSet::new(vec![bundle]).unwrap();
        assert_eq!(set.roots().len(), 1);
        assert_eq!(set.authorities().collect::<Vec<_>>(), [&authority.der]);
        assert!(set.is_pinned(&leaf.der, 1_750_000_000));
        assert!(!set.is_pinned(&leaf.der, i64::MAX), "no certificate is valid for ever");
        assert!(!set.is_pinned(&CertAndKey::self_signed(&["a.test"]).der, 1_750_000_000));
        assert!(CaSet::new(Vec::new()).is_none());
    }
}
