//! Adds the filters of SecurityPolicies and EnvoyExtensionPolicies to a route.

use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_model::{Action, EffectivePolicy, Failure, Filter, L4Route, Rule, RuleOptions};

use super::{FiltersOf, MergedSpec, PolicyFilters, Traffic};
use crate::memo::Query;
use crate::policies::{
    AppliedPolicy, PolicyEffects, PolicyStack, RoutePlace, RulePolicies, l4_protocol, provenance,
};
use crate::policy_targets::Target;
use crate::route_kinds::RouteKind;
use crate::security_policy;
use crate::view::View;

/// Applies policies to the rules of a route on one listener, and collects the clusters that they call for.
pub(crate) struct FilterApplier<'a> {
    pub(crate) place: &'a RoutePlace<'a>,
    pub(crate) effects: &'a mut PolicyEffects,
}

impl FilterApplier<'_> {
    /// A rule that fails every request gets no filters, since one of them could respond in its place.
    pub(crate) fn rule(&mut self, rule: &mut Rule, policies: Vec<AppliedPolicy>) {
        for applied in &policies {
            if matches!(rule.action, Action::Fail(_)) {
                break;
            }
            match &self.filters(PolicyStack::of(applied), Traffic::Http).filters {
                Ok(filters) => add_filters(rule, filters),
                Err(failure) => (rule.filters, rule.action) = (Vec::new(), Action::Fail(failure.clone())),
            }
        }
        security_policy::describe_route(self.place.view, self.place.route, rule);
        rule.options = Some(Arc::clone(&self.place.view.get(&OptionsOf { policies })));
    }

    /// The authorization is that of the most specific policy that has one.
    pub(crate) fn l4_route(&mut self, route: &mut L4Route, applied: &AppliedPolicy, policies: &RulePolicies) {
        // Only an authorization is inherited from wider policies.
        let wider = applied.overridden.iter().filter(|policy| policy.kind == Kind::SecurityPolicy);
        let wider = wider.map(|policy| PolicyStack::new(policy, None));
        for stack in [PolicyStack::of(applied)].into_iter().chain(wider) {
            let mut attached = policies.of_rule.iter().chain(policies.of_listener.iter());
            let target = attached
                .find(|attached| attached.policy == stack.policy)
                .map(|attached| attached.target.clone());
            let is_whole_target =
                target.is_some_and(|target| *self.place.view.get(&CarriesNoHttp { target }));
            let traffic = Traffic::L4 { route_kind: self.place.route.kind, is_whole_target };
            match self.filters(stack.clone(), traffic).filters.as_deref() {
                Ok([]) => {}
                Ok([filter, ..]) => {
                    route.security_policy = Some(self.place.view.get(&L4Provenance { stack }));
                    return security_policy::apply_to_l4(route, filter);
                }
                Err(failure) => return close(route, failure),
            }
        }
    }

    fn filters(&mut self, stack: PolicyStack, traffic: Traffic) -> Arc<PolicyFilters> {
        let RoutePlace { view, gateway, parent, listener, .. } = self.place;
        let resolved = view.get(&FiltersOf::new(
            view,
            stack,
            Some(gateway.clone()),
            Some((parent.key(), listener)),
            traffic,
        ));
        self.effects
            .clusters
            .extend(resolved.clusters.iter().map(|cluster| (cluster.key.clone(), Arc::clone(cluster))));
        resolved
    }
}

/// A rule's own CORS filter beats the policy's.
fn add_filters(rule: &mut Rule, filters: &[Filter]) {
    let has_cors = rule.cors().is_some();
    rule.filters
        .extend(filters.iter().filter(|filter| !(has_cors && matches!(filter, Filter::Cors(_)))).cloned());
}

fn close(route: &mut L4Route, failure: &Failure) {
    for backend in &mut route.backends {
        backend.target = portcullis_model::Target::Fail(failure.clone());
    }
}

/// Query: whether a target is an L4 route, or has only L4 listeners.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct CarriesNoHttp {
    pub(super) target: Target,
}

impl Query for CarriesNoHttp {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        match self.target.object.kind {
            Kind::Gateway | Kind::ListenerSet => l4_protocol(view, &self.target).is_some(),
            kind => !RouteKind::of(kind).is_some_and(|route| route.protocol().is_http()),
        }
    }
}

/// Query: the options of the rules under some policies, which hold only their provenance. The rules share them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct OptionsOf {
    policies: Vec<AppliedPolicy>,
}

impl Query for OptionsOf {
    type Value = Arc<RuleOptions>;

    fn compute(&self, view: &View<'_>) -> Arc<RuleOptions> {
        let filter_policies =
            self.policies.iter().map(|applied| Arc::new(effective_policy(view, applied))).collect();
        Arc::new(RuleOptions { filter_policies, ..RuleOptions::default() })
    }
}

fn effective_policy(view: &View<'_>, applied: &AppliedPolicy) -> EffectivePolicy {
    let stack = PolicyStack::of(applied);
    let effective = MergedSpec::of(view, &stack).map(|spec| spec.settings()).unwrap_or_default();
    provenance(view, &effective, &stack.policies(), &applied.overridden)
}

/// Query: the provenance of an L4 route's authorization. The routes under the same policies share it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct L4Provenance {
    stack: PolicyStack,
}

impl Query for L4Provenance {
    type Value = EffectivePolicy;

    fn compute(&self, view: &View<'_>) -> EffectivePolicy {
        let mut effective = MergedSpec::of(view, &self.stack).map(|spec| spec.settings()).unwrap_or_default();
        effective
            .as_object_mut()
            .into_iter()
            .for_each(|fields| fields.retain(|name, _| name == "authorization"));
        provenance(view, &effective, &self.stack.policies(), &[])
    }
}
