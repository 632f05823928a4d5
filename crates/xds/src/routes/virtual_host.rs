//! Builds one Envoy virtual host, for a group of one or more hostnames.
//!
//! A small virtual host has its routes in a plain list, which Envoy searches linearly. A large one has them in a *match tree*
//! (Envoy's generic matching API), which is faster but cannot express some regular expressions.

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

/// The virtual host of a group of hostnames. `context` is that of the group's first hostname.
///
/// `widened` lists the rules that Envoy has rejected. Their matches are *widened*: replaced by simpler matches that take at
/// least the same requests, and that respond 500.
pub(super) fn build(group: &HostGroup<'_>, context: &RuleContext<'_>, widened: &WidenedRules) -> VirtualHost {
    let listener = context.listener;

    // The group may have matches that only a list can express, and yet be built as a tree, because the listener's lists would
    // be too large. Those matches are widened too.
    let is_tree_despite_needing_list = !group.is_list && group.routes.iter().any(|host| host.needs_list);
    let rules = group.routes.iter().flat_map(|host| host.routes()).flat_map(|route| &route.rules);
    let widened_matches = WidenedMatches::new(listener, rules, |rule, matched| {
        widened.contains(&rule.id) || (is_tree_despite_needing_list && !tree::can_express(matched))
    });

    let lists: Vec<HostLists<'_>> = group
        .routes
        .iter()
        .map(|host| HostLists {
            hostname: host.hostname,
            grpc: rank_matches(&host.grpc, context, &widened_matches),
            http: rank_matches(&host.http, context, &widened_matches),
        })
        .collect();
    let hosts: Vec<HostMatches<'_>> = lists.iter().map(|lists| lists.matches(group)).collect();

    // All GRPCRoutes precede all HTTPRoutes.
    let grpc = hosts.iter().flat_map(|host| &host.grpc);
    let http = hosts.iter().flat_map(|host| &host.http);
    let all_matches: Vec<RankedMatch<'_>> = grpc.chain(http).copied().collect();

    let typed_per_filter_config =
        chain::for_virtual_host(all_matches.iter().map(|ranked| &**ranked.rule), context);
    let (routes, matcher) = list_or_tree(group, &hosts, &all_matches, context);

    let prefix = names::host_prefix(&listener.id);
    // `tuning` holds the listener's options; `hosts` enables per-hostname statistics.
    let virtual_clusters =
        if listener.tuning.statistics.hosts { hostname_virtual_clusters(group, &prefix) } else { Vec::new() };
    VirtualHost {
        name: name(group, &prefix),
        domains: group
            .hostnames
            .iter()
            .filter_map(|hostname| domain(hostname))
            .flat_map(with_trailing_dot)
            .collect(),
        routes,
        virtual_clusters,
        typed_per_filter_config,
        matcher,
        metadata: ambiguous_paths::host_metadata(&unevenly_protected_domains(group, &hosts), listener),
        request_body_buffer_limit: retry::host_buffer_limit(listener),
    }
}

/// The matches of the routes with one hostname, in order of precedence. This owns the data that a `HostMatches` borrows.
struct HostLists<'r> {
    hostname: &'r HostPattern,
    grpc: MatchList<'r>,
    http: MatchList<'r>,
}

impl HostLists<'_> {
    fn matches(&self, group: &HostGroup<'_>) -> HostMatches<'_> {
        // `meet` is the intersection of two hostname patterns.
        let covers_all =
            group.hostnames.iter().all(|hostname| self.hostname.meet(hostname) == Some(hostname));
        HostMatches {
            hostname: self.hostname,
            covers_all,
            grpc: self.grpc.matches(),
            http: self.http.matches(),
        }
    }
}

/// The name of a group's virtual host: its listener's `prefix`, its first domain, and `+` if it has further ones.
fn name(group: &HostGroup<'_>, prefix: &str) -> String {
    let first_domain = group.hostnames.iter().find_map(|hostname| domain(hostname)).unwrap_or_default();
    let more = if group.hostnames.len() > 1 { "+" } else { "" };
    format!("{prefix}{first_domain}{more}")
}

/// The domains of a group whose rules do not all have the same protections (such as authentication or rate limits). Only on
/// those can an ambiguous path bypass a protection. A domain's rules are those of every hostname that covers it.
fn unevenly_protected_domains(group: &HostGroup<'_>, hosts: &[HostMatches<'_>]) -> Vec<String> {
    let by_hostname: HashMap<_, _> = hosts.iter().map(|host| (host.hostname, host)).collect();
    // Many hostnames may share the rules of a wildcard, so each hostname's are compared only once.
    let is_even_by_hostname: HashMap<_, _> = hosts
        .iter()
        .map(|host| (host.hostname, are_protected_alike(host.grpc.iter().chain(&host.http))))
        .collect();

    let mut domains = Vec::new();
    for hostname in &group.hostnames {
        let covering: Vec<_> = hostname.covering().filter_map(|pattern| by_hostname.get(&pattern)).collect();

        // The domain's rules are all alike if two things hold: the rules within each covering hostname are alike, and the first
        // rules of those hostnames are like each other.
        let first_matches = covering.iter().filter_map(|host| host.grpc.first().or(host.http.first()));
        let is_uneven = !are_protected_alike(first_matches)
            || covering.iter().any(|host| is_even_by_hostname.get(host.hostname) == Some(&false));
        if is_uneven {
            domains.extend(domain(hostname));
        }
    }
    domains
}

