//! XBackendTrafficPolicy: the retry budget and the session persistence of a whole backend.
//!
//! Source: `XBackendTrafficPolicy.spec` field documentation, GEP-3388. It protects nothing, so the targets of an invalid
//! policy are served without it.

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::references::LocalObjectRef;
use portcullis_api::xbackend_traffic_policy::RetryConstraint;
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{RetryBudget, SessionPersistence};

use crate::causes::{BACKEND_POLICY_CONFLICTED, BACKEND_POLICY_NO_TARGET};
use crate::finding::{Conditions, Finding, condition};
use crate::memo::Query;
use crate::outcome::{Outcome, Status};
use crate::policies::{Target, enforced_status, ignored_fields, winner};
use crate::sessions;
use crate::view::View;

/// What a partial `minRetryRate` leaves out is as in the CRD's default for the whole.
const DEFAULT_MIN_RETRIES: u32 = 10;
const DEFAULT_MIN_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of a policy. An invalid one has none.
#[derive(Debug, Default, PartialEq)]
pub(super) struct BackendPolicy {
    pub(super) retry_budget: Option<RetryBudget>,
    pub(super) session: Option<Arc<SessionPersistence>>,
    error: Option<Finding>,
    notes: Vec<Finding>,
}

/// The settings of the policy that applies to a backend.
pub(super) fn policy_of(view: &View<'_>, backend: &ObjectKey) -> Option<Arc<BackendPolicy>> {
    // Most backends have no policy, and this keeps them from having a query for it.
    if view.attached(Kind::XBackendTrafficPolicy, backend).is_empty() {
        return None;
    }
    let policy = winner(view, Kind::XBackendTrafficPolicy, Target::new(backend.clone(), None))?;
    Some(view.get(&BackendPolicyOf { policy }))
}

/// Query: the settings of a policy, independent of its targets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct BackendPolicyOf {
    policy: ObjectKey,
}

impl Query for BackendPolicyOf {
    type Value = BackendPolicy;

    fn compute(&self, view: &View<'_>) -> BackendPolicy {
        let Some(policy) = view.xbackend_traffic_policy(&self.policy) else {
            return BackendPolicy::default();
        };
        let (path, mut notes) = (FieldPath::of("spec").field("sessionPersistence"), Vec::new());
        let source = policy.spec.session_persistence.as_ref();
        match source
            .map(|source| sessions::resolve(view, source, &self.policy, &path, &mut notes))
            .transpose()
        {
            Ok(session) => BackendPolicy {
                retry_budget: policy.spec.retry_constraint.as_ref().map(retry_budget),
                session: session.map(Arc::new),
                error: None,
                notes,
            },
            Err(error) => BackendPolicy { error: Some(error), ..BackendPolicy::default() },
        }
    }
}

/// Admission has checked the ranges.
fn retry_budget(RetryConstraint { budget, min_retry_rate }: &RetryConstraint) -> RetryBudget {
    RetryBudget {
        percent: u8::try_from(budget.percent).unwrap_or(100),
        interval: budget.interval.get(),
        min_count: min_retry_rate.count.unwrap_or(DEFAULT_MIN_RETRIES),
        min_interval: min_retry_rate
            .interval
            .map_or(DEFAULT_MIN_RETRY_INTERVAL, portcullis_api::duration::Duration::get),
    }
}

/// The status of a policy, with an entry for each managed Gateway that uses one of its targets. It is accepted if it is
/// valid and wins at least one target.
pub(crate) fn traffic_policy_outcome(view: &View<'_>, key: &ObjectKey) -> Outcome {
    let Some(policy) = view.xbackend_traffic_policy(key) else { return Outcome::default() };
    let settings = view.get(&BackendPolicyOf { policy: key.clone() });
    let (references, path) = (&policy.spec.target_refs, FieldPath::of("spec").field("targetRefs"));
    let errors = references
        .iter()
        .enumerate()
        .filter_map(|(index, one)| target_error(view, key, one, path.index(index)));
    let mut findings: Vec<Finding> = errors.collect();
    let mut conditions = Conditions::for_generation(policy.metadata.generation.unwrap_or(1));
    match &settings.error {
        Some(error) => conditions.set_false(condition::ACCEPTED, "Invalid", Arc::clone(&error.message)),
        None => {
            let errors = if findings.len() == references.len() { &findings[..] } else { &[] };
            conditions.set_true_unless(condition::ACCEPTED, "Accepted", "the policy is accepted", errors);
        }
    }
    findings.extend(settings.error.iter().chain(&settings.notes).cloned());
    let written = serde_json::to_value(&policy.spec).unwrap_or_default();
    findings.extend(ignored_fields(view, key.kind, &written, &FieldPath::of("spec")));
    Outcome::new(key, Some(Status::Policy(enforced_status(view, key, &conditions.finish()))), &findings)
}

/// Why the policy does not apply to a target.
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
