//! Routes and their rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_api::{FieldPath, Kind, Object};
use portcullis_controller_core::Snapshot;
use portcullis_model::{
    Action, HostPattern, Listener, Origin, PathSource, ProtectionCategory, Protections, Rule, Target,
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
    // An Ingress has no status while another controller writes it.
    let ingresses: Vec<_> = crate::ingresses::served(store, &snapshot.engine).map(Object::key).collect();
    for key in keys.filter(|key| key.kind.is_route()).chain(&ingresses) {
        routes.entry(origin(key)).or_insert_with_key(|object| RouteSummary {
            object: object.clone(),
            position: sources.locate(key, &FieldPath::ROOT).map(|position| position.to_string()),
            hostnames: store.get(key).map(hostnames).unwrap_or_default(),
            inherited_hostnames: BTreeSet::new(),
            protection: ProtectionSummary::default(),
            listeners: Vec::new(),
            rules: Vec::new(),
            policies: policies.on(key).iter().map(PolicyScope::summary).collect(),
        });
    }
    for listener in listeners.values() {
        attach(&mut routes, listener);
        add_protections(&mut routes, listener);
    }
    // An Ingress with `ssl-passthrough` has this rule beside those for plaintext.
    let l4_routes = listeners.values().flat_map(|listener| listener.protocol.l4_routes());
    for (origin, route) in l4_routes.map(|route| (&route.origin, route)).collect::<BTreeMap<_, _>>() {
        routes.get_mut(origin).into_iter().for_each(|summary| summary.rules.push(l4_rule(&route.backends)));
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

/// Adds a listener to its routes. The first listener of a route supplies its HTTP rules, but for an Ingress one with TLS
/// does, since the others may only redirect.
fn attach(routes: &mut BTreeMap<Origin, RouteSummary>, listener: &Listener) {
    let mut attach = |route: &Origin, rules: &dyn Fn() -> Vec<RuleSummary>| {
        let Some(summary) = routes.get_mut(route) else { return };
        if summary.rules.is_empty()
            || (*route.kind == *Kind::Ingress.as_str() && listener.protocol.tls().is_some())
        {
            let rules = rules();
            if !rules.is_empty() {
                summary.rules = rules;
            }
        }
        // The copies of a listener for hosts with owners are shown as that listener.
        let declared = listener.id.declared();
        let is_new = !summary.listeners.contains(&declared);
        if is_new {
            summary.listeners.push(declared);
        }
        if is_new && summary.hostnames.is_empty() && listener.hostname != HostPattern::Any {
            summary.inherited_hostnames.insert(listener.hostname.to_string());
        }
    };
    let is_written = |rule: &&Arc<Rule>| {
        rule.path_rank().is_none_or(|rank| rank.source != PathSource::Implied) && !is_passed_through(rule)
    };
    let all: Vec<_> = listener.routes.iter().chain(&listener.grpc_routes).collect();
    for hosts in all.chunk_by(|one, next| one.origin == next.origin) {
        let rules = || {
            hosts
                .iter()
                .flat_map(|route| &route.rules)
                .filter(is_written)
                .map(|rule| http_rule(rule))
                .collect()
        };
        hosts.first().into_iter().for_each(|route| attach(&route.origin, &rules));
    }
    for route in listener.protocol.l4_routes() {
        attach(&route.origin, &Vec::new);
    }
}

fn add_protections(routes: &mut BTreeMap<Origin, RouteSummary>, listener: &Listener) {
    let mut add = |route: &Origin, protections: Protections, origins: BTreeSet<Origin>| {
        let Some(RouteSummary { protection, .. }) = routes.get_mut(route) else { return };
        protection.rules += 1;
        protection.guards.extend(origins);
        for category in protections.categories() {
            if category != ProtectionCategory::DenialByDefault {
                *protection.kinds.entry(category.as_str()).or_default() += 1;
            }
        }
    };
    let rules = listener.routes.iter().chain(&listener.grpc_routes).flat_map(|route| &route.rules);
    for rule in rules.filter(|rule| matches!(rule.action, Action::Forward(_) | Action::Respond(_))) {
        if !rule.denies_every_request() {
            let origins = protected_by(listener, rule, false).into_iter().flatten();
            let origins = origins.chain(request_check_policies(rule)).collect();
            add(&rule.id.route, Protections::of_request(listener, rule), origins);
        }
    }
    for route in listener.protocol.l4_routes() {
        add(&route.origin, Protections::of_connection(listener, route), l4_protected_by(route));
    }
}

fn http_rule(rule: &Rule) -> RuleSummary {
    let matches = (0..rule.matches.len()).filter_map(|index| MatchView::of(rule, index, &HostPattern::Any));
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

/// Only the first rule of an L4 route is served.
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
    let share = |backend: &WeightedBackend| {
        let (id, error) = match &backend.target {
            Target::Cluster(key) => (BackendId::from(&key.endpoints), None),
            Target::Fail(failure) => (
                BackendId { object: backend.origin.clone(), port: backend.port },
                Some(failure.message.to_string()),
            ),
        };
        BackendShare { backend: id, weight: backend.weight, error }
    };
    RuleAction::Forward(backends.iter().map(share).collect())
}
