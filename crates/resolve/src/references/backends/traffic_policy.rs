//! XBackendTrafficPolicy: the retry budget and the session persistence of a whole backend.
//!
//! Source: `XBackendTrafficPolicy.spec` field documentation, GEP-3388.
//!
//! This policy has no security settings. So if it is invalid, its targets are served without it, and not blocked.

use std::sync::Arc;
use std::time::Duration;

use portcullis_api::xbackend_traffic_policy::{RetryConstraint, XBackendTrafficPolicySpec};
use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{RetryBudget, SessionPersistence};

use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::references::policy_targets::{Target, winner};
use crate::references::sessions;

// The defaults for the fields that a `minRetryRate` leaves out. They are the values that the CRD fills in when the whole
// `minRetryRate` is missing.
const DEFAULT_MIN_RETRIES: u32 = 10;
const DEFAULT_MIN_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The settings of a policy. An invalid one has none.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct BackendPolicy {
    pub(super) retry_budget: Option<RetryBudget>,
    pub(super) session: Option<Arc<SessionPersistence>>,
    pub(crate) error: Option<Finding>,
    pub(crate) notes: Vec<Finding>,
}

/// The settings of the policy that applies to a backend.
pub(super) fn policy_of(view: &View<'_>, backend: &ObjectKey) -> Option<Arc<BackendPolicy>> {
    // Most backends have no policy. This early return saves them the memory for the query behind `winner`.
    if view.attached(Kind::XBackendTrafficPolicy, backend).is_empty() {
        return None;
    }
    let policy = winner(view, Kind::XBackendTrafficPolicy, Target::new(backend.clone(), None))?;
    Some(view.get(&BackendPolicyOf { policy }))
}

/// Query: the settings of a policy, independent of its targets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct BackendPolicyOf {
    pub(crate) policy: ObjectKey,
}

impl Query for BackendPolicyOf {
    type Value = BackendPolicy;

    fn compute(&self, view: &View<'_>) -> BackendPolicy {
        let Some(policy) = view.xbackend_traffic_policy(&self.policy) else {
            return BackendPolicy::default();
        };
        let XBackendTrafficPolicySpec { target_refs: _, retry_constraint, session_persistence } =
            &policy.spec;

        let mut notes = Vec::new();
        let mut session = None;
        if let Some(source) = session_persistence {
            let path = FieldPath::of("spec").field("sessionPersistence");
            match sessions::resolve(view, source, &self.policy, &path, &mut notes) {
                Ok(resolved) => session = Some(Arc::new(resolved)),
                Err(error) => return BackendPolicy { error: Some(error), ..BackendPolicy::default() },
            }
        }
        BackendPolicy {
            retry_budget: retry_constraint.as_ref().map(retry_budget),
            session,
            error: None,
            notes,
        }
    }
}

/// Converts a `retryConstraint`. Schema validation has checked the ranges, so the fallback for `percent` is never used.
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
