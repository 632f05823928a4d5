//! Matches that no request can reach.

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
    /// The rule.
    pub rule: Arc<Rule>,
    /// The index of the match within the rule.
    pub match_index: usize,
    /// The rule that shadows it.
    pub by: Arc<Rule>,
    /// The index of the shadowing match within that rule.
    pub by_match_index: usize,
}

/// The shadowed matches of a listener's routes, sorted by rule and match.
///
/// Sound but not complete. It finds matches that follow an equal one under the same hostname, and prefixes covered
/// by a regular expression of the form `/literal.*`. A match must be shadowed under all of the route's hostnames
/// that the listener serves. `OPTIONS *`, which no path expression matches, is ignored.
#[must_use]
pub fn shadowed(listener: &Arc<Listener>) -> Vec<Shadowed> {
    let table = ListenerTable::build(listener, &|_, _, _| ());
    let mut findings = Findings::default();
    table.hosts().all().for_each(|paths| findings.check_table(listener, &**paths));
    table.calls().all().for_each(|calls| findings.check_table(listener, &**calls));
    let Findings { covered, reached } = findings;
    let unreached = covered.into_iter().filter(|(key, _)| !reached.contains(key));
    let mut all: Vec<_> = unreached.map(|(_, shadowed)| shadowed).collect();
    all.sort_by(|one, two| (&one.rule.id, one.match_index).cmp(&(&two.rule.id, two.match_index)));
    all
}

/// Results so far, keyed by the rule's address and the match's index. A match may be in both collections.
#[derive(Default)]
struct Findings {
    /// Matches that are shadowed under at least one hostname.
    covered: HashMap<(*const Rule, u32), Shadowed, RandomState>,
    /// Matches that are not shadowed under at least one hostname. These are not reported.
    reached: HashSet<(*const Rule, u32), RandomState>,
}

impl Findings {
    /// Checks the matches of one hostname, if the listener serves it.
    fn check_table<P: Table<Compiled = ()>>(&mut self, listener: &Listener, table: &P) {
        if !listener.hostname.intersects(table.hostname()) {
            return;
        }
        let mut candidates: Vec<_> = table.candidates().collect();
        candidates.sort_by(|one, two| one.rank().cmp(&two.rank()));
        let mut higher_ranked = HigherRanked::default();
        for candidate in candidates {
            let key = (Arc::as_ptr(&candidate.entry.rule), candidate.match_index);
            match higher_ranked.find_shadowing(candidate) {
                Some(by) => drop(self.covered.entry(key).or_insert_with(|| shadowed_by(candidate, by))),
                None => drop(self.reached.insert(key)),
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

/// The higher-precedence matches of a hostname.
#[derive(Default)]
struct HigherRanked<'t> {
    equal: HashMap<MatchKey, &'t Candidate<()>, RandomState>,
    /// Regular expressions that match every path beginning with a literal, by that literal.
    catch_all: HashMap<&'t str, Vec<&'t Candidate<()>>, RandomState>,
}

impl<'t> HigherRanked<'t> {
    /// An earlier match of another rule that takes all of this one's requests.
    fn find_shadowing(&self, candidate: &Candidate<()>) -> Option<&'t Candidate<()>> {
        let matched = candidate.matched()?;
        let equal = || self.equal.get(&MatchKey::new(matched)).copied();
        let found = equal().or_else(|| self.find_catch_all(matched));
        let precedes = |by: &&Candidate<()>| !by.is_catch_all() || by.namespace() == candidate.namespace();
        found.filter(precedes).filter(|by| !Arc::ptr_eq(&by.entry.rule, &candidate.entry.rule))
    }

    /// The first `/literal.*` expression that matches every request that a prefix match does.
    fn find_catch_all(&self, matched: &Match) -> Option<&'t Candidate<()>> {
        let PathKey::Prefix(prefix) = PathKey::new(&matched.path) else { return None };
        let start = if prefix.is_empty() { "/" } else { &prefix };
        let by_literal = (0..=start.len()).filter_map(|length| self.catch_all.get(start.get(..length)?));
        let covering = by_literal.filter_map(|list| list.iter().find(|one| requires_no_more(one, matched)));
        covering.copied().min_by(|one, two| one.rank().cmp(&two.rank()))
    }

    fn add(&mut self, candidate: &'t Candidate<()>) {
        let Some(matched) = candidate.matched() else { return };
        self.equal.entry(MatchKey::new(matched)).or_insert(candidate);
        if let PathMatch::Regex(pattern) = &matched.path {
            let literal = pattern.as_str().strip_suffix(".*");
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_~%".contains(&byte);
            if let Some(literal) = literal.filter(|literal| literal.bytes().all(is_plain)) {
                self.catch_all.entry(literal).or_default().push(candidate);
            }
        }
    }
}

/// Whether a match has every predicate of a candidate, apart from the path.
fn requires_no_more(candidate: &Candidate<()>, matched: &Match) -> bool {
    let Some(catch_all) = candidate.matched() else { return false };
    (catch_all.method.is_none() || catch_all.method == matched.method)
        && catch_all.headers.iter().all(|header| matched.headers.contains(header))
        && catch_all.cookies.iter().all(|cookie| matched.cookies.contains(cookie))
        && catch_all.query.iter().all(|query| matched.query.contains(query))
}
