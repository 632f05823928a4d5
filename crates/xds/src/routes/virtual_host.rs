//! One virtual host: a route list if it is small, otherwise a match tree.

use std::collections::HashMap;
use std::sync::Arc;

use envoy_types::pb::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use envoy_types::pb::envoy::config::route::v3::{HeaderMatcher, VirtualCluster};
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{HostPattern, ListenerFilters, Route as ModelRoute};
use portcullis_routing::in_order;

use super::hosts::with_trailing_dot;
use super::layout::HostGroup;
use super::matching::header;
use super::proto::{Matcher, Route, VirtualHost};
use super::ranked::{MatchList, RankedMatch};
use super::tree::{self, HostMatches};
use super::widened::WidenedMatches;
use super::{RuleContext, WidenedRules, domain, misdirected, preflights, retry, rule, tunnels};
use crate::filters::chain;
use crate::limits::MAX_LIST_ROUTES;
use crate::values::{matcher, regex};
use crate::{ambiguous_paths, names};

/// The virtual host of a group. `context` is that of its first hostname.
pub(super) fn build(group: &HostGroup<'_>, context: &RuleContext<'_>, widened: &WidenedRules) -> VirtualHost {
    let listener = context.listener;
    let rules = group.routes.iter().flat_map(|host| host.routes()).flat_map(|route| &route.rules);
    // A tree has to serve matches that it cannot express: those are widened, and respond 500.
    let needs_list = !group.is_list && group.routes.iter().any(|host| host.needs_list);
    let widened_matches = WidenedMatches::new(listener, rules, |rule, matched| {
        widened.contains(&rule.id) || (needs_list && !tree::can_express(matched))
    });
    let rank = |routes| rank_matches(routes, context, &widened_matches);
    let lists: Vec<_> = group.routes.iter().map(|host| (host, rank(&host.grpc), rank(&host.http))).collect();
    let hosts: Vec<HostMatches<'_>> = (lists.iter())
        .map(|(host, grpc, http)| HostMatches {
            hostname: host.hostname,
            // `meet` is the intersection of two hostname patterns.
            covers_all: group.hostnames.iter().all(|one| host.hostname.meet(one) == Some(one)),
            grpc: grpc.matches(),
            http: http.matches(),
        })
        .collect();
    let grpc = hosts.iter().flat_map(|host| &host.grpc);
    let all: Vec<RankedMatch<'_>> = grpc.chain(hosts.iter().flat_map(|host| &host.http)).copied().collect();
    let typed_per_filter_config = chain::for_virtual_host(all.iter().map(|ranked| &**ranked.rule), context);
    let (routes, matcher) = routing(group, &hosts, &all, context);
    let prefix = names::host_prefix(&listener.id);
    let domains = || group.hostnames.iter().filter_map(|hostname| domain(hostname));
    let shared = if group.hostnames.len() > 1 { "+" } else { "" };
    let name = format!("{prefix}{}{shared}", domains().next().unwrap_or_default());
    // `tuning` holds the listener's options; `hosts` enables per-hostname statistics.
    let virtual_clusters =
        if listener.tuning.statistics.hosts { hostname_virtual_clusters(group, &prefix) } else { Vec::new() };
    let domains = domains().flat_map(with_trailing_dot).collect();
    let request_body_buffer_limit = retry::host_buffer_limit(listener);
    VirtualHost {
        name,
        domains,
        routes,
        virtual_clusters,
        typed_per_filter_config,
        matcher,
        metadata: ambiguous_paths::host_metadata(&unevenly_protected_domains(group, &hosts), listener),
        request_body_buffer_limit,
    }
}

