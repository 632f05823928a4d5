//! What is checked of a client's certificate, by the listener or by a filter, and whether a change drops a check.

use std::collections::BTreeSet;

use super::Protections;
use crate::{CertificateChecks, ClientCertificateCheck, ClientMode, Filter, Pattern, SanMatch};

/// Three very different certificate subjects, for testing whether a regular expression restricts anything. We cannot
/// decide that in general. So an expression that matches all three, such as `CN=.*`, is taken to match every client.
const SAMPLE_SUBJECTS: [&str; 3] = ["CN=x", "CN=7.invalid", "CN=Any Client,OU=0,O=Q"];
/// Three very different subject alternative names, which serve the same purpose for conditions on those names.
const SAMPLE_NAMES: [&str; 3] = ["x", "7.invalid", "spiffe://q/Any"];

/// One thing that is checked of a client's certificate.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Check {
    /// The client sends a certificate.
    Presence,
    /// The certificate leads to a trusted CA.
    Chain,
    /// The subject, or a subject alternative name, is an allowed one.
    Name,
    /// The hash of the certificate, or of its key, is an allowed one.
    Hash,
    /// The certificate has not expired.
    Expiry,
    /// The certificate is not revoked.
    Revocation,
    /// The CAs in its chain are not revoked.
    RevocationOfIssuers,
}

/// Whether a client needs a valid certificate to pass the filter.
pub(super) fn is_required(check: &ClientCertificateCheck) -> bool {
    match check.mode {
        ClientMode::AllowValidOnly => true,
        // The certificate is optional in this mode. But a client without one has an empty subject, so a pattern that
        // rejects an empty subject makes the certificate required after all.
        ClientMode::VerifyIfGiven => check.subject.as_ref().is_some_and(|pattern| !pattern.matches(b"")),
        ClientMode::RequireAny | ClientMode::AllowInsecureFallback => false,
    }
}

/// Whether the new version still asks clients for a certificate, but has dropped one of the checks. If it asks for no
/// certificate at all, the protection is lost and not just weaker, which is reported elsewhere.
pub(super) fn checks_less(old: &Protections, new: &Protections) -> bool {
    let asks_for_certificate = new.validation.is_some() || certificate_filters(new).next().is_some();
    asks_for_certificate && !checks(old).is_subset(&checks(new))
}

fn certificate_filters(protections: &Protections) -> impl Iterator<Item = &ClientCertificateCheck> {
    protections.filters.iter().filter_map(|filter| match filter {
        Filter::ClientCertificate(check) => Some(&**check),
        _ => None,
    })
}

/// All that the listener and the filters check of a client's certificate.
fn checks(protections: &Protections) -> BTreeSet<Check> {
    let mut checks = BTreeSet::new();
    if let Some(validation) = &protections.validation {
        checks.extend(mode_checks(validation.mode));
        add_validation_checks(&mut checks, &validation.checks);
    }

    for filter in certificate_filters(protections) {
        // Every field is named, so that a new one cannot be forgotten here.
        let ClientCertificateCheck { mode, subject, secret: _, error_page: _, passes_certificate: _ } =
            filter;
        checks.extend(mode_checks(*mode));
        if is_required(filter) {
            checks.insert(Check::Presence);
        }
        if subject.as_ref().is_some_and(|pattern| !matches_every_subject(pattern)) {
            checks.insert(Check::Name);
        }

        // The filter does not verify the certificate itself. The TLS handshake has done that, with the settings for the
        // request's host, so those settings decide the remaining checks. Even the default settings check the expiry.
        match &protections.host_validation {
            Some(validation) => add_validation_checks(&mut checks, &validation.checks),
            None => add_validation_checks(&mut checks, &CertificateChecks::default()),
        }
    }
    checks
}

/// The checks that a mode of validation implies.
fn mode_checks(mode: ClientMode) -> &'static [Check] {
    match mode {
        ClientMode::AllowValidOnly => &[Check::Presence, Check::Chain],
        ClientMode::VerifyIfGiven => &[Check::Chain],
        ClientMode::RequireAny => &[Check::Presence],
        ClientMode::AllowInsecureFallback => &[],
    }
}

/// Adds the checks that a validation's `settings` call for, in addition to those of its mode.
fn add_validation_checks(checks: &mut BTreeSet<Check>, settings: &CertificateChecks) {
    let CertificateChecks {
        subject_alt_names,
        certificate_hashes,
        spki_hashes,
        crls,
        crl_leaf_only,
        allow_expired,
    } = settings;

    if !subject_alt_names.is_empty() && !subject_alt_names.iter().any(matches_every_name) {
        checks.insert(Check::Name);
    }
    if !certificate_hashes.is_empty() || !spki_hashes.is_empty() {
        checks.insert(Check::Hash);
    }
    if !allow_expired {
        checks.insert(Check::Expiry);
    }
    if !crls.is_empty() {
        checks.insert(Check::Revocation);
        if !crl_leaf_only {
            checks.insert(Check::RevocationOfIssuers);
        }
    }
}

fn matches_every_subject(pattern: &Pattern) -> bool {
    SAMPLE_SUBJECTS.iter().all(|subject| pattern.matches(subject.as_bytes()))
}

fn matches_every_name(condition: &SanMatch) -> bool {
    SAMPLE_NAMES.iter().all(|name| condition.value.matches(name.as_bytes()))
}
