//! Finds *shadowed* route matches, which no request can reach because another match always wins. They are usually a
//! mistake in the configuration.

use std::sync::Arc;

use foldhash::fast::RandomState;
use hashbrown::{HashMap, HashSet};
use portcullis_model::{Listener, Match, PathMatch, Rule};

use crate::ListenerTable;
use crate::candidate::Candidate;
use crate::match_key::MatchKey;
use crate::paths::PathKey;
use crate::ranked::Ranked;
use crate::table::Table;

/// A match that never wins, because another with higher precedence matches all of its requests.
#[derive(Clone, Debug, PartialEq)]
pub struct Shadowed {
    /// The rule of the shadowed match.
    pub rule: Arc<Rule>,
    /// The index of the match within the rule.
    pub match_index: usize,
    /// The rule of the match that shadows it.
    pub by: Arc<Rule>,
    /// The index of the shadowing match within that rule.
    pub by_match_index: usize,
}

/// The shadowed matches of a listener's routes, sorted by rule and match.
///
/// Every reported match is really shadowed, but not every shadowed match is found. Two cases are recognised:
///
/// - An equal match under the same hostname has a higher precedence.
/// - The match is a prefix, and a regular expression of the form `/literal.*` covers it.
///
/// A match is reported only if it is shadowed under all of the route's hostnames that the listener serves. The request
/// `OPTIONS *`, which no path expression matches, is ignored.
#[must_use]
pub fn shadowed(listener: &Arc<Listener>) -> Vec<Shadowed> {
    // Only the table's matches are needed, so each rule is compiled to `()`.
    let table = ListenerTable::build(listener, &|_, _, _| ());

    let mut findings = Findings::default();
    for http_table in table.hosts().all() {
        findings.check_table(listener, &**http_table);
    }
    for grpc_table in table.calls().all() {
        findings.check_table(listener, &**grpc_table);
    }

    let Findings { shadowed_somewhere, reachable_somewhere } = findings;
    let unreached = shadowed_somewhere.into_iter().filter(|(key, _)| !reachable_somewhere.contains(key));
    let mut all: Vec<_> = unreached.map(|(_, shadowed)| shadowed).collect();
    all.sort_by(|one, other| (&one.rule.id, one.match_index).cmp(&(&other.rule.id, other.match_index)));
    all
}

/// Results so far, keyed by the rule's address and the match's index. A match may be in both collections.
#[derive(Default)]
struct Findings {
    /// Matches that are shadowed under at least one hostname.
    shadowed_somewhere: HashMap<(*const Rule, u32), Shadowed, RandomState>,
    /// Matches that requests can reach under at least one hostname. These are not reported.
    reachable_somewhere: HashSet<(*const Rule, u32), RandomState>,
}

impl Findings {
    /// Checks the matches of one hostname, if the listener serves it.
    fn check_table<P: Table<Compiled = ()>>(&mut self, listener: &Listener, table: &P) {
        if !listener.hostname.intersects(table.hostname()) {
            return;
        }

        let mut candidates: Vec<_> = table.candidates().collect();
        candidates.sort_by(|one, other| one.rank().cmp(&other.rank()));

        let mut higher_ranked = HigherRanked::default();
        for candidate in candidates {
            let key = (Arc::as_ptr(&candidate.entry.rule), candidate.match_index);
            if let Some(by) = higher_ranked.find_shadowing(candidate) {
                self.shadowed_somewhere.entry(key).or_insert_with(|| shadowed_by(candidate, by));
            } else {
                self.reachable_somewhere.insert(key);
            }
            higher_ranked.add(candidate);
        }
    }
}

fn shadowed_by(candidate: &Candidate<()>, by: &Candidate<()>) -> Shadowed {
    Shadowed {
        rule: Arc::clone(&candidate.entry.rule),
        match_index: candidate.match_index as usize,
        by: Arc::clone(&by.entry.rule),
        by_match_index: by.match_index as usize,
    }
}

/// The matches of a hostname that have been checked so far, and so have a higher precedence than the next one.
#[derive(Default)]
struct HigherRanked<'t> {
    /// The first of each group of equal matches.
    equal: HashMap<MatchKey, &'t Candidate<()>, RandomState>,
    /// Regular expressions of the form `/literal.*`, by that literal.
    prefix_patterns: HashMap<&'t str, Vec<&'t Candidate<()>>, RandomState>,
}

impl<'t> HigherRanked<'t> {
    /// An earlier match of another rule that takes all requests of `candidate`. Only one earlier match is considered:
    /// an equal one, or else a regular expression that covers this prefix.
    fn find_shadowing(&self, candidate: &Candidate<()>) -> Option<&'t Candidate<()>> {
        let matched = candidate.matched()?;
        let equal = self.equal.get(&MatchKey::new(matched)).copied();
        let earlier = equal.or_else(|| self.find_prefix_pattern(matched))?;

        // A catch-all, such as `/(.*)`, is demoted against other namespaces. It may lose to `candidate` although it
        // was sorted earlier.
        if earlier.is_catch_all() && earlier.namespace() != candidate.namespace() {
            return None;
        }

        // A rule that repeats its own match still gets the requests.
        if Arc::ptr_eq(&earlier.entry.rule, &candidate.entry.rule) {
            return None;
        }
        Some(earlier)
    }

    /// The first `/literal.*` expression that matches every request that a prefix match does.
    fn find_prefix_pattern(&self, matched: &Match) -> Option<&'t Candidate<()>> {
        let PathKey::Prefix(prefix) = PathKey::new(&matched.path) else { return None };
        let path = if prefix.is_empty() { "/" } else { &prefix };

        // Look up every leading substring of the prefix as the literal: `/a.*` covers the prefix `/app`, for example.
        let literals = (0..=path.len()).filter_map(|length| path.get(..length));
        let lists = literals.filter_map(|literal| self.prefix_patterns.get(literal));
        let covering =
            lists.filter_map(|list| list.iter().find(|pattern| has_no_extra_predicates(pattern, matched)));
        covering.copied().min_by(|one, other| one.rank().cmp(&other.rank()))
    }

    fn add(&mut self, candidate: &'t Candidate<()>) {
        let Some(matched) = candidate.matched() else { return };
        self.equal.entry(MatchKey::new(matched)).or_insert(candidate);

        if let PathMatch::Regex(pattern) = &matched.path
            && let Some(literal) = pattern.as_str().strip_suffix(".*")
            && literal.bytes().all(is_literal_byte)
        {
            self.prefix_patterns.entry(literal).or_default().push(candidate);
        }
    }
}

/// Whether a byte of a path stands for itself in a regular expression.
fn is_literal_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"/-_~%".contains(&byte)
}

/// Whether `candidate` requires nothing that `matched` does not also require, apart from the path.
fn has_no_extra_predicates(candidate: &Candidate<()>, matched: &Match) -> bool {
    let Some(required) = candidate.matched() else { return false };
    (required.method.is_none() || required.method == matched.method)
        && required.headers.iter().all(|header| matched.headers.contains(header))
        && required.cookies.iter().all(|cookie| matched.cookies.contains(cookie))
        && required.query.iter().all(|query| matched.query.contains(query))
}
