//! Applies the BackendTrafficPolicies that target a Service or a Backend.
//!
//! Such a policy is merged over that of the whole Gateway, and configures one cluster for all rules that forward to the
//! backend. A rule keeps its own cluster if a policy on it, its route, its listener or its ListenerSet has cluster settings.
//!
//! Source: Envoy Gateway's `mergeBackends`, which is always on here.

use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{Action, EffectivePolicy, L4Route, Origin, Rule, Target, WeightedBackend};

use super::combined_spec::CombinedSpec;
use super::routes::TrafficApplier;
use super::settings::SettingsOf;
use super::variants::Variant;
use crate::attachment::policy_attachment::{PolicyStack, provenance};
use crate::attachment::policy_hierarchy::{AppliedPolicy, gateway_policy};
use crate::base::memo::Query;
use crate::base::origin::origin;
use crate::base::view::View;
use crate::policy_kinds::route_place::{BackendPolicyUse, PolicyEffects, RoutePlace};
use crate::references::policy_targets::{self, winner};

const KIND: Kind = Kind::BackendTrafficPolicy;

/// Applies the policies of a rule's backends on one listener. It runs before the rule's own policy, which leaves those backends alone.
pub(crate) struct BackendPolicyApplier<'a> {
    place: &'a RoutePlace<'a>,
    /// The policy of each backend that has one, by the backend's position.
    policies: Vec<(usize, ObjectKey)>,
    /// Those that are in effect.
    applied: Vec<PolicyStack>,
}

impl<'a> BackendPolicyApplier<'a> {
    /// `None` if no backend has a policy.
    pub(crate) fn new(place: &'a RoutePlace<'a>, backends: &[WeightedBackend]) -> Option<Self> {
        let usable = backends.iter().enumerate().filter(|(_, backend)| backend.cluster().is_some());
        let policies: Vec<_> = usable
            .filter_map(|(index, backend)| Some((index, policy_of(place.view, &backend.origin)?)))
            .collect();
        (!policies.is_empty()).then_some(BackendPolicyApplier { place, policies, applied: Vec::new() })
    }

    /// `of_rule` is the BackendTrafficPolicy of the rule itself.
    pub(crate) fn rule(
        &mut self,
        rule: &mut Rule,
        of_rule: Option<&AppliedPolicy>,
        effects: &mut PolicyEffects,
    ) {
        if let Action::Forward(forward) = &mut rule.action {
            self.backends(&mut forward.backends, of_rule, effects);
        }
    }

    pub(crate) fn l4_route(
        &mut self,
        route: &mut L4Route,
        of_rule: Option<&AppliedPolicy>,
        effects: &mut PolicyEffects,
    ) {
        self.backends(&mut route.backends, of_rule, effects);
    }

    fn backends(
        &mut self,
        backends: &mut [WeightedBackend],
        of_rule: Option<&AppliedPolicy>,
        effects: &mut PolicyEffects,
    ) {
        let view = self.place.view;
        let of_gateway = gateway_policy(view, KIND, &self.place.gateway);
        let in_effect = of_rule.into_iter().flat_map(|applied| PolicyStack::from_applied(applied).policies());
        let mut more_specific = in_effect.filter(|policy| Some(policy) != of_gateway.as_ref());
        let rule_has_clusters = more_specific.any(|policy| has_cluster_settings(view, &policy));
        effects.has_applied = true;
        for (index, policy) in &self.policies {
            let Some(backend) = backends.get_mut(*index) else { continue };
            let is_overridden =
                rule_has_clusters || backend.cluster().is_some_and(|key| key.variant.is_some());
            let backend_origin = backend.origin.clone();
            effects.backend_policies.insert(BackendPolicyUse { backend: backend_origin, is_overridden });
            if is_overridden {
                continue;
            }
            let stack = PolicyStack::new(policy, of_gateway.as_ref());
            let mut applier = TrafficApplier { place: self.place, effects };
            match applier.settings(&stack) {
                Ok(settings) => {
                    let variant = Variant::of_backend(&stack, &settings.traffic, self.place);
                    applier.use_variant(backend, &variant, &settings);
                }
                Err(failure) => {
                    effects.failed_policies.insert(policy.clone());
                    backend.target = Target::Fail(failure);
                }
            }
            if !self.applied.contains(&stack) {
                self.applied.push(stack);
            }
        }
    }

    /// Adds the policies that were applied to the provenance of the rule's own.
    pub(crate) fn record(self, provenance: &mut Option<Arc<EffectivePolicy>>) {
        for stack in self.applied {
            let own = self.place.view.get(&BackendProvenance { stack });
            let Some(all) = provenance.as_mut().map(Arc::make_mut) else {
                *provenance = Some(own);
                continue;
            };
            for policy in &own.policies {
                if !all.policies.contains(policy) {
                    all.policies.push(policy.clone());
                }
            }
            all.fields.extend(own.fields.iter().cloned());
            all.fields.sort_by_key(|field| Arc::clone(&field.path));
        }
    }
}

/// The policy on a backend. One that admission rejects has no effect: it cannot hold a protection.
fn policy_of(view: &View<'_>, backend: &Origin) -> Option<ObjectKey> {
    let kind = [Kind::Service, Kind::Backend].into_iter().find(|kind| kind.as_str() == &*backend.kind)?;
    let object = ObjectKey::new(kind, &backend.namespace, Arc::clone(&backend.name));
    // Most backends have none, and need no query.
    if view.attached(KIND, &object).is_empty() {
        return None;
    }
    winner(view, KIND, policy_targets::Target::new(object, None))
        .filter(|policy| view.object(policy).is_some())
}

fn has_cluster_settings(view: &View<'_>, policy: &ObjectKey) -> bool {
    let resolved = view.get(&SettingsOf { stack: PolicyStack::new(policy, None) });
    resolved
        .settings
        .as_ref()
        .is_ok_and(|settings| !settings.traffic.is_default() || settings.routing.is_some())
}

/// Query: the fields that a backend's own policy sets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct BackendProvenance {
    stack: PolicyStack,
}

impl Query for BackendProvenance {
    type Value = EffectivePolicy;

    fn compute(&self, view: &View<'_>) -> EffectivePolicy {
        let effective =
            CombinedSpec::of(view, &self.stack).map(|combined| combined.spec.settings()).unwrap_or_default();
        let mut all = provenance(view, &effective, &self.stack.policies(), &[]);
        let own = origin(&self.stack.policy);
        all.fields.retain(|field| field.origin == own);
        all.policies = vec![own];
        all
    }
}
