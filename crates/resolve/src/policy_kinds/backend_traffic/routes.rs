//! Applies BackendTrafficPolicies to a route. Their filters, timeouts and retries are added to its rules. Their
//! connection and load balancing settings go into a *variant* of each backend's cluster: a copy with those settings.
//!
//! A *stack* is the policy that applies, together with the parent policy that it is merged into. A *wider* policy is one
//! with a less specific target, such as the Gateway. *Provenance* is the record of which policy set each field, which the
//! `explain` and `status` commands show.

use std::sync::Arc;

use portcullis_api::{FieldPath, Kind, ObjectKey};
use portcullis_model::{
    Action, Cluster, EffectivePolicy, Failure, FailureReason, Filter, L4Route, LoadBalancer, Origin, Rule,
    RuleOptions, Target, TrafficPolicy, WeightedBackend,
};

use super::applicability::remove_unused_fields;
use super::combined_spec::CombinedSpec;
use super::response_override::hide_secret_headers;
use super::rule_options::stat_name;
use super::settings::{Settings, SettingsOf};
use super::variants::{Variant, module_error};
use crate::attachment::policy_attachment::{PolicyStack, provenance};
use crate::attachment::policy_hierarchy::AppliedPolicy;
use crate::base::causes::PICKER_TAKES_PRECEDENCE;
use crate::base::finding::Finding;
use crate::base::memo::Query;
use crate::base::view::View;
use crate::policy_kinds::route_place::{PolicyEffects, RoutePlace};
use crate::references::endpoints::may_reach_blocked_addresses;

/// Applies policies to the rules of a route on one listener, and collects the clusters that they call for.
pub(crate) struct TrafficApplier<'a> {
    pub(crate) place: &'a RoutePlace<'a>,
    pub(crate) effects: &'a mut PolicyEffects,
}

