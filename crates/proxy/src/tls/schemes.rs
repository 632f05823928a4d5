//! The signature schemes that peers may use.

use std::sync::Arc;

use portcullis_model::TlsOptions;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::{DigitallySignedStruct, Error, PeerMisbehaved, SignatureScheme};
use rustls_pki_types::CertificateDer;

use super::certificates::scheme_of;
use super::unsupported::clarify;
use super::x509_v1::V1Certificate;

/// The handshake signature schemes offered to a peer. rustls accepts any that it can verify, so a narrower list is
/// enforced here.
#[derive(Clone, Debug)]
pub(crate) struct Schemes {
    offered: Arc<[SignatureScheme]>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Schemes {
    pub(crate) fn new(options: &TlsOptions) -> Schemes {
        Schemes {
            offered: options.signature_schemes.iter().map(|scheme| scheme_of(*scheme)).collect(),
            algorithms: default_provider().signature_verification_algorithms,
        }
    }

    pub(crate) fn offered(&self) -> Vec<SignatureScheme> {
        self.offered.to_vec()
    }

    /// The algorithms allowed in certificate signatures.
    pub(crate) fn algorithms(&self) -> WebPkiSupportedAlgorithms {
        self.algorithms
    }

    /// Fails if the peer has signed with a scheme that it was not offered.
    fn check_offered(&self, signed: &DigitallySignedStruct) -> Result<(), Error> {
        if !self.offered.contains(&signed.scheme) {
            return Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into());
        }
        Ok(())
    }

    /// Verifies a peer's TLS 1.2 handshake signature. webpki cannot parse X.509 v1, so it gets a v3 copy of such a
    /// certificate.
    pub(crate) fn verify_tls12(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_offered(signed)?;
        let v1 = V1Certificate::parse(certificate);
        let parsable = v1.as_ref().map_or(certificate, |v1| v1.as_v3());
        verify_tls12_signature(message, parsable, signed, &self.algorithms)
            .map_err(|error| clarify(error, certificate, &[]))
    }

    /// Like `verify_tls12`, for TLS 1.3.
    pub(crate) fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.check_offered(signed)?;
        let v1 = V1Certificate::parse(certificate);
        let parsable = v1.as_ref().map_or(certificate, |v1| v1.as_v3());
        verify_tls13_signature(message, parsable, signed, &self.algorithms)
            .map_err(|error| clarify(error, certificate, &[]))
    }
}
