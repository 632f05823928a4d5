//! A route as its policies change it.
//!
//! A route inherits policies from the listener and Gateway that it attaches to, so the result can differ from listener
//! to listener.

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

/// A route as each of its listeners serves it, if a policy governs it on any.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RouteVariants {
    /// By the owner and the name of the listener.
    by_listener: Vec<(ObjectKey, Arc<str>, ServedRoute)>,
    /// The clusters that they use, sorted by key.
    pub(crate) clusters: Box<[Arc<Cluster>]>,
    /// The policies whose active health check is left out for one of its backends.
    pub(crate) skipped_checks: BTreeSet<ObjectKey>,
    pub(crate) backend_policies: BTreeSet<BackendPolicyUse>,
    /// What its Service parents cannot serve.
    pub(crate) mesh_findings: Box<[Finding]>,
    /// The settings of its policies that give way to an endpoint picker.
    pub(crate) picker_findings: Box<[Finding]>,
    pub(crate) policy_failures: Box<[PolicyFailure]>,
    /// Why restrictions block its rules, each with the index of the attachment.
    pub(super) violations: Box<[(usize, Finding)]>,
}

/// A policy that cannot be enforced, and fails traffic of the route on one listener.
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
    /// `None` if no policy or restriction governs the route, it has no operators to expand and no Service parent, and it is no Ingress.
    /// That is the common case.
    pub(crate) fn of(
        view: &View<'_>,
        key: &ObjectKey,
        route: &ServedRoute,
        attachments: &[Attachment],
    ) -> Option<Box<RouteVariants>> {
        let kinds = view.get(&RoutePolicyKinds);
        let required = restrictions::requirements(view, key);
        let restrictions_of =
            |attachment: &Attachment| view.get(&RestrictionsOf { parent: attachment.parent.key().clone() });
        let depends_on_parent = matches!(route, ServedRoute::Ingress(_))
            || required.is_some()
            || attachments.iter().any(|attachment| {
                attachment.parent.is_service()
                    || header_operators::are_expanded(route, attachment)
                    || !restrictions_of(attachment).is_empty()
            });
        if kinds.is_empty() && !depends_on_parent {
            return None;
        }
        let mut effects = PolicyEffects { has_applied: depends_on_parent, ..PolicyEffects::default() };
        let mut by_listener: Vec<(ObjectKey, Arc<str>, ServedRoute)> = Vec::new();
        let mut policy_failures = Vec::new();
        let mut violations = Vec::new();
        for attachment @ Attachment { parent, listeners, .. } in attachments {
            let of_parent = restrictions_of(attachment);
            for name in listeners.iter().flatten() {
                let gateway = parent.gateway(view)?;
                let place = RoutePlace { view, route: key, gateway, parent, listener: name, served: route };
                let mut served = place.apply(&kinds, &mut effects);
                policy_failures.extend(PolicyFailure::take_all(&mut effects, parent.key(), name));
                if header_operators::are_expanded(route, attachment) {
                    header_operators::enable(&mut served);
                }
                if parent.is_service() {
                    MeshAdapter { view, effects: &mut effects }.route(&mut served);
                }
                if let Some(enforcer) =
                    Enforcer::new(&place, required.as_ref(), &of_parent, &effects.clusters)
                {
                    violations.extend(
                        enforcer.enforce(&mut served).into_iter().map(|error| (attachment.index, error)),
                    );
                }
                if let Some((_, _, same)) = by_listener.iter().find(|(_, _, other)| *other == served) {
                    served.clone_from(same);
                }
                by_listener.push((parent.key().clone(), Arc::clone(name), served));
            }
        }
        if !effects.has_applied {
            return None;
        }

        by_listener.shrink_to_fit();
        violations.dedup();
        Some(Box::new(RouteVariants {
            clusters: used_clusters(view, by_listener.iter().map(|(_, _, route)| route), &effects),
            by_listener,
            skipped_checks: effects.skipped_checks,
            backend_policies: effects.backend_policies,
            mesh_findings: effects.mesh_findings.into(),
            picker_findings: effects.picker_findings.into(),
            policy_failures: policy_failures.into(),
            violations: violations.into(),
        }))
    }

    /// The route on one of its listeners.
    pub(crate) fn on(&self, owner: &ObjectKey, name: &str) -> Option<&ServedRoute> {
        let mut listeners = self.by_listener.iter();
        listeners
            .find(|(other, other_name, _)| other == owner && **other_name == *name)
            .map(|(_, _, route)| route)
    }

    /// Shares the allocations of the routes and rules that equal those of an earlier result.
    pub(crate) fn reuse(&mut self, old: &RouteVariants) {
        for (owner, name, route) in &mut self.by_listener {
            old.on(owner, name).into_iter().for_each(|old| route.reuse(old));
        }
    }
}

