//! Certificates that clients reject, or soon will.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use portcullis_api::{Diagnostic, FieldPath, Kind, ObjectKey, Rule};
use portcullis_controller_core::expiry::{is_automatic, warning_period};
use portcullis_controller_core::object_key;
use portcullis_model::{Certificate, HostPattern, Listener, Model, Port};

use super::rules::{
    CERTIFICATE_EXPIRED, CERTIFICATE_EXPIRES_SOON, CERTIFICATE_HOSTNAME_MISMATCH, NO_VALID_CERTIFICATE,
};

pub(crate) fn lint(ports: &[&Arc<Port>], now: i64) -> Vec<Diagnostic> {
    // A listener appears once for each of its addresses.
    let (mut checked_expiry, mut checked_names) = (BTreeSet::new(), BTreeSet::new());
    let mut found = Vec::new();
    for listener in ports.iter().flat_map(|port| &port.listeners) {
        let Some(tls) = listener.protocol.tls() else { continue };
        for certificate in &tls.certificates {
            if checked_names.insert((&listener.id, certificate.origin())) {
                found.extend(check_hostname(listener, certificate));
            }
        }
        for certificate in tls.all_certificates() {
            if checked_expiry.insert(certificate.origin().clone()) {
                let expiry = check_expiry(certificate, now);
                found.extend(if is_automatic(certificate.origin()) {
                    expiry.and_then(|expiry| of_automatic(listener, &expiry))
                } else {
                    expiry
                });
            }
        }
    }
    found
}

/// An error for each listener whose certificates have all expired. For a running proxy that is an outage.
pub(crate) fn listeners_without_valid_certificate(model: &Model, now: i64) -> Vec<Diagnostic> {
    let listeners = model.ports.values().flat_map(|port| &port.listeners);
    let listeners: BTreeMap<_, _> = listeners.map(|listener| (&listener.id, listener)).collect();
    let errors = listeners.into_values().filter_map(|listener| {
        let last = listener.protocol.tls()?.certificates.iter().map(|one| one.not_after()).max()?;
        let message = || format!("listener {} has no valid certificate", listener.id.name);
        (last <= now).then(|| about_listener(listener, &NO_VALID_CERTIFICATE, message()))
    });
    errors.collect()
}

fn check_expiry(certificate: &Certificate, now: i64) -> Option<Diagnostic> {
    let not_after_seconds = certificate.not_after();
    let remaining = not_after_seconds.saturating_sub(now);
    let (rule, verb) = match remaining {
        ..=0 => (&CERTIFICATE_EXPIRED, "expired"),
        _ if remaining <= warning_period(certificate) => (&CERTIFICATE_EXPIRES_SOON, "expires"),
        _ => return None,
    };
    let when =
        Timestamp::from_second(not_after_seconds).map(|timestamp| timestamp.to_string()).unwrap_or_default();
    Some(about(certificate, Diagnostic::new(rule, certificate_field(), format!("{verb} at {when}"))))
}

/// An ACME certificate has no Secret, so its expiry is reported on the listener's owner. It gets no early warning: it may
/// be short-lived, and resolution reports a failed renewal.
fn of_automatic(listener: &Listener, expiry: &Diagnostic) -> Option<Diagnostic> {
    (*expiry.rule == CERTIFICATE_EXPIRED).then(|| {
        let message = format!("the ACME certificate of listener {} {}", listener.id.name, expiry.message);
        about_listener(listener, &CERTIFICATE_EXPIRED, message).with_hint(
            "the listener's other problems say why it was not renewed: check PATH --admin ADDR lists them",
        )
    })
}

fn about_listener(listener: &Listener, rule: &'static Rule, message: String) -> Diagnostic {
    let path = FieldPath::of("spec").field("listeners");
    Diagnostic { object: object_key(&listener.id.owner), ..Diagnostic::new(rule, path, message) }
}

/// A listener with an exact hostname presents its certificate for that name only.
fn check_hostname(listener: &Listener, certificate: &Certificate) -> Option<Diagnostic> {
    let HostPattern::Exact(name) = &listener.hostname else { return None };
    // A copy for a host with owners has all certificates of a broader listener.
    if listener.id.listed_host().is_some() {
        return None;
    }
    let name_matches = certificate.names().iter().any(|pattern| pattern.matches(name.as_str()));
    (!name_matches).then(|| {
        let message =
            format!("{} has no name that matches {} of {}", certificate.origin(), name.as_str(), listener.id);
        about(certificate, Diagnostic::new(&CERTIFICATE_HOSTNAME_MISMATCH, certificate_field(), message))
    })
}

/// The field of a Secret that holds the certificate.
fn certificate_field() -> FieldPath {
    FieldPath::of("data").key("tls.crt")
}

fn about(certificate: &Certificate, diagnostic: Diagnostic) -> Diagnostic {
    let origin = certificate.origin();
    diagnostic.about(ObjectKey::new(Kind::Secret, origin.namespace.clone(), origin.name.clone()))
}
