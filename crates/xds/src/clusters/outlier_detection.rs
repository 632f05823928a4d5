//! Outlier detection: passive health checks.

use envoy_types::pb::envoy::config::cluster::v3::OutlierDetection as EnvoyOutlierDetection;
use portcullis_model::OutlierDetection;

use crate::values::{boolean, number, positive_duration};

/// Consecutive connection failures before an endpoint is ejected.
const EJECTION_FAILURES: u32 = 5;
/// The maximum percentage of a cluster's endpoints that may be ejected.
const MAX_EJECTED_PERCENT: u32 = 50;

/// The outlier detection of a cluster without a policy. As in Portcullis's native proxy, only connection failures count,
/// and never response codes.
pub(super) fn by_default() -> EnvoyOutlierDetection {
    // An `enforcing_` value is the percentage of detections that lead to an ejection.
    let not_enforced = || Some(number(0));
    EnvoyOutlierDetection {
        split_external_local_origin_errors: true,
        consecutive_local_origin_failure: Some(number(EJECTION_FAILURES)),
        enforcing_consecutive_local_origin_failure: Some(number(100)),
        enforcing_local_origin_success_rate: not_enforced(),
        enforcing_consecutive_5xx: not_enforced(),
        enforcing_consecutive_gateway_failure: not_enforced(),
        enforcing_success_rate: not_enforced(),
        enforcing_failure_percentage: not_enforced(),
        enforcing_failure_percentage_local_origin: not_enforced(),
        max_ejection_percent: Some(number(MAX_EJECTED_PERCENT)),
        always_eject_one_host: Some(boolean(false)),
        ..EnvoyOutlierDetection::default()
    }
}

/// The outlier detection that enforces the policy's conditions, and no others. A count of 0 turns a condition off.
pub(super) fn from_policy(policy: &OutlierDetection) -> EnvoyOutlierDetection {
    let threshold = |count: u32| (count > 0).then(|| number(count));
    let enforced_if = |is_enforced: bool| Some(number(if is_enforced { 100 } else { 0 }));
    let local_failures = policy.consecutive_local_failures.unwrap_or(0);

    EnvoyOutlierDetection {
        interval: Some(positive_duration(policy.interval)),
        base_ejection_time: Some(positive_duration(policy.base_ejection_time)),
        max_ejection_percent: Some(number(policy.max_ejection_percent.into())),
        always_eject_one_host: Some(boolean(policy.always_eject_one)),
        consecutive_5xx: threshold(policy.consecutive_5xx),
        enforcing_consecutive_5xx: enforced_if(policy.consecutive_5xx > 0),
        consecutive_gateway_failure: threshold(policy.consecutive_gateway_errors),
        enforcing_consecutive_gateway_failure: enforced_if(policy.consecutive_gateway_errors > 0),
        split_external_local_origin_errors: policy.consecutive_local_failures.is_some(),
        consecutive_local_origin_failure: threshold(local_failures),
        enforcing_consecutive_local_origin_failure: enforced_if(local_failures > 0),
        failure_percentage_threshold: policy.failure_percentage.map(|percent| number(percent.into())),
        enforcing_failure_percentage: enforced_if(policy.failure_percentage.is_some()),
        ..by_default()
    }
}