/// The domains of a group whose rules are not all protected alike.
fn unevenly_protected_domains(group: &HostGroup<'_>, hosts: &[HostMatches<'_>]) -> Vec<String> {
    let by_hostname: HashMap<_, _> = hosts.iter().map(|host| (host.hostname, host)).collect();
    // Many hostnames may share the rules of a wildcard, so each hostname's are compared only once.
    let is_even: HashMap<_, _> = hosts
        .iter()
        .map(|host| (host.hostname, are_protected_alike(host.grpc.iter().chain(&host.http))))
        .collect();
    let is_uneven = |hostname: &HostPattern| {
        let covering: Vec<_> = hostname.covering().filter_map(|pattern| by_hostname.get(&pattern)).collect();
        let first_matches = covering.iter().filter_map(|host| host.grpc.first().or(host.http.first()));
        !are_protected_alike(first_matches)
            || covering.iter().any(|host| is_even.get(host.hostname) == Some(&false))
    };
    group
        .hostnames
        .iter()
        .filter(|hostname| is_uneven(hostname))
        .filter_map(|hostname| domain(hostname))
        .collect()
}

fn are_protected_alike<'m>(mut matches: impl Iterator<Item = &'m RankedMatch<'m>> + Clone) -> bool {
    let first = matches.clone().next();
    first.is_none_or(|first| matches.all(|one| one.rule.is_protected_like(first.rule)))
}

fn rank_matches<'r>(
    routes: &[&'r Arc<ModelRoute>],
    context: &RuleContext<'_>,
    widened_matches: &'r WidenedMatches<'r>,
) -> MatchList<'r> {
    let order = context.listener.route_order;
    let ordered = in_order(order, routes.iter().copied()).into_iter();
    MatchList::new(order, &ordered.map(|one| widened_matches.apply(one)).collect::<Vec<_>>())
}

/// The virtual host's route list or its match tree; the other is empty. `all` has the matches of `hosts` in
/// precedence order.
fn routing(
    group: &HostGroup<'_>,
    hosts: &[HostMatches<'_>],
    all: &[RankedMatch<'_>],
    context: &RuleContext<'_>,
) -> (Vec<Route>, Option<Matcher>) {
    let listener = context.listener;
    let first = context.tls.then(|| rule::exempt(misdirected::route_for_other_listeners(listener), context));
    if let ListenerFilters::Fail(failure) = &listener.filters {
        return (first.into_iter().chain([rule::catch_all(failure.status)]).collect(), None);
    }
    let mut last = Vec::new();
    if context.responds_to_probes {
        last.push(rule::probe(context));
    }
    // Filters run only for requests that have a route, so those that change it need a catch-all route.
    if !chain::is_route_final(context) {
        last.push(rule::not_found(context));
    }
    let connect = tunnels::connect_routes(first.as_ref(), hosts, context);
    if group.is_list || (group.hostnames.len() == 1 && all.len() <= MAX_LIST_ROUTES) {
        let routes = list(all, context);
        if group.is_list || routes.len() <= MAX_LIST_ROUTES {
            return (connect.into_iter().chain(first).chain(routes).chain(last).collect(), None);
        }
    }
    (Vec::new(), tree::build(connect, first.as_slice(), hosts, &last, group.hostnames.len() > 1, context))
}

/// The routes for these matches, in their order.
fn list(ranked: &[RankedMatch<'_>], context: &RuleContext<'_>) -> Vec<Route> {
    let cors = ranked.iter().any(|ranked| ranked.rule.cors().is_some());
    let preflight_routes = if cors { preflights::routes(ranked, context) } else { Vec::new() };
    preflight_routes
        .into_iter()
        .chain(ranked.iter().flat_map(|ranked| rule::routes_for_all_methods(ranked, context)))
        .collect()
}

/// A virtual cluster for each hostname, for statistics. Envoy uses the first that matches, so the most specific
/// come first.
fn hostname_virtual_clusters(group: &HostGroup<'_>, prefix: &str) -> Vec<VirtualCluster> {
    let virtual_cluster = |hostname: &&HostPattern| {
        let requests = match group.hostnames.len() {
            1 => HeaderMatcher {
                name: ":authority".to_owned(),
                header_match_specifier: Some(HeaderMatchSpecifier::PresentMatch(true)),
                ..HeaderMatcher::default()
            },
            _ => {
                header(":authority", matcher(MatchPattern::SafeRegex(regex(tree::authority_regex(hostname)))))
            }
        };
        Some(VirtualCluster { name: format!("{prefix}{}", domain(hostname)?), headers: vec![requests] })
    };
    group.hostnames.iter().rev().filter_map(virtual_cluster).collect()
}
