//! Tests CA rotation, certificate reuse, and a deleted or invalid CA Secret.

use std::collections::BTreeMap;

use super::*;

const OVERLAP: Duration = Duration::from_secs(600);

fn day(number: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs((20_000 + number) * DAY)
}

/// The CA after a round trip through a Secret.
fn round_trip(ca: &CertificateAuthority) -> CertificateAuthority {
    let data: BTreeMap<String, Vec<u8>> =
        ca.data().into_iter().map(|(name, text)| (name.to_owned(), text.into_bytes())).collect();
    CertificateAuthority::read(&data).unwrap()
}

fn trusted(ca: &CertificateAuthority) -> Vec<String> {
    certificates(&ca.bundle()).collect()
}

/// A new key is trusted before it signs, and the old one until it expires. So a peer that is one rotation step
/// behind never meets a signature that it does not trust.
#[test]
fn each_step_trusts_the_signatures_of_its_neighbours() {
    let first = round_trip(&CertificateAuthority::new(day(0)).unwrap());
    assert!(first.renewed(day(244), OVERLAP).unwrap().is_none());
    let next_trusted = round_trip(&first.renewed(day(246), OVERLAP).unwrap().unwrap());
    assert_eq!(next_trusted.signer.certificate, first.signer.certificate);
    assert!(next_trusted.renewed(day(246) + OVERLAP - Duration::from_secs(5), OVERLAP).unwrap().is_none());
    let next_signing = round_trip(&next_trusted.renewed(day(246) + OVERLAP, OVERLAP).unwrap().unwrap());
    assert_ne!(next_signing.signer.certificate, first.signer.certificate);
    assert!(trusted(&next_trusted).contains(&next_signing.signer.certificate));
    assert!(trusted(&next_signing).contains(&first.signer.certificate));
    assert!(next_signing.renewed(day(360), OVERLAP).unwrap().is_none());
    let old_expired = round_trip(&next_signing.renewed(day(366), OVERLAP).unwrap().unwrap());
    assert_eq!(trusted(&old_expired), std::slice::from_ref(&next_signing.signer.certificate));
}

#[test]
fn an_expired_ca_is_replaced_in_one_step() {
    let expired = round_trip(&CertificateAuthority::new(day(0)).unwrap());
    assert!(!expired.is_expired(day(365) - Duration::from_secs(1)));
    assert!(expired.is_expired(day(365)));

    let replaced = round_trip(&expired.renewed(day(365), OVERLAP).unwrap().unwrap());
    assert_eq!(replaced.signer.not_after, day(730));
    assert_eq!(trusted(&replaced), std::slice::from_ref(&replaced.signer.certificate));
    assert!(replaced.renewed(day(365) + OVERLAP, OVERLAP).unwrap().is_none());
}

/// Proxies may trust the next CA already, so it is preferred to a new one.
#[test]
fn expiry_ends_the_overlap() {
    let second = Duration::from_secs(1);
    let first = CertificateAuthority::new(day(0)).unwrap();
    let overlapping = round_trip(&first.renewed(day(365) - 2 * second, OVERLAP).unwrap().unwrap());
    assert!(overlapping.renewed(day(365) - second, OVERLAP).unwrap().is_none());

    let switched = round_trip(&overlapping.renewed(day(365), OVERLAP).unwrap().unwrap());
    assert_eq!(trusted(&switched), [overlapping.next.unwrap().certificate]);
}

#[test]
fn a_next_ca_that_has_expired_too_never_signs() {
    let first = CertificateAuthority::new(day(0)).unwrap();
    let overlapping = round_trip(&first.renewed(day(246), OVERLAP).unwrap().unwrap());
    let replaced = round_trip(&overlapping.renewed(day(700), OVERLAP).unwrap().unwrap());
    assert_eq!(replaced.signer.not_after, day(1065));
    assert_eq!(trusted(&replaced), std::slice::from_ref(&replaced.signer.certificate));
}

/// A reused certificate still gets the current trust bundle.
#[test]
fn a_certificate_is_reused_while_it_is_good() {
    let ca = CertificateAuthority::new(day(0)).unwrap();
    let issued = ca.for_fleet("edge/web", None, day(0)).unwrap();
    let leaf = CertificateDer::from_pem_slice(issued.chain.as_bytes()).unwrap();
    assert!(identity_is_only(&leaf, "edge/web"));
    let reissue =
        |ca: &CertificateAuthority, fleet: &str, at| ca.for_fleet(fleet, Some(issued.clone()), at).unwrap();
    assert!(reissue(&ca, "edge/web", day(19)) == issued);
    assert!(reissue(&ca, "edge/web", day(21)).chain != issued.chain);
    assert!(reissue(&ca, "edge/other", day(1)).chain != issued.chain);
    let next_trusted = ca.renewed(day(246), OVERLAP).unwrap().unwrap();
    let next_trusted = reissue(&next_trusted, "edge/web", day(1));
    assert!(next_trusted.chain == issued.chain && next_trusted.authorities.len() > issued.authorities.len());
    let other = CertificateAuthority::new(day(1)).unwrap();
    assert!(reissue(&other, "edge/web", day(1)).chain != issued.chain);
    let with_wrong_key =
        IssuedCertificate { key: other.for_fleet("edge/web", None, day(0)).unwrap().key, ..issued.clone() };
    assert!(ca.for_fleet("edge/web", Some(with_wrong_key), day(1)).unwrap().chain != issued.chain);
}

fn identity_is_only(leaf: &[u8], fleet: &str) -> bool {
    use crate::identity::{belongs_to_fleet, is_controller};
    belongs_to_fleet(leaf, fleet)
        && !belongs_to_fleet(leaf, "edge")
        && !belongs_to_fleet(leaf, "")
        && !is_controller(leaf)
}

/// A controller that finds the Secret deleted keeps trusting the previous CA.
#[test]
fn a_lost_ca_stays_trusted() {
    let (lost, new) =
        (CertificateAuthority::new(day(0)).unwrap(), CertificateAuthority::new(day(1)).unwrap());
    let both = round_trip(&new.clone().with_trust_from(&lost));
    assert_eq!(trusted(&both), [new.signer.certificate, lost.signer.certificate]);
}

#[test]
fn an_invalid_ca_secret_is_reported_with_its_cause() {
    let mut data: BTreeMap<String, Vec<u8>> = BTreeMap::new();
    assert_eq!(CertificateAuthority::read(&data).err().unwrap().to_string(), "signer.crt is missing");
    data.insert("signer.crt".to_owned(), b"text".to_vec());
    assert_eq!(CertificateAuthority::read(&data).err().unwrap().to_string(), "signer.crt cannot be read");
}
