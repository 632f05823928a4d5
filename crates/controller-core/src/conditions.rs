//! Statuses as a cluster would store them, and which of their conditions are healthy.

use portcullis_api::ObjectKey;
use portcullis_resolve::Resolved;
use serde_json::Value;

use crate::condition_tracker::{ConditionTracker, now, status_json};

/// The status of an object, as it would be written to a cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct ObjectStatus {
    /// The object.
    pub object: ObjectKey,
    /// The status, in the JSON form of the API.
    pub status: Value,
}

/// Whether a condition of the type `condition_type` is healthy. Conditions with negative polarity, such as `Conflicted`, are healthy
/// when `False`, and all others when `True`.
pub fn is_healthy(condition_type: &str, status: &str) -> bool {
    let has_negative_polarity = matches!(
        condition_type,
        "Conflicted"
            | "OverlappingTLSConfig"
            | "PartiallyInvalid"
            | "RouteRulesOverlap"
            | "InsecureFrontendValidationMode"
            | "portcullis.dev/PolicyNotApplied"
            | "portcullis.dev/FleetNotUpdated"
            | "portcullis.dev/HostsExcluded"
            | "portcullis.dev/LoadBalancerError"
            | "portcullis.dev/Refused"
    );
    let healthy_status = if has_negative_polarity { "False" } else { "True" };
    status == healthy_status
}

/// Whether a condition calls for action. Every unhealthy condition does, with two exceptions:
///
/// - `OverlappingTLSConfig` is normal if a Gateway has both wildcard and exact hostnames, or a certificate with several
///   names. The `check` command reports it as a note.
/// - `RouteRulesOverlap` may be intended. If it is not, a separate diagnostic reports it.
pub fn is_problem(condition_type: &str, status: &str) -> bool {
    !is_healthy(condition_type, status)
        && !matches!(condition_type, "OverlappingTLSConfig" | "RouteRulesOverlap")
}

/// The status of every resolved object as it would be written to a cluster now, ordered by kind, namespace and name.
pub fn snapshot(resolved: &Resolved) -> Vec<ObjectStatus> {
    let mut tracker = ConditionTracker::default();
    let now = now();
    for (object, status) in &resolved.statuses {
        tracker.update(object, Some(status_json(status)), &now);
    }
    tracker.items()
}