/// The clusters of these routes, sorted by key.
fn used_clusters<'r>(
    view: &View<'_>,
    routes: impl Iterator<Item = &'r ServedRoute>,
    effects: &PolicyEffects,
) -> Box<[Arc<Cluster>]> {
    let mut keys: Vec<ClusterKey> = routes.flat_map(ServedRoute::clusters).collect();
    keys.sort();
    keys.dedup();
    let cluster = |key| {
        effects.clusters.get(&key).cloned().unwrap_or_else(|| Arc::clone(&*view.get(&ClusterOf { key })))
    };
    keys.into_iter().map(cluster).collect()
}

/// Query: those of [`ROUTE_POLICY_KINDS`] of which a policy exists. It is all that a route reads while none does.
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

/// Gives `options`, which come from policies, the extras that the route or Ingress sets itself.
fn merge_extras(route_options: &RuleOptions, options: &mut RuleOptions) -> Result<(), ExtrasError> {
    let policy_extras = options.parse_extras()?;
    let mut extras = route_options.parse_extras()?;

    extras.checks_as_forward_auth = policy_extras.checks_as_forward_auth;
    extras.authentication_skip = policy_extras.authentication_skip;
    options.set_extras(&extras);
    Ok(())
}

/// The rules under the same policies share their options.
fn intern_options(options: Arc<RuleOptions>) -> Arc<RuleOptions> {
    thread_local! {
        static RECENT: Recent<RuleOptions> = const { Recent::new() };
    }
    RECENT.with(|recent| recent.intern(options))
}

