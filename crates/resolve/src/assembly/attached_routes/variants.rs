//! A route as its policies change it.
//!
//! A route inherits policies from the listener and Gateway that it attaches to, so the result can differ from listener
//! to listener. What one listener serves is a *variant* of the route.

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_api::{Kind, ObjectKey};
use portcullis_model::{
    Action, Cluster, ClusterKey, ExtrasError, Failure, FailureReason, L4Route, Route, Rule, RuleOptions,
    Target, WeightedBackend,
};

use super::enforcement::Enforcer;
use super::header_operators;
use super::mesh::MeshAdapter;
use crate::assembly::policy_filters::FilterApplier;
use crate::attachment::listeners::DeclaredListener;
use crate::attachment::policy_hierarchy::{AppliedPolicy, ROUTE_POLICY_KINDS};
use crate::attachment::restrictions::{self, RestrictionsOf};
use crate::attachment::route_attachment::Attachment;
use crate::attachment::routes::{HostRoute, IngressRoutes, ServedRoute};
use crate::base::finding::Finding;
use crate::base::memo::{Barrier, Query};
use crate::base::recent::Recent;
use crate::base::view::View;
use crate::policy_kinds::backend_traffic::{BackendPolicyApplier, TrafficApplier};
use crate::policy_kinds::route_place::{BackendPolicyUse, PolicyEffects, RoutePlace};
use crate::references::backends::ClusterOf;
use crate::references::policy_targets::sections;

/// The variant of a route on each of its listeners. The other fields record what came up while the variants were
/// computed, and are needed for the statuses of the route and its policies.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RouteVariants {
    by_listener: Vec<Variant>,
    /// The clusters that the variants use, sorted by key.
    pub(crate) clusters: Box<[Arc<Cluster>]>,
    /// The policies whose active health check is not run for at least one of the route's backends.
    pub(crate) skipped_checks: BTreeSet<ObjectKey>,
    /// The route's backends that have a BackendTrafficPolicy of their own.
    pub(crate) backend_policies: BTreeSet<BackendPolicyUse>,
    /// Findings about the parts of the route that cannot be served in the mesh, under a Service parent.
    pub(crate) mesh_findings: Box<[Finding]>,
    /// Findings about policy settings that are ignored, because the endpoint picker of an InferencePool takes precedence.
    pub(crate) picker_findings: Box<[Finding]>,
    pub(crate) policy_failures: Box<[PolicyFailure]>,
    pub(super) violations: Box<[Violation]>,
}

/// A route as one listener serves it.
#[derive(Debug, PartialEq, Eq)]
struct Variant {
    /// The object that defines the listener.
    owner: ObjectKey,
    listener: Arc<str>,
    route: ServedRoute,
}

/// Why a restriction blocks a rule on the listeners of one attachment.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Violation {
    pub(super) attachment_index: usize,
    pub(super) finding: Finding,
}

/// A policy that cannot be enforced, so that some of the route's traffic on one listener gets an error.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PolicyFailure {
    pub(crate) parent: ObjectKey,
    pub(crate) listener: Arc<str>,
    pub(crate) policy: ObjectKey,
}

impl PolicyFailure {
    /// Takes the failures that applying policies on this listener has recorded.
    fn take_all(effects: &mut PolicyEffects, parent: &ObjectKey, listener: &Arc<str>) -> Vec<Self> {
        let failure = |policy| Self { parent: parent.clone(), listener: Arc::clone(listener), policy };
        std::mem::take(&mut effects.failed_policies).into_iter().map(failure).collect()
    }
}

