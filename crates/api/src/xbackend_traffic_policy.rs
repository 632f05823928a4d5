//! The experimental [`XBackendTrafficPolicy`]: retry budgets and session persistence for a whole backend.

use serde_json::json;

use crate::{
    cel::experimental as rules,
    duration::Duration,
    references::LocalObjectRef,
    resource::resource,
    schema::{RequiredField, object},
    session_persistence::SessionPersistence,
    status::PolicyStatus,
};

resource! {
    /// Retry budgets and session persistence for backends.
    pub struct XBackendTrafficPolicy: XBackendTrafficPolicy {
        spec: XBackendTrafficPolicySpec,
        status: PolicyStatus,
    }
}

object! {
    /// The spec of an XBackendTrafficPolicy.
    #[derive(Eq)]
    pub struct XBackendTrafficPolicySpec {
        /// The backends, in the policy's namespace.
        pub target_refs as "targetRefs":
            Vec<LocalObjectRef> [.items(1, 16).unique_by(&["group", "kind", "name"])] = RequiredField => parents,
        /// The retry budget.
        pub retry_constraint as "retryConstraint": Option<RetryConstraint>,
        /// Session persistence. A route rule's own takes precedence.
        pub session_persistence as "sessionPersistence": Option<SessionPersistence>,
    }
}

object! {
    /// Limits the retries of all routes to a backend.
    #[derive(Eq)]
    pub struct RetryConstraint {
        /// The share of requests that may be retries.
        pub budget: BudgetDetails = json!({"interval": "10s", "percent": 20}),
        /// The rate of retries that is allowed regardless of the budget.
        pub min_retry_rate as "minRetryRate": RequestRate = json!({"count": 10, "interval": "1s"}),
    }
}

object! {
    /// The share of requests that may be retries.
    #[derive(Eq)]
    pub struct BudgetDetails {
        /// The share, in percent.
        pub percent: u32 [.range(0, 100).without_format()] = json!(20),
        /// The window over which requests are counted.
        pub interval: Duration [.rules(&[&rules::BUDGET_INTERVAL])] = json!("10s"),
    }
}

object! {
    /// Requests per interval.
    #[derive(Eq)]
    pub struct RequestRate {
        /// The number of requests.
        pub count: Option<u32> [.range(1, 1_000_000).without_format()],
        /// The interval.
        pub interval: Option<Duration> [.rules(&[&rules::RATE_INTERVAL])],
    }
}
