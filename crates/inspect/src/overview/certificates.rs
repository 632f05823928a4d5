//! The certificates that listeners serve, and their expiry.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_model::{Certificate, Listener, Origin};

use super::configuration::ServedListeners;
use super::{CertificateSummary, Health};
use crate::lint::{EXPIRY_WARNING_SECONDS, is_automatic};

/// Each certificate once, the first to expire first.
pub(super) fn summaries(listeners: &ServedListeners<'_>, now: Timestamp) -> Vec<CertificateSummary> {
    let mut found = BTreeMap::new();
    for listener in listeners.values() {
        for certificate in served_by(listener) {
            let key = (certificate.not_after(), certificate.origin(), certificate.names());
            let users = &mut found.entry(key).or_insert_with(|| summary(certificate, now)).listeners;
            // The copies of a listener for hosts with owners are shown as that listener.
            if listener.id.listed_host().is_none() || !users.contains(&listener.id.declared()) {
                users.push(listener.id.declared());
            }
        }
    }
    found.into_values().collect()
}

pub(super) fn served_by(listener: &Listener) -> impl Iterator<Item = &Arc<Certificate>> {
    listener.protocol.tls().into_iter().flat_map(|tls| tls.all_certificates())
}

fn summary(certificate: &Certificate, now: Timestamp) -> CertificateSummary {
    CertificateSummary {
        object: certificate.origin().clone(),
        names: certificate.names().iter().map(ToString::to_string).collect(),
        not_after: Timestamp::from_second(certificate.not_after()).unwrap_or(Timestamp::MAX),
        health: health(certificate.origin(), certificate.not_after(), now),
        listeners: Vec::new(),
    }
}

/// The health of a certificate that expires at `not_after`, in seconds since the Unix epoch. Like the lint, it has no early
/// warning for ACME certificates, which may be short-lived.
pub(super) fn health(certificate: &Origin, not_after: i64, now: Timestamp) -> Health {
    match not_after.saturating_sub(now.as_second()) {
        ..=0 => Health::Failing,
        1..=EXPIRY_WARNING_SECONDS if !is_automatic(certificate) => Health::Degraded,
        _ => Health::Healthy,
    }
}
