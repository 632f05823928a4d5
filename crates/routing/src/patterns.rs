//! The regular expressions of a host.

use std::sync::Arc;

use portcullis_model::{Pattern, Route};
use smallvec::SmallVec;

use crate::candidate::Candidate;
use crate::precedence::Rank;
use crate::prefilter::{GRAM, Prefilter, first_bytes};
use crate::ranked::{self, Buckets, Ranked, TRIED_IN_TURN};
use crate::{HeaderSource, Request};

/// Regular expressions, each in one place. One is evaluated only if the path has its literals.
pub(crate) struct Patterns<T> {
    /// The first few, and those without a literal of [`GRAM`] bytes.
    in_turn: Vec<Arc<Filtered<T>>>,
    /// The others, under the piece of their literals that the fewest had when they came. Unlike an automaton over all
    /// literals, this need not be made anew for a change.
    by_gram: Buckets<Arc<Filtered<T>>>,
}

struct Filtered<T> {
    prefilter: Prefilter,
    pattern: Pattern,
    candidate: Candidate<T>,
}

impl<T> Ranked for Arc<Filtered<T>> {
    fn rank(&self) -> Rank<'_> {
        self.candidate.rank()
    }

    fn is_of(&self, route: &Arc<Route>) -> bool {
        self.candidate.is_of(route)
    }
}

impl<T> Default for Patterns<T> {
    fn default() -> Self {
        Patterns { in_turn: Vec::new(), by_gram: Buckets::default() }
    }
}

impl<T> Clone for Patterns<T> {
    fn clone(&self) -> Self {
        Patterns { in_turn: self.in_turn.clone(), by_gram: self.by_gram.clone() }
    }
}

impl<T> Patterns<T> {
    pub(crate) fn find<'t, H: HeaderSource + ?Sized>(
        &'t self,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<T>> {
        let path = request.path.as_bytes();
        let first = first_bytes(path);
        let fits = |one: &Arc<Filtered<T>>| {
            one.prefilter.admits(first, path) && one.pattern.matches(path) && one.candidate.takes(request)
        };
        let mut best = ranked::first(None, &self.in_turn, fits);
        if !self.by_gram.is_empty() {
            best = self.lists_for(path).into_iter().fold(best, |best, list| ranked::first(best, list, fits));
        }
        best.map(|one| &one.candidate)
    }

    /// Each once, or a path that repeats itself would cost the square of its length.
    fn lists_for(&self, path: &[u8]) -> SmallVec<[&[Arc<Filtered<T>>]; 32]> {
        let lists = path.windows(GRAM).map(|gram| self.by_gram.get(gram));
        let mut lists: SmallVec<[_; 32]> = lists.filter(|list| !list.is_empty()).collect();
        lists.sort_unstable_by_key(|list| list.as_ptr());
        lists.dedup_by_key(|list| list.as_ptr());
        lists
    }

    pub(crate) fn insert(&mut self, pattern: &Pattern, candidate: Candidate<T>) {
        let new =
            Arc::new(Filtered { prefilter: Prefilter::of(pattern), pattern: pattern.clone(), candidate });
        let rarest = new.prefilter.grams().min_by_key(|gram| self.by_gram.get(gram).len());
        match rarest.filter(|_| self.in_turn.len() >= TRIED_IN_TURN) {
            Some(gram) => self.by_gram.insert(gram, Arc::clone(&new)),
            None => ranked::insert(&mut self.in_turn, new),
        }
    }

    /// Removes a pattern of a route. Answers whether none is left.
    pub(crate) fn remove(&mut self, pattern: &Pattern, route: &Arc<Route>) -> bool {
        self.in_turn.retain(|one| !one.is_of(route));
        Prefilter::of(pattern).grams().for_each(|gram| self.by_gram.remove(gram, route));
        self.in_turn.is_empty() && self.by_gram.is_empty()
    }

    /// All matches, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Candidate<T>> {
        self.by_gram.lists().flatten().chain(&self.in_turn).map(|one| &one.candidate)
    }
}
