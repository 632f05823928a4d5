//! Routes for CORS preflight requests, which precede all others of a virtual host.
//!
//! A preflight is an OPTIONS request that *announces* another request, by its own path and its headers
//! `Access-Control-Request-Method` and `Access-Control-Request-Headers`. The preflight belongs to the rule that the
//! announced request would match, regardless of which rule matches OPTIONS.
//!
//! If that rule has CORS, the proxy responds to the preflight. Otherwise the preflight is routed like any other OPTIONS
//! request, and a later rule with CORS must not respond to it.

use envoy_types::pb::envoy::config::route::v3::RouteMatch;
use envoy_types::pb::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use portcullis_model::{Action, Cors, Match, PathMatch, Rule};

use super::matching::{header, normalized_path, normalized_prefix, path_match_regex};
use super::proto::Route;
use super::ranked::RankedMatch;
use super::{RuleContext, rule};
use crate::filters::{chain, cors};
use crate::values::{matcher, regex};

const OPTIONS: &str = "OPTIONS";

/// The routes for the preflight requests of a hostname with these matches, which are in precedence order.
pub(super) fn routes(ranked: &[RankedMatch<'_>], context: &RuleContext<'_>) -> Vec<Route> {
    let mut routes = Vec::new();
    for index in relevant_matches(ranked) {
        let (earlier, rest) = ranked.split_at(index);
        let Some((announced, later)) = rest.split_first() else { continue };
        if responding_cors(announced.rule).is_some() {
            routes.extend(responses(announced, context));
        } else {
            routes.extend(routes_without_cors(earlier, announced, later, context));
        }
    }
    routes
}

/// The routes that respond to the preflights for a match. Empty unless its rule has CORS.
pub(super) fn responses(ranked: &RankedMatch<'_>, context: &RuleContext<'_>) -> Vec<Route> {
    let Some(cors) = responding_cors(ranked.rule) else { return Vec::new() };
    let filters = chain::for_preflights(ranked.rule, context);

    let responses =
        cors::preflights(cors, ranked.matched, &rule::name(ranked)).into_iter().map(|mut route| {
            route.r#match = route.r#match.map(|conditions| ranked.restrict(conditions));
            route.typed_per_filter_config = filters.clone();
            rule::exempt(route, context)
        });
    responses.collect()
}

/// The indexes of the matches that need routes for preflights, in ascending order. `ranked` is in precedence order.
///
/// A match with CORS needs such routes. So does a match without CORS whose path overlaps that of a later relevant match,
/// because the later match's routes would otherwise take its preflights. That is why the list is scanned from the end.
fn relevant_matches(ranked: &[RankedMatch<'_>]) -> Vec<usize> {
    let mut relevant: Vec<(usize, &Match)> = Vec::new();
    for (index, entry) in ranked.iter().enumerate().rev() {
        let is_relevant = responding_cors(entry.rule).is_some()
            || relevant.iter().any(|(_, later)| overlaps(&entry.matched.path, &later.path));
        if is_relevant {
            relevant.push((index, entry.matched));
        }
    }
    relevant.into_iter().rev().map(|(index, _)| index).collect()
}

/// A rule's CORS filter. `None` also for a rule that fails every request, because such a rule responds to no preflight.
pub(super) fn responding_cors(rule: &Rule) -> Option<&Cors> {
    if matches!(rule.action, Action::Fail(_)) { None } else { rule.cors() }
}

/// The routes for preflights that announce a match without CORS, given the matches before and after it.
///
/// Such a preflight must be routed like an ordinary OPTIONS request. But the ordinary routes come after all preflight
/// routes, so the preflight route of a later match with CORS would respond first. Therefore the ordinary routes that the
/// preflight could reach are copied here, restricted to these preflights.
fn routes_without_cors(
    earlier: &[RankedMatch<'_>],
    announced: &RankedMatch<'_>,
    later: &[RankedMatch<'_>],
    context: &RuleContext<'_>,
) -> Vec<Route> {
    let announced_match = announced.matched;

    // The candidates are the matches that an OPTIONS request for these paths may reach. Of the earlier matches, only those
    // that require the method OPTIONS count. An earlier match for any method has preflight routes of its own, which have
    // already been tried.
    let earlier = earlier.iter().filter(|other| other.matched.method.as_deref() == Some(OPTIONS));
    let rest = std::iter::once(announced)
        .chain(later)
        .filter(|other| other.matched.method.as_deref().is_none_or(|method| method == OPTIONS));
    let candidates = earlier.chain(rest).filter(|other| overlaps(&announced_match.path, &other.matched.path));

    let mut routes = Vec::new();
    for preflight_match in announced.preflight_matches() {
        let restrict = |route: Route, source_match: Option<&Match>| {
            restrict_to_preflight(route, source_match, announced_match, &preflight_match)
        };

        let mut is_fully_matched = false;
        for candidate in candidates.clone() {
            for route in rule::routes(candidate, context) {
                routes.extend(restrict(route, Some(candidate.matched)));
            }

            // Once a candidate takes all these preflights, the later candidates are unreachable. A candidate with a `second_path` has
            // a further condition on the path, so it may not take them all.
            is_fully_matched =
                candidate.second_path.is_none() && matches_all_requests(candidate.matched, announced_match);
            if is_fully_matched {
                break;
            }
        }

        // The preflights that no candidate takes get 404, so that they do not reach a later rule with CORS.
        if !is_fully_matched {
            routes.extend(restrict(rule::not_found(context), None));
        }
    }
    routes
}

/// Restricts a route to the preflights that announce `announced_match`, whose conditions are `preflight_match`.
/// `source_match` is the match that the route was built from, and is `None` for the 404 route. The result is `None` if no
/// regular expression can express the announced path.
fn restrict_to_preflight(
    mut route: Route,
    source_match: Option<&Match>,
    announced_match: &Match,
    preflight_match: &RouteMatch,
) -> Option<Route> {
    let route_match = route.r#match.as_mut()?;
    route_match.headers.extend(preflight_match.headers.iter().cloned());
    route_match.query_parameters.extend(preflight_match.query_parameters.iter().cloned());

    // A route has only one path match, so the announced path is added as a condition on `:path`. That is unnecessary if
    // every path that the route matches is an announced path anyway.
    let is_path_implied =
        source_match.is_some_and(|source_match| covers(&announced_match.path, &source_match.path));
    if !is_path_implied {
        let path = MatchPattern::SafeRegex(regex(path_match_regex(&announced_match.path)?));
        route_match.headers.push(header(":path", matcher(path)));
    }
    Some(route)
}

/// Whether `candidate` accepts every request for the paths of `announced_match`. The method is not compared, because the
/// caller passes only candidates that accept OPTIONS.
fn matches_all_requests(candidate: &Match, announced_match: &Match) -> bool {
    candidate.headers.is_empty()
        && candidate.query.is_empty()
        && candidate.cookies.is_empty()
        && covers(&candidate.path, &announced_match.path)
}

/// Whether two path matches may overlap.
fn overlaps(first: &PathMatch, second: &PathMatch) -> bool {
    match (first, second) {
        // A preflight is never a gRPC call.
        (PathMatch::Call(_), _) | (_, PathMatch::Call(_)) => false,
        (PathMatch::Regex(_), _) | (_, PathMatch::Regex(_)) => true,
        _ => covers(first, second) || covers(second, first),
    }
}

/// Whether `broad` matches every path that `narrow` does.
fn covers(broad: &PathMatch, narrow: &PathMatch) -> bool {
    match (broad, narrow) {
        (PathMatch::Prefix(broad), _) if normalized_prefix(broad).is_empty() => true,
        (PathMatch::Prefix(broad), PathMatch::Prefix(narrow)) => {
            is_under_prefix(&normalized_prefix(narrow), &normalized_prefix(broad))
        }
        (PathMatch::Prefix(broad), PathMatch::Exact(narrow)) => {
            is_under_prefix(&normalized_path(narrow), &normalized_prefix(broad))
        }
        _ => broad == narrow,
    }
}

/// Whether `path` is `prefix` itself, or continues it with further segments.
fn is_under_prefix(path: &str, prefix: &str) -> bool {
    path.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
