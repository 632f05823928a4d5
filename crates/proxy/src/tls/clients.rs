//! Client certificate validation (mTLS).

use std::sync::Arc;

use portcullis_model::{ClientMode, ClientValidation, TlsOptions};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, UnixTime};

use super::schemes::Schemes;
use super::unsupported::clarify;
use super::x509_v1::V1Certificate;

/// A listener's validation of client certificates.
#[derive(Clone, Debug)]
pub(crate) struct ClientValidator(Arc<Verifier>);

#[derive(Debug)]
struct Verifier {
    validation: Arc<ClientValidation>,
    /// `None` if no configured certificate is a CA.
    chain: Option<Arc<dyn ClientCertVerifier>>,
    schemes: Schemes,
}

impl ClientValidator {
    pub(super) fn new(
        validation: &Arc<ClientValidation>,
        options: &TlsOptions,
    ) -> Result<ClientValidator, Error> {
        let roots = Arc::clone(validation.authorities.roots());
        let chain = if roots.is_empty() {
            None
        } else {
            let builder = WebPkiClientVerifier::builder_with_provider(roots, Arc::new(default_provider()));
            Some(builder.build().map_err(|error| Error::General(error.to_string()))?)
        };
        let (validation, schemes) = (Arc::clone(validation), Schemes::new(options));
        Ok(ClientValidator(Arc::new(Verifier { validation, chain, schemes })))
    }

    /// The verifier for rustls.
    pub(super) fn verifier(&self) -> Arc<dyn ClientCertVerifier> {
        Arc::clone(&self.0) as _
    }

    /// Whether a valid client certificate is required.
    pub(super) fn is_strict(&self) -> bool {
        self.0.validation.mode == ClientMode::AllowValidOnly
    }

    /// Whether a chain, leaf first, is currently valid and issued by a trusted CA.
    pub(super) fn verifies(&self, chain: &[CertificateDer<'_>]) -> bool {
        let Some((leaf, intermediates)) = chain.split_first() else { return false };
        self.0.verify_chain(leaf, intermediates, UnixTime::now()).is_ok()
    }
}

impl Verifier {
    fn verify_chain(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let Some(chain) = &self.chain else { return Err(CertificateError::UnknownIssuer.into()) };
        let Some(v1) = V1Certificate::parse(leaf) else {
            return chain.verify_client_cert(leaf, intermediates, now);
        };
        v1.verify_client(
            self.validation.authorities.roots(),
            intermediates,
            now,
            self.schemes.algorithms().all,
        )?;
        Ok(ClientCertVerified::assertion())
    }
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.validation.mode == ClientMode::AllowValidOnly
    }

    /// Sends no CA names when any certificate is accepted, because clients would withhold certificates of other
    /// CAs.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        match (&self.chain, self.validation.mode) {
            (Some(chain), ClientMode::AllowValidOnly) => chain.root_hint_subjects(),
            _ => &[],
        }
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.validation.mode {
            // TODO(17)
            ClientMode::AllowValidOnly | ClientMode::VerifyIfGiven | ClientMode::RequireAny => self
                .verify_chain(leaf, intermediates, now)
                .map_err(|error| clarify(error, leaf, intermediates)),
            ClientMode::AllowInsecureFallback => Ok(ClientCertVerified::assertion()),
        }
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
