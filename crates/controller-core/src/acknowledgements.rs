//! Warnings that an object's author has accepted, in the annotation `portcullis.dev/acknowledge`.
//!
//! Each line of the annotation has a warning's code and a reason, as in `PC0519: the NAS has a self-signed certificate`.

use std::ops::RangeInclusive;

use portcullis_api::{Diagnostic, Object, ObjectKey, Rule, Severity};
use portcullis_resolve::{Resolved, Status};
use portcullis_store::Store;

/// The name of the annotation.
pub const ANNOTATION: &str = "portcullis.dev/acknowledge";

/// The warning about a mistake in the annotation.
pub const INVALID_CODE: &str = "PC0780";

/// The codes of warnings about something that has happened to a running gateway, such as a certificate that is about to
/// expire. These warnings cannot be acknowledged, because they do not report a choice of the object's author.
const INCIDENT_CODES: [RangeInclusive<&str>; 6] = [
    "PC0370"..="PC0372",
    "PC0625"..="PC0625",
    "PC0710"..="PC0711",
    "PC0731"..="PC0732",
    "PC0750"..="PC0759",
    "PC0911"..="PC0912",
];

/// The codes of warnings that say that an object harms another namespace. The object's author cannot acknowledge them,
/// because someone else bears the consequences. The other warnings about harm across namespaces need no entry here: they
/// are reported on the object that suffers the harm, whose author may accept it.
const CROSS_NAMESPACE_HARM_CODES: [&str; 2] = ["PC0743", "PC0802"];

/// The codes of warnings that say that a policy replaces the settings of a policy with a wider target, such as a whole
/// Gateway. If that Gateway is in another namespace, the replaced settings may be those of the Gateway's owner, and so the
/// warning cannot be acknowledged.
const POLICY_OVERRIDE_CODES: [&str; 2] = ["PC0461", "PC0483"];

/// One line of the annotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acknowledgement<'o> {
    /// The text before the colon, which need not be a known code.
    pub code: &'o str,
    /// The text after the colon. A line without a reason acknowledges nothing.
    pub reason: &'o str,
}

/// Why a diagnostic cannot be acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// Only warnings can be acknowledged.
    #[error("it is not a warning")]
    NoWarning,
    /// The warning reports a failure, not a choice.
    #[error("it reports a failure, not a choice")]
    Incident,
    /// Another namespace bears the consequences.
    #[error("another namespace bears the consequences")]
    OtherNamespace,
}

/// The lines of an object's annotation, without empty lines and comments.
pub fn written_on(object: &Object) -> impl Iterator<Item = Acknowledgement<'_>> {
    let annotations = object.metadata().annotations.as_ref();
    let annotation = annotations.and_then(|annotations| annotations.get(ANNOTATION));
    let text = annotation.map_or("", |text| &**text);
    let lines = text.lines().map(str::trim);

    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| {
        let (code, reason) = line.split_once(':').unwrap_or((line, ""));
        Acknowledgement { code: code.trim(), reason: reason.trim() }
    })
}

/// Why `object` may not acknowledge the diagnostics of `rule`, or `None` if it may. A `Rule` describes one diagnostic code.
#[must_use]
pub fn obstacle(rule: &Rule, object: &ObjectKey, resolved: &Resolved) -> Option<Obstacle> {
    if rule.severity != Severity::Warning {
        return Some(Obstacle::NoWarning);
    }
    if rule.code == INVALID_CODE || INCIDENT_CODES.iter().any(|codes| codes.contains(&rule.code)) {
        return Some(Obstacle::Incident);
    }
    if CROSS_NAMESPACE_HARM_CODES.contains(&rule.code) {
        return Some(Obstacle::OtherNamespace);
    }
    if POLICY_OVERRIDE_CODES.contains(&rule.code) && applies_to_foreign_gateway(object, resolved) {
        return Some(Obstacle::OtherNamespace);
    }
    None
}

/// Whether a policy's status lists an ancestor, such as a Gateway, outside the policy's own namespace.
fn applies_to_foreign_gateway(policy: &ObjectKey, resolved: &Resolved) -> bool {
    let Some(Status::Policy(status)) = resolved.statuses.get(policy).map(AsRef::as_ref) else { return false };
    let mut namespaces =
        status.ancestors.iter().filter_map(|ancestor| ancestor.ancestor_ref.namespace.as_ref());
    namespaces.any(|namespace| namespace.as_str() != &*policy.namespace)
}

/// The reason that the annotation gives for accepting `diagnostic`. `None` if the diagnostic's object does not
/// acknowledge it, or may not.
#[must_use]
pub fn reason<'s>(diagnostic: &Diagnostic, store: &'s Store, resolved: &Resolved) -> Option<&'s str> {
    let key = diagnostic.object.as_ref()?;
    let mut lines = written_on(store.get(key)?);
    let line = lines.find(|line| line.code == diagnostic.rule.code && !line.reason.is_empty())?;

    if obstacle(diagnostic.rule, key, resolved).is_some() {
        return None;
    }
    Some(line.reason)
}
