//! The regular expression path matches of one hostname.
//!
//! Running every expression on every request would be slow. Most expressions contain *literals*: fixed text that a path
//! must contain to match. So matches are indexed by an *n-gram*, a 4-byte substring of their literals, and a lookup tries
//! only the matches whose n-gram occurs in the path.

use std::sync::Arc;

use portcullis_model::{Pattern, Route};
use smallvec::SmallVec;

use crate::candidate::Candidate;
use crate::precedence::Rank;
use crate::prefilter::{Prefilter, first_bytes, ngrams};
use crate::ranked::{self, Buckets, MAX_LINEAR_SCAN, Ranked};
use crate::{HeaderSource, Request};

/// Regular expression matches, each stored in exactly one list. An expression is run only if the path contains its
/// literals.
pub(crate) struct Patterns<T> {
    /// The matches that were inserted while this list was short, and those without a literal as long as an n-gram
    /// (4 bytes). They are scanned linearly.
    linear: Vec<Arc<PrefilteredMatch<T>>>,
    /// The other matches, each under the n-gram of its literals that had the fewest patterns when it was inserted.
    /// Unlike an automaton over all literals, this index can be updated incrementally.
    by_ngram: Buckets<Arc<PrefilteredMatch<T>>>,
}

/// A match with its regular expression and the cheap literal test that runs before it.
struct PrefilteredMatch<T> {
    prefilter: Prefilter,
    pattern: Pattern,
    candidate: Candidate<T>,
}

impl<T> Ranked for Arc<PrefilteredMatch<T>> {
    fn rank(&self) -> Rank<'_> {
        self.candidate.rank()
    }

    fn belongs_to(&self, route: &Arc<Route>) -> bool {
        self.candidate.belongs_to(route)
    }
}

impl<T> Default for Patterns<T> {
    fn default() -> Self {
        Patterns { linear: Vec::new(), by_ngram: Buckets::default() }
    }
}

impl<T> Clone for Patterns<T> {
    fn clone(&self) -> Self {
        Patterns { linear: self.linear.clone(), by_ngram: self.by_ngram.clone() }
    }
}

impl<T> Patterns<T> {
    /// The best match for a request, from the linear list and the lists for its path's n-grams (4-byte substrings).
    pub(crate) fn find<'t, H: HeaderSource + ?Sized>(
        &'t self,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<T>> {
        let path = request.path.as_bytes();
        let path_start = first_bytes(path);
        let is_match = |entry: &Arc<PrefilteredMatch<T>>| {
            entry.prefilter.may_match(path_start, path)
                && entry.pattern.matches(path)
                && entry.candidate.matches_predicates(request)
        };

        let mut best = ranked::best_match(None, &self.linear, is_match);
        if !self.by_ngram.is_empty() {
            for list in self.lists_for(path) {
                best = ranked::best_match(best, list, is_match);
            }
        }
        best.map(|entry| &entry.candidate)
    }

    /// The lists for a path's n-grams. Each list is returned once, so that a path that repeats an n-gram many times does
    /// not cause as many scans of the same list.
    fn lists_for(&self, path: &[u8]) -> SmallVec<&[Arc<PrefilteredMatch<T>>], 32> {
        let lists = ngrams(path).map(|ngram| self.by_ngram.get(&ngram));
        let mut lists: SmallVec<_, 32> = lists.filter(|list| !list.is_empty()).collect();
        lists.sort_unstable_by_key(|list| list.as_ptr());
        lists.dedup_by_key(|list| list.as_ptr());
        lists
    }

    /// Adds a match under its rarest n-gram. It goes to the linear list instead while that list is short, or if it has
    /// no n-gram.
    pub(crate) fn insert(&mut self, pattern: &Pattern, candidate: Candidate<T>) {
        let new = Arc::new(PrefilteredMatch {
            prefilter: Prefilter::new(pattern),
            pattern: pattern.clone(),
            candidate,
        });

        if self.linear.len() < MAX_LINEAR_SCAN {
            return ranked::insert(&mut self.linear, new);
        }
        let rarest = new.prefilter.ngrams().min_by_key(|ngram| self.by_ngram.get(ngram).len());
        match rarest {
            Some(ngram) => self.by_ngram.insert(&ngram, new),
            None => ranked::insert(&mut self.linear, new),
        }
    }

    /// Removes a route's pattern. Returns whether no pattern is left.
    pub(crate) fn remove(&mut self, pattern: &Pattern, route: &Arc<Route>) -> bool {
        self.linear.retain(|entry| !entry.belongs_to(route));
        // The pattern may have been stored under any of its n-grams.
        for ngram in Prefilter::new(pattern).ngrams() {
            self.by_ngram.remove(&ngram, route);
        }
        self.linear.is_empty() && self.by_ngram.is_empty()
    }

    /// All matches, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Candidate<T>> {
        self.by_ngram.lists().flatten().chain(&self.linear).map(|entry| &entry.candidate)
    }
}