impl TrafficApplier<'_> {
    /// The settings of a stack of policies on this Gateway. If they are invalid, the error is the response to give instead.
    pub(super) fn settings(&self, stack: &PolicyStack) -> Result<Arc<Settings>, Failure> {
        let settings = self.place.view.get(&SettingsOf { stack: stack.clone() }).settings.clone()?;
        match module_error(self.place.view, &settings.traffic, &self.place.gateway) {
            Some(error) => {
                Err(Failure { status: 500, reason: FailureReason::FilterUnresolved, message: error.message })
            }
            None => Ok(settings),
        }
    }

    /// A rule with its policy applied. If the policy is invalid, the rule fails.
    pub(crate) fn apply_to_rule(&mut self, mut rule: Rule, applied: AppliedPolicy) -> Rule {
        let stack = PolicyStack::from_applied(&applied);
        rule.options = Some(Arc::new(self.options(&rule, &stack, applied)));
        let settings = match self.settings(&stack) {
            Ok(settings) => settings,
            // A rule that already fails keeps its own error.
            Err(_) if matches!(rule.action, Action::Fail(_)) => return rule,
            Err(failure) => {
                self.effects.failed_policies.insert(stack.policy);
                return Rule { filters: Vec::new(), action: Action::Fail(failure), ..rule };
            }
        };

        // The rule of an Ingress may already have a compression filter from its IngressClass. A rule may have only one,
        // so the policy's replaces it.
        if settings.filters.iter().any(is_compression) {
            rule.filters.retain(|filter| !is_compression(filter));
        }
        let applicable = settings.filters.iter().filter(|filter| applies_to(filter, &rule.action));
        rule.filters.extend(applicable.cloned());
        hide_secret_headers(&mut rule);

        if let Action::Forward(forward) = &mut rule.action {
            self.use_variants(&mut forward.backends, rule.id.index, &stack, &settings);
            self.set_timeouts_and_retry(&mut rule, &settings);
        }
        rule
    }

    /// The options that the policy gives a rule. They include this policy's provenance, and keep that of the
    /// SecurityPolicy and EnvoyExtensionPolicy, which were applied before.
    fn options(&self, rule: &Rule, stack: &PolicyStack, applied: AppliedPolicy) -> RuleOptions {
        let mut options = match &self.place.view.get(&SettingsOf { stack: stack.clone() }).settings {
            Ok(settings) => RuleOptions::clone(&settings.options),
            Err(_) => RuleOptions::default(),
        };
        options.effective_policy = Some(self.place.view.get(&Provenance { applied }));
        options.stat_name = options.stat_name.as_ref().map(|pattern| stat_name(pattern, &rule.id));
        if let Some(earlier) = &rule.options {
            options.filter_policies.clone_from(&earlier.filter_policies);
        }
        options
    }

    /// Gives a rule the policy's timeouts and retries, where it has none of its own. The policy's request timeout applies
    /// only if the rule has neither timeout. Its timeout for each attempt comes with its retries, and applies only if the
    /// rule has neither `retry` nor `timeouts.backendRequest`.
    fn set_timeouts_and_retry(&self, rule: &mut Rule, settings: &Settings) {
        // We must look at the HTTPRoute as it was written. A route that sets a timeout to zero has turned it off, and
        // the policy must not override that. But in the model, such a timeout looks the same as one that is not set.
        let route = self.place.view.http_route(self.place.route);
        let written =
            route.as_ref().and_then(|route| route.spec.rules.get(rule.id.index)?.timeouts.as_deref());
        let has_request_timeout = written.is_some_and(|timeouts| timeouts.request.is_some());
        let has_backend_timeout = written.is_some_and(|timeouts| timeouts.backend_request.is_some());

        if !has_request_timeout && !has_backend_timeout {
            rule.timeouts.request = settings.request_timeout;
        }

        if rule.retry.is_none()
            && let Some(policy_retry) = &settings.retry
        {
            let mut retry = policy_retry.retry.clone();
            if !has_backend_timeout {
                rule.timeouts.backend_request = policy_retry.timeout;
                retry.options.times_only_response_head = policy_retry.timeout.is_some();
            }
            rule.retry = Some(Box::new(retry));
        }
    }

    /// Applies a policy to an L4 route. Settings that it leaves unset come from the wider policies that it overrides, if
    /// those are valid. If the policy itself is invalid, all backends fail.
    pub(crate) fn apply_to_l4(&mut self, route: &mut L4Route, applied: AppliedPolicy) {
        let mut stack = PolicyStack::from_applied(&applied);
        // Only valid wider policies can serve as fallbacks.
        let (fallbacks, invalid) = applied
            .overridden
            .into_iter()
            .partition(|wider| self.settings(&PolicyStack::new(wider, None)).is_ok());
        stack.fallbacks = fallbacks;

        let provenance = L4Provenance { kind: self.place.route.kind, stack: stack.clone(), invalid };
        route.effective_policy = Some(self.place.view.get(&provenance));

        // Only the first rule of an L4 route is served.
        let rule_index = 0;
        match self.settings(&stack) {
            Ok(settings) => self.use_variants(&mut route.backends, rule_index, &stack, &settings),
            Err(failure) => {
                self.effects.failed_policies.insert(stack.policy);
                for backend in &mut route.backends {
                    backend.target = Target::Fail(failure.clone());
                }
            }
        }
    }

    /// Points each backend of a rule at the variant of its cluster that has the policy's settings.
    fn use_variants(
        &mut self,
        backends: &mut [WeightedBackend],
        rule_index: usize,
        stack: &PolicyStack,
        settings: &Settings,
    ) {
        let variant = Variant::new(stack, &settings.traffic, self.place, rule_index);
        for backend in backends {
            let Some(cluster) = self.use_variant(backend, &variant, settings) else { continue };
            if cluster.policy.is_picked {
                self.report_picker_precedence(&backend.origin, rule_index, stack, &settings.traffic);
            }
        }
    }

    /// Points a backend at the variant of its cluster, and returns that cluster. `None` if the backend stays as it is.
    pub(super) fn use_variant(
        &mut self,
        backend: &mut WeightedBackend,
        variant: &Variant,
        settings: &Settings,
    ) -> Option<Arc<Cluster>> {
        // A backend that already uses a variant keeps it. The variant may come from an Ingress's annotations, and have TLS
        // settings that must not be lost. Or it comes from the backend's own policy, which takes precedence.
        let plain_key = backend.cluster().filter(|key| key.variant.is_none())?;
        let cluster = variant.cluster(self.place.view, settings, plain_key)?;

        // The variant omits a health check that could reach a blocked address. Record that, so that the policy is warned.
        if settings.traffic.health_check.is_some()
            && may_reach_blocked_addresses(self.place.view, &cluster.key.endpoints)
        {
            self.effects.skipped_checks.extend(variant.policies());
        }

        backend.target = Target::Cluster(cluster.key.clone());
        self.effects.clusters.insert(cluster.key.clone(), Arc::clone(&cluster));
        Some(cluster)
    }

    /// Warns about load balancer settings that have no effect on an InferencePool. These settings are meant to send a
    /// request to one particular endpoint, but the pool's endpoint picker makes that choice instead.
    fn report_picker_precedence(
        &mut self,
        pool: &Origin,
        rule_index: usize,
        stack: &PolicyStack,
        traffic: &TrafficPolicy,
    ) {
        let mut report = |field: &str| {
            let message = format!(
                "loadBalancer.{field} of {} does not apply to {pool}, whose endpoint picker chooses the endpoint",
                stack.policy
            );
            let path = FieldPath::of("spec").field("rules").index(rule_index);
            self.effects.picker_findings.push(Finding::new(&PICKER_TAKES_PRECEDENCE, path, message));
        };

        if !traffic.endpoint_override.is_empty() {
            report("endpointOverride");
        }
        if matches!(traffic.load_balancer, LoadBalancer::ConsistentHash(_)) {
            report("consistentHash");
        }
    }
}

