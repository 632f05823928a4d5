//! Generates a local CA and a certificate signed by it, so that a new site can serve HTTPS without a public CA.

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

/// A certificate from a local CA that the folder already has.
pub(super) struct IssuedCertificate {
    /// The file with the CA's certificate.
    pub(super) ca_path: PathBuf,
    pub(super) leaf: PemIdentity,
}

impl LocalCa {
    /// Generates a CA that can sign only for `hosts` and their subdomains, and a certificate for `hosts`.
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

    /// Issues the site's certificate from the CA of another site, which clients may trust already.
    ///
    /// `None` if the folder has no CA that may sign for the site's hosts.
    pub(super) fn issue_from_existing(
        placement: &Placement,
        site: &Site,
        now: Timestamp,
    ) -> Option<IssuedCertificate> {
        if placement.is_first() {
            return None;
        }

        // A CA is stored with the site that it was generated for. The first site's files are in the root of the folder,
        // and each later site has a subdirectory.
        let entries = fs::read_dir(&placement.root).ok()?;
        let mut site_directories: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        site_directories.push(placement.root.clone());
        site_directories.sort();

        let hosts: Vec<&SiteHost> = site.hosts().collect();
        for directory in site_directories {
            let ca_path = directory.join(CA_CERTIFICATE_FILE);
            let Ok(chain) = fs::read_to_string(&ca_path) else { continue };
            let Ok(key) = fs::read_to_string(directory.join(CA_KEY_FILE)) else { continue };
            if let Some(leaf) = issue(&PemIdentity { chain, key }, &hosts, now) {
                return Some(IssuedCertificate { ca_path, leaf });
            }
        }
        None
    }
}

/// Issues a certificate for `hosts` from the CA `issuer`.
///
/// `None` unless the CA's name constraint covers the hosts, the CA expires no earlier than the new certificate, and
/// `issuer.key` is the key of the CA's certificate.
pub(crate) fn issue(issuer: &PemIdentity, hosts: &[&SiteHost], now: Timestamp) -> Option<PemIdentity> {
    let ca_key = KeyPair::from_pem(&issuer.key).ok()?;
    let der = pem::parse(&issuer.chain).ok()?;
    let params = leaf_params(hosts, now).ok()?;
    let (_, ca) = x509_parser::parse_x509_certificate(der.contents()).ok()?;

    // Every CA that `generate` creates has a name constraint, so a CA without one is not used.
    let permitted = ca.name_constraints().ok()??.value.permitted_subtrees.as_ref()?;
    let covers_hosts = hosts.iter().all(|host| is_permitted(host.as_str(), permitted));
    let outlasts_leaf = ca.validity().not_after.timestamp() >= params.not_after.unix_timestamp();
    let matches_key = *ca.public_key().subject_public_key.data == *ca_key.public_key_raw();
    if !(covers_hosts && outlasts_leaf && matches_key) {
        return None;
    }

    let key = KeyPair::generate().ok()?;
    let signer = Issuer::from_ca_cert_pem(&issuer.chain, ca_key).ok()?;
    let leaf = params.signed_by(&key, &signer).ok()?;
    Some(PemIdentity { chain: leaf.pem(), key: key.serialize_pem() })
}

/// Whether one of the permitted subtrees of a name constraint has `host`.
fn is_permitted(host: &str, permitted: &[x509_parser::extensions::GeneralSubtree<'_>]) -> bool {
    permitted
        .iter()
        .any(|subtree| matches!(subtree.base, GeneralName::DNSName(domain) if is_within(host, domain)))
}

/// Whether `host` is `domain` or one of its subdomains.
fn is_within(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

fn ca_params(hosts: &[&SiteHost], now: Timestamp) -> CertificateParams {
    // Trust stores tell CAs apart by their subjects, so the subject includes the time, to the millisecond.
    let mut params = params(&format!("{NAME} {now:.3}"), now, CA_DAYS);

    // A path length of 0: this CA cannot create intermediate CAs.
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    // Users add this CA to their trust store, so a stolen key must be useless for other sites (RFC 5280 §4.2.1.10). It
    // may sign only for `hosts` and their subdomains, and for no IP address: the excluded subnets are `0.0.0.0/0` and
    // `::/0`.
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

/// The parameters that the CA and the leaf share. The validity begins a day ago, for clients whose clock is behind.
fn params(common_name: &str, now: Timestamp, days: u32) -> CertificateParams {
    // Convert to the time type of `rcgen`.
    let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(now.as_second().unsigned_abs());
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.not_before = now - DAY;
    params.not_after = now + DAY * days;
    params
}
