//! Collects a listener's rules into *groups*, one for each hostname, for the overview by host. A group records what its
//! rules do: where they forward, what they respond, and how they are protected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portcullis_model::{
    AbortStatus, Action, CallMatch, FailureReason, Filter, HostPattern, L4Route, Listener, Match, Origin,
    PathMatch, PathSource, Rule, RuleId,
};

use super::index::TrafficSource;
use super::protections::RuleProtections;
use crate::ingresses::is_passed_through;
use crate::overview::{BackendShare, Overview, RuleAction, routes};

/// A response that needs no backend.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LocalResponse {
    /// Fault injection aborts every request of a rule with this status, as for maintenance.
    Abort(u16),
    /// A redirect to this host.
    RedirectToHost(String),
    /// A direct response or an error, with this status.
    Status(u16),
    /// A redirect to another path or port of the same host.
    Redirect,
    /// A redirect to the same URL with HTTPS.
    RedirectToHttps,
}

/// A listener's two routing tables. A gRPC call is matched against the GRPCRoutes (`Calls`) first, and then against the
/// other routes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RuleTable {
    Calls,
    Main,
}

/// The rules of all routes that have one hostname on one listener.
#[derive(Debug)]
pub(super) struct RuleGroup {
    /// The hostname as the routes have it, which may be broader than the listener's.
    pub(super) hostname: HostPattern,
    pub(super) routes: BTreeSet<Origin>,
    /// The keys under which proxies count the group's requests: each route alone, and each route with each of its
    /// backends.
    pub(super) sources: BTreeSet<TrafficSource>,
    pub(super) actions: Vec<RuleAction>,
    pub(super) local_responses: BTreeSet<LocalResponse>,
    /// The protections of each rule that leads to content.
    pub(super) protections: Vec<RuleProtections>,
    /// Whether no request falls through to a broader hostname.
    pub(super) matches_everything: bool,
}

/// Groups the rules and L4 routes of a listener by their table and hostname.
pub(super) fn groups(
    listener: &Arc<Listener>,
    overview: &Overview,
) -> BTreeMap<(RuleTable, HostPattern), RuleGroup> {
    let mut groups = BTreeMap::new();
    let shadows = portcullis_routing::shadowed(listener);
    let shadowed: BTreeSet<(&RuleId, usize)> =
        shadows.iter().map(|shadow| (&shadow.rule.id, shadow.match_index)).collect();

    for (table, routes) in [(RuleTable::Calls, &listener.grpc_routes), (RuleTable::Main, &listener.routes)] {
        // The routes that the proxy adds itself, as for ACME challenges, have no summary and are left out.
        for route in routes.iter().filter(|route| overview.route(&route.origin).is_some()) {
            for hostname in route.hostnames.iter().filter(|hostname| hostname.intersects(&listener.hostname))
            {
                for rule in route.rules.iter().filter(|rule| !is_passed_through(rule)) {
                    let group = groups.entry((table, hostname.clone()));
                    group.or_insert_with(|| RuleGroup::new(hostname)).add_rule(listener, rule, &shadowed);
                }
            }
        }
    }

    // Of the L4 routes for one hostname, only the oldest is used.
    let mut l4_routes: Vec<&Arc<L4Route>> = listener.protocol.l4_routes().iter().collect();
    l4_routes.sort_by(|one, other| one.seniority(other));
    for route in l4_routes {
        for hostname in route.hostnames.iter().filter(|hostname| hostname.intersects(&listener.hostname)) {
            let group = groups.entry((RuleTable::Main, hostname.clone()));
            group.or_insert_with(|| RuleGroup::with_l4_route(hostname, listener, route));
        }
    }
    groups
}

impl RuleGroup {
    fn new(hostname: &HostPattern) -> RuleGroup {
        RuleGroup {
            hostname: hostname.clone(),
            routes: BTreeSet::new(),
            sources: BTreeSet::new(),
            actions: Vec::new(),
            local_responses: BTreeSet::new(),
            protections: Vec::new(),
            matches_everything: false,
        }
    }

    fn with_l4_route(hostname: &HostPattern, listener: &Listener, route: &L4Route) -> RuleGroup {
        let mut group = RuleGroup::new(hostname);
        group.add_route(&route.origin);
        group.add_action(&route.origin, routes::forward_to(&route.backends));
        group.protections.push(RuleProtections::for_connections(listener, route));
        group.matches_everything = true;
        group
    }

