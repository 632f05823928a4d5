//! The automaton of one expression: a lazy DFA over a forward NFA.
//!
//! Only whole-text matching is needed. The general engine of `regex-automata` would add a reverse NFA and the
//! engines for capture groups, which take several times the memory.

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::pool::Pool;
use regex_automata::{Anchored, Input};
use regex_syntax::hir::{Hir, Look};

use super::cache::{AVAILABLE_BYTES, StateCache};
use super::{Pattern, PatternError, Reason};
use crate::CpuLimit;

/// The bytes that the DFA reads in one step of a [`CpuLimit`], where it has its transitions cached.
const BYTES_PER_STEP: usize = 4;
/// The steps for allocating and indexing a DFA state, which is most of the cost when the NFA is small.
const STEPS_PER_NEW_STATE: usize = 150;
/// The cache misses of a search that are exempt from those, so that a large table of cold expressions stays within the limit.
const WARM_UP_MISSES: usize = 64;

#[derive(Debug)]
pub(super) struct Automaton {
    dfa: DFA,
    /// The DFA's states so far, for each thread that has matched.
    caches: Pool<Option<Box<StateCache>>>,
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
        let config = DFA::config().skip_cache_capacity_check(true);
        let dfa = DFA::builder().configure(config).build_from_nfa(nfa);
        let dfa = dfa.map_err(|error| PatternError::syntax(error.to_string()))?;
        Ok(Self { dfa, caches: Pool::new(|| None) })
    }

    pub(super) fn matches(&self, text: &[u8]) -> bool {
        let mut slot = self.caches.get();
        let cache =
            slot.get_or_insert_with(|| Box::new(StateCache::new(self.dfa.create_cache(), &AVAILABLE_BYTES)));
        let is_match = self.search(&mut cache.states, text).unwrap_or(false);
        if !cache.reserve_growth() {
            *slot = None;
        }
        is_match
    }

    /// Runs the DFA byte by byte, since the library's search cannot be interrupted. `None` only beyond the
    /// [`CpuLimit`]: the DFA is configured never to give up.
    fn search(&self, cache: &mut Cache, text: &[u8]) -> Option<bool> {
        CpuLimit::charge(1 + text.len() / BYTES_PER_STEP).then_some(())?;
        let mut state =
            self.dfa.start_state_forward(cache, &Input::new(text).anchored(Anchored::Yes)).ok()?;
        let mut misses = 0;
        for &byte in text {
            // Nothing matches before the end, so the only tagged state is the dead one.
            if state.is_tagged() {
                return Some(false);
            }
            let cached = self.dfa.next_state_untagged(cache, state, byte);
            state = if cached.is_unknown() {
                misses += 1;
                let overhead = if misses > WARM_UP_MISSES { STEPS_PER_NEW_STATE } else { 0 };
                CpuLimit::charge(self.dfa.get_nfa().states().len() + overhead).then_some(())?;
                self.dfa.next_state(cache, state, byte).ok()?
            } else {
                cached
            };
        }
        Some(self.dfa.next_eoi_state(cache, state).ok()?.is_match())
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
    fn states_that_do_not_fit_the_cache_are_rebuilt_and_count_against_the_cpu_limit() {
        let pattern = Pattern::new("[ab]*a[ab]{40}").unwrap();
        let step = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        let letter = |state: u64| if state >> 63 == 0 { b'a' } else { b'b' };
        let mut text: Vec<u8> = std::iter::successors(Some(1), step).map(letter).take(200_000).collect();
        let quick = |text: &[u8]| CpuLimit::Quick.run(|| pattern.matches(text));
        assert_eq!(quick(&text[..300]), None, "each new state has a fixed cost too");
        assert_eq!([quick(&text[..10_000]), quick(&[b'a'; 10_000])], [None, Some(true)]);
        for (deciding, expected) in [(b'a', true), (b'b', false)] {
            text[200_000 - 41] = deciding;
            assert_eq!(pattern.matches(&text), expected);
        }
    }
}
