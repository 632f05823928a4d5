//! What is checked of a client's certificate, by the listener or by a filter.

use std::collections::BTreeSet;

use super::Protections;
use crate::{CertificateChecks, ClientCertificateCheck, ClientMode, Filter, SanMatch};

/// Subjects that have nothing in common but a common name. An expression that matches them all selects no client.
const ANY_SUBJECTS: [&str; 3] = ["CN=x", "CN=7.invalid", "CN=Any Client,OU=0,O=Q"];
/// The same for subject alternative names.
const ANY_NAMES: [&str; 3] = ["x", "7.invalid", "spiffe://q/Any"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Check {
    Presence,
    Chain,
    Name,
    Hash,
    Expiry,
    Revocation,
    RevocationOfIssuers,
}

/// Whether a client needs a valid certificate to pass the filter. Without a certificate, the subject is empty.
pub(super) fn is_required(check: &ClientCertificateCheck) -> bool {
    let needs_subject = || check.subject.as_ref().is_some_and(|pattern| !pattern.matches(b""));
    check.mode == ClientMode::AllowValidOnly || (check.mode == ClientMode::VerifyIfGiven && needs_subject())
}

/// Whether certificates are still asked for, and one of the checks is gone.
pub(super) fn checks_less(old: &Protections, new: &Protections) -> bool {
    let asks = new.validation.is_some() || filters(new).next().is_some();
    asks && !checks(old).is_subset(&checks(new))
}

fn filters(protections: &Protections) -> impl Iterator<Item = &ClientCertificateCheck> {
    protections.filters.iter().filter_map(|filter| match filter {
        Filter::ClientCertificate(check) => Some(&**check),
        _ => None,
    })
}

fn checks(protections: &Protections) -> BTreeSet<Check> {
    let mut checks = BTreeSet::new();
    if let Some(validation) = &protections.validation {
        checks.extend(of_mode(validation.mode));
        checks.extend(of_validation(&validation.checks));
    }
    for filter in filters(protections) {
        let ClientCertificateCheck { mode, subject, secret: _, error_page: _, passes_certificate: _ } =
            filter;
        checks.extend(of_mode(*mode));
        if is_required(filter) {
            checks.insert(Check::Presence);
        }
        if subject.as_ref().is_some_and(|it| !ANY_SUBJECTS.iter().all(|any| it.matches(any.as_bytes()))) {
            checks.insert(Check::Name);
        }
        match &protections.host_validation {
            Some(validation) => checks.extend(of_validation(&validation.checks)),
            None => checks.extend(of_validation(&CertificateChecks::default())),
        }
    }
    checks
}

fn of_mode(mode: ClientMode) -> &'static [Check] {
    match mode {
        ClientMode::AllowValidOnly => &[Check::Presence, Check::Chain],
        ClientMode::VerifyIfGiven => &[Check::Chain],
        ClientMode::RequireAny => &[Check::Presence],
        ClientMode::AllowInsecureFallback => &[],
    }
}

fn of_validation(checks: &CertificateChecks) -> impl Iterator<Item = Check> + use<> {
    let CertificateChecks {
        subject_alt_names,
        certificate_hashes,
        spki_hashes,
        crls,
        crl_leaf_only,
        allow_expired,
    } = checks;
    let matches_any = |name: &SanMatch| ANY_NAMES.iter().all(|any| name.value.matches(any.as_bytes()));
    let all = [
        (Check::Name, !subject_alt_names.is_empty() && !subject_alt_names.iter().any(matches_any)),
        (Check::Hash, !certificate_hashes.is_empty() || !spki_hashes.is_empty()),
        (Check::Expiry, !allow_expired),
        (Check::Revocation, !crls.is_empty()),
        (Check::RevocationOfIssuers, !crls.is_empty() && !crl_leaf_only),
    ];
    all.into_iter().filter(|(_, is_made)| *is_made).map(|(check, _)| check)
}