impl RouteVariants {
    /// Computes what each of the route's listeners serves. That takes up to four steps: apply the policies, turn on
    /// operators in header values, adapt the route to the mesh, and block the rules that violate a restriction.
    ///
    /// `None` if every listener serves the route as it is, which is the common case.
    pub(crate) fn compute(
        view: &View<'_>,
        key: &ObjectKey,
        route: &ServedRoute,
        attachments: &[Attachment],
    ) -> Option<Box<RouteVariants>> {
        let policy_kinds = view.get(&RoutePolicyKinds);
        let route_requirements = restrictions::requirements(view, key);
        // Policies are not the only reason for variants. Each listener serves only some hosts of an Ingress, the route's
        // requirements are checked for each listener, and a parent may change the route itself.
        let varies_without_policies = matches!(route, ServedRoute::Ingress(_))
            || route_requirements.is_some()
            || attachments.iter().any(|attachment| parent_changes_route(view, route, attachment));
        if policy_kinds.is_empty() && !varies_without_policies {
            return None;
        }

        // `needs_variants` starts out true if variants are needed even without policies. Otherwise it becomes true as
        // soon as a policy applies to the route.
        let mut effects =
            PolicyEffects { needs_variants: varies_without_policies, ..PolicyEffects::default() };
        let mut by_listener: Vec<Variant> = Vec::new();
        let mut policy_failures = Vec::new();
        let mut violations = Vec::new();

        for attachment in attachments {
            let parent = &attachment.parent;
            let restrictions = view.get(&RestrictionsOf { parent: parent.key().clone() });

            // An attachment that was not accepted has no listeners.
            let Ok(listeners) = &attachment.listeners else { continue };
            for name in listeners {
                // This `?` is never taken: a route has no attachment to a parent that has no Gateway.
                let gateway = parent.gateway(view)?;
                let place = RoutePlace { view, route: key, gateway, parent, listener: name, served: route };
                let mut served = place.apply_policies(&policy_kinds, &mut effects);
                policy_failures.extend(PolicyFailure::take_all(&mut effects, parent.key(), name));

                if header_operators::are_expanded(route, attachment) {
                    header_operators::enable(&mut served);
                }
                if parent.is_service() {
                    MeshAdapter { view, effects: &mut effects }.adapt_route(&mut served);
                }

                // Restrictions come last, because they check what would really be served.
                if let Some(enforcer) =
                    Enforcer::new(&place, route_requirements.as_ref(), &restrictions, &effects.clusters)
                {
                    for finding in enforcer.enforce(&mut served) {
                        violations.push(Violation { attachment_index: attachment.index, finding });
                    }
                }

                // Equal variants share one allocation.
                if let Some(equal) = by_listener.iter().find(|variant| variant.route == served) {
                    served.clone_from(&equal.route);
                }
                by_listener.push(Variant {
                    owner: parent.key().clone(),
                    listener: Arc::clone(name),
                    route: served,
                });
            }
        }
        // If policies were the only reason for variants, and none of them applies to this route, every variant equals the
        // route itself.
        if !effects.needs_variants {
            return None;
        }

        by_listener.shrink_to_fit();
        violations.dedup();
        Some(Box::new(RouteVariants {
            clusters: used_clusters(view, &by_listener, &effects),
            by_listener,
            skipped_checks: effects.skipped_checks,
            backend_policies: effects.backend_policies,
            mesh_findings: effects.mesh_findings.into(),
            picker_findings: effects.picker_findings.into(),
            policy_failures: policy_failures.into(),
            violations: violations.into(),
        }))
    }

    /// The route as the listener `name` of `owner` serves it. `None` if the route is not attached there.
    pub(crate) fn on(&self, owner: &ObjectKey, name: &str) -> Option<&ServedRoute> {
        let variant =
            self.by_listener.iter().find(|variant| variant.owner == *owner && *variant.listener == *name)?;
        Some(&variant.route)
    }

    /// Shares the allocations of the routes and rules that equal those of an earlier result.
    pub(crate) fn reuse(&mut self, old: &RouteVariants) {
        for variant in &mut self.by_listener {
            if let Some(old_route) = old.on(&variant.owner, &variant.listener) {
                variant.route.reuse(old_route);
            }
        }
    }
}

/// Whether the parent of an attachment may change a route even without any policy.
fn parent_changes_route(view: &View<'_>, route: &ServedRoute, attachment: &Attachment) -> bool {
    attachment.parent.is_service()
        || header_operators::are_expanded(route, attachment)
        || !view.get(&RestrictionsOf { parent: attachment.parent.key().clone() }).is_empty()
}

/// The clusters of these variants, sorted by key. Those with settings from a policy are taken from `effects`.
fn used_clusters(view: &View<'_>, variants: &[Variant], effects: &PolicyEffects) -> Box<[Arc<Cluster>]> {
    let mut keys: Vec<ClusterKey> = variants.iter().flat_map(|variant| variant.route.clusters()).collect();
    keys.sort();
    keys.dedup();

    let clusters = keys.into_iter().map(|key| match effects.clusters.get(&key) {
        Some(cluster) => Arc::clone(cluster),
        None => Arc::clone(&*view.get(&ClusterOf { key })),
    });
    clusters.collect()
}

/// Query: those kinds in [`ROUTE_POLICY_KINDS`] of which at least one policy exists, in the same order. Routes look only
/// for policies of these kinds. In a cluster without policies, each route thus depends on this one query alone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct RoutePolicyKinds;

impl Query for RoutePolicyKinds {
    type Value = Vec<Kind>;

    fn barrier(&self) -> Option<Barrier> {
        Some(Barrier::PolicyTargets)
    }

    fn compute(&self, view: &View<'_>) -> Vec<Kind> {
        ROUTE_POLICY_KINDS.into_iter().filter(|kind| view.has_any(*kind)).collect()
    }
}

/// Saves memory by sharing the allocation of equal options that were computed recently. Rules under the same policies
/// usually have equal options.
fn intern_options(options: Arc<RuleOptions>) -> Arc<RuleOptions> {
    thread_local! {
        static RECENT: Recent<RuleOptions> = const { Recent::new() };
    }
    RECENT.with(|recent| recent.intern(options))
}

