//! One text for each combination of regular expressions that a text can match.
//!
//! The expressions run as one DFA, whose states are searched breadth first, so each text is a shortest one.

use std::collections::{BTreeSet, HashSet, VecDeque};

use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson;
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, MatchKind, PatternID};

/// The most states of one search.
const MAX_STATES: usize = 4096;
const MAX_EXPRESSIONS: usize = 256;
const MAX_BYTES: usize = 8 << 20;

/// In the order of preference. A path may have these unescaped.
const ALPHABET: &str = "abcdefghijklmnopqrstuvwxyz0123456789/-_.ABCDEFGHIJKLMNOPQRSTUVWXYZ~,:@=+!$&'()* ";

/// Paths that routing leaves as they are: without spaces, and without empty segments or those of dots.
pub(super) const PATHS: &str = "/|(?:/[^/ ]*[^/. ][^/ ]*)+/?";
/// The values of headers, cookies and query parameters.
pub(super) const VALUES: &str = "[^ ](?:.*[^ ])?";

/// Of the texts that match all of `required`, one for each subset of `others` that they can match. `None` if that takes too long.
pub(super) fn representatives(required: &[&str], others: &BTreeSet<String>) -> Option<Vec<String>> {
    (others.len() <= MAX_EXPRESSIONS).then_some(())?;
    let all = required.iter().copied().chain(others.iter().map(String::as_str));
    let dfa = DFA::builder()
        // A cleared cache would invalidate the states in the queue, so a full one is an error.
        .configure(
            DFA::config()
                .match_kind(MatchKind::All)
                .cache_capacity(MAX_BYTES)
                .minimum_cache_clear_count(Some(0)),
        )
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .thompson(thompson::Config::new().utf8(false).nfa_size_limit(Some(MAX_BYTES)))
        .build_many(&all.map(|pattern| format!("(?:{pattern})$")).collect::<Vec<_>>())
        .ok()?;
    let mut cache = dfa.create_cache();
    let first = dfa.start_state(&mut cache, &start::Config::new().anchored(Anchored::Yes)).ok()?;
    let (mut queue, mut seen) = (VecDeque::from([(first, String::new())]), HashSet::from([first]));
    let (mut classes, mut texts) = (HashSet::new(), Vec::new());
    while let Some((state, text)) = queue.pop_front() {
        let end = dfa.next_eoi_state(&mut cache, state).ok()?;
        let count = if end.is_match() { dfa.match_len(&cache, end) } else { 0 };
        let class: BTreeSet<PatternID> =
            (0..count).map(|index| dfa.match_pattern(&cache, end, index)).collect();
        if class.iter().filter(|id| id.as_usize() < required.len()).count() == required.len()
            && classes.insert(class)
        {
            texts.push(text.clone());
        }
        for byte in ALPHABET.bytes() {
            let next = dfa.next_state(&mut cache, state, byte).ok()?;
            if !next.is_dead() && seen.insert(next) {
                queue.push_back((next, format!("{text}{}", char::from(byte))));
            }
        }
        (seen.len() <= MAX_STATES).then_some(())?;
    }
    Some(texts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(within: &str, others: &[&str]) -> Option<Vec<String>> {
        representatives(&[PATHS, within], &others.iter().map(|&other| other.to_owned()).collect())
    }

    #[test]
    fn each_combination_that_is_possible_has_one_shortest_text() {
        assert_eq!(paths(r"/.*\.js", &["/admin(?:/.*)?", "/api"]).unwrap(), ["/.js", "/admin/.js"]);
        assert_eq!(paths("/v[0-9]+", &["/v1", "/v1[0-9]*"]).unwrap(), ["/v0", "/v1", "/v10"]);
        assert_eq!(paths("//a", &[]).unwrap(), [""; 0]);
    }

    #[test]
    fn an_exponential_search_is_given_up() {
        assert_eq!(paths("/[ab]*a[ab]{20}", &[]), None);
    }
}
