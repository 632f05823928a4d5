//! Generates a CA for one hostname, and that host's certificate.

use std::time::Duration;

use jiff::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, NameConstraints, SanType, date_time_ymd,
};

use super::SiteHost;
use super::pem_files::PemIdentity;

const DAY: Duration = Duration::from_secs(24 * 3600);
const CA_DAYS: u32 = 3650;
/// Apple's systems reject a server certificate that is valid for more than 825 days, even from a private CA.
const LEAF_DAYS: u32 = 730;

/// A new CA, and the one certificate that it has issued.
pub(super) struct LocalCa {
    pub(super) ca: PemIdentity,
    pub(super) leaf: PemIdentity,
}

impl LocalCa {
    pub(super) fn generate(host: &SiteHost, now: Timestamp) -> Result<Self, rcgen::Error> {
        let (ca_params, ca_key) = (ca_params(host, now), KeyPair::generate()?);
        let ca = PemIdentity { chain: ca_params.self_signed(&ca_key)?.pem(), key: ca_key.serialize_pem() };
        let key = KeyPair::generate()?;
        let leaf = leaf_params(host, now)?.signed_by(&key, &Issuer::new(ca_params, ca_key))?;
        Ok(Self { ca, leaf: PemIdentity { chain: leaf.pem(), key: key.serialize_pem() } })
    }
}

fn ca_params(host: &SiteHost, now: Timestamp) -> CertificateParams {
    // Trust stores tell CAs apart by their subjects.
    let mut params = params(&format!("Portcullis local CA {now:.3}"), now, CA_DAYS);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    // Users add this CA to their trust store, so a stolen key must be useless for other sites (RFC 5280 §4.2.1.10).
    params.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName(host.to_string())],
        excluded_subtrees: [CidrSubnet::V4([0; 4], [0; 4]), CidrSubnet::V6([0; 16], [0; 16])]
            .map(GeneralSubtree::IpAddress)
            .into(),
    });
    params
}

fn leaf_params(host: &SiteHost, now: Timestamp) -> Result<CertificateParams, rcgen::Error> {
    // A hostname may be too long for a common name, and clients only read the subjectAltName.
    let mut params = params("Portcullis local certificate", now, LEAF_DAYS);
    params.subject_alt_names = vec![SanType::DnsName(host.as_str().try_into()?)];
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Valid from a day ago, for clients whose clock is behind.
fn params(common_name: &str, now: Timestamp, days: u32) -> CertificateParams {
    let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(now.as_second().unsigned_abs());
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, common_name);
    (params.not_before, params.not_after) = (now - DAY, now + DAY * days);
    params
}
