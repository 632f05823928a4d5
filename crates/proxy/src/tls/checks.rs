//! The checks of a client certificate beyond its chain: pinned hashes and subject alternative names.

use std::net::IpAddr;

use portcullis_model::{CertificateChecks, SanKind, SanMatch, StringMatch};
use rustls::CertificateError;
use sha2::{Digest, Sha256};
use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

/// Checks a leaf certificate, given in DER.
pub(super) fn check_leaf(checks: &CertificateChecks, der: &[u8]) -> Result<(), CertificateError> {
    let CertificateChecks { subject_alt_names, certificate_hashes, spki_hashes, .. } = checks;
    let has_pins = !certificate_hashes.is_empty() || !spki_hashes.is_empty();
    if !has_pins && subject_alt_names.is_empty() {
        return Ok(());
    }
    let (_, leaf) = X509Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
    let is_listed = |hashes: &[[u8; 32]], bytes: &[u8]| hashes.contains(&Sha256::digest(bytes).into());
    if has_pins && !is_listed(certificate_hashes, der) && !is_listed(spki_hashes, leaf.public_key().raw) {
        return Err(CertificateError::ApplicationVerificationFailure);
    }
    let extension = leaf.subject_alternative_name().ok().flatten();
    let mut names = extension.iter().flat_map(|extension| &extension.value.general_names);
    let is_allowed = |name: &GeneralName<'_>| subject_alt_names.iter().any(|allowed| matches(allowed, name));
    if subject_alt_names.is_empty() || names.any(is_allowed) {
        Ok(())
    } else {
        Err(CertificateError::NotValidForName)
    }
}

fn matches(SanMatch { kind, value }: &SanMatch, name: &GeneralName<'_>) -> bool {
    match (kind, name) {
        (SanKind::Dns, GeneralName::DNSName(name)) => match value {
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
    let parents = name.strip_prefix("*.").zip(host.split_once('.').map(|(_, parent)| parent));
    name.eq_ignore_ascii_case(host) || parents.is_some_and(|(one, other)| one.eq_ignore_ascii_case(other))
}

fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    <[u8; 4]>::try_from(bytes)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from))
        .ok()
}

/// The text in an otherName's `[0] EXPLICIT` value. `None` if it is not a string.
fn other_name(content: &[u8]) -> Option<&[u8]> {
    let (_, explicit) = Any::from_der(content).ok()?;
    let (_, value) = Any::from_der(explicit.data).ok()?;
    matches!(value.tag(), Tag::Utf8String | Tag::Ia5String | Tag::PrintableString).then_some(value.data)
}
