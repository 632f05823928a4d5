//! The automaton of one expression: a lazy DFA over a forward NFA.
//!
//! Only whole-text matching is needed. The general engine of `regex-automata` would add a reverse NFA and the
//! engines for capture groups, which take several times the memory.

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::pikevm::PikeVM;
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::pool::Pool;
use regex_automata::{Anchored, Input};
use regex_syntax::hir::{Hir, Look};

use super::{Pattern, PatternError, Reason};

#[derive(Debug)]
pub(super) struct Automaton {
    dfa: DFA,
    /// The DFA's states so far, for each thread that has matched.
    caches: Pool<Option<Box<Cache>>>,
}

impl Automaton {
    /// Compiles an expression, anchored at both ends.
    pub(super) fn new(hir: Hir) -> Result<Self, PatternError> {
        let anchored = Hir::concat(vec![Hir::look(Look::Start), hir, Hir::look(Look::End)]);
        let config = thompson::Config::new()
            .utf8(false)
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(Pattern::MAX_BYTES));
        let nfa = thompson::Compiler::new().configure(config).build_from_hir(&anchored).map_err(|error| {
            error
                .size_limit()
                .map_or_else(|| PatternError::syntax(error.to_string()), |_| PatternError(Reason::TooLarge))
        })?;
        // As in the general engine, the DFA gives up where it keeps filling its cache for little progress.
        let config = DFA::config()
            .skip_cache_capacity_check(true)
            .minimum_cache_clear_count(Some(3))
            .minimum_bytes_per_state(Some(10));
        let dfa = DFA::builder().configure(config).build_from_nfa(nfa);
        let dfa = dfa.map_err(|error| PatternError::syntax(error.to_string()))?;
        Ok(Self { dfa, caches: Pool::new(|| None) })
    }

    pub(super) fn matches(&self, text: &[u8]) -> bool {
        let input = Input::new(text).anchored(Anchored::Yes).earliest(true);
        let mut cache = self.caches.get();
        let cache = cache.get_or_insert_with(|| Box::new(self.dfa.create_cache()));
        match self.dfa.try_search_fwd(cache, &input) {
            Ok(found) => found.is_some(),
            Err(_) => self.simulate(input),
        }
    }

    /// Runs the NFA directly: slower, but never gives up. Building the `PikeVM` cannot fail, since a DFA was built
    /// from the same NFA.
    #[cold]
    fn simulate(&self, input: Input<'_>) -> bool {
        PikeVM::new_from_nfa(self.dfa.get_nfa().clone())
            .is_ok_and(|vm| vm.is_match(&mut vm.create_cache(), input))
    }

    #[cfg(test)]
    pub(super) fn memory_usage(&self) -> usize {
        self.dfa.get_nfa().memory_usage()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The match depends on the 41st byte from the end, so nearly every byte of a random text needs a new DFA
    /// state.
    #[test]
    fn matching_falls_back_to_the_nfa_when_the_dfa_gives_up() {
        let pattern = Pattern::new("[ab]*a[ab]{40}").unwrap();
        let step = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        let letter = |state: u64| if state >> 63 == 0 { b'a' } else { b'b' };
        let mut text: Vec<u8> = std::iter::successors(Some(1), step).map(letter).take(200_000).collect();
        let dfa = &pattern.0.automaton.dfa;
        assert!(dfa.try_search_fwd(&mut dfa.create_cache(), &Input::new(&text)).is_err());
        for (deciding, expected) in [(b'a', true), (b'b', false)] {
            text[200_000 - 41] = deciding;
            assert_eq!(pattern.matches(&text), expected);
        }
    }
}
