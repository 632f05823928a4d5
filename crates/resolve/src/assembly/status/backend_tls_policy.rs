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

    // The policy is accepted if it applies to at least one target and can be enforced. So far, `findings` has one error
    // for each target that the policy does not apply to.
    let applies_to_no_target = findings.len() == references.len();
    let errors = if applies_to_no_target { &findings } else { &settings.errors };
    let conditions = conditions(policy.metadata.generation.unwrap_or(1), errors, &settings);

    findings.extend(settings.errors.iter().chain(&settings.unresolved).chain(&settings.notes).cloned());
    Outcome::new(key, Some(Status::Policy(enforced_status(view, key, &conditions))), &findings)
}

/// The conditions `Accepted` and `ResolvedRefs`. If one of the `errors` is a conflict with another policy, that is the
/// reason given for `Accepted`. Otherwise the first error is.
fn conditions(generation: i64, errors: &[Finding], settings: &PolicyTls) -> Vec<Condition> {
    let mut conditions = Conditions::for_generation(generation);
    let conflict = errors.iter().find(|finding| finding.cause == &POLICY_CONFLICTED);
    match conflict.or(errors.first()) {
        Some(decisive) => conditions.set_false(condition::ACCEPTED, decisive.cause.reason, messages(errors)),
        None => conditions.set_true(condition::ACCEPTED, "Accepted", "the policy is accepted"),
    }

    let resolved_message = "all references are resolved";
    conditions.set_true_unless(
        condition::RESOLVED_REFS,
        "ResolvedRefs",
        resolved_message,
        &settings.unresolved,
    );
    conditions.finish()
}

/// A finding for each target that the policy does not apply to.
fn target_errors(view: &View<'_>, policy: &ObjectKey, references: &[PolicyTargetRef]) -> Vec<Finding> {
    let path = FieldPath::of("spec").field("targetRefs");
    let mut errors = Vec::new();
    for (index, reference) in references.iter().enumerate() {
        if let Err((cause, message)) = check_target(view, policy, reference) {
            errors.push(Finding::new(cause, path.index(index), message));
        }
    }
    errors
}

/// Why a policy does not apply to a target: the cause and the message.
type TargetError = (&'static Cause, String);

/// Checks that a reference names a backend that can use TLS, and that no other policy takes precedence there.
fn check_target(view: &View<'_>, policy: &ObjectKey, reference: &PolicyTargetRef) -> Result<(), TargetError> {
    let Some(target) = Target::exact(policy, reference) else {
        let message = format!(
            "{} {} is not a Service, Backend, XBackend or InferencePool",
            reference.kind, reference.name
        );
        return Err((&POLICY_TARGET_NOT_FOUND, message));
    };
    check_target_exists(view, &target)?;

    match winner(view, policy.kind, target.clone()) {
        Some(winner) if winner != *policy => {
            Err((&POLICY_CONFLICTED, format!("{winner} takes precedence for {}", target.object)))
        }
        _ => Ok(()),
    }
}

/// Checks that the target exists and, if it is a Service, has a matching TCP port.
fn check_target_exists(view: &View<'_>, target: &Target) -> Result<(), TargetError> {
    let backend = &target.object;
    if view.object(backend).is_none() {
        return Err((&POLICY_TARGET_NOT_FOUND, format!("{backend} does not exist")));
    }
    if backend.kind != Kind::Service {
        return Ok(());
    }
    let Some(service) = view.service(backend) else { return Ok(()) };

    // Without a section name, the policy targets all ports.
    let port_name = target.section.as_deref();
    let ports = service.spec.as_ref().and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
    let mut targeted_ports =
        ports.iter().filter(|port| port_name.is_none() || port.name.as_deref() == port_name).peekable();
    if targeted_ports.peek().is_none() {
        let port = port_name.unwrap_or_default();
        return Err((&POLICY_TARGET_NOT_FOUND, format!("{backend} has no port named {port:?}")));
    }
    if !targeted_ports.any(is_tcp) {
        return Err((&POLICY_INVALID, format!("TLS cannot be used with {backend}: the port is not TCP")));
    }
    Ok(())
}

fn is_tcp(port: &ServicePort) -> bool {
    port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP")
}
