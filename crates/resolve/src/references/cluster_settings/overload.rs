//! Circuit breakers and admission control.

use std::time::Duration;

use portcullis_api::backend_traffic_policy::admission_control as admission;
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_api::{FieldPath, cluster_settings as api};
use portcullis_model::{AdmissionControl, CircuitBreaker, RetryLimit, SamplingFraction};

use super::percent;
use crate::base::validator::Validator;

/// The default of each limit of a circuit breaker.
const DEFAULT_LIMIT: u32 = 1024;
const DEFAULT_MIN_RETRY_CONCURRENCY: u32 = 3;

/// Converts `circuitBreaker`. A retry budget replaces the fixed limit of parallel retries.
pub(super) fn circuit_breaker(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::CircuitBreaker,
) -> CircuitBreaker {
    let or_default = |limit: Option<u32>| limit.unwrap_or(DEFAULT_LIMIT);
    let budget = source.retry_budget.as_ref().map(|budget| RetryLimit::Proportional {
        share: SamplingFraction::new(budget.percent.numerator, budget.percent.denominator)
            .unwrap_or(SamplingFraction::ALL),
        min_concurrency: validator
            .count(&path.fields("retryBudget.minRetryConcurrency"), budget.min_retry_concurrency)
            .unwrap_or(DEFAULT_MIN_RETRY_CONCURRENCY),
    });

    // The CRD's default is filled in even if the user has not set the field. So warn only of a different value.
    if budget.is_some() && or_default(source.max_parallel_retries) != DEFAULT_LIMIT {
        validator.ignored(&path.field("maxParallelRetries"), "retryBudget replaces it");
    }

    CircuitBreaker {
        max_connections: or_default(source.max_connections),
        max_connections_per_endpoint: source
            .per_endpoint
            .as_ref()
            .map(|limits| or_default(limits.max_connections)),
        max_pending_requests: or_default(source.max_pending_requests),
        max_requests: or_default(source.max_parallel_requests),
        retries: budget.unwrap_or(RetryLimit::Fixed(or_default(source.max_parallel_retries))),
    }
}

/// Converts `admissionControl`. The defaults are those that the API documents for each field.
pub(crate) fn admission_control(source: &admission::AdmissionControl) -> AdmissionControl {
    let criteria = source.success_criteria.as_ref();
    let http = criteria.and_then(|criteria| criteria.http.as_ref());
    let grpc = criteria.and_then(|criteria| criteria.grpc.as_ref());
    let grpc_statuses = grpc.map_or_default(|grpc| grpc.status_codes.as_slice());

    AdmissionControl {
        window: source.sampling_window.map_or(Duration::from_secs(30), ApiDuration::get),
        min_success_percent: source.min_success_rate.map_or(95, percent),
        aggression: source.rejection_aggression.unwrap_or(1),
        min_request_rate: source.min_request_rate.unwrap_or(0),
        max_rejection_percent: source.max_rejection_percent.map_or(80, percent),
        http_successes: http.map_or_default(|http| http.status_codes.clone()),
        grpc_successes: grpc_statuses.iter().filter_map(admission::GrpcStatusName::code).collect(),
    }
}
