//! Verification of backend certificates.

use std::sync::Arc;

use portcullis_io::system_roots;
use portcullis_model::{Trust, UpstreamTls};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use super::names;
use crate::tls::schemes::Schemes;
use crate::tls::unsupported::{UnsupportedCertificate, clarify};
use crate::tls::x509_v1::V1Certificate;

/// Verifies a backend's certificate according to its [`UpstreamTls`].
///
/// Source: `BackendTLSPolicyValidation` field documentation. If the policy lists `subjectAltNames`, the certificate must
/// have one of them, and the hostname is only sent as SNI. Otherwise the certificate must match the hostname.
///
/// As an extension, a leaf identical to one of the configured certificates is trusted, so that a self-signed backend needs
/// no CA.
#[derive(Debug)]
pub(super) struct Verifier {
    tls: Arc<UpstreamTls>,
    schemes: Schemes,
}

impl Verifier {
    pub(super) fn new(tls: &Arc<UpstreamTls>) -> Verifier {
        if matches!(tls.trust, Trust::System) {
            drop(system_roots()); // the first call loads and caches them, and no handshake should wait for that
        }
        Verifier { tls: Arc::clone(tls), schemes: Schemes::new(&tls.options) }
    }

    /// The trusted root certificates. `None` if verification is disabled.
    fn roots(&self) -> Option<Arc<RootCertStore>> {
        match &self.tls.trust {
            Trust::System => Some(system_roots()),
            Trust::Given(given) => Some(Arc::clone(given.roots())),
            Trust::Unchecked => None,
        }
    }

    /// Whether the leaf is one of the configured certificates, and so is trusted without a chain.
    fn is_pinned_leaf(&self, leaf: &CertificateDer<'_>, now: UnixTime) -> bool {
        let Trust::Given(given) = &self.tls.trust else { return false };
        i64::try_from(now.as_secs()).is_ok_and(|now| given.is_pinned(leaf, now))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(roots) = &self.roots() else { return Ok(ServerCertVerified::assertion()) };

        // rustls cannot parse an X.509 v1 certificate. We say why it is rejected: it can have no names to verify.
        let parsed = ParsedCertificate::try_from(leaf).map_err(|error| match V1Certificate::parse(leaf) {
            Some(_) => UnsupportedCertificate::NoNames.into(),
            None => error,
        })?;

        if !self.is_pinned_leaf(leaf, now) {
            let algorithms = self.schemes.algorithms().all;
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, algorithms)
                // `clarify` gives a clearer error if the cause is an unsupported key size or digest.
                .map_err(|error| clarify(error, leaf, intermediates))?;
        }

        if self.tls.names.is_empty() {
            if names::is_placeholder(server_name) {
                return Err(CertificateError::NotValidForName.into());
            }
            verify_server_name(&parsed, server_name)?;
        } else if !self.tls.names.iter().any(|name| name.is_of(leaf)) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(ServerCertVerified::assertion())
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