impl RoutePlace<'_> {
    /// The route with its policies of these `kinds` applied, as this listener serves it.
    fn apply_policies(&self, kinds: &[Kind], effects: &mut PolicyEffects) -> ServedRoute {
        match self.served {
            ServedRoute::Http(route) => ServedRoute::Http(self.apply_to_http(route, kinds, effects)),
            ServedRoute::Grpc(route) => ServedRoute::Grpc(self.apply_to_http(route, kinds, effects)),
            ServedRoute::Ingress(ingress) => {
                ServedRoute::Ingress(self.apply_to_ingress(ingress, kinds, effects))
            }
            ServedRoute::L4(route) => ServedRoute::L4(self.apply_to_l4(route, kinds, effects)),
            ServedRoute::Tls { terminated, passthrough } => ServedRoute::Tls {
                terminated: self.apply_to_l4(terminated, kinds, effects),
                passthrough: self.apply_to_l4(passthrough, kinds, effects),
            },
        }
    }

    /// The parts of an Ingress that this listener serves, with their policies applied.
    fn apply_to_ingress(
        &self,
        ingress: &IngressRoutes,
        kinds: &[Kind],
        effects: &mut PolicyEffects,
    ) -> Arc<IngressRoutes> {
        // The annotations of an Ingress can change the settings of its clusters, just as policies can.
        for cluster in &ingress.clusters {
            effects.clusters.insert(cluster.key.clone(), Arc::clone(cluster));
        }
        let listeners = self.parent.listeners(self.view);
        let listener = listeners.iter().find(|listener| listener.name.as_str() == &**self.listener);

        let mut hosts = Vec::new();
        for host in &ingress.hosts {
            if listener.is_some_and(|listener| host.is_for(listener)) {
                // Policies see each host as an HTTP route of its own.
                let served = &ServedRoute::Http(Arc::clone(&host.route));
                let place = RoutePlace { served, gateway: self.gateway.clone(), ..*self };
                hosts.push(HostRoute {
                    route: place.apply_to_http(&host.route, kinds, effects),
                    ..host.clone()
                });
            }
        }

        let passthrough = match &ingress.passthrough {
            Some(route) if listener.is_some_and(DeclaredListener::is_passthrough) => {
                Some(self.apply_to_l4(route, kinds, effects))
            }
            _ => None,
        };
        Arc::new(IngressRoutes { origin: ingress.origin.clone(), hosts, passthrough, clusters: Vec::new() })
    }

    /// An HTTP or gRPC route with its policies applied. It is the same allocation if no policy covers any rule.
    fn apply_to_http(&self, route: &Arc<Route>, kinds: &[Kind], effects: &mut PolicyEffects) -> Arc<Route> {
        let rules: Vec<Arc<Rule>> =
            route.rules.iter().map(|rule| self.apply_to_rule(rule, kinds, effects)).collect();
        if rules.iter().zip(&route.rules).all(|(new, old)| Arc::ptr_eq(new, old)) {
            return Arc::clone(route);
        }
        Arc::new(Route { rules, ..Route::clone(route) })
    }

    /// A rule with its policies applied, and those of its backends. It is the same allocation if it has none.
    ///
    /// `kinds` must be in the order of `ROUTE_POLICY_KINDS`: SecurityPolicy, EnvoyExtensionPolicy, BackendTrafficPolicy.
    fn apply_to_rule(&self, original: &Arc<Rule>, kinds: &[Kind], effects: &mut PolicyEffects) -> Arc<Rule> {
        let rule_name = original.id.name.as_ref();
        let mut policies: Vec<AppliedPolicy> =
            kinds.iter().filter_map(|kind| self.policies(*kind, rule_name).applied(self.view)).collect();
        let mut backend_applier = self.backend_policies(kinds, original.backends());
        if policies.is_empty() && backend_applier.is_none() {
            return Arc::clone(original);
        }
        effects.needs_variants = true;

        // `policies` is in the order of `kinds`, so a BackendTrafficPolicy can only be the last. It is set aside, which
        // leaves the policies that only add filters. Those are applied first. If one of them makes the rule fail, the
        // BackendTrafficPolicy's `responseOverride` can then still replace the error response.
        let traffic_policy = policies.pop_if(|last| last.policy.kind == Kind::BackendTrafficPolicy);
        let mut rule = Rule::clone(original);
        if let Some(first) = policies.first() {
            if self.parent.is_service() {
                // The mesh cannot enforce these policies, so the rule fails. The message names the first of them.
                let failure = MeshAdapter { view: self.view, effects }.refuse(rule.id.index, &first.policy);
                rule.filters = Vec::new();
                rule.action = Action::Fail(failure);
            } else {
                FilterApplier { place: self, effects }.apply_to_rule(&mut rule, &policies);
            }
        }

        if let Some(backend_applier) = &mut backend_applier {
            backend_applier.apply_to_rule(&mut rule, traffic_policy.as_ref(), effects);
        }
        if let Some(applied) = traffic_policy {
            rule = TrafficApplier { place: self, effects }.apply_to_rule(rule, applied);
        }
        if let Some(backend_applier) = backend_applier {
            // This records which backend policies are in effect. It adds to the record that `TrafficApplier` writes, so it
            // must come after that.
            backend_applier.record(&mut Arc::make_mut(rule.options.get_or_insert_default()).effective_policy);
        }

        if let (Some(route_options), Some(options)) = (&original.options, &mut rule.options)
            && let Err(error) = restore_route_options(Arc::make_mut(options), route_options)
        {
            let message = error.to_string().into();
            rule.action = Action::Fail(Failure { status: 500, reason: FailureReason::RuleInvalid, message });
        }
        rule.options = rule.options.map(intern_options);
        rule.filters.shrink_to_fit();
        Arc::new(rule)
    }

    /// The applier for the BackendTrafficPolicies that target these backends themselves. `None` if there are none.
    fn backend_policies(
        &self,
        kinds: &[Kind],
        backends: &[WeightedBackend],
    ) -> Option<BackendPolicyApplier<'_>> {
        if kinds.contains(&Kind::BackendTrafficPolicy) {
            BackendPolicyApplier::new(self, backends)
        } else {
            None
        }
    }

    /// The name of the route's first rule, if it has one. Of an L4 route, only that rule is served.
    pub(super) fn first_rule_name(&self) -> Option<Arc<str>> {
        let route = self.view.object(self.route)?;
        sections(route).into_iter().next()?
    }

    /// An L4 route with its policies applied, and those of its backends.
    fn apply_to_l4(&self, route: &Arc<L4Route>, kinds: &[Kind], effects: &mut PolicyEffects) -> Arc<L4Route> {
        let rule_name = self.first_rule_name();
        let mut route = Arc::clone(route);

        let mut backend_applier = self.backend_policies(kinds, &route.backends);
        if let Some(backend_applier) = &mut backend_applier {
            let traffic_policy =
                self.policies(Kind::BackendTrafficPolicy, rule_name.as_ref()).applied(self.view);
            backend_applier.apply_to_l4(Arc::make_mut(&mut route), traffic_policy.as_ref(), effects);
        }

        for kind in kinds {
            let policies = self.policies(*kind, rule_name.as_ref());
            let Some(applied) = policies.applied(self.view) else { continue };
            effects.needs_variants = true;

            let route = Arc::make_mut(&mut route);
            if *kind == Kind::BackendTrafficPolicy {
                TrafficApplier { place: self, effects }.apply_to_l4(route, applied);
            } else if self.parent.is_service() {
                let rule_index = 0;
                let failure = MeshAdapter { view: self.view, effects }.refuse(rule_index, &applied.policy);
                for backend in &mut route.backends {
                    backend.target = Target::Fail(failure.clone());
                }
            } else {
                FilterApplier { place: self, effects }.apply_to_l4(route, &applied, &policies);
            }
        }

        if let Some(backend_applier) = backend_applier {
            backend_applier.record(&mut Arc::make_mut(&mut route).effective_policy);
        }
        route
    }
}