    fn add_route(&mut self, route: &Origin) {
        self.routes.insert(route.clone());
        self.sources.insert(TrafficSource { route: route.clone(), backend: None });
    }

    fn add_action(&mut self, route: &Origin, action: RuleAction) {
        if let RuleAction::Forward(shares) = &action {
            for share in shares {
                self.sources
                    .insert(TrafficSource { route: route.clone(), backend: Some(share.backend.clone()) });
            }
        }
        self.actions.push(action);
    }

    /// Adds a rule. `shadowed` has the matches that no request reaches, each as a rule and the match's index.
    fn add_rule(&mut self, listener: &Listener, rule: &Rule, shadowed: &BTreeSet<(&RuleId, usize)>) {
        self.add_route(&rule.id.route);
        let is_not_found =
            matches!(&rule.action, Action::Fail(failure) if failure.reason == FailureReason::NoRule);
        self.matches_everything |= is_not_found || rule.matches.iter().any(matches_everything);

        // These rules are generated, such as an Ingress's catch-all 404. The user did not write them, so they are not
        // shown.
        let is_implied = rule.path_rank().is_some_and(|rank| rank.source == PathSource::Implied);
        if is_not_found || is_implied {
            return;
        }

        // The rules of an Ingress (those with `proxying`) can have the same ID on different hosts. An entry in
        // `shadowed` may then be about another host's rule, so it is ignored.
        let may_share_id = rule.proxying().is_some();
        let mut reachable_matches = Vec::new();
        for (index, matcher) in rule.matches.iter().enumerate() {
            if may_share_id || !shadowed.contains(&(&rule.id, index)) {
                reachable_matches.push(matcher);
            }
        }
        if reachable_matches.is_empty() {
            return;
        }

        self.add_action(&rule.id.route, routes::action(rule));
        self.local_responses.extend(local_response(rule));
        let leads_to_content =
            matches!(rule.action, Action::Forward(_) | Action::Respond(_)) && !rule.denies_every_request();
        if leads_to_content {
            self.protections.push(RuleProtections::for_requests(listener, rule, &reachable_matches));
        }
    }

    /// The group's references to backends that have a weight.
    pub(super) fn backends(&self) -> impl Iterator<Item = &BackendShare> {
        let shares = self.actions.iter().flat_map(|action| match action {
            RuleAction::Forward(shares) => shares.as_slice(),
            RuleAction::Redirect { .. } | RuleAction::Respond { .. } | RuleAction::Fail { .. } => &[],
        });
        shares.filter(|share| share.weight > 0)
    }
}

fn matches_everything(matcher: &Match) -> bool {
    let has_any_path = match &matcher.path {
        PathMatch::Prefix(prefix) => prefix.is_empty(),
        PathMatch::Call(call) => *call == CallMatch::default(),
        PathMatch::Exact(_) | PathMatch::Regex(_) => false,
    };
    has_any_path && !has_further_conditions(matcher)
}

/// Whether a match has any condition besides its path.
pub(super) fn has_further_conditions(matcher: &Match) -> bool {
    matcher.method.is_some()
        || !matcher.headers.is_empty()
        || !matcher.query.is_empty()
        || !matcher.cookies.is_empty()
}

/// What the proxy itself responds to a rule's requests. `None` if any of them can reach a backend.
fn local_response(rule: &Rule) -> Option<LocalResponse> {
    let response = match &rule.action {
        Action::Forward(_) => LocalResponse::Abort(rule.filters.iter().find_map(status_if_aborts_all)?),
        Action::Respond(response) => LocalResponse::Status(response.status.unwrap_or(200)),
        Action::Fail(failure) => LocalResponse::Status(failure.status),
        Action::Redirect(redirect) => match &redirect.hostname {
            Some(hostname) => LocalResponse::RedirectToHost(hostname.as_str().to_owned()),
            None if redirect.path.is_none() && redirect.scheme.as_deref() == Some("https") => {
                LocalResponse::RedirectToHttps
            }
            None => LocalResponse::Redirect,
        },
    };
    Some(response)
}

/// The HTTP status with which a filter aborts every request.
fn status_if_aborts_all(filter: &Filter) -> Option<u16> {
    let Filter::Fault(fault) = filter else { return None };
    let abort = fault.abort?;
    match abort.status {
        AbortStatus::Http(status) if abort.share.percent() >= 100.0 => Some(status),
        AbortStatus::Http(_) | AbortStatus::Grpc(_) => None,
    }
}
