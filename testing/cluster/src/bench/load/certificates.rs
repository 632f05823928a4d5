//! The benchmark's CA and certificates.

use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, IsCa, KeyPair};
use rustls::{
    ClientConfig, RootCertStore,
    client::Resumption,
    pki_types::{CertificateDer, pem::PemObject},
};
use serde_json::{Value, json};
use tokio_rustls::TlsConnector;

use crate::Error;

/// The TLS feature extension (RFC 7633) with the value for OCSP must-staple.
const TLS_FEATURE: (&[u64], &[u8]) = (&[1, 3, 6, 1, 5, 5, 7, 1, 24], &[0x30, 3, 2, 1, 5]);

pub(super) struct Ca {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

/// A certificate, as Secret data and in DER.
pub(super) struct Issued {
    pub(super) data: Value,
    pub(super) der: CertificateDer<'static>,
}

impl Ca {
    pub(super) fn new() -> Result<Self, Error> {
        let mut params = CertificateParams::new(Vec::<String>::new())?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Ok(Self { issuer: CertifiedIssuer::self_signed(params, KeyPair::generate()?)? })
    }

    /// Issues a certificate for a name. Envoy rejects a must-staple certificate without a staple; the native proxy
    /// does not.
    pub(super) fn issue(&self, name: &str, demands_staple: bool) -> Result<Issued, Error> {
        let mut params = CertificateParams::new(vec![name.to_owned()])?;
        if demands_staple {
            let (oid, content) = TLS_FEATURE;
            params.custom_extensions.push(CustomExtension::from_oid_content(oid, content.to_vec()));
        }
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        let data = json!({"tls.crt": certificate.pem(), "tls.key": key.serialize_pem()});
        Ok(Issued { data, der: certificate.der().clone() })
    }

    /// A client that trusts only this CA and never resumes a session.
    pub(super) fn client(&self) -> Result<TlsConnector, Error> {
        let unusable = |error: String| Error::Measurement(format!("the CA certificate: {error}"));
        let mut roots = RootCertStore::empty();
        let own = CertificateDer::from_pem_slice(self.issuer.pem().as_bytes());
        let own = own.map_err(|error| unusable(error.to_string()))?;
        roots.add(own).map_err(|error| unusable(error.to_string()))?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config.map_err(|error| unusable(error.to_string()))?;
        let mut config = config.with_root_certificates(roots).with_no_client_auth();
        config.resumption = Resumption::disabled();
        Ok(TlsConnector::from(Arc::new(config)))
    }
}
