//! The certificates in an overview: which listeners serve each, and whether it has expired or will soon.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_controller_core::expiry::warning_period;
use portcullis_model::{Certificate, Listener};

use super::configuration::ServedListeners;
use super::{CertificateSummary, Health};

/// Each certificate once, the first to expire first.
pub(super) fn summaries(listeners: &ServedListeners<'_>, now: Timestamp) -> Vec<CertificateSummary> {
    let mut by_expiry = BTreeMap::new();
    for listener in listeners.values() {
        for certificate in presented_by(listener) {
            let key = (certificate.not_after(), certificate.origin(), certificate.names());
            let users = &mut by_expiry.entry(key).or_insert_with(|| summary(certificate, now)).listeners;

            // A listener has a generated copy for each host that is reserved for certain namespaces. List the declared
            // listener once, and not once per copy.
            let is_copy = listener.id.listed_host().is_some();
            if !(is_copy && users.contains(&listener.id.declared())) {
                users.push(listener.id.declared());
            }
        }
    }
    by_expiry.into_values().collect()
}

pub(super) fn presented_by(listener: &Listener) -> impl Iterator<Item = &Arc<Certificate>> {
    listener.protocol.tls().into_iter().flat_map(|tls| tls.all_certificates())
}

fn summary(certificate: &Certificate, now: Timestamp) -> CertificateSummary {
    CertificateSummary {
        object: certificate.origin().clone(),
        names: certificate.names().iter().map(ToString::to_string).collect(),
        not_after: Timestamp::from_second(certificate.not_after()).unwrap_or(Timestamp::MAX),
        health: health(certificate, now),
        listeners: Vec::new(),
    }
}

pub(super) fn health(certificate: &Certificate, now: Timestamp) -> Health {
    match certificate.not_after().saturating_sub(now.as_second()) {
        ..=0 => Health::Failing,
        remaining if remaining <= warning_period(certificate) => Health::Degraded,
        _ => Health::Healthy,
    }
}

/// The period around `now` in which no certificate's health changes, in seconds since the Unix epoch. A cached overview
/// is valid for that period. A certificate's health changes when its warning period starts, and when it expires.
pub(super) fn stable_period(listeners: &ServedListeners<'_>, now: Timestamp) -> Range<i64> {
    let mut period = i64::MIN..i64::MAX;
    for certificate in listeners.values().flat_map(|listener| presented_by(listener)) {
        let expiry = certificate.not_after();
        for change_time in [expiry.saturating_sub(warning_period(certificate)), expiry] {
            if change_time <= now.as_second() {
                period.start = period.start.max(change_time);
            } else {
                period.end = period.end.min(change_time);
            }
        }
    }
    period
}
