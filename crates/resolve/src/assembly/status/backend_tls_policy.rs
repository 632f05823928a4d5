//! The status and diagnostics of a BackendTLSPolicy.

use portcullis_api::k8s_openapi::api::core::v1::ServicePort;
use portcullis_api::references::PolicyTargetRef;
use portcullis_api::status::Condition;
use portcullis_api::{FieldPath, Kind, ObjectKey};

use crate::attachment::policy_attachment::enforced_status;
use crate::base::causes::{Cause, POLICY_CONFLICTED, POLICY_INVALID, POLICY_TARGET_NOT_FOUND};
use crate::base::finding::{Conditions, Finding, condition, messages};
use crate::base::outcome::{Outcome, Status};
use crate::base::view::View;
use crate::references::backend_tls::{PolicyTls, PolicyTlsOf};
use crate::references::policy_targets::{Target, winner};

/// The status of a BackendTLSPolicy, with an entry for each managed Gateway that uses one of its targets.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(policy) = view.backend_tls_policy(key) else { return Outcome::default() };
    let settings = view.get(&PolicyTlsOf { policy: key.clone() });
    let references = &policy.spec.target_refs;
    let mut findings = target_errors(view, key, references);
    // It is accepted if it wins at least one target and can be enforced.
    let errors = if findings.len() == references.len() { &findings } else { &settings.errors };
    let conditions = conditions(policy.metadata.generation.unwrap_or(1), errors, &settings);
    findings.extend(settings.errors.iter().chain(&settings.unresolved).chain(&settings.notes).cloned());
    Outcome::new(key, Some(Status::Policy(enforced_status(view, key, &conditions))), &findings)
}

fn conditions(generation: i64, errors: &[Finding], settings: &PolicyTls) -> Vec<Condition> {
    let mut conditions = Conditions::for_generation(generation);
    let conflict = errors.iter().find(|finding| finding.cause == &POLICY_CONFLICTED);
    match conflict.or(errors.first()) {
        Some(first) => conditions.set_false(condition::ACCEPTED, first.cause.reason, messages(errors)),
        None => conditions.set_true(condition::ACCEPTED, "Accepted", "the policy is accepted"),
    }
    let resolved = "all references are resolved";
    conditions.set_true_unless(condition::RESOLVED_REFS, "ResolvedRefs", resolved, &settings.unresolved);
    conditions.finish()
}

/// A finding for each target that the policy does not apply to.
fn target_errors(view: &View<'_>, policy: &ObjectKey, references: &[PolicyTargetRef]) -> Vec<Finding> {
    let path = FieldPath::of("spec").field("targetRefs");
    let errors = references.iter().enumerate().filter_map(|(index, reference)| {
        let error = match Target::exact(policy, reference) {
            Some(target) => check_target_exists(view, &target).or_else(|| conflict(view, policy, &target)),
            None => Some((
                &POLICY_TARGET_NOT_FOUND,
                format!(
                    "{} {} is not a Service, Backend, XBackend or InferencePool",
                    reference.kind, reference.name
                ),
            )),
        };
        error.map(|(cause, message)| Finding::new(cause, path.index(index), message))
    });
    errors.collect()
}

type TargetError = (&'static Cause, String);

/// Checks that the target exists and, if it is a Service, has a matching TCP port.
fn check_target_exists(view: &View<'_>, target: &Target) -> Option<TargetError> {
    let backend = &target.object;
    if view.object(backend).is_none() {
        return Some((&POLICY_TARGET_NOT_FOUND, format!("{backend} does not exist")));
    }
    if backend.kind != Kind::Service {
        return None;
    }
    let service = view.service(backend)?;
    let ports = service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
    let named =
        |port: &&ServicePort| target.section.is_none() || port.name.as_deref() == target.section.as_deref();
    let mut ports = ports.iter().filter(named).peekable();
    if ports.peek().is_none() {
        let port = target.section.as_deref().unwrap_or_default();
        return Some((&POLICY_TARGET_NOT_FOUND, format!("{backend} has no port named {port:?}")));
    }
    let is_tcp = |port: &ServicePort| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP");
    (!ports.any(is_tcp))
        .then(|| (&POLICY_INVALID, format!("TLS cannot be used with {backend}: the port is not TCP")))
}

/// Checks that no other policy takes precedence on the target.
fn conflict(view: &View<'_>, policy: &ObjectKey, target: &Target) -> Option<TargetError> {
    let winner = winner(view, policy.kind, target.clone()).filter(|winner| winner != policy)?;
    Some((&POLICY_CONFLICTED, format!("{winner} takes precedence for {}", target.object)))
}
