//! The status and diagnostics of an XBackendTrafficPolicy.

use std::sync::Arc;

use portcullis_api::references::LocalObjectRef;
use portcullis_api::{FieldPath, ObjectKey};

use crate::attachment::policy_attachment::enforced_status;
use crate::base::causes::{BACKEND_POLICY_CONFLICTED, BACKEND_POLICY_NO_TARGET};
use crate::base::finding::{Conditions, Finding, condition};
use crate::base::outcome::{Outcome, Status};
use crate::base::validator::ignored_fields;
use crate::base::view::View;
use crate::references::backends::BackendPolicyOf;
use crate::references::policy_targets::{Target, winner};

/// The status of a policy, with an entry for each managed Gateway that uses one of its targets. It is accepted if it is
/// valid and wins at least one target.
pub(crate) fn outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(policy) = view.xbackend_traffic_policy(key) else { return Outcome::default() };
    let settings = view.get(&BackendPolicyOf { policy: key.clone() });

    let references = &policy.spec.target_refs;
    let path = FieldPath::of("spec").field("targetRefs");
    let mut findings = Vec::new();
    for (index, reference) in references.iter().enumerate() {
        findings.extend(target_error(view, key, reference, path.index(index)));
    }

    let mut conditions = Conditions::for_generation(policy.metadata.generation.unwrap_or(1));
    if let Some(error) = &settings.error {
        conditions.set_false(condition::ACCEPTED, "Invalid", Arc::clone(&error.message));
    } else {
        // So far, `findings` has one error for each target that the policy does not apply to.
        let applies_to_no_target = findings.len() == references.len();
        let errors: &[Finding] = if applies_to_no_target { &findings } else { &[] };
        conditions.set_true_unless(condition::ACCEPTED, "Accepted", "the policy is accepted", errors);
    }
    findings.extend(settings.error.iter().chain(&settings.notes).cloned());
    let written = serde_json::to_value(&policy.spec).unwrap_or_default();
    findings.extend(ignored_fields(view, key.kind, &written, &FieldPath::of("spec")));
    Outcome::new(key, Some(Status::Policy(enforced_status(view, key, &conditions.finish()))), &findings)
}

/// Why the policy does not apply to a target. `None` if it does apply.
fn target_error(
    view: &View<'_>,
    policy: &ObjectKey,
    reference: &LocalObjectRef,
    path: FieldPath,
) -> Option<Finding> {
    let Some(target) = Target::local(policy, reference) else {
        let message = format!("{} {} is not a Service, Backend or XBackend", reference.kind, reference.name);
        return Some(Finding::new(&BACKEND_POLICY_NO_TARGET, path, message));
    };

    let backend = target.object.clone();
    if view.object(&backend).is_none() {
        return Some(Finding::new(&BACKEND_POLICY_NO_TARGET, path, format!("{backend} does not exist")));
    }

    let winner = winner(view, policy.kind, target).filter(|winner| winner != policy)?;
    Some(Finding::new(&BACKEND_POLICY_CONFLICTED, path, format!("{winner} takes precedence for {backend}")))
}
