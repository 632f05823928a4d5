//! The wire format of certificates with their keys and of CA bundles, as a controller sends them to native proxies.

use std::sync::Arc;

use portcullis_model::{CaBundle, Certificate, Origin};
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer,
};
use serde::{Deserialize, Serialize};

use super::Reference;
use crate::cbor::Bytes;
use crate::names;

/// The body of a secret.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum SecretBody {
    Certificate(CertificateBody),
    Authorities(AuthoritiesBody),
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CertificateBody {
    origin: Origin,
    /// The certificate chain, with the leaf first.
    chain: Vec<Bytes>,
    key: KeyBody,
    /// The OCSP response.
    staple: Option<Bytes>,
}

/// A private key, by its encoding.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
enum KeyBody {
    Pkcs1(Bytes),
    Pkcs8(Bytes),
    Sec1(Bytes),
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AuthoritiesBody {
    origin: Origin,
    certificates: Vec<Bytes>,
}

/// A decoded and validated secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Secret {
    Certificate(Arc<Certificate>),
    Authorities(Arc<CaBundle>),
}

impl SecretBody {
    /// Makes the body of a certificate and its key. Returns `None` if the key has an encoding that this format lacks.
    pub(crate) fn certificate(certificate: &Certificate) -> Option<SecretBody> {
        let private = certificate.private_key();
        let bytes = Bytes(private.secret_der().to_vec());
        let key = match private {
            PrivateKeyDer::Pkcs1(_) => KeyBody::Pkcs1(bytes),
            PrivateKeyDer::Pkcs8(_) => KeyBody::Pkcs8(bytes),
            PrivateKeyDer::Sec1(_) => KeyBody::Sec1(bytes),
            _ => return None,
        };

        let certified_key = certificate.certified_key();
        Some(SecretBody::Certificate(CertificateBody {
            origin: certificate.origin().clone(),
            chain: certified_key.cert.iter().map(|der| Bytes(der.to_vec())).collect(),
            key,
            staple: certified_key.ocsp.clone().map(Bytes),
        }))
    }

    pub(crate) fn authorities(bundle: &CaBundle) -> SecretBody {
        SecretBody::Authorities(AuthoritiesBody {
            origin: bundle.origin().clone(),
            certificates: bundle.certificates().map(|der| Bytes(der.to_vec())).collect(),
        })
    }

    /// Parses and validates the body as untrusted input.
    pub(crate) fn read(self) -> Result<Secret, String> {
        match self {
            SecretBody::Certificate(body) => body.read().map(Arc::new).map(Secret::Certificate),
            SecretBody::Authorities(body) => {
                let bundle = CaBundle::from_der(body.origin, certificate_ders(body.certificates))
                    .map_err(|error| error.to_string())?;
                Ok(Secret::Authorities(Arc::new(bundle)))
            }
        }
    }
}

impl CertificateBody {
    fn read(self) -> Result<Certificate, String> {
        let key = match self.key {
            KeyBody::Pkcs1(Bytes(der)) => PrivateKeyDer::Pkcs1(PrivatePkcs1KeyDer::from(der)),
            KeyBody::Pkcs8(Bytes(der)) => PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(der)),
            KeyBody::Sec1(Bytes(der)) => PrivateKeyDer::Sec1(PrivateSec1KeyDer::from(der)),
        };
        let certificate = Certificate::from_der(self.origin, certificate_ders(self.chain), key)
            .map_err(|error| error.to_string())?;
        Ok(match self.staple {
            Some(Bytes(response)) => certificate.with_staple(&response),
            None => certificate,
        })
    }
}

fn certificate_ders(bytes: Vec<Bytes>) -> Vec<CertificateDer<'static>> {
    bytes.into_iter().map(|Bytes(der)| CertificateDer::from(der)).collect()
}

impl Secret {
    /// The name of the secret's resource.
    pub(crate) fn name(&self) -> Reference {
        match self {
            Secret::Certificate(certificate) => names::certificate(certificate.origin()),
            Secret::Authorities(bundle) => names::authorities(bundle.origin()),
        }
    }

    /// The object that the secret came from.
    pub(crate) fn origin(&self) -> &Origin {
        match self {
            Secret::Certificate(certificate) => certificate.origin(),
            Secret::Authorities(bundle) => bundle.origin(),
        }
    }
}
