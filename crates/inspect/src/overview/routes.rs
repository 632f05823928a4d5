//! The routes in an overview: their hostnames, listeners, rules and protections.
//!
//! The proxy's configuration has a copy of a route for each listener. This module merges the copies into one summary
//! per route.

use std::collections::{BTreeMap, BTreeSet};

use portcullis_api::{FieldPath, Kind, Object};
use portcullis_controller_core::Snapshot;
use portcullis_model::{
    Action, HostPattern, Listener, Origin, PathSource, ProtectionCategory, Protections, Route, Rule, Target,
    WeightedBackend,
};

use super::configuration::ServedListeners;
use super::{BackendId, BackendShare, ProtectionSummary, RouteSummary, RuleAction, RuleSummary};
use crate::EffectivePolicies;
use crate::effective_policies::PolicyScope;
use crate::ingresses::is_passed_through;
use crate::origin::origin;
use crate::trace::{MatchView, l4_protected_by, protected_by, request_check_policies};

/// The routes that have a status or a diagnostic, sorted. A cluster's other routes belong to other controllers.
pub(super) fn summaries(
    snapshot: &Snapshot,
    listeners: &ServedListeners<'_>,
    policies: &EffectivePolicies,
) -> Vec<RouteSummary> {
    let Snapshot { store, sources, resolved, .. } = snapshot;
    let mut routes: BTreeMap<Origin, RouteSummary> = BTreeMap::new();
    let keys = resolved.statuses.keys().chain(resolved.diagnostics.keys());
    // Ingresses are found by their class and not by their status, because another controller may be writing that
    // status.
    let ingresses: Vec<_> = crate::ingresses::served(store, &snapshot.engine).map(Object::key).collect();
    for key in keys.filter(|key| key.kind.is_route()).chain(&ingresses) {
        routes.entry(origin(key)).or_insert_with_key(|object| RouteSummary {
            object: object.clone(),
            position: sources.locate(key, &FieldPath::ROOT).map(|position| position.to_string()),
            hostnames: store.get(key).map_or_default(hostnames),
            inherited_hostnames: BTreeSet::new(),
            protection: ProtectionSummary::default(),
            listeners: Vec::new(),
            rules: Vec::new(),
            policies: policies.on(key).iter().map(PolicyScope::summary).collect(),
        });
    }

    for listener in listeners.values() {
        attach_listener(&mut routes, listener);
        add_protections(&mut routes, listener);
    }

    // An L4 route may be on several listeners, but its rule is added only once. An Ingress with `ssl-passthrough` is an
    // L4 route too, and gets this rule in addition to its rules for plaintext HTTP.
    let l4_routes = listeners.values().flat_map(|listener| listener.protocol.l4_routes());
    let distinct_l4_routes: BTreeMap<_, _> = l4_routes.map(|route| (&route.origin, route)).collect();
    for (origin, route) in distinct_l4_routes {
        if let Some(summary) = routes.get_mut(origin) {
            summary.rules.push(l4_rule(&route.backends));
        }
    }
    routes.into_values().collect()
}

fn hostnames(route: &Object) -> Vec<String> {
    match route {
        Object::Ingress(ingress) => {
            ingress.hosts().iter().map(|host| HostPattern::parse(host).to_string()).collect()
        }
        _ => route.route_hostnames().iter().map(|hostname| hostname.as_str().to_owned()).collect(),
    }
}

/// Records the listener in the summaries of its routes.
///
/// A summary takes its HTTP rules from the route's first listener. For an Ingress, the rules of a listener with TLS
/// replace those, since the plaintext listeners may only redirect to HTTPS.
fn attach_listener(routes: &mut BTreeMap<Origin, RouteSummary>, listener: &Listener) {
    // An Ingress is translated to one route for each of its hosts. Those routes are adjacent, and share one summary.
    let all: Vec<&Route> =
        listener.routes.iter().chain(&listener.grpc_routes).map(|route| &**route).collect();
    for same_object in all.chunk_by(|route, next| route.origin == next.origin) {
        let Some(summary) = same_object.first().and_then(|route| routes.get_mut(&route.origin)) else {
            continue;
        };

        let is_ingress_with_tls =
            *summary.object.kind == *Kind::Ingress.as_str() && listener.protocol.tls().is_some();
        if summary.rules.is_empty() || is_ingress_with_tls {
            let rules = user_written_rules(same_object);
            if !rules.is_empty() {
                summary.rules = rules;
            }
        }
        add_listener(summary, listener);
    }

    for route in listener.protocol.l4_routes() {
        if let Some(summary) = routes.get_mut(&route.origin) {
            add_listener(summary, listener);
        }
    }
}

