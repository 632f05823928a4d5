//! Adds the filters of SecurityPolicies and EnvoyExtensionPolicies to a route.
//!
//! A *stack* is the policy that applies to a rule, together with the parent policy that it is merged into, if any. A
//! stack *fails closed* if it cannot be enforced. The rule then responds with an error.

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

/// Applies policies to the rules of a route on one listener. It also collects the clusters of the services that their
/// filters call.
pub(crate) struct FilterApplier<'a> {
    pub(crate) place: &'a RoutePlace<'a>,
    pub(crate) effects: &'a mut PolicyEffects,
}

impl FilterApplier<'_> {
    /// Adds the filters of `policies` to a rule, or makes the rule fail if one of them fails closed.
    ///
    /// The rule's options are replaced by new ones that record these policies. The caller restores the options that the
    /// route had set itself.
    pub(crate) fn apply_to_rule(&mut self, rule: &mut Rule, policies: &[AppliedPolicy]) {
        let view = self.place.view;
        let mut extras = RuleExtras::default();
        for applied in policies {
            // A rule that fails every request must keep doing so. It gets no filters, because a filter, such as a script,
            // could send a response of its own.
            if matches!(rule.action, Action::Fail(_)) {
                break;
            }
            let resolved = self.resolve_filters(PolicyStack::from_applied(applied), Traffic::Http);
            extras.checks_as_forward_auth |= resolved.checks_as_forward_auth;
            match &resolved.filters {
                Ok(filters) => add_filters(rule, filters),
                Err(failure) => {
                    rule.filters = Vec::new();
                    rule.action = Action::Fail(failure.clone());
                }
            }
        }
        security_policy::fill_route_metadata(view, self.place.route, rule);

        let filter_policies: Vec<_> =
            policies.iter().map(|applied| view.get(&Provenance { applied: applied.clone() })).collect();
        if let Some(applied) = policies.iter().find(|applied| applied.policy.kind == Kind::SecurityPolicy) {
            let skip = view.get(&AuthenticationSkipOf { stack: PolicyStack::from_applied(applied) });
            extras.authentication_skip.clone_from(&skip.skip);
        }

        let mut options = RuleOptions { filter_policies, ..RuleOptions::default() };
        options.set_extras(&extras);
        rule.options = Some(Arc::new(options));
    }

    /// Gives an L4 route its authorization, which is the only setting of these policies that applies to L4 traffic.
    ///
    /// The policies that cover the route are tried from the most specific to the widest. The first that has an
    /// authorization supplies it. If a policy fails closed before then, the route's connections fail too.
    pub(crate) fn apply_to_l4(
        &mut self,
        route: &mut L4Route,
        applied: &AppliedPolicy,
        policies: &RulePolicies,
    ) {
        // Normally the most specific policy overrides the wider ones entirely. But an L4 route inherits the authorization
        // of a wider policy, so that a specific policy without one does not leave the route open.
        let wider_policies = applied.overridden.iter().filter(|policy| policy.kind == Kind::SecurityPolicy);
        let wider_stacks = wider_policies.map(|policy| PolicyStack::new(policy, None));

        for stack in [PolicyStack::from_applied(applied)].into_iter().chain(wider_stacks) {
            let mut all_attached = policies.on_rule.iter().chain(policies.on_listener.iter());
            let attached = all_attached.find(|attached| attached.policy == stack.policy);
            let is_whole_target =
                attached.is_some_and(|attached| carries_no_http(self.place.view, &attached.target));
            let traffic = Traffic::L4 { route_kind: self.place.route.kind, is_whole_target };

            match self.resolve_filters(stack.clone(), traffic).filters.as_deref() {
                // This policy has no authorization.
                Ok([]) => {}
                Ok([authorization, ..]) => {
                    route.security_policy = Some(self.place.view.get(&L4Provenance { stack }));
                    security_policy::apply_to_l4(route, authorization);
                    return;
                }
                Err(failure) => {
                    fail_backends(route, failure);
                    return;
                }
            }
        }
    }

    /// The filters of a stack on this listener. Also records the stack's clusters, and whether it fails closed.
    fn resolve_filters(&mut self, stack: PolicyStack, traffic: Traffic) -> Arc<PolicyFilters> {
        let RoutePlace { view, gateway, parent, listener, .. } = self.place;
        let policy = stack.policy.clone();
        let query =
            FiltersOf::new(view, stack, Some(gateway.clone()), Some((parent.key(), listener)), traffic);
        let resolved = view.get(&query);

        for cluster in &resolved.clusters {
            self.effects.clusters.insert(cluster.key.clone(), Arc::clone(cluster));
        }
        if resolved.filters.is_err() {
            self.effects.failed_policies.insert(policy);
        }
        resolved
    }
}

/// Appends a policy's filters to a rule. A rule's own CORS filter takes precedence over the policy's.
fn add_filters(rule: &mut Rule, filters: &[Filter]) {
    let has_own_cors = rule.cors().is_some();
    for filter in filters {
        let is_overridden = has_own_cors && matches!(filter, Filter::Cors(_));
        if !is_overridden {
            rule.filters.push(filter.clone());
        }
    }
}

fn fail_backends(route: &mut L4Route, failure: &Failure) {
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

/// Query: whether all listeners that a target covers have an L4 protocol.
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

/// Query: the effective settings of an applied policy, each with the policy that set it. All rules under that policy
/// share the result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Provenance {
    applied: AppliedPolicy,
}

impl Query for Provenance {
    type Value = EffectivePolicy;

    fn compute(&self, view: &View<'_>) -> EffectivePolicy {
        let stack = PolicyStack::from_applied(&self.applied);
        let effective_settings = MergedSpec::for_stack(view, &stack).map_or_default(|spec| spec.settings());
        provenance(view, &effective_settings, &stack.policies(), &self.applied.overridden)
    }
}

/// Query: which policy set each field of an L4 route's authorization. The routes under the same policies share the
/// result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct L4Provenance {
    stack: PolicyStack,
}

impl Query for L4Provenance {
    type Value = EffectivePolicy;

    fn compute(&self, view: &View<'_>) -> EffectivePolicy {
        let mut effective_settings =
            MergedSpec::for_stack(view, &self.stack).map_or_default(|spec| spec.settings());
        if let Some(fields) = effective_settings.as_object_mut() {
            fields.retain(|name, _| name == "authorization");
        }
        provenance(view, &effective_settings, &self.stack.policies(), &[])
    }
}
