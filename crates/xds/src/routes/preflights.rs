//! Routes for CORS preflight requests, which precede all others of a virtual host.
//!
//! A preflight "announces" a request: its path, `Access-Control-Request-Method` and
//! `Access-Control-Request-Headers`. It belongs to the rule of that request, regardless of which rule matches
//! OPTIONS. If that rule has CORS, it responds. Otherwise the preflight is routed like any other request, and no
//! later rule with CORS may respond to it.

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

/// The routes for preflight requests.
pub(super) fn routes(ranked: &[RankedMatch<'_>], context: &RuleContext<'_>) -> Vec<Route> {
    let each = relevant_matches(ranked).into_iter().flat_map(|index| {
        let (earlier, rest) = ranked.split_at(index);
        let Some((requested, later)) = rest.split_first() else { return Vec::new() };
        match responding_cors(requested.rule) {
            Some(_) => responses(requested, context),
            None => routes_without_cors(earlier, requested, later, context),
        }
    });
    each.collect()
}

/// The routes that respond to the preflights for a match. None unless its rule has CORS.
pub(super) fn responses(ranked: &RankedMatch<'_>, context: &RuleContext<'_>) -> Vec<Route> {
    let Some(cors) = responding_cors(ranked.rule) else { return Vec::new() };
    let filters = chain::for_preflights(ranked.rule, context);
    let finish = |mut route: Route| {
        route.r#match = route.r#match.map(|conditions| ranked.restrict(conditions));
        rule::exempt(Route { typed_per_filter_config: filters.clone(), ..route }, context)
    };
    cors::preflights(cors, ranked.matched, &rule::name(ranked)).into_iter().map(finish).collect()
}

/// The indexes of the matches that affect preflights: those with CORS, and those without it whose paths overlap a
/// later relevant match. `ranked` is in precedence order, and each entry's `matched` holds its conditions.
fn relevant_matches(ranked: &[RankedMatch<'_>]) -> Vec<usize> {
    let mut relevant_matches: Vec<(usize, &Match)> = Vec::new();
    for (index, requested) in ranked.iter().enumerate().rev() {
        let is_relevant = responding_cors(requested.rule).is_some()
            || relevant_matches.iter().any(|(_, later)| overlaps(&requested.matched.path, &later.path));
        if is_relevant {
            relevant_matches.push((index, requested.matched));
        }
    }
    relevant_matches.into_iter().rev().map(|(index, _)| index).collect()
}

/// A rule's CORS filter, unless the rule fails every request.
pub(super) fn responding_cors(rule: &Rule) -> Option<&Cors> {
    rule.cors().filter(|_| !matches!(rule.action, Action::Fail(_)))
}

/// The routes for preflights that announce a match without CORS. They are routed like ordinary OPTIONS requests.
fn routes_without_cors(
    earlier: &[RankedMatch<'_>],
    requested: &RankedMatch<'_>,
    later: &[RankedMatch<'_>],
    context: &RuleContext<'_>,
) -> Vec<Route> {
    let requested_match = requested.matched;
    let overlap = |other: &&RankedMatch<'_>| overlaps(&requested_match.path, &other.matched.path);
    // Earlier matches were already tried, except those for OPTIONS alone.
    let earlier = earlier.iter().filter(|other| other.matched.method.as_deref() == Some(OPTIONS));
    let accepts_options =
        |other: &&RankedMatch<'_>| other.matched.method.as_deref().is_none_or(|method| method == OPTIONS);
    let rest = std::iter::once(requested).chain(later).filter(accepts_options);
    let candidates = earlier.chain(rest).filter(overlap);
    let mut routes = Vec::new();
    for preflight_match in requested.preflight_matches() {
        let mut narrow = |route: Route, source_match: Option<&Match>| {
            routes.extend(restrict_to_preflight(route, source_match, requested_match, &preflight_match));
        };
        let mut is_fully_matched = false;
        for candidate in candidates.clone() {
            rule::routes(candidate, context)
                .into_iter()
                .for_each(|route| narrow(route, Some(candidate.matched)));
            is_fully_matched =
                candidate.second_path.is_none() && matches_all_requests(candidate.matched, requested_match);
            if is_fully_matched {
                break;
            }
        }
        if !is_fully_matched {
            narrow(rule::not_found(context), None);
        }
    }
    routes
}

/// Restricts a route, built from `source_match`, to the preflights for `requested_match`. `None` if no regular
/// expression can express that.
fn restrict_to_preflight(
    route: Route,
    source_match: Option<&Match>,
    requested_match: &Match,
    preflight_match: &RouteMatch,
) -> Option<Route> {
    let mut route = route;
    let matched = route.r#match.as_mut()?;
    matched.headers.extend(preflight_match.headers.iter().cloned());
    matched.query_parameters.extend(preflight_match.query_parameters.iter().cloned());
    if !source_match.is_some_and(|source_match| covers(&requested_match.path, &source_match.path)) {
        let path = MatchPattern::SafeRegex(regex(path_match_regex(&requested_match.path)?));
        matched.headers.push(header(":path", matcher(path)));
    }
    Some(route)
}

/// Whether a match accepts every request for the paths of another.
fn matches_all_requests(candidate: &Match, requested_match: &Match) -> bool {
    candidate.headers.is_empty()
        && candidate.query.is_empty()
        && candidate.cookies.is_empty()
        && covers(&candidate.path, &requested_match.path)
}

/// Whether two path matches may overlap.
fn overlaps(one: &PathMatch, other: &PathMatch) -> bool {
    match (one, other) {
        // A preflight is never a gRPC call.
        (PathMatch::Call(_), _) | (_, PathMatch::Call(_)) => false,
        (PathMatch::Regex(_), _) | (_, PathMatch::Regex(_)) => true,
        _ => covers(one, other) || covers(other, one),
    }
}

/// Whether `broad` matches every path that `narrow` does.
fn covers(broad: &PathMatch, narrow: &PathMatch) -> bool {
    let is_below = |path: &str, above: &str| {
        path.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    match (broad, narrow) {
        (PathMatch::Prefix(broad), _) if normalized_prefix(broad).is_empty() => true,
        (PathMatch::Prefix(broad), PathMatch::Prefix(narrow)) => {
            is_below(&normalized_prefix(narrow), &normalized_prefix(broad))
        }
        (PathMatch::Prefix(broad), PathMatch::Exact(narrow)) => {
            is_below(&normalized_path(narrow), &normalized_prefix(broad))
        }
        (one, other) => one == other,
    }
}
