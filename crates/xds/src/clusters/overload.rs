//! Circuit breakers, retry budgets and admission control.

use std::time::Duration;

use envoy_types::pb::envoy::config::cluster::v3::CircuitBreakers;
use envoy_types::pb::envoy::config::cluster::v3::circuit_breakers::{Thresholds, thresholds};
use envoy_types::pb::envoy::config::core::v3::{RuntimeDouble, RuntimePercent, RuntimeUInt32};
use envoy_types::pb::envoy::extensions::filters::http::admission_control::v3::AdmissionControl as AdmissionFilter;
use envoy_types::pb::envoy::extensions::filters::http::admission_control::v3::admission_control::success_criteria::{
    GrpcCriteria, HttpCriteria,
};
use envoy_types::pb::envoy::extensions::filters::http::admission_control::v3::admission_control::{
    EvaluationCriteria, SuccessCriteria,
};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use envoy_types::pb::envoy::r#type::v3::Int32Range;
use portcullis_model::{AdmissionControl, CircuitBreaker, RetryBudget, RetryLimit, TrafficPolicy};

use crate::values::{duration, http_filter, number, percent};

/// The default circuit breaker limit for connections, requests and retries. It equals the connection limit per port of
/// Portcullis's native proxy. Envoy's defaults (1,024, and three concurrent retries) are so low that a rule's retry
/// policy would stop working under load.
const MAX_CONCURRENT: u32 = 50_000;

const DEFAULT_BREAKER: CircuitBreaker = CircuitBreaker {
    max_connections: MAX_CONCURRENT,
    max_connections_per_endpoint: None,
    max_pending_requests: MAX_CONCURRENT,
    max_requests: MAX_CONCURRENT,
    retries: RetryLimit::Fixed(MAX_CONCURRENT),
};

/// A cluster's circuit breakers. A policy may limit retries twice: in its circuit breaker, and by a retry budget. Envoy
/// has only one such limit, so the retry budget wins if both are set.
pub(super) fn circuit_breakers(policy: &TrafficPolicy) -> CircuitBreakers {
    let breaker = policy.circuit_breaker.unwrap_or(DEFAULT_BREAKER);
    let (max_retries, breaker_budget) = match breaker.retries {
        RetryLimit::Fixed(limit) => (Some(number(limit)), None),
        RetryLimit::Proportional { share, min_concurrency } => {
            let budget = thresholds::RetryBudget {
                budget_percent: Some(percent(share.percent())),
                budget_interval: None,
                min_retry_concurrency: Some(number(min_concurrency)),
            };
            (None, Some(budget))
        }
    };

    let thresholds = Thresholds {
        max_connections: Some(number(breaker.max_connections)),
        max_pending_requests: Some(number(breaker.max_pending_requests)),
        max_requests: Some(number(breaker.max_requests)),
        max_retries,
        retry_budget: policy.retry_budget.map(retry_budget).or(breaker_budget),
        ..Thresholds::default()
    };

    let per_endpoint = |limit| Thresholds { max_connections: Some(number(limit)), ..Thresholds::default() };
    CircuitBreakers {
        thresholds: vec![thresholds],
        per_host_thresholds: breaker.max_connections_per_endpoint.map(per_endpoint).into_iter().collect(),
    }
}

/// Envoy's form of a retry budget. Envoy counts the requests of the whole interval, but only the retries that are active
/// now. So `min_count` becomes a number of concurrent retries, not of retries per interval.
fn retry_budget(budget: RetryBudget) -> thresholds::RetryBudget {
    thresholds::RetryBudget {
        budget_percent: Some(percent(budget.percent)),
        budget_interval: Some(duration(budget.interval)),
        min_retry_concurrency: Some(number(budget.min_count)),
    }
}

/// The upstream filter for admission control. `None` if the required success rate is 0: the filter would then never
/// reject a request, and Envoy does not accept that threshold.
pub(super) fn admission_filter(control: &AdmissionControl) -> Option<HttpFilter> {
    if control.min_success_percent == 0 {
        return None;
    }
    let percentage =
        |value: u8| RuntimePercent { default_value: Some(percent(value)), ..RuntimePercent::default() };
    let config = AdmissionFilter {
        // Envoy counts in whole seconds.
        sampling_window: Some(duration(control.window.max(Duration::from_secs(1)))),
        sr_threshold: Some(percentage(control.min_success_percent)),
        aggression: Some(RuntimeDouble {
            default_value: control.aggression.into(),
            ..RuntimeDouble::default()
        }),
        rps_threshold: Some(RuntimeUInt32 {
            default_value: control.min_request_rate,
            ..RuntimeUInt32::default()
        }),
        max_rejection_probability: Some(percentage(control.max_rejection_percent)),
        evaluation_criteria: Some(EvaluationCriteria::SuccessCriteria(success_criteria(control))),
        enabled: None,
    };
    Some(http_filter("envoy.filters.http.admission_control", &config))
}

/// Which responses count as successes. An empty list is left out, so that Envoy's default applies.
fn success_criteria(control: &AdmissionControl) -> SuccessCriteria {
    let range = |&status: &u16| Int32Range { start: status.into(), end: i32::from(status) + 1 };
    let http = HttpCriteria { http_success_status: control.http_successes.iter().map(range).collect() };
    let grpc =
        GrpcCriteria { grpc_success_status: control.grpc_successes.iter().copied().map(u32::from).collect() };
    SuccessCriteria {
        http_criteria: (!control.http_successes.is_empty()).then_some(http),
        grpc_criteria: (!control.grpc_successes.is_empty()).then_some(grpc),
    }
}