impl RoutePlace<'_> {
    fn apply(&self, kinds: &[Kind], effects: &mut PolicyEffects) -> ServedRoute {
        match self.served {
            ServedRoute::Http(route) => ServedRoute::Http(self.http_route(route, kinds, effects)),
            ServedRoute::Grpc(route) => ServedRoute::Grpc(self.http_route(route, kinds, effects)),
            ServedRoute::Ingress(ingress) => ServedRoute::Ingress(self.ingress(ingress, kinds, effects)),
            ServedRoute::L4(route) => ServedRoute::L4(self.l4_route(route, kinds, effects)),
            ServedRoute::Tls { terminated, passthrough } => ServedRoute::Tls {
                terminated: self.l4_route(terminated, kinds, effects),
                passthrough: self.l4_route(passthrough, kinds, effects),
            },
        }
    }

    /// The hosts that this listener serves.
    fn ingress(
        &self,
        ingress: &IngressRoutes,
        kinds: &[Kind],
        effects: &mut PolicyEffects,
    ) -> Arc<IngressRoutes> {
        effects
            .clusters
            .extend(ingress.clusters.iter().map(|cluster| (cluster.key.clone(), Arc::clone(cluster))));
        let listeners = self.parent.listeners(self.view);
        let listener = listeners.iter().find(|listener| listener.name.as_str() == &**self.listener);
        let hosts =
            ingress.hosts.iter().filter(|host| listener.is_some_and(|listener| host.is_for(listener)));
        let with_policies = |host: &HostRoute| {
            let served = &ServedRoute::Http(Arc::clone(&host.route));
            let place = RoutePlace { served, gateway: self.gateway.clone(), ..*self };
            HostRoute { route: place.http_route(&host.route, kinds, effects), ..host.clone() }
        };
        let hosts = hosts.map(with_policies).collect();
        let passthrough =
            ingress.passthrough.as_ref().filter(|_| listener.is_some_and(DeclaredListener::is_passthrough));
        let passthrough = passthrough.map(|route| self.l4_route(route, kinds, effects));
        Arc::new(IngressRoutes { origin: ingress.origin.clone(), hosts, passthrough, clusters: Vec::new() })
    }

    fn http_route(&self, route: &Arc<Route>, kinds: &[Kind], effects: &mut PolicyEffects) -> Arc<Route> {
        let rules: Vec<Arc<Rule>> = route.rules.iter().map(|rule| self.rule(rule, kinds, effects)).collect();
        if rules.iter().zip(&route.rules).all(|(new, old)| Arc::ptr_eq(new, old)) {
            return Arc::clone(route);
        }
        Arc::new(Route { rules, ..Route::clone(route) })
    }

    /// The BackendTrafficPolicy comes last, so that it can override the response of a rule that another policy fails.
    fn rule(&self, rule: &Arc<Rule>, kinds: &[Kind], effects: &mut PolicyEffects) -> Arc<Rule> {
        let applied = |kind: &Kind| self.policies(*kind, rule.id.name.as_ref()).applied(self.view);
        let mut policies: Vec<AppliedPolicy> = kinds.iter().filter_map(applied).collect();
        let mut of_backends = self.backend_policies(kinds, rule.backends());
        if policies.is_empty() && of_backends.is_none() {
            return Arc::clone(rule);
        }
        effects.has_applied = true;
        let traffic = policies.pop_if(|last| last.policy.kind == Kind::BackendTrafficPolicy);
        let own_options = rule.options.as_ref();
        let mut rule = Rule::clone(rule);
        match policies.first() {
            None => {}
            Some(AppliedPolicy { policy, .. }) if self.parent.is_service() => {
                let failure = MeshAdapter { view: self.view, effects }.refuse(rule.id.index, policy);
                (rule.filters, rule.action) = (Vec::new(), Action::Fail(failure));
            }
            Some(_) => FilterApplier { place: self, effects }.rule(&mut rule, &policies),
        }
        if let Some(of_backends) = &mut of_backends {
            of_backends.rule(&mut rule, traffic.as_ref(), effects);
        }
        if let Some(applied) = traffic {
            rule = TrafficApplier { place: self, effects }.rule(rule, applied);
        }
        if let Some(of_backends) = of_backends {
            of_backends.record(&mut Arc::make_mut(rule.options.get_or_insert_default()).effective_policy);
        }
        // These come from the route or the Ingress itself.
        if let Some((own, options)) = own_options.zip(rule.options.as_mut()) {
            let options = Arc::make_mut(options);
            options.skips_access_log = own.skips_access_log;
            options.error_pages = own.error_pages;
            options.redirect_host = own.redirect_host;
            options.nginx_metrics.clone_from(&own.nginx_metrics);
            options.tracing = options.tracing.take().or_else(|| own.tracing.clone());
            options.path_rank.clone_from(&own.path_rank);
            options.forwarding = own.forwarding;
            options.catch_all = own.catch_all;
            options.proxying = own.proxying;
            if let Err(error) = merge_extras(own, options) {
                let message = error.to_string().into();
                rule.action =
                    Action::Fail(Failure { status: 500, reason: FailureReason::RuleInvalid, message });
            }
            options.stream_idle_timeout = own.stream_idle_timeout.or(options.stream_idle_timeout);
        }
        rule.options = rule.options.map(intern_options);
        rule.filters.shrink_to_fit();
        Arc::new(rule)
    }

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

    /// Only the first rule of an L4 route is served.
    fn l4_route(&self, route: &Arc<L4Route>, kinds: &[Kind], effects: &mut PolicyEffects) -> Arc<L4Route> {
        let rule =
            self.view.object(self.route).and_then(|route| sections(route).into_iter().next().flatten());
        let mut route = Arc::clone(route);
        let mut of_backends = self.backend_policies(kinds, &route.backends);
        if let Some(of_backends) = &mut of_backends {
            let of_rule = self.policies(Kind::BackendTrafficPolicy, rule.as_ref()).applied(self.view);
            of_backends.l4_route(Arc::make_mut(&mut route), of_rule.as_ref(), effects);
        }
        for kind in kinds {
            let policies = self.policies(*kind, rule.as_ref());
            let Some(applied) = policies.applied(self.view) else { continue };
            effects.has_applied = true;
            let route = Arc::make_mut(&mut route);
            match kind {
                Kind::BackendTrafficPolicy => {
                    TrafficApplier { place: self, effects }.l4_route(route, applied);
                }
                _ if self.parent.is_service() => {
                    let failure = MeshAdapter { view: self.view, effects }.refuse(0, &applied.policy);
                    route
                        .backends
                        .iter_mut()
                        .for_each(|backend| backend.target = Target::Fail(failure.clone()));
                }
                _ => FilterApplier { place: self, effects }.l4_route(route, &applied, &policies),
            }
        }
        if let Some(of_backends) = of_backends {
            of_backends.record(&mut Arc::make_mut(&mut route).effective_policy);
        }
        route
    }
}
