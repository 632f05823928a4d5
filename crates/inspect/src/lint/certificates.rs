//! Warns of server certificates that clients reject, or soon will: those that have expired, expire soon, or do not
//! match their listener's hostname.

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

/// Warns of certificates that have expired, expire soon, or do not match their listener's hostname. `now` is in seconds
/// since the Unix epoch.
pub(crate) fn lint(ports: &[&Arc<Port>], now: i64) -> Vec<Diagnostic> {
    // A listener can appear on several ports, and listeners can share a certificate. These sets prevent duplicate
    // warnings.
    let mut checked_hostnames = BTreeSet::new();
    let mut checked_expiry = BTreeSet::new();

    let mut warnings = Vec::new();
    for listener in ports.iter().flat_map(|port| &port.listeners) {
        let Some(tls) = listener.protocol.tls() else { continue };
        for certificate in &tls.certificates {
            if checked_hostnames.insert((&listener.id, certificate.origin())) {
                warnings.extend(check_hostname(listener, certificate));
            }
        }

        for certificate in tls.all_certificates() {
            if !checked_expiry.insert(certificate.origin().clone()) {
                continue;
            }
            let Some(expiry) = check_expiry(certificate, now) else { continue };
            if is_automatic(certificate.origin()) {
                warnings.extend(automatic_expiry(listener, &expiry));
            } else {
                warnings.push(expiry);
            }
        }
    }
    warnings
}

/// An error for each listener whose certificates have all expired. For a running proxy that is an outage.
pub(crate) fn listeners_without_valid_certificate(model: &Model, now: i64) -> Vec<Diagnostic> {
    // The map has each listener once, even if it is bound at several addresses.
    let all = model.ports.values().flat_map(|port| &port.listeners);
    let listeners: BTreeMap<_, _> = all.map(|listener| (&listener.id, listener)).collect();

    let mut errors = Vec::new();
    for listener in listeners.into_values() {
        let Some(tls) = listener.protocol.tls() else { continue };
        let last_expiry = tls.certificates.iter().map(|certificate| certificate.not_after()).max();
        if last_expiry.is_some_and(|expiry| expiry <= now) {
            let message = format!("listener {} has no valid certificate", listener.id.name);
            errors.push(about_listener(listener, &NO_VALID_CERTIFICATE, message));
        }
    }
    errors
}

/// A diagnostic on the certificate's Secret, if the certificate has expired or expires soon.
fn check_expiry(certificate: &Certificate, now: i64) -> Option<Diagnostic> {
    let not_after_seconds = certificate.not_after();
    let remaining = not_after_seconds.saturating_sub(now);
    let (rule, verb) = if remaining <= 0 {
        (&CERTIFICATE_EXPIRED, "expired")
    } else if remaining <= warning_period(certificate) {
        (&CERTIFICATE_EXPIRES_SOON, "expires")
    } else {
        return None;
    };
    let when = Timestamp::from_second(not_after_seconds).map_or_default(|timestamp| timestamp.to_string());
    Some(about_secret(certificate, Diagnostic::new(rule, certificate_field(), format!("{verb} at {when}"))))
}

/// Moves an `expiry` diagnostic about an automatic (ACME) certificate to the listener's Gateway or ListenerSet, because
/// such a certificate has no Secret to report it on.
///
/// `None` if the certificate only expires soon. That can be normal for a short-lived ACME certificate, and a failed
/// renewal is reported separately.
fn automatic_expiry(listener: &Listener, expiry: &Diagnostic) -> Option<Diagnostic> {
    if *expiry.rule != CERTIFICATE_EXPIRED {
        return None;
    }
    let message = format!("the ACME certificate of listener {} {}", listener.id.name, expiry.message);
    let hint = "the listener's other problems say why it was not renewed: check PATH --admin ADDR lists them";
    Some(about_listener(listener, &CERTIFICATE_EXPIRED, message).with_hint(hint))
}

fn about_listener(listener: &Listener, rule: &'static Rule, message: String) -> Diagnostic {
    let path = FieldPath::of("spec").field("listeners");
    Diagnostic { object: object_key(&listener.id.owner), ..Diagnostic::new(rule, path, message) }
}

/// Warns if a listener has an exact hostname that its certificate does not match. The certificate is only ever
/// presented for that name, so every client will reject it.
fn check_hostname(listener: &Listener, certificate: &Certificate) -> Option<Diagnostic> {
    let HostPattern::Exact(name) = &listener.hostname else { return None };
    // A wildcard listener gets a generated copy for each host that is reserved for certain namespaces. The copy
    // inherits all certificates of the original, including those for other hosts, so a mismatch there is normal.
    if listener.id.listed_host().is_some() {
        return None;
    }
    if certificate.names().iter().any(|pattern| pattern.matches(name.as_str())) {
        return None;
    }

    let message =
        format!("{} has no name that matches {} of {}", certificate.origin(), name.as_str(), listener.id);
    Some(about_secret(
        certificate,
        Diagnostic::new(&CERTIFICATE_HOSTNAME_MISMATCH, certificate_field(), message),
    ))
}

/// The field of a Secret that holds the certificate.
fn certificate_field() -> FieldPath {
    FieldPath::of("data").key("tls.crt")
}

/// Attaches a diagnostic to the certificate's Secret.
fn about_secret(certificate: &Certificate, diagnostic: Diagnostic) -> Diagnostic {
    let origin = certificate.origin();
    diagnostic.about(ObjectKey::new(Kind::Secret, origin.namespace.clone(), origin.name.clone()))
}
