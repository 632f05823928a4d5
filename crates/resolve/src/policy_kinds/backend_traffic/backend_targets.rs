//! Applies the BackendTrafficPolicies that target a Service or a Backend.
//!
//! Such a *backend policy* is merged over the policy of the whole Gateway. It configures one cluster, which all rules that
//! forward to the backend share. A more specific policy takes precedence: if a policy on a rule, its route, its listener
//! or its ListenerSet has cluster settings, that rule gets a cluster of its own, and the backend policy does not apply.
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

/// Applies the policies of a rule's backends on one listener. This must run before the rule's own policy is applied.
/// That policy then skips the backends that have been given a cluster here.
pub(crate) struct BackendPolicyApplier<'a> {
    place: &'a RoutePlace<'a>,
    /// The policy of each backend that has one, with the backend's index in the rule.
    policies: Vec<(usize, ObjectKey)>,
    /// The policies that have taken effect, each merged over the Gateway's.
    applied: Vec<PolicyStack>,
}

impl<'a> BackendPolicyApplier<'a> {
    /// The applier for a rule with these backends. `None` if no usable backend has a policy.
    pub(crate) fn new(place: &'a RoutePlace<'a>, backends: &[WeightedBackend]) -> Option<Self> {
        let mut policies = Vec::new();
        for (index, backend) in backends.iter().enumerate() {
            if backend.cluster().is_some()
                && let Some(policy) = backend_policy(place.view, &backend.origin)
            {
                policies.push((index, policy));
            }
        }
        if policies.is_empty() {
            return None;
        }
        Some(BackendPolicyApplier { place, policies, applied: Vec::new() })
    }

    /// Applies the policies to a rule's backends. Does nothing if the rule does not forward, for example because another
    /// policy has made it fail. `rule_policy` is the BackendTrafficPolicy of the rule itself.
    pub(crate) fn apply_to_rule(
        &mut self,
        rule: &mut Rule,
        rule_policy: Option<&AppliedPolicy>,
        effects: &mut PolicyEffects,
    ) {
        if let Action::Forward(forward) = &mut rule.action {
            self.apply(&mut forward.backends, rule_policy, effects);
        }
    }

    /// Applies the policies to an L4 route's backends. `rule_policy` is the BackendTrafficPolicy of the route's rule.
    pub(crate) fn apply_to_l4(
        &mut self,
        route: &mut L4Route,
        rule_policy: Option<&AppliedPolicy>,
        effects: &mut PolicyEffects,
    ) {
        self.apply(&mut route.backends, rule_policy, effects);
    }

    /// Points each backend at the cluster that its policy configures, unless the rule has cluster settings of its own. A
    /// backend whose policy is invalid fails.
    fn apply(
        &mut self,
        backends: &mut [WeightedBackend],
        rule_policy: Option<&AppliedPolicy>,
        effects: &mut PolicyEffects,
    ) {
        let view = self.place.view;
        let gateway_policy = gateway_policy(view, KIND, &self.place.gateway);
        let rule_has_cluster_settings = rule_policy
            .is_some_and(|applied| overrides_backend_policies(view, applied, gateway_policy.as_ref()));

        // The route now needs its own version for each listener, if only to record the use of these policies.
        effects.needs_variants = true;

        for (index, policy) in &self.policies {
            let Some(backend) = backends.get_mut(*index) else { continue };
            // A *variant* of a cluster is a copy with other settings. A backend that already uses one, such as from an
            // Ingress's annotations, keeps it.
            let is_overridden =
                rule_has_cluster_settings || backend.cluster().is_some_and(|key| key.variant.is_some());
            effects
                .backend_policies
                .insert(BackendPolicyUse { backend: backend.origin.clone(), is_overridden });
            if is_overridden {
                continue;
            }

            let stack = PolicyStack::new(policy, gateway_policy.as_ref());
            let mut applier = TrafficApplier { place: self.place, effects };
            match applier.settings(&stack) {
                Ok(settings) => {
                    let variant = Variant::for_backend(&stack, &settings.traffic, self.place);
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

    /// Adds the policies that were applied, and their fields, to the rule's record of where its settings came from.
    pub(crate) fn record(self, provenance: &mut Option<Arc<EffectivePolicy>>) {
        for stack in self.applied {
            let from_backend = self.place.view.get(&BackendProvenance { stack });
            let Some(combined) = provenance.as_mut().map(Arc::make_mut) else {
                *provenance = Some(from_backend);
                continue;
            };

            for policy in &from_backend.policies {
                if !combined.policies.contains(policy) {
                    combined.policies.push(policy.clone());
                }
            }
            combined.fields.extend(from_backend.fields.iter().cloned());
            combined.fields.sort_by_key(|field| Arc::clone(&field.path));
        }
    }
}

/// The policy that applies to a backend. A policy that admission has rejected is ignored. Elsewhere such a policy blocks
/// its target, in case it was meant to protect it. But a policy on a backend cannot configure any protection. (A policy
/// that passed admission and has invalid settings is returned, and makes the backend fail.)
fn backend_policy(view: &View<'_>, backend: &Origin) -> Option<ObjectKey> {
    let kind = [Kind::Service, Kind::Backend].into_iter().find(|kind| kind.as_str() == &*backend.kind)?;
    let object = ObjectKey::new(kind, &backend.namespace, Arc::clone(&backend.name));
    // Most backends have no policy. This check is cheaper than `winner`, whose result is cached for each backend.
    if view.attached(KIND, &object).is_empty() {
        return None;
    }
    winner(view, KIND, policy_targets::Target::new(object, None))
        .filter(|policy| view.object(policy).is_some())
}

/// Whether a rule's policy has cluster settings, apart from those that it inherits from the whole Gateway's policy.
fn overrides_backend_policies(
    view: &View<'_>,
    rule_policy: &AppliedPolicy,
    gateway_policy: Option<&ObjectKey>,
) -> bool {
    let policies = PolicyStack::from_applied(rule_policy).policies();
    policies.iter().any(|policy| Some(policy) != gateway_policy && has_cluster_settings(view, policy))
}

/// Whether a policy, taken by itself, is valid and sets anything about clusters.
fn has_cluster_settings(view: &View<'_>, policy: &ObjectKey) -> bool {
    let resolved = view.get(&SettingsOf { stack: PolicyStack::new(policy, None) });
    let Ok(settings) = &resolved.settings else { return false };
    !settings.traffic.is_default() || settings.routing.is_some()
}

/// Query: the fields that a backend's own policy sets, without those that it inherits from the Gateway's policy.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct BackendProvenance {
    stack: PolicyStack,
}

impl Query for BackendProvenance {
    type Value = EffectivePolicy;

    fn compute(&self, view: &View<'_>) -> EffectivePolicy {
        let effective_settings = CombinedSpec::effective_settings(view, &self.stack);
        let mut effective_policy = provenance(view, &effective_settings, &self.stack.policies(), &[]);

        let backend_policy = origin(&self.stack.policy);
        effective_policy.fields.retain(|field| field.origin == backend_policy);
        effective_policy.policies = vec![backend_policy];
        effective_policy
    }
}
