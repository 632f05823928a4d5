//! A process-wide memory budget for the caches of regular expressions.
//!
//! A lazy DFA builds its states while it matches, and caches them for each thread. Crafted requests can make an
//! expression as short as `[ab]*a[ab]{20}` cache 2 MiB on each worker. So each cache gets a few *free bytes*, and must
//! take anything beyond that from the budget. If the budget has too little left, the cache is dropped after the search.
//! The expression then matches more slowly, but with the same results.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use regex_automata::hybrid::dfa::Cache;

use super::Pattern;

/// What is left of [`Pattern::CACHE_BUDGET_BYTES`].
pub(super) static AVAILABLE_BYTES: AtomicUsize = AtomicUsize::new(Pattern::CACHE_BUDGET_BYTES);

/// The DFA states of one expression on one thread, with their share of the budget.
#[derive(Debug)]
pub(super) struct StateCache {
    pub(super) states: Cache,
    /// The size up to which the cache needs nothing more from the budget: its initial size, plus its free bytes, plus
    /// `reserved_bytes`.
    allowed_bytes: usize,
    /// The bytes taken from the budget, which are returned when the cache is dropped.
    reserved_bytes: usize,
    budget: &'static AtomicUsize,
}

impl StateCache {
    pub(super) fn new(states: Cache, budget: &'static AtomicUsize) -> Self {
        let allowed_bytes = states.memory_usage() + Pattern::FREE_CACHE_BYTES;
        Self { states, allowed_bytes, reserved_bytes: 0, budget }
    }

    /// Takes from the budget what the cache has grown by. Returns false if the budget has too little left.
    #[inline]
    pub(super) fn reserve_growth(&mut self) -> bool {
        let growth = self.states.memory_usage().saturating_sub(self.allowed_bytes);
        growth == 0 || self.reserve(growth)
    }

    /// Takes `bytes` from the budget. Returns false, and takes nothing, if fewer are left.
    #[cold]
    fn reserve(&mut self, bytes: usize) -> bool {
        let fits = self.budget.try_update(Relaxed, Relaxed, |available| available.checked_sub(bytes)).is_ok();
        if fits {
            self.allowed_bytes += bytes;
            self.reserved_bytes += bytes;
        }
        fits
    }
}

impl Drop for StateCache {
    fn drop(&mut self) {
        self.budget.fetch_add(self.reserved_bytes, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use regex_automata::Input;
    use regex_automata::hybrid::dfa::DFA;

    use super::*;

    #[test]
    fn a_large_cache_needs_the_budget_until_it_is_dropped_and_a_small_one_never() {
        static BUDGET: AtomicUsize = AtomicUsize::new(0);
        let dfa = DFA::new("^a{1000}").unwrap();
        let [mut small, mut large, mut other] = [10, 1000, 1000].map(|length| {
            let mut cache = StateCache::new(dfa.create_cache(), &BUDGET);
            dfa.try_search_fwd(&mut cache.states, &Input::new(&"a".repeat(length))).unwrap();
            cache
        });
        BUDGET.store(large.states.memory_usage() - large.allowed_bytes, Relaxed);
        assert_eq!([&mut large, &mut other, &mut small].map(StateCache::reserve_growth), [true, false, true]);
        drop(large);
        assert!(other.reserve_growth());
    }
}
