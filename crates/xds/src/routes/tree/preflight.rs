//! CORS preflight requests in a match tree (Envoy's generic matching API).
//!
//! A preflight *announces* the request that the browser wants to send: it has that request's path, and names its
//! method and headers in `Access-Control-Request-*`. If the first match for the announced request has CORS, the
//! gateway responds to the preflight. Otherwise the preflight is routed like any other request.
//!
//! For the second case, a route list has to copy the later routes ([`crate::routes::preflights`]). A tree needs no copies,
//! because its predicates can be negated: a match with CORS responds unless the announced request also fits an earlier match
//! without CORS.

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

/// Into how many parts `respond_in_parts` splits its matches at each level.
const PARTS: usize = 4;

/// The step that responds to preflight requests. `None` if no rule has CORS.
pub(super) fn step(hosts: &[HostMatches<'_>], context: &RuleContext<'_>) -> Option<Step> {
    let cors_paths = CorsPaths::new(hosts)?;

    // For each hostname so far, by its reversed name: a predicate that is true if the preflight announces a request for one
    // of that hostname's matches without CORS. `hosts` has the most specific hostnames first.
    let mut non_cors_by_host: BTreeMap<String, (&HostPattern, Predicate)> = BTreeMap::new();
    let mut responses = BTreeMap::new();
    for host in hosts {
        let relevant: Vec<&RankedMatch<'_>> =
            host.http.iter().filter(|ranked| cors_paths.overlaps(ranked.matched)).collect();
        let key = hostnames::reversed(host.hostname);

        if let Some(then) = respond_if_cors(&relevant, context) {
            // More specific hostnames have precedence, so their matches without CORS suppress this response.
            let is_suppressed = narrower_host_has_non_cors(&non_cors_by_host, host.hostname, &key);
            responses
                .insert(host.hostname, first_of([Step { when: is_suppressed.map(predicate::not), then }]));
        }
        if let Some(announces_non_cors) = matches_non_cors(&relevant) {
            non_cors_by_host.insert(key, (host.hostname, announces_non_cors));
        }
    }

    let then = first_of(hostnames::steps(hosts, |host| responses.get(host.hostname)?.clone()))?;
    Some(Step { when: predicate::from_header_matcher(&header(":method", exact("OPTIONS"))), then })
}

/// A predicate that is true if the preflight announces a request for a match without CORS, on a hostname that is more
/// specific than `hostname`. `None` if there is no such match. `key` is `hostname` spelled backwards.
fn narrower_host_has_non_cors(
    non_cors_by_host: &BTreeMap<String, (&HostPattern, Predicate)>,
    hostname: &HostPattern,
    key: &String,
) -> Option<Predicate> {
    // The key of a more specific hostname begins with `key`, so in the sorted map those keys directly follow `key`.
    let narrower = non_cors_by_host
        .range::<String, _>((Bound::Excluded(key), Bound::Unbounded))
        .take_while(|(other_key, _)| other_key.starts_with(key))
        .map(|(_, host_and_predicate)| host_and_predicate.clone())
        .filter(|(other_hostname, _)| hostname.intersects(other_hostname));
    hostnames::any(narrower)
}

/// The matcher that responds to a preflight if the first of these matches that it announces has CORS. `None` if none
/// has CORS.
fn respond_if_cors(matches: &[&RankedMatch<'_>], context: &RuleContext<'_>) -> Option<OnMatch> {
    let runs: Vec<_> = matches.chunk_by(|previous, next| has_cors(previous) == has_cors(next)).collect();
    respond_in_parts(&runs, context)
}

/// The matcher for `runs`: groups of consecutive matches that all have CORS, or all lack it.
///
/// A run with CORS may respond only if no earlier match without CORS fits. If each run had its own guard for that, the
/// earlier matches would be repeated for every later run, which is quadratic. So the runs are split recursively into
/// [`PARTS`] parts, and a whole part shares one guard. A match then appears in at most `PARTS - 1` guards on each level of
/// the recursion.
fn respond_in_parts(runs: &[&[&RankedMatch<'_>]], context: &RuleContext<'_>) -> Option<OnMatch> {
    if let [run] = runs {
        let routes: Vec<_> = run.iter().flat_map(|ranked| responses(ranked, context)).collect();
        return path_matcher(&routes);
    }

    let mut steps = Vec::new();
    let mut earlier_matches = Vec::new();
    for part in runs.chunks(runs.len().div_ceil(PARTS).max(1)) {
        if let Some(then) = respond_in_parts(part, context) {
            steps.push(Step { when: matches_non_cors(&earlier_matches).map(predicate::not), then });
        }
        earlier_matches.extend(part.iter().copied().flatten());
    }
    first_of(steps)
}

fn has_cors(ranked: &RankedMatch<'_>) -> bool {
    responding_cors(ranked.rule).is_some()
}

/// A predicate that is true if the preflight announces a request for one of these matches that has no CORS. `None` if all
/// have CORS.
fn matches_non_cors(matches: &[&RankedMatch<'_>]) -> Option<Predicate> {
    let mut by_path_prefix = Vec::new();
    for ranked in matches.iter().filter(|ranked| !has_cors(ranked)) {
        let prefix = literal_path_prefix(ranked.matched).unwrap_or_default();
        for preflight_match in ranked.preflight_matches() {
            if let Some(announces) = Conditions::new(&preflight_match).and_then(Conditions::into_predicate) {
                by_path_prefix.push((prefix.clone(), announces));
            }
        }
    }
    predicate::any_in(radix::build(by_path_prefix), &predicate::path_starts_with)
}

/// The literal prefix of a match's paths. `None` for a regular expression or a gRPC match.
fn literal_path_prefix(request_match: &Match) -> Option<String> {
    match &request_match.path {
        PathMatch::Exact(path) => Some(normalized_path(path).into_owned()),
        PathMatch::Prefix(path) => Some(normalized_prefix(path)),
        PathMatch::Regex(_) | PathMatch::Call(_) => None,
    }
}

/// The paths of all matches with CORS, as prefixes. A match that overlaps none of them does not affect preflights.
struct CorsPaths(BTreeSet<String>);

impl CorsPaths {
    /// `None` if no match has CORS. A regular expression counts as the root, since it may match any path.
    fn new(hosts: &[HostMatches<'_>]) -> Option<CorsPaths> {
        let with_cors = hosts.iter().flat_map(|host| &host.http).filter(|ranked| has_cors(ranked));
        let paths: BTreeSet<_> =
            with_cors.map(|ranked| literal_path_prefix(ranked.matched).unwrap_or_default()).collect();
        (!paths.is_empty()).then_some(CorsPaths(paths))
    }

    /// Whether a match may overlap one with CORS: their paths are equal, or one lies below the other.
    fn overlaps(&self, request_match: &Match) -> bool {
        let Some(path) = literal_path_prefix(request_match) else { return true };
        if self.0.contains(&path) || super::run::ancestors(&path).any(|ancestor| self.0.contains(ancestor)) {
            return true;
        }

        // The paths below this one begin with `PATH/`. The set is sorted, so it is enough to look at the first entry from there.
        let below = format!("{path}/");
        self.0.range(below.clone()..).next().is_some_and(|cors_path| cors_path.starts_with(&below))
    }
}