fn is_compression(filter: &Filter) -> bool {
    matches!(filter, Filter::Compression(_))
}

/// Whether a policy's filter is added to a rule with this action. As in Envoy Gateway, rate limits apply only to rules
/// that forward. A rule that always fails gets only `responseOverride`, which can replace its error response.
fn applies_to(filter: &Filter, action: &Action) -> bool {
    match action {
        Action::Forward(_) => true,
        Action::Redirect(_) | Action::Respond(_) => {
            !matches!(filter, Filter::LocalRateLimit(_) | Filter::GlobalRateLimit(_))
        }
        Action::Fail(_) => matches!(filter, Filter::ResponseOverride(_)),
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
        let effective_settings = CombinedSpec::effective_settings(view, &stack);
        provenance(view, &effective_settings, &stack.policies(), &self.applied.overridden)
    }
}

/// Query: the effective settings of an L4 route, each with the policy that set it. The routes of a kind under the same
/// policies share the result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct L4Provenance {
    kind: Kind,
    stack: PolicyStack,
    /// The wider policies that supply nothing, because they are invalid.
    invalid: Vec<ObjectKey>,
}

impl Query for L4Provenance {
    type Value = EffectivePolicy;

    fn compute(&self, view: &View<'_>) -> EffectivePolicy {
        let L4Provenance { kind, stack, invalid } = self;
        let mut effective_settings = CombinedSpec::effective_settings(view, stack);
        remove_unused_fields(&mut effective_settings, *kind);

        let merged_policies = PolicyStack::new(&stack.policy, stack.merged_into.as_ref()).policies();
        let wider_policies = [stack.fallbacks.as_slice(), invalid].concat();
        let mut effective_policy = provenance(view, &effective_settings, &merged_policies, &wider_policies);

        // `provenance` has listed all wider policies as overridden. But one that supplies a field is in effect after
        // all, so it is moved from `overridden` to `policies`.
        let EffectivePolicy { policies, fields, overridden } = &mut effective_policy;
        let suppliers =
            overridden.extract_if(.., |policy| fields.iter().any(|field| field.origin == *policy));
        policies.extend(suppliers);
        effective_policy
    }
}
