//! Envoy's Secret resources (SDS), and the references to them. A Secret holds a certificate with its key, a filter's
//! credential, or the CAs that validate client certificates.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use envoy_types::pb::envoy::extensions::transport_sockets::tls::v3::{
    CertificateValidationContext, GenericSecret, SdsSecretConfig, Secret, TlsCertificate, secret,
};
use portcullis_ads::Resource;
use portcullis_model::{Certificate, Credential, CredentialInjection, Origin};
use rustls::pki_types::PrivateKeyDer;

use crate::names;
use crate::values::{ads_config_source, bytes, encode, text};

/// The line length of PEM (RFC 7468 §2).
const PEM_LINE_LENGTH: usize = 64;

/// The SDS reference to a certificate.
pub(crate) fn reference(certificate: &Certificate) -> SdsSecretConfig {
    reference_by_name(&names::certificate(certificate.origin()))
}

/// The Secret of a certificate, with its private key and its OCSP staple.
pub(crate) fn resource(certificate: &Certificate) -> Arc<Resource> {
    let key = certificate.certified_key();
    let chain = key.cert.iter().map(|der| pem("CERTIFICATE", der)).collect::<String>();
    let private_key = certificate.private_key();
    let label = match private_key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };

    let tls_certificate = TlsCertificate {
        certificate_chain: Some(text(chain)),
        private_key: Some(text(pem(label, private_key.secret_der()))),
        ocsp_staple: key.ocsp.clone().map(bytes),
        ..TlsCertificate::default()
    };

    let name = names::certificate(certificate.origin());
    let secret =
        Secret { name: name.to_string(), r#type: Some(secret::Type::TlsCertificate(tls_certificate)) };
    Arc::new(encode(name, &secret, vec![certificate.origin().clone()]))
}

/// The SDS reference to an injected credential.
pub(crate) fn credential_reference(injection: &CredentialInjection) -> SdsSecretConfig {
    reference_by_name(&names::credential(&injection.secret))
}

/// The SDS reference to the Secret with this name.
pub(crate) fn reference_by_name(name: &str) -> SdsSecretConfig {
    SdsSecretConfig { name: name.to_owned(), sds_config: Some(ads_config_source()) }
}

/// The resource of a secret value that comes from `origin`.
pub(crate) fn generic(name: Arc<str>, value: &Credential, origin: &Origin) -> Arc<Resource> {
    let value = bytes(value.expose().as_bytes().to_vec());
    let generic = GenericSecret { secret: Some(value), ..GenericSecret::default() };
    let secret = Secret { name: name.to_string(), r#type: Some(secret::Type::GenericSecret(generic)) };
    Arc::new(encode(name, &secret, vec![origin.clone()]))
}

/// The Secret that validates client certificates.
///
/// It is named after a digest of its content. A change of CAs thus changes the name in the filter chains that use it, which
/// makes Envoy drain their connections. Otherwise clients that the old CAs admitted could stay connected.
pub(crate) fn validation(context: CertificateValidationContext) -> Arc<Resource> {
    // The context is encoded as a resource only to get its version, which is a digest of the content.
    let digest = encode("".into(), &context, Vec::new()).version;
    let name = names::client_validation(&digest);
    let secret = Secret { name: name.to_string(), r#type: Some(secret::Type::ValidationContext(context)) };
    Arc::new(encode(name, &secret, Vec::new()))
}

/// A PEM block (RFC 7468).
pub(crate) fn pem(label: &str, der: &[u8]) -> String {
    let body = STANDARD.encode(der);
    let mut text = format!("-----BEGIN {label}-----\n");
    let mut rest = &*body;
    while !rest.is_empty() {
        let (line, after) = rest.split_at_checked(PEM_LINE_LENGTH).unwrap_or((rest, ""));
        text.push_str(line);
        text.push('\n');
        rest = after;
    }
    text.push_str(&format!("-----END {label}-----\n"));
    text
}
