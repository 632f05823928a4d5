//! Adds the filters of SecurityPolicies and EnvoyExtensionPolicies to a route.

use std::sync::Arc;

use portcullis_api::Kind;
use portcullis_model::{Action, EffectivePolicy, Failure, Filter, L4Route, Rule, RuleExtras, RuleOptions};

use super::authentication_skip::AuthenticationSkipOf;
use super::{FiltersOf, MergedSpec, PolicyFilters, Traffic};
use crate::attachment::policy_attachment::{PolicyStack, l4_protocol, provenance};
use crate::attachment::policy_hierarchy::AppliedPolicy;
use crate::base::memo::Query;
use crate::base::route_kinds::RouteKind;
use crate::base::view::View;
use crate::policy_kinds::route_place::{PolicyEffects, RoutePlace, RulePolicies};
use crate::policy_kinds::security_policy;
use crate::references::policy_targets::Target;

/// Applies policies to the rules of a route on one listener, and collects the clusters that they call for.
pub(crate) struct FilterApplier<'a> {
    pub(crate) place: &'a RoutePlace<'a>,
    pub(crate) effects: &'a mut PolicyEffects,
}

impl FilterApplier<'_> {
    /// A rule that fails every request gets no filters, since one of them could respond in its place.
    pub(crate) fn rule(&mut self, rule: &mut Rule, policies: &[AppliedPolicy]) {
        let mut extras = RuleExtras::default();
        for applied in policies {
            if matches!(rule.action, Action::Fail(_)) {
                break;
            }
            let resolved = self.filters(PolicyStack::from_applied(applied), Traffic::Http);
            extras.checks_as_forward_auth |= resolved.checks_as_forward_auth;
            match &resolved.filters {
                Ok(filters) => add_filters(rule, filters),
                Err(failure) => (rule.filters, rule.action) = (Vec::new(), Action::Fail(failure.clone())),
            }
        }
        security_policy::describe_route(self.place.view, self.place.route, rule);
        let provenance = |applied| self.place.view.get(&Provenance { applied });
        let filter_policies: Vec<_> = policies.iter().cloned().map(provenance).collect();
        if let Some(applied) = policies.iter().find(|applied| applied.policy.kind == Kind::SecurityPolicy) {
            let skip =
                self.place.view.get(&AuthenticationSkipOf { stack: PolicyStack::from_applied(applied) });
            extras.authentication_skip.clone_from(&skip.skip);
        }
        let mut options = RuleOptions { filter_policies, ..RuleOptions::default() };
        options.set_extras(&extras);
        rule.options = Some(Arc::new(options));
    }

    /// The authorization is that of the most specific policy that has one.
    pub(crate) fn l4_route(&mut self, route: &mut L4Route, applied: &AppliedPolicy, policies: &RulePolicies) {
        // Only an authorization is inherited from wider policies.
        let wider = applied.overridden.iter().filter(|policy| policy.kind == Kind::SecurityPolicy);
        let wider = wider.map(|policy| PolicyStack::new(policy, None));
        for stack in [PolicyStack::from_applied(applied)].into_iter().chain(wider) {
            let mut attached = policies.of_rule.iter().chain(policies.of_listener.iter());
            let target = attached
                .find(|attached| attached.policy == stack.policy)
                .map(|attached| attached.target.clone());
            let is_whole_target = target.is_some_and(|target| carries_no_http(self.place.view, &target));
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
        let policy = stack.policy.clone();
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
        if resolved.filters.is_err() {
            self.effects.failed_policies.insert(policy);
        }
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

/// Whether a target is an L4 route, or has only L4 listeners.
pub(super) fn carries_no_http(view: &View<'_>, target: &Target) -> bool {
    match target.object.kind {
        Kind::Gateway | Kind::ListenerSet => *view.get(&HasOnlyL4Listeners { target: target.clone() }),
        kind => !RouteKind::from_kind(kind).is_some_and(|route| route.protocol().is_http()),
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct HasOnlyL4Listeners {
    target: Target,
}

impl Query for HasOnlyL4Listeners {
    type Value = bool;

    fn compute(&self, view: &View<'_>) -> bool {
        l4_protocol(view, &self.target).is_some()
    }
}

/// Query: the provenance of the filters of the rules under a policy. The rules share it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Provenance {
    applied: AppliedPolicy,
}

impl Query for Provenance {
    type Value = EffectivePolicy;

    fn compute(&self, view: &View<'_>) -> EffectivePolicy {
        let stack = PolicyStack::from_applied(&self.applied);
        let effective = MergedSpec::of(view, &stack).map(|spec| spec.settings()).unwrap_or_default();
        provenance(view, &effective, &stack.policies(), &self.applied.overridden)
    }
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
