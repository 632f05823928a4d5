//! A cluster's traffic policy: load balancing, circuit breakers, admission control and retry budgets.
//!
//! `ClusterPolicy` is compiled again whenever the policy or the endpoints change. The counters must survive that, so they
//! are kept separately, in `ClusterState`.

mod admission;
mod circuit_breaker;
mod request;
mod retry_budget;
mod window;

use std::sync::Arc;

use portcullis_model::{LoadBalancer, TrafficPolicy};

use self::admission::AdmissionWindow;
pub(crate) use self::circuit_breaker::CircuitCounters;
pub(super) use self::circuit_breaker::{ConnectionPermit, ConnectionQueue, Gauge, GaugeGuard};
pub(crate) use self::request::{PolicyRequest, RetryRefusal};
use self::retry_budget::RetryWindow;
pub(crate) use self::retry_budget::RetryWindows;
use super::balancer::{Balancer, DefaultAlgorithm};
use super::cluster::Target;

/// The counters of a cluster. All workers share them, and they are kept when its policy or endpoints change.
#[derive(Debug, Default)]
pub(crate) struct ClusterState {
    pub(crate) circuit: Arc<CircuitCounters>,
    admission: AdmissionWindow,
}

/// A compiled traffic policy. A cluster with the default policy has none.
#[derive(Debug)]
pub(crate) struct ClusterPolicy {
    pub(super) traffic: Arc<TrafficPolicy>,
    pub(super) balancer: Balancer,
    pub(super) state: Arc<ClusterState>,
    /// The counts of recent requests and retries, if the policy has a retry budget.
    retry_window: Option<Arc<RetryWindow>>,
}

impl ClusterPolicy {
    /// Compiles the policy of a cluster for the targets that take its requests.
    pub(crate) fn new(
        cluster: &portcullis_model::Cluster,
        (targets, local_zone): (&[Arc<Target>], Option<&str>),
        state: &Arc<ClusterState>,
        retry_windows: &mut RetryWindows,
    ) -> ClusterPolicy {
        let traffic = Arc::clone(&cluster.policy);
        ClusterPolicy {
            balancer: Balancer::new(&traffic, targets, local_zone),
            retry_window: traffic
                .retry_budget
                .map(|_| retry_windows.for_backend(&cluster.key.endpoints.origin)),
            state: Arc::clone(state),
            traffic,
        }
    }

    /// Whether requests must be counted as active at their endpoint. Only least-request balancing and per-endpoint
    /// preconnecting read that count.
    pub(super) fn counts_active_requests(&self, default: DefaultAlgorithm) -> bool {
        matches!(default.unless_set(&self.traffic.load_balancer), LoadBalancer::LeastRequest)
            || self.traffic.connection.preconnect.per_endpoint_percent.is_some()
    }
}
