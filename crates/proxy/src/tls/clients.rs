//! Client certificate validation (mTLS): verifies a client's chain against a listener's CAs, CRLs and other checks.
//!
//! A listener's *mode* decides what happens to a client without a valid certificate. It answers two separate questions:
//! is a certificate required at all, and is an invalid certificate rejected?

use std::sync::Arc;
use std::time::Duration;

use portcullis_model::{ClientMode, ClientValidation, TlsOptions};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::checks::check_leaf;
use super::revocation::RevocationLists;
use super::schemes::Schemes;
use super::unsupported::clarify;
use super::x509_v1::V1Certificate;

/// A listener's validation of client certificates.
#[derive(Clone, Debug)]
pub(crate) struct ClientValidator(Arc<Verifier>);

/// The implementation of rustls's verifier for one listener.
#[derive(Debug)]
struct Verifier {
    validation: Arc<ClientValidation>,
    /// Verifies a chain up to a trusted CA. `None` if no configured certificate is a CA.
    chain_verifier: Option<Arc<dyn ClientCertVerifier>>,
    revocation: RevocationLists,
    schemes: Schemes,
}

impl ClientValidator {
    pub(super) fn new(
        validation: &Arc<ClientValidation>,
        options: &TlsOptions,
    ) -> Result<ClientValidator, Error> {
        let roots = Arc::clone(validation.authorities.roots());
        let revocation = RevocationLists::parse(&validation.checks)?;
        let chain_verifier = if roots.is_empty() {
            None
        } else {
            let builder = WebPkiClientVerifier::builder_with_provider(roots, Arc::new(default_provider()));
            Some(revocation.configure(builder).build().map_err(|error| Error::General(error.to_string()))?)
        };

        let schemes = Schemes::new(options);
        Ok(ClientValidator(Arc::new(Verifier {
            validation: Arc::clone(validation),
            chain_verifier,
            revocation,
            schemes,
        })))
    }

    /// The verifier for rustls.
    pub(super) fn verifier(&self) -> Arc<dyn ClientCertVerifier> {
        Arc::clone(&self.0) as _
    }

    pub(super) fn validation(&self) -> &Arc<ClientValidation> {
        &self.0.validation
    }

    /// Whether a handshake with an invalid certificate fails.
    pub(super) fn rejects_invalid(&self) -> bool {
        rejects_invalid(self.0.validation.mode)
    }

    /// Whether a client is served although its chain is not valid. An empty chain means that it presented no certificate.
    pub(super) fn admits_unverified(&self, chain: &[CertificateDer<'_>]) -> bool {
        let mode = self.0.validation.mode;
        if chain.is_empty() { !requires_certificate(mode) } else { !rejects_invalid(mode) }
    }

    /// Whether a chain, leaf first, is currently valid, issued by a trusted CA, and passes all checks.
    pub(super) fn verifies(&self, chain: &[CertificateDer<'_>]) -> bool {
        let Some((leaf, intermediates)) = chain.split_first() else { return false };
        self.0.verify(leaf, intermediates, UnixTime::now()).is_ok()
    }
}

/// Whether clients without any certificate are rejected.
pub(crate) fn requires_certificate(mode: ClientMode) -> bool {
    match mode {
        ClientMode::AllowValidOnly | ClientMode::RequireAny => true,
        ClientMode::AllowInsecureFallback | ClientMode::VerifyIfGiven => false,
    }
}

/// Whether clients with an invalid certificate are rejected.
fn rejects_invalid(mode: ClientMode) -> bool {
    match mode {
        ClientMode::AllowValidOnly | ClientMode::VerifyIfGiven => true,
        ClientMode::AllowInsecureFallback | ClientMode::RequireAny => false,
    }
}

/// The latest time, up to `now`, at which none of the certificates had expired.
fn before_expiry(leaf: &CertificateDer<'_>, intermediates: &[CertificateDer<'_>], now: UnixTime) -> UnixTime {
    let chain = std::iter::once(&**leaf).chain(intermediates.iter().map(|der| &**der));
    let first_expiry = chain.filter_map(not_after).min().unwrap_or(u64::MAX);
    UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs().min(first_expiry)))
}

/// When a certificate expires, in seconds since the Unix epoch. `None` if it cannot be parsed.
fn not_after(der: &[u8]) -> Option<u64> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    u64::try_from(certificate.validity().not_after.timestamp()).ok()
}

impl Verifier {
    /// Verifies a client's chain, whatever the mode, and applies the listener's checks to its leaf.
    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        mut now: UnixTime,
    ) -> Result<(), Error> {
        let ClientValidation { authorities, checks, .. } = &*self.validation;

        // A client certificate that is itself listed among the trusted certificates is *pinned*, and needs no chain to a
        // CA. That shortcut is not taken if there are CRLs, because they are checked only while a chain is verified.
        let is_pinned = i64::try_from(now.as_secs()).is_ok_and(|now| authorities.is_pinned(leaf, now));
        if is_pinned && checks.crls.is_empty() {
            return Ok(check_leaf(checks, leaf)?);
        }

        let Some(chain_verifier) = &self.chain_verifier else {
            return Err(CertificateError::UnknownIssuer.into());
        };
        if checks.allow_expired {
            // webpki always checks expiry, so the chain is verified at a time when it had not expired.
            now = before_expiry(leaf, intermediates, now);
        }

        // webpki rejects X.509 version 1 certificates, so those are verified separately.
        if let Some(v1) = V1Certificate::parse(leaf) {
            self.revocation.with_options(|revocation| {
                let algorithms = self.schemes.algorithms().all;
                v1.verify_client(authorities.roots(), intermediates, now, algorithms, revocation)
            })?;
        } else {
            chain_verifier.verify_client_cert(leaf, intermediates, now)?;
        }
        Ok(check_leaf(checks, leaf)?)
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        requires_certificate(self.validation.mode)
    }

    /// The CA names that tell a client which certificate to send. In a mode that accepts invalid certificates we send
    /// none, because a client would then withhold a certificate from another CA.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        match &self.chain_verifier {
            Some(chain_verifier) if rejects_invalid(self.validation.mode) => {
                chain_verifier.root_hint_subjects()
            }
            _ => &[],
        }
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // In a mode that accepts invalid certificates, the handshake succeeds with any certificate. `ClientAuth::new`
        // determines afterwards whether it is valid.
        if rejects_invalid(self.validation.mode) {
            // `clarify` gives a clearer error if the cause is an unsupported key size or digest.
            self.verify(leaf, intermediates, now).map_err(|error| clarify(error, leaf, intermediates))?;
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.schemes.verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.schemes.verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes.offered()
    }
}
