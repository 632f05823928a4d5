//! The regular expression of a call of `matches`.

use regex::{Regex, RegexBuilder};
use regex_automata::nfa::thompson::NFA;

/// The bytes of DFA states that a pattern may cache on each thread. Even a short pattern can have millions of states.
const CACHE_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct Pattern {
    regex: Regex,
    /// The same pattern as an automaton, from which callers estimate the cost of a search.
    nfa: NFA,
}

impl Pattern {
    /// `None` if the pattern is invalid, or compiles to more than `max_bytes`.
    pub(crate) fn new(text: &str, max_bytes: usize) -> Option<Pattern> {
        let regex = RegexBuilder::new(text).size_limit(max_bytes).dfa_size_limit(CACHE_BYTES).build().ok()?;
        Some(Pattern { regex, nfa: NFA::new(text).ok()? })
    }

    /// Whether the text contains a match. A search cannot be interrupted, so it starts only if `may_search` allows it.
    /// Otherwise the result is `None`.
    pub(crate) fn search(&self, text: &str, may_search: fn(&NFA, &[u8]) -> bool) -> Option<bool> {
        may_search(&self.nfa, text.as_bytes()).then(|| self.regex.is_match(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_that_is_not_allowed_has_no_result() {
        let pattern = Pattern::new("ab", 1 << 20).unwrap();
        let search = |text| pattern.search(text, |_, text| text.len() <= 2);
        assert_eq!(["ab", "ba", "abc"].map(search), [Some(true), Some(false), None]);
    }
}
