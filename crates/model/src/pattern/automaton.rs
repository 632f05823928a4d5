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
use super::{Pattern, PatternError};
use crate::CpuLimit;

/// How many bytes of text count as one step of a [`CpuLimit`], as long as the DFA finds its transitions in the cache.
const BYTES_PER_STEP: usize = 4;
/// The steps for allocating and indexing a DFA state, which is most of the cost when the NFA is small.
const STEPS_PER_NEW_STATE: usize = 150;
/// The number of cache misses in a search that are not charged `STEPS_PER_NEW_STATE`. Every expression has some misses
/// while its cache is cold. If those were charged in full, an ordinary request to a route table with many expressions
/// could exceed the limit.
const WARM_UP_MISSES: usize = 64;

/// A compiled expression. Its DFA is lazy: it builds each state when a text first leads there, and caches it.
#[derive(Debug)]
pub(super) struct Automaton {
    dfa: DFA,
    /// The DFA's states so far, for each thread that has matched. `None` before a thread's first match, and after its
    /// cache has outgrown the budget.
    caches: Pool<Option<Box<StateCache>>>,
}

impl Automaton {
    /// Compiles an expression, anchored at both ends.
    pub(super) fn new(hir: Hir) -> Result<Self, PatternError> {
        let anchored = Hir::concat(vec![Hir::look(Look::Start), hir, Hir::look(Look::End)]);
        let nfa_config = thompson::Config::new()
            .utf8(false)
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(Pattern::MAX_BYTES));
        let nfa = thompson::Compiler::new()
            .configure(nfa_config)
            .build_from_hir(&anchored)
            .map_err(|error| PatternError::from_compiler(error.size_limit(), &error))?;

        // Without this option, the build would fail for an NFA that is large compared with the default cache.
        let dfa_config = DFA::config().skip_cache_capacity_check(true);
        let dfa = DFA::builder()
            .configure(dfa_config)
            .build_from_nfa(nfa)
            .map_err(|error| PatternError::syntax(error.to_string()))?;
        Ok(Self { dfa, caches: Pool::new(|| None) })
    }

    /// Whether the whole text matches. False if the search exceeds the thread's `CpuLimit`.
    pub(super) fn matches(&self, text: &[u8]) -> bool {
        let mut slot = self.caches.get();
        let cache =
            slot.get_or_insert_with(|| Box::new(StateCache::new(self.dfa.create_cache(), &AVAILABLE_BYTES)));
        let is_match = self.search(&mut cache.states, text).unwrap_or(false);

        // A cache that has outgrown the budget is dropped, and the next search starts a new one.
        if !cache.reserve_growth() {
            *slot = None;
        }
        is_match
    }

    /// Whether the whole text matches. `None` if the search exceeds the [`CpuLimit`], and for no other reason: the DFA
    /// is configured never to give up.
    ///
    /// The DFA is run byte by byte, because the library's own search cannot be interrupted.
    fn search(&self, cache: &mut Cache, text: &[u8]) -> Option<bool> {
        if !CpuLimit::charge(1 + text.len() / BYTES_PER_STEP) {
            return None;
        }
        let input = Input::new(text).anchored(Anchored::Yes);
        let mut state = self.dfa.start_state_forward(cache, &input).ok()?;
        let mut misses = 0;

        for &byte in text {
            // The library tags special states: match states, and the dead state, from which no match is possible. The
            // expression is anchored at the end, so there is no match state before the end of the text. A tagged state
            // is therefore the dead state.
            if state.is_tagged() {
                return Some(false);
            }

            let cached = self.dfa.next_state_untagged(cache, state, byte);
            state = if cached.is_unknown() {
                // Building the missing state may visit every state of the NFA.
                misses += 1;
                let overhead = if misses > WARM_UP_MISSES { STEPS_PER_NEW_STATE } else { 0 };
                if !CpuLimit::charge(self.dfa.get_nfa().states().len() + overhead) {
                    return None;
                }
                self.dfa.next_state(cache, state, byte).ok()?
            } else {
                cached
            };
        }

        // One more transition, for the end of the input (EOI), checks the final anchor.
        let final_state = self.dfa.next_eoi_state(cache, state).ok()?;
        Some(final_state.is_match())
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