fn are_protected_alike<'m>(mut matches: impl Iterator<Item = &'m RankedMatch<'m>> + Clone) -> bool {
    let Some(first) = matches.clone().next() else { return true };
    matches.all(|ranked| ranked.rule.is_protected_like(first.rule))
}

/// The matches of these routes in order of precedence. A match is widened only after the sorting, so that it keeps the
/// precedence of its original within its namespace. `MatchList` then settles the order between namespaces.
fn rank_matches<'r>(
    routes: &[&'r Arc<ModelRoute>],
    context: &RuleContext<'_>,
    widened_matches: &'r WidenedMatches<'r>,
) -> MatchList<'r> {
    let order = context.listener.route_order;
    let ordered: Vec<_> = in_order(order, routes.iter().copied())
        .into_iter()
        .map(|entry| widened_matches.apply(entry))
        .collect();
    MatchList::new(order, &ordered)
}

/// The virtual host's route list or its match tree; the other is empty. `all_matches` has the matches of `hosts` in
/// precedence order.
fn list_or_tree(
    group: &HostGroup<'_>,
    hosts: &[HostMatches<'_>],
    all_matches: &[RankedMatch<'_>],
    context: &RuleContext<'_>,
) -> (Vec<Route>, Option<Matcher>) {
    let listener = context.listener;
    let misdirected =
        context.tls.then(|| rule::exempt(misdirected::route_for_other_listeners(listener), context));
    if let ListenerFilters::Fail(failure) = &listener.filters {
        return (misdirected.into_iter().chain([rule::catch_all(failure.status)]).collect(), None);
    }

    // The routes for requests that no rule matches.
    let mut unmatched_routes = Vec::new();
    if context.responds_to_probes {
        unmatched_routes.push(rule::probe(context));
    }
    // Some filter of this virtual host may change a request's headers so that it matches a rule after all. But filters run
    // only for requests that have a route, so unmatched requests need a route too.
    if !chain::is_route_final(context) {
        unmatched_routes.push(rule::not_found(context));
    }
    let connect = tunnels::connect_routes(misdirected.as_ref(), hosts, context);

    // A match may become several routes, so whether a list is small enough is known only once it is built.
    let is_shared = group.hostnames.len() > 1;
    let may_be_small = group.hostnames.len() == 1 && all_matches.len() <= MAX_LIST_ROUTES;
    if group.is_list || may_be_small {
        let routes = route_list(all_matches, context);
        if group.is_list || routes.len() <= MAX_LIST_ROUTES {
            return (
                connect.into_iter().chain(misdirected).chain(routes).chain(unmatched_routes).collect(),
                None,
            );
        }
    }
    (Vec::new(), tree::build(connect, misdirected.as_slice(), hosts, &unmatched_routes, is_shared, context))
}

/// The routes for these matches in their order, after those for CORS preflights.
fn route_list(matches: &[RankedMatch<'_>], context: &RuleContext<'_>) -> Vec<Route> {
    let has_cors = matches.iter().any(|ranked| ranked.rule.cors().is_some());
    let mut routes = if has_cors { preflights::routes(matches, context) } else { Vec::new() };
    for ranked in matches {
        routes.extend(rule::routes_for_all_methods(ranked, context));
    }
    routes
}

/// A virtual cluster for each hostname, for statistics. Envoy uses the first virtual cluster that matches, so the most
/// specific must come first. A group lists wildcards before the hostnames that they cover, and so is reversed.
fn hostname_virtual_clusters(group: &HostGroup<'_>, prefix: &str) -> Vec<VirtualCluster> {
    let mut virtual_clusters = Vec::new();
    for hostname in group.hostnames.iter().rev() {
        let Some(domain) = domain(hostname) else { continue };
        let requests = if group.hostnames.len() == 1 {
            // Every request of the virtual host is for this hostname.
            HeaderMatcher {
                name: ":authority".to_owned(),
                header_match_specifier: Some(HeaderMatchSpecifier::PresentMatch(true)),
                ..HeaderMatcher::default()
            }
        } else {
            header(":authority", matcher(MatchPattern::SafeRegex(regex(tree::authority_regex(hostname)))))
        };
        virtual_clusters.push(VirtualCluster { name: format!("{prefix}{domain}"), headers: vec![requests] });
    }
    virtual_clusters
}
