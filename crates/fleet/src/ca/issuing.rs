//! Issues the certificates with which proxies and controllers authenticate each other. A *fleet*, the proxy pods of one Gateway or GatewayClass, shares
//! one client certificate. A controller has a server certificate.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, KeyUsagePurpose,
    SanType, date_time_ymd,
};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use super::{BUNDLE, CLOCK_SKEW, CaError, CertificateAuthority, DAY, validity};
use crate::identity;

/// The validity period of a leaf certificate.
const LIFETIME: Duration = Duration::from_secs(30 * DAY);
/// How long before its expiry a leaf certificate is reissued.
const RENEW_BEFORE: Duration = Duration::from_secs(10 * DAY);
/// The key under which a Secret holds the certificate chain. In a directory, this is the name of its file.
const CHAIN: &str = "tls.crt";
/// The key under which a Secret holds the private key. In a directory, this is the name of its file.
const KEY: &str = "tls.key";
/// The length of a PEM line (RFC 7468 §2).
const PEM_LINE_LENGTH: usize = 64;

/// A peer's mTLS credentials: the contents of `tls.crt`, `tls.key` and `ca.crt`.
#[derive(Clone, PartialEq, Eq)]
pub struct IssuedCertificate {
    /// The leaf certificate, followed by its issuer.
    pub chain: String,
    /// The private key.
    pub key: String,
    /// The trust bundle.
    pub authorities: String,
}

impl IssuedCertificate {
    /// Loads the credentials, calling `text` with each key or file name.
    ///
    /// # Errors
    /// Any error from `text`.
    pub fn read<E>(mut text: impl FnMut(&str) -> Result<String, E>) -> Result<IssuedCertificate, E> {
        Ok(IssuedCertificate { chain: text(CHAIN)?, key: text(KEY)?, authorities: text(BUNDLE)? })
    }

    /// The contents by key or file name.
    #[must_use]
    pub fn data(&self) -> BTreeMap<&'static str, String> {
        let parts = [(CHAIN, &self.chain), (KEY, &self.key), (BUNDLE, &self.authorities)];
        parts.into_iter().map(|(name, text)| (name, text.clone())).collect()
    }
}

impl CertificateAuthority {
    /// The client certificate for the fleet with this name. `current` is reused if it is still good.
    ///
    /// # Errors
    /// If signing fails.
    pub fn for_fleet(
        &self,
        fleet: &str,
        current: Option<IssuedCertificate>,
        now: SystemTime,
    ) -> Result<IssuedCertificate, CaError> {
        self.issue(&identity::uri(fleet), ExtendedKeyUsagePurpose::ClientAuth, current, now)
    }

    /// The controller's server certificate. `current` is reused if it is still good.
    ///
    /// # Errors
    /// If signing fails.
    pub fn for_controller(
        &self,
        current: Option<IssuedCertificate>,
        now: SystemTime,
    ) -> Result<IssuedCertificate, CaError> {
        self.issue(identity::CONTROLLER, ExtendedKeyUsagePurpose::ServerAuth, current, now)
    }

    /// A leaf certificate for the identity `uri`. If `current` is still good, only its trust bundle is updated.
    fn issue(
        &self,
        uri: &str,
        usage: ExtendedKeyUsagePurpose,
        current: Option<IssuedCertificate>,
        now: SystemTime,
    ) -> Result<IssuedCertificate, CaError> {
        if let Some(current) = current
            && self.is_reusable(uri, &current, now)
        {
            return Ok(IssuedCertificate { authorities: self.bundle(), ..current });
        }

        let key = KeyPair::generate()?;
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![SanType::URI(uri.try_into()?)];
        params.distinguished_name.push(DnType::CommonName, "Portcullis");
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![usage];
        set_validity(&mut params, now, LIFETIME);

        let certificate = params.signed_by(&key, &self.signer.issuer()?)?;
        let chain = certificate.pem() + &self.signer.certificate;
        Ok(IssuedCertificate { chain, key: key.serialize_pem(), authorities: self.bundle() })
    }

    /// Whether a certificate has this URI, is from the current signer, is not due for renewal, and matches its key.
    fn is_reusable(&self, uri: &str, current: &IssuedCertificate, now: SystemTime) -> bool {
        let parsed = CertificateDer::pem_slice_iter(current.chain.as_bytes()).collect::<Result<Vec<_>, _>>();
        let Ok([certificate, signer]) = parsed.as_deref() else { return false };

        let has_uri = identity::has_only_uri(certificate, uri);
        let is_fresh = validity(certificate).is_some_and(|validity| now + RENEW_BEFORE < validity.not_after);
        let has_key = KeyPair::from_pem(&current.key).is_ok_and(|key| identity::has_key(certificate, &key));
        pem(signer) == self.signer.certificate && has_uri && is_fresh && has_key
    }
}

/// The parameters of a CA certificate.
pub(super) fn ca_params(now: SystemTime, lifetime: Duration) -> CertificateParams {
    let mut params = CertificateParams::default();
    // During a rotation, two CA certificates are trusted at once, and they need distinct subjects. So the subject includes the time.
    let unix_time = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
    params.distinguished_name.push(DnType::CommonName, format!("Portcullis {unix_time}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    set_validity(&mut params, now, lifetime);
    params
}

/// Makes a certificate valid from `CLOCK_SKEW` before `now` until `lifetime` after it.
fn set_validity(params: &mut CertificateParams, now: SystemTime, lifetime: Duration) {
    let since_epoch = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    params.not_before = date_time_ymd(1970, 1, 1) + since_epoch.saturating_sub(CLOCK_SKEW);
    params.not_after = date_time_ymd(1970, 1, 1) + since_epoch + lifetime;
}

/// A certificate as PEM. CA certificates are always stored in exactly this form, so that they can be compared as strings.
pub(super) fn pem(certificate: &CertificateDer<'_>) -> String {
    let text = STANDARD.encode(certificate);
    let mut pem = "-----BEGIN CERTIFICATE-----\n".to_owned();
    let mut rest = text.as_str();
    while !rest.is_empty() {
        let (line, after) = rest.split_at_checked(PEM_LINE_LENGTH).unwrap_or((rest, ""));
        let _ = writeln!(pem, "{line}"); // writing to a String cannot fail
        rest = after;
    }
    pem.push_str("-----END CERTIFICATE-----\n");
    pem
}
