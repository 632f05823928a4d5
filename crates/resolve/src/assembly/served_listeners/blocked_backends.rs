//! Blocks the backends whose BackendTLSPolicy is not in effect for a Gateway.
//!
//! A policy's status lists the Gateways that it affects, in `status.ancestors`. That list has a size limit, and the
//! Gateway API says that a policy does not apply to a Gateway that no longer fits. The backend must still not be reached
//! without its TLS policy, so its traffic through that Gateway gets an error response.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::ObjectKey;
use portcullis_model::{
    Action, ClusterKey, Failure, FailureReason, Filter, Forward, L4Route, ListenerFilters, Route, Rule,
    SharedList, Target, WeightedBackend,
};

use crate::base::causes::POLICY_ANCESTORS_FULL;
use crate::base::origin::origin;
use crate::base::view::View;
use crate::references::backends::ClusterOf;

/// Replaces every use of the backends that `policies` target, in routes and listener filters, with an error
/// response.
pub(super) struct BlockedBackends<'a> {
    pub(super) view: &'a View<'a>,
    /// The BackendTLSPolicies that are not in effect for the Gateway. Nearly always empty.
    pub(super) policies: Arc<BTreeSet<ObjectKey>>,
}

impl BlockedBackends<'_> {
    /// The HTTP or gRPC routes with their uses of blocked backends failing.
    pub(super) fn block_http(&self, routes: SharedList<Route>) -> SharedList<Route> {
        if self.policies.is_empty() {
            return routes;
        }
        routes.iter().map(|route| self.block_route(route)).collect()
    }

    /// The L4 routes with their blocked backends failing.
    pub(super) fn block_l4(&self, mut routes: Vec<Arc<L4Route>>) -> Vec<Arc<L4Route>> {
        if self.policies.is_empty() {
            return routes;
        }
        for route in &mut routes {
            for backend in &mut Arc::make_mut(route).backends {
                self.block_backend(backend);
            }
        }
        routes
    }

    /// A listener's filters. If one of their authorization services is blocked, they fail every request.
    pub(super) fn block_filters(&self, filters: &ListenerFilters) -> ListenerFilters {
        if filters.clusters().any(|cluster| self.is_blocked(cluster)) {
            ListenerFilters::Fail(failure())
        } else {
            filters.clone()
        }
    }

    fn block_route(&self, route: &Route) -> Arc<Route> {
        let rules = route.rules.iter().map(|rule| self.block_rule(rule)).collect();
        Arc::new(Route { rules, ..route.clone() })
    }

    /// A rule with its blocked backends failing. If a filter's service is blocked, the whole rule fails.
    fn block_rule(&self, rule: &Arc<Rule>) -> Arc<Rule> {
        if rule.filters.iter().flat_map(Filter::clusters).any(|cluster| self.is_blocked(cluster)) {
            let action = Action::Fail(failure());
            return Arc::new(Rule { filters: Vec::new(), action, ..Rule::clone(rule) });
        }

        let Action::Forward(Forward { mut backends }) = rule.action.clone() else { return Arc::clone(rule) };
        for backend in &mut backends {
            self.block_backend(backend);
        }
        Arc::new(Rule { action: Action::Forward(Forward { backends }), ..Rule::clone(rule) })
    }

    /// Makes a backend fail if it is blocked, or if the service of one of its filters is, such as a pool's endpoint picker.
    fn block_backend(&self, backend: &mut WeightedBackend) {
        let is_blocked = backend.cluster().is_some_and(|cluster| self.is_blocked(cluster))
            || backend.filters.iter().flat_map(Filter::clusters).any(|cluster| self.is_blocked(cluster));
        if is_blocked {
            backend.target = Target::Fail(failure());
        }
    }

    /// Whether a cluster's TLS settings come from one of the policies that are not in effect.
    fn is_blocked(&self, key: &ClusterKey) -> bool {
        if self.policies.is_empty() {
            return false;
        }
        let cluster = self.view.get(&ClusterOf { key: key.clone() });
        let Some(tls) = &cluster.tls else { return false };
        self.policies.iter().any(|unapplied| origin(unapplied) == tls.origin)
    }
}

/// The response for traffic to a blocked backend.
fn failure() -> Failure {
    Failure {
        status: 500,
        reason: FailureReason::BackendGuarded,
        message: POLICY_ANCESTORS_FULL.rule.summary.into(),
    }
}
