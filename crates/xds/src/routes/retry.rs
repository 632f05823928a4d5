//! What is tried again.
//!
//! Most rules say nothing of it. Their policy stands at the cluster: at each route it would be half of a table, and a third of
//! the time in which Envoy takes a change. A cluster's policy wins over a route's, so that other rules have a cluster without.

use std::time::Duration;

use envoy_types::pb::envoy::config::route::v3::RetryPolicy;
use envoy_types::pb::envoy::config::route::v3::retry_policy::{
    RetryBackOff, RetryHostPredicate, retry_host_predicate,
};
use envoy_types::pb::envoy::extensions::retry::host::previous_hosts::v3::PreviousHostsPredicate;
use portcullis_model::{Retry, Rule, Timeouts};

use crate::values::{any, duration, number};

/// What is tried again in any case: connections that could not be made, and requests that a backend refused unprocessed.
const UNPROCESSED: &str = "connect-failure,refused-stream";

/// How often Envoy draws for an endpoint that was not tried before. The one that has just failed has the fewest requests, and so
/// is drawn most: of two, three times in four.
const DRAWS: i64 = 50;

/// What Envoy does unless it is told otherwise, which is not said.
const ENVOYS_ATTEMPTS: u32 = 1;
const ENVOYS_BACKOFF: Duration = Duration::from_millis(25);

/// The longest pause, in bases; Envoy's own is the same.
const LONGEST: u32 = 10;

/// Whether a rule's policy is [`usual`].
pub(super) fn is_usual(rule: &Rule) -> bool {
    rule.retry.is_none() && rule.timeouts.backend_request.is_none()
}

/// A connection that cannot be made is followed by one to another endpoint.
pub(crate) fn usual() -> RetryPolicy {
    policy(None, &Timeouts::default())
}

/// The policy of a rule's routes, unless its clusters have it.
pub(super) fn own(rule: &Rule) -> Option<RetryPolicy> {
    (!is_usual(rule)).then(|| policy(rule.retry.as_ref(), &rule.timeouts))
}

fn policy(retry: Option<&Retry>, timeouts: &Timeouts) -> RetryPolicy {
    let (attempts, codes, backoff) = match retry {
        None => (1, &[][..], Retry::DEFAULT_BACKOFF),
        Some(retry) => (retry.attempts, &*retry.codes, retry.backoff),
    };
    let by_code = if codes.is_empty() { "" } else { ",retriable-status-codes" };
    RetryPolicy {
        retry_on: format!("{UNPROCESSED}{by_code}"),
        num_retries: (attempts != ENVOYS_ATTEMPTS).then(|| number(attempts)),
        per_try_timeout: timeouts.backend_request.map(duration),
        retriable_status_codes: codes.iter().map(|code| u32::from(*code)).collect(),
        retry_back_off: (backoff != ENVOYS_BACKOFF).then(|| pauses(backoff)),
        retry_host_predicate: vec![RetryHostPredicate {
            name: "envoy.retry_host_predicates.previous_hosts".to_owned(),
            config_type: Some(retry_host_predicate::ConfigType::TypedConfig(any(&PreviousHostsPredicate {}))),
        }],
        host_selection_retry_max_attempts: DRAWS,
        ..RetryPolicy::default()
    }
}

fn pauses(backoff: Duration) -> RetryBackOff {
    // Envoy's pauses have whole milliseconds, of which there must be one.
    let base = backoff.max(Duration::from_millis(1));
    RetryBackOff {
        base_interval: Some(duration(base)),
        max_interval: Some(duration(base.saturating_mul(LONGEST))),
    }
}