/// The rules that a user has written, without those that the translation of an Ingress adds.
fn user_written_rules(routes: &[&Route]) -> Vec<RuleSummary> {
    let mut rules = Vec::new();
    for rule in routes.iter().flat_map(|route| &route.rules) {
        let is_implied = rule.path_rank().is_some_and(|rank| rank.source == PathSource::Implied);
        if !is_implied && !is_passed_through(rule) {
            rules.push(http_rule(rule));
        }
    }
    rules
}

/// Records that a listener serves a route. A route without hostnames inherits the listener's.
fn add_listener(summary: &mut RouteSummary, listener: &Listener) {
    // A listener has generated copies for the hosts that are reserved for certain namespaces. Show the declared
    // listener instead.
    let declared = listener.id.declared();
    if summary.listeners.contains(&declared) {
        return;
    }

    summary.listeners.push(declared);
    if summary.hostnames.is_empty() && listener.hostname != HostPattern::Any {
        summary.inherited_hostnames.insert(listener.hostname.to_string());
    }
}

/// Counts the protections of a listener's L4 routes, and of its rules that let requests pass.
fn add_protections(routes: &mut BTreeMap<Origin, RouteSummary>, listener: &Listener) {
    for rule in listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules) {
        let lets_requests_pass =
            matches!(rule.action, Action::Forward(_) | Action::Respond(_)) && !rule.denies_every_request();
        if lets_requests_pass && let Some(summary) = routes.get_mut(&rule.id.route) {
            // `false` asks for the protections of an ordinary request, and not of a CORS preflight.
            let mut guards: BTreeSet<Origin> =
                protected_by(listener, rule, false).into_iter().flatten().collect();
            guards.extend(request_check_policies(rule));
            count_rule(&mut summary.protection, &Protections::of_request(listener, rule), guards);
        }
    }

    for route in listener.protocol.l4_routes() {
        if let Some(summary) = routes.get_mut(&route.origin) {
            count_rule(
                &mut summary.protection,
                &Protections::of_connection(listener, route),
                l4_protected_by(route),
            );
        }
    }
}

/// Adds one rule to the summary of a route's protections. `guards` are the objects that protect it.
fn count_rule(summary: &mut ProtectionSummary, protections: &Protections, guards: BTreeSet<Origin>) {
    summary.rules += 1;
    summary.guards.extend(guards);
    for category in protections.categories() {
        // Denial by default only says what kind of authorization there is.
        if category != ProtectionCategory::DenialByDefault {
            *summary.kinds.entry(category.as_str()).or_default() += 1;
        }
    }
}

fn http_rule(rule: &Rule) -> RuleSummary {
    let matches = (0..rule.matches.len()).filter_map(|index| MatchView::new(rule, index, &HostPattern::Any));
    RuleSummary {
        index: rule.id.index,
        name: rule.id.name.as_deref().map(str::to_owned),
        matches: matches.map(|matched| matched.to_string()).collect(),
        filters: rule.filter_kinds().iter().map(|kind| kind.name().to_owned()).collect(),
        action: action(rule),
    }
}

pub(super) fn action(rule: &Rule) -> RuleAction {
    match &rule.action {
        Action::Forward(forward) => forward_to(&forward.backends),
        Action::Redirect(redirect) => RuleAction::Redirect { status: redirect.status },
        Action::Respond(response) => RuleAction::Respond { status: response.status.unwrap_or(200) },
        Action::Fail(failure) => {
            RuleAction::Fail { status: failure.status, message: failure.message.to_string() }
        }
    }
}

/// The summary of an L4 route's first rule, which is the only one that is served.
fn l4_rule(backends: &[WeightedBackend]) -> RuleSummary {
    RuleSummary {
        index: 0,
        name: None,
        matches: Vec::new(),
        filters: Vec::new(),
        action: forward_to(backends),
    }
}

pub(super) fn forward_to(backends: &[WeightedBackend]) -> RuleAction {
    RuleAction::Forward(backends.iter().map(backend_share).collect())
}

fn backend_share(backend: &WeightedBackend) -> BackendShare {
    let weight = backend.weight;
    match &backend.target {
        Target::Cluster(key) => {
            BackendShare { backend: BackendId::from(&key.endpoints), weight, error: None }
        }
        Target::Fail(failure) => BackendShare {
            backend: BackendId { object: backend.origin.clone(), port: backend.port },
            weight,
            error: Some(failure.message.to_string()),
        },
    }
}
