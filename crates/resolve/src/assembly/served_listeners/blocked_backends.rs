//! Blocks the backends whose BackendTLSPolicy is not in effect for a Gateway, because the policy's
//! `status.ancestors` is full.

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
    pub(super) policies: Arc<BTreeSet<ObjectKey>>,
}

impl BlockedBackends<'_> {
    pub(super) fn block_http(&self, routes: SharedList<Route>) -> SharedList<Route> {
        if self.policies.is_empty() {
            return routes;
        }
        let block = |route: &Arc<Route>| {
            let rules = route.rules.iter().map(|rule| self.block_rule(rule)).collect();
            Arc::new(Route { rules, ..Route::clone(route) })
        };
        routes.iter().map(block).collect()
    }

    pub(super) fn block_l4(&self, routes: Vec<Arc<L4Route>>) -> Vec<Arc<L4Route>> {
        if self.policies.is_empty() {
            return routes;
        }
        let block = |route: Arc<L4Route>| {
            let mut route = (*route).clone();
            route.backends.iter_mut().for_each(|backend| self.block_backend(backend));
            Arc::new(route)
        };
        routes.into_iter().map(block).collect()
    }

    /// If an authorization service is blocked, every request fails.
    pub(super) fn block_filters(&self, filters: &ListenerFilters) -> ListenerFilters {
        match filters.clusters().any(|cluster| self.is_blocked(cluster)) {
            true => ListenerFilters::Fail(failure()),
            false => filters.clone(),
        }
    }

    fn block_rule(&self, rule: &Arc<Rule>) -> Arc<Rule> {
        if rule.filters.iter().flat_map(Filter::clusters).any(|cluster| self.is_blocked(cluster)) {
            let action = Action::Fail(failure());
            return Arc::new(Rule { filters: Vec::new(), action, ..(**rule).clone() });
        }
        let Action::Forward(Forward { mut backends }) = rule.action.clone() else { return Arc::clone(rule) };
        backends.iter_mut().for_each(|backend| self.block_backend(backend));
        Arc::new(Rule { action: Action::Forward(Forward { backends }), ..(**rule).clone() })
    }

    /// A pool is also blocked with its endpoint picker.
    fn block_backend(&self, backend: &mut WeightedBackend) {
        let of_filters = backend.filters.iter().flat_map(Filter::clusters);
        if backend.cluster().into_iter().chain(of_filters).any(|cluster| self.is_blocked(cluster)) {
            backend.target = Target::Fail(failure());
        }
    }

    fn is_blocked(&self, cluster: &ClusterKey) -> bool {
        if self.policies.is_empty() {
            return false;
        }
        let cluster = self.view.get(&ClusterOf { key: cluster.clone() });
        let policy = cluster.tls.as_ref().map(|tls| &tls.origin);
        policy.is_some_and(|policy| self.policies.iter().any(|unapplied| origin(unapplied) == *policy))
    }
}

fn failure() -> Failure {
    Failure {
        status: 500,
        reason: FailureReason::BackendGuarded,
        message: POLICY_ANCESTORS_FULL.rule.summary.into(),
    }
}
