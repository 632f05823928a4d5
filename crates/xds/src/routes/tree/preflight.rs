//! CORS preflight requests in a match tree (Envoy's generic matching API).
//!
//! A preflight *announces* the request that the browser wants to send: it has that request's path, and names its
//! method and headers in `Access-Control-Request-*`. If the first match for the announced request has CORS, the
//! gateway responds to the preflight. Otherwise the preflight is routed like any other request.
//!
//! A route list has to copy the later routes for that ([`crate::routes::preflights`]). A tree can negate instead: a
//! match with CORS responds unless the announced request fits an earlier match without CORS.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use portcullis_model::{HostPattern, Match, PathMatch};

use super::predicate::{self, Conditions, Predicate};
use super::{HostMatches, Step, first_of, hostnames, path_matcher, radix};
use crate::routes::RuleContext;
use crate::routes::matching::{header, normalized_path, normalized_prefix};
use crate::routes::preflights::{responding_cors, responses};
use crate::routes::proto::OnMatch;
use crate::routes::ranked::RankedMatch;
use crate::values::exact;

/// The fan-out when a sequence of matches with and without CORS is split.
const PARTS: usize = 4;

/// The step that responds to preflight requests. `None` if no rule has CORS.
pub(super) fn step(hosts: &[HostMatches<'_>], context: &RuleContext<'_>) -> Option<Step> {
    let paths = CorsPaths::new(hosts)?;
    // For each hostname so far, by key: the predicate that a request announces a match without CORS.
    let mut non_cors_by_host: BTreeMap<String, (&HostPattern, Predicate)> = BTreeMap::new();
    let mut responses = BTreeMap::new();
    for host in hosts {
        let relevant: Vec<&RankedMatch<'_>> =
            host.http.iter().filter(|one| paths.overlaps(one.matched)).collect();
        let key = hostnames::reversed(host.hostname);
        if let Some(then) = respond_if_cors(&relevant, context) {
            // More specific hostnames have precedence, so their matches without CORS suppress this response.
            // Keys are reversed hostnames: theirs begin with this one's.
            let narrower = non_cors_by_host.range::<String, _>((Bound::Excluded(&key), Bound::Unbounded));
            let narrower = narrower.take_while(|(other, _)| other.starts_with(&key));
            let narrower = narrower.map(|(_, found)| found.clone());
            let when = hostnames::any(narrower.filter(|(other, _)| host.hostname.intersects(other)));
            responses.insert(host.hostname, first_of([Step { when: when.map(predicate::not), then }]));
        }
        non_cors_by_host.extend(
            matches_non_cors(&relevant).map(|matches_non_cors| (key, (host.hostname, matches_non_cors))),
        );
    }
    let then = first_of(hostnames::steps(hosts, |host| responses.get(host.hostname)?.clone()))?;
    Some(Step { when: predicate::from_header_matcher(&header(":method", exact("OPTIONS"))), then })
}

/// Responds to a preflight if the first of these matches that it announces has CORS.
fn respond_if_cors(matches: &[&RankedMatch<'_>], context: &RuleContext<'_>) -> Option<OnMatch> {
    let runs: Vec<_> = matches.chunk_by(|one, next| has_cors(one) == has_cors(next)).collect();
    respond_in_parts(&runs, context)
}

/// The matcher for `runs`: groups of consecutive matches that all have CORS, or all lack it.
///
/// Guarding each run with "no earlier match without CORS fits" would repeat those matches for every later run, which
/// is quadratic. So the runs are split recursively into [`PARTS`] parts, and a whole part shares one guard. A match
/// then appears in at most `PARTS - 1` guards on each level of the recursion.
fn respond_in_parts(runs: &[&[&RankedMatch<'_>]], context: &RuleContext<'_>) -> Option<OnMatch> {
    if let [run] = runs {
        return path_matcher(&run.iter().flat_map(|ranked| responses(ranked, context)).collect::<Vec<_>>());
    }
    let (mut steps, mut earlier) = (Vec::new(), Vec::new());
    for part in runs.chunks(runs.len().div_ceil(PARTS).max(1)) {
        steps.extend(
            respond_in_parts(part, context)
                .map(|then| Step { when: matches_non_cors(&earlier).map(predicate::not), then }),
        );
        earlier.extend(part.iter().copied().flatten());
    }
    first_of(steps)
}

fn has_cors(ranked: &RankedMatch<'_>) -> bool {
    responding_cors(ranked.rule).is_some()
}

/// The predicate that a request announces one of these matches without CORS. `None` if all have CORS.
fn matches_non_cors(matches: &[&RankedMatch<'_>]) -> Option<Predicate> {
    let each = matches.iter().filter(|ranked| !has_cors(ranked)).flat_map(|ranked| {
        let key = literal_path_prefix(ranked.matched).unwrap_or_default();
        let preflights = ranked.preflight_matches().into_iter();
        preflights.filter_map(move |route_match| {
            Some((key.clone(), Conditions::new(&route_match)?.into_predicate()?))
        })
    });
    predicate::any_in(radix::build(each.collect()), &predicate::path_starts_with)
}

/// The literal prefix of a match's paths, unless it is a regular expression or a gRPC match.
fn literal_path_prefix(matched: &Match) -> Option<String> {
    match &matched.path {
        PathMatch::Exact(path) => Some(normalized_path(path).into_owned()),
        PathMatch::Prefix(path) => Some(normalized_prefix(path)),
        PathMatch::Regex(_) | PathMatch::Call(_) => None,
    }
}

/// The paths of all matches with CORS, as prefixes. A match that overlaps none of them does not affect preflights.
struct CorsPaths(BTreeSet<String>);

impl CorsPaths {
    fn new(hosts: &[HostMatches<'_>]) -> Option<CorsPaths> {
        let with_cors = hosts.iter().flat_map(|host| &host.http).filter(|ranked| has_cors(ranked));
        let paths: BTreeSet<_> =
            with_cors.map(|ranked| literal_path_prefix(ranked.matched).unwrap_or_default()).collect();
        (!paths.is_empty()).then_some(CorsPaths(paths))
    }

    fn overlaps(&self, matched: &Match) -> bool {
        let Some(path) = literal_path_prefix(matched) else { return true };
        let below = format!("{path}/");
        self.0.contains(&path)
            || super::run::ancestors(&path).any(|ancestor| self.0.contains(ancestor))
            || self.0.range(below.clone()..).next().is_some_and(|other| other.starts_with(&below))
    }
}
