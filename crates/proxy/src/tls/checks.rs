//! The optional checks of a client certificate beyond its chain, with which a listener accepts only certain certificates
//! of its trusted CAs. They are *pins* (hashes of allowed certificates or public keys) and subject alternative names.

use std::net::IpAddr;

use portcullis_model::{CertificateChecks, SanKind, SanMatch, StringMatch};
use rustls::CertificateError;
use sha2::{Digest, Sha256};
use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

/// Checks a leaf certificate, given in DER. If pins are configured, the certificate must match one of them. If subject
/// alternative names are configured, it must also match one of those.
pub(super) fn check_leaf(checks: &CertificateChecks, der: &[u8]) -> Result<(), CertificateError> {
    let CertificateChecks { subject_alt_names, certificate_hashes, spki_hashes, .. } = checks;
    let has_pins = !certificate_hashes.is_empty() || !spki_hashes.is_empty();
    if !has_pins && subject_alt_names.is_empty() {
        return Ok(());
    }
    let (_, leaf) = X509Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)?;

    if has_pins && !has_hash(certificate_hashes, der) && !has_hash(spki_hashes, leaf.public_key().raw) {
        return Err(CertificateError::ApplicationVerificationFailure);
    }
    if !subject_alt_names.is_empty() && !has_allowed_name(&leaf, subject_alt_names) {
        return Err(CertificateError::NotValidForName);
    }
    Ok(())
}

/// Whether the SHA-256 hash of `bytes` is among `hashes`.
fn has_hash(hashes: &[[u8; 32]], bytes: &[u8]) -> bool {
    hashes.contains(&Sha256::digest(bytes).into())
}

/// Whether any subject alternative name of a certificate is allowed. False if the extension is missing or invalid.
fn has_allowed_name(leaf: &X509Certificate<'_>, allowed: &[SanMatch]) -> bool {
    let Ok(Some(extension)) = leaf.subject_alternative_name() else { return false };
    extension.value.general_names.iter().any(|name| allowed.iter().any(|matcher| san_matches(matcher, name)))
}

/// Whether a subject alternative name has the matcher's kind and value.
fn san_matches(SanMatch { kind, value }: &SanMatch, name: &GeneralName<'_>) -> bool {
    match (kind, name) {
        (SanKind::Dns, GeneralName::DNSName(name)) => match value {
            // An exact match also accepts a wildcard certificate that covers the host.
            StringMatch::Exact(host) => covers(name, host),
            _ => value.matches(name.as_bytes()),
        },
        (SanKind::Email, GeneralName::RFC822Name(text)) | (SanKind::Uri, GeneralName::URI(text)) => {
            value.matches(text.as_bytes())
        }
        (SanKind::IpAddress, GeneralName::IPAddress(bytes)) => {
            ip_address(bytes).is_some_and(|address| value.matches(address.to_string().as_bytes()))
        }
        (SanKind::Other(wanted), GeneralName::OtherName(oid, content)) => {
            oid.to_id_string() == **wanted && other_name(content).is_some_and(|text| value.matches(text))
        }
        _ => false,
    }
}

/// Whether a certificate's DNS name covers a host. As in Envoy, a wildcard stands for one label (RFC 9525 §6.3).
fn covers(name: &str, host: &str) -> bool {
    if name.eq_ignore_ascii_case(host) {
        return true;
    }
    let Some(wildcard_parent) = name.strip_prefix("*.") else { return false };
    host.split_once('.').is_some_and(|(_, host_parent)| wildcard_parent.eq_ignore_ascii_case(host_parent))
}

fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    if let Ok(v4) = <[u8; 4]>::try_from(bytes) {
        return Some(v4.into());
    }
    <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from)
}

/// The text in an otherName's `[0] EXPLICIT` value. `None` if it is not a string.
fn other_name(content: &[u8]) -> Option<&[u8]> {
    let (_, explicit) = Any::from_der(content).ok()?;
    let (_, value) = Any::from_der(explicit.data).ok()?;
    matches!(value.tag(), Tag::Utf8String | Tag::Ia5String | Tag::PrintableString).then_some(value.data)
}
