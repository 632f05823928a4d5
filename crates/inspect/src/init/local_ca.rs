//! Generates a CA for the hostnames of a site, and the site's certificate.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use portcullis_controller_core::FatalError;
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, NameConstraints, SanType, date_time_ymd,
};
use x509_parser::extensions::GeneralName;

use super::pem_files::PemIdentity;
use super::placement::Placement;
use super::{CA_CERTIFICATE_FILE, CA_KEY_FILE, Site, SiteHost};

/// What the common name of a local CA begins with.
pub(crate) const NAME: &str = "Portcullis local CA";
const DAY: Duration = Duration::from_secs(24 * 3600);
const CA_DAYS: u32 = 3650;
/// Apple's systems reject a server certificate that is valid for more than 825 days, even from a private CA.
const LEAF_DAYS: u32 = 730;

/// A new CA, and the one certificate that it has issued.
pub(crate) struct LocalCa {
    pub(crate) ca: PemIdentity,
    pub(crate) leaf: PemIdentity,
}

impl LocalCa {
    pub(crate) fn generate(hosts: &[&SiteHost], now: Timestamp) -> Result<Self, FatalError> {
        Self::sign(hosts, now)
            .map_err(|error| FatalError::new(format!("cannot generate a certificate: {error}")))
    }

    fn sign(hosts: &[&SiteHost], now: Timestamp) -> Result<Self, rcgen::Error> {
        let ca_params = ca_params(hosts, now);
        let ca_key = KeyPair::generate()?;
        let ca = PemIdentity { chain: ca_params.self_signed(&ca_key)?.pem(), key: ca_key.serialize_pem() };
        let key = KeyPair::generate()?;
        let leaf = leaf_params(hosts, now)?.signed_by(&key, &Issuer::new(ca_params, ca_key))?;
        Ok(Self { ca, leaf: PemIdentity { chain: leaf.pem(), key: key.serialize_pem() } })
    }

    /// A CA of another site that may sign for this one, which clients may trust already: its path, and a new certificate.
    pub(super) fn find(place: &Placement, site: &Site, now: Timestamp) -> Option<(PathBuf, PemIdentity)> {
        let entries = fs::read_dir(&place.root).ok().filter(|_| !place.is_first())?;
        let mut folders: Vec<PathBuf> =
            entries.flatten().map(|entry| entry.path()).chain([place.root.clone()]).collect();
        folders.sort();
        let hosts: Vec<&SiteHost> = site.hosts().collect();
        folders.iter().find_map(|folder| {
            let path = folder.join(CA_CERTIFICATE_FILE);
            let chain = fs::read_to_string(&path).ok()?;
            let key = fs::read_to_string(folder.join(CA_KEY_FILE)).ok()?;
            Some((path, issue(&PemIdentity { chain, key }, &hosts, now)?))
        })
    }
}

/// `None` unless the CA's name constraint covers the hosts, and it outlasts the certificate.
pub(crate) fn issue(issuer: &PemIdentity, hosts: &[&SiteHost], now: Timestamp) -> Option<PemIdentity> {
    let ca_key = KeyPair::from_pem(&issuer.key).ok()?;
    let der = pem::parse(&issuer.chain).ok()?;
    let params = leaf_params(hosts, now).ok()?;
    let (_, ca) = x509_parser::parse_x509_certificate(der.contents()).ok()?;
    let permitted = ca.name_constraints().ok()??.value.permitted_subtrees.as_ref()?;
    let is_permitted = |host: &str| {
        permitted
            .iter()
            .any(|subtree| matches!(subtree.base, GeneralName::DNSName(domain) if is_within(host, domain)))
    };
    let is_usable = hosts.iter().all(|host| is_permitted(host.as_str()))
        && ca.validity().not_after.timestamp() >= params.not_after.unix_timestamp()
        && *ca.public_key().subject_public_key.data == *ca_key.public_key_raw();
    let key = KeyPair::generate().ok().filter(|_| is_usable)?;
    let leaf = params.signed_by(&key, &Issuer::from_ca_cert_pem(&issuer.chain, ca_key).ok()?).ok()?;
    Some(PemIdentity { chain: leaf.pem(), key: key.serialize_pem() })
}

fn is_within(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

fn ca_params(hosts: &[&SiteHost], now: Timestamp) -> CertificateParams {
    // Trust stores tell CAs apart by their subjects.
    let mut params = params(&format!("{NAME} {now:.3}"), now, CA_DAYS);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    // Users add this CA to their trust store, so a stolen key must be useless for other sites (RFC 5280 §4.2.1.10).
    params.name_constraints = Some(NameConstraints {
        permitted_subtrees: hosts.iter().map(|host| GeneralSubtree::DnsName(host.to_string())).collect(),
        excluded_subtrees: [CidrSubnet::V4([0; 4], [0; 4]), CidrSubnet::V6([0; 16], [0; 16])]
            .map(GeneralSubtree::IpAddress)
            .into(),
    });
    params
}

fn leaf_params(hosts: &[&SiteHost], now: Timestamp) -> Result<CertificateParams, rcgen::Error> {
    // A hostname may be too long for a common name, and clients only read the subjectAltName.
    let mut params = params("Portcullis local certificate", now, LEAF_DAYS);
    params.subject_alt_names =
        hosts.iter().map(|host| host.as_str().try_into().map(SanType::DnsName)).collect::<Result<_, _>>()?;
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