/// Merges the options that the route or Ingress set itself (`from_route`) back into a rule's `options`. Applying a policy
/// may have replaced the rule's options as a whole, and so lost them.
fn restore_route_options(options: &mut RuleOptions, from_route: &RuleOptions) -> Result<(), ExtrasError> {
    options.skips_access_log = from_route.skips_access_log;
    options.error_pages = from_route.error_pages;
    options.redirect_host = from_route.redirect_host;
    options.nginx_metrics.clone_from(&from_route.nginx_metrics);
    options.path_rank.clone_from(&from_route.path_rank);
    options.forwarding = from_route.forwarding;
    options.catch_all = from_route.catch_all;
    options.proxying = from_route.proxying;

    // Both a policy and the route can set the next two. For tracing the policy wins, and for the idle timeout the route does.
    if options.tracing.is_none() {
        options.tracing.clone_from(&from_route.tracing);
    }
    options.stream_idle_timeout = from_route.stream_idle_timeout.or(options.stream_idle_timeout);

    // Two of the extras come from policies, and are kept. All other extras come from the route.
    let from_policies = options.parse_extras()?;
    let mut extras = from_route.parse_extras()?;
    extras.checks_as_forward_auth = from_policies.checks_as_forward_auth;
    extras.authentication_skip = from_policies.authentication_skip;
    options.set_extras(&extras);
    Ok(())
}
