//! Verifies a TLS peer's handshake signature, and allows only the configured signature schemes for it.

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

/// The handshake signature schemes that we offer to a peer. rustls would accept any scheme that it can verify, even one
/// that was not offered. So this type enforces the list.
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

    /// Verifies a peer's TLS 1.2 handshake signature.
    ///
    /// webpki cannot parse X.509 v1 certificates. It needs only the public key here, so it is given a v3 copy of such a
    /// certificate. `clarify` replaces a misleading error for an unsupported key. It gets no intermediates, because only the
    /// leaf's key signs the handshake.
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
