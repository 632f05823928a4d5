//! Matches of one path, by the values of headers that they ask for: a route for each tenant, say.

use std::sync::Arc;

use portcullis_model::{HeaderName, Match, Route, ValueMatch};

use crate::candidate::Candidate;
use crate::predicates::with_header;
use crate::ranked::{self, Buckets, Ranked, TRIED_IN_TURN};
use crate::{HeaderSource, Request};

/// Each match is in one place.
pub(crate) struct ByHeader<T> {
    /// The first few, and those that ask for no exact value.
    in_turn: Vec<Candidate<T>>,
    /// The others, under the one of their values that the fewest had when they came.
    headers: Vec<(HeaderName, Buckets<Candidate<T>>)>,
}

impl<T> Clone for ByHeader<T> {
    fn clone(&self) -> Self {
        ByHeader { in_turn: self.in_turn.clone(), headers: self.headers.clone() }
    }
}

impl<T> ByHeader<T> {
    pub(crate) fn of(one: Candidate<T>, other: Candidate<T>) -> Self {
        let mut in_turn = vec![one];
        ranked::insert(&mut in_turn, other);
        ByHeader { in_turn, headers: Vec::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.in_turn.is_empty() && self.headers.is_empty()
    }

    pub(crate) fn find<H: HeaderSource + ?Sized>(&self, request: &Request<'_, H>) -> Option<&Candidate<T>> {
        let first = |best, list| ranked::first(best, list, |one: &Candidate<T>| one.takes(request));
        self.headers.iter().fold(first(None, &self.in_turn), |best, (name, values)| {
            if request.promises(name.as_str()) {
                return values.lists().fold(best, first); // its value is not known yet
            }
            first(best, with_header(request.headers, name, |value| values.get(value)).unwrap_or_default())
        })
    }

    pub(crate) fn insert(&mut self, candidate: Candidate<T>) {
        let matched = candidate.matched().filter(|_| self.in_turn.len() >= TRIED_IN_TURN);
        let rarest = matched
            .and_then(|matched| exact_values(matched).min_by_key(|(name, value)| self.count(name, value)));
        let Some((name, value)) = rarest else { return ranked::insert(&mut self.in_turn, candidate) };
        if self.values_mut(name).is_none() {
            self.headers.push((name.clone(), Buckets::default()));
        }
        if let Some(values) = self.values_mut(name) {
            values.insert(value, candidate.clone());
        }
    }

    /// Removes a match of a route.
    pub(crate) fn remove(&mut self, matched: &Match, route: &Arc<Route>) {
        self.in_turn.retain(|one| !one.is_of(route));
        for (name, value) in exact_values(matched) {
            if let Some(values) = self.values_mut(name) {
                values.remove(value, route);
            }
        }
        self.headers.retain(|(_, values)| !values.is_empty());
    }

    /// All matches, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Candidate<T>> {
        self.headers.iter().flat_map(|(_, values)| values.lists().flatten()).chain(&self.in_turn)
    }

    fn count(&self, name: &HeaderName, value: &[u8]) -> usize {
        let found = self.headers.iter().find(|(known, _)| known == name);
        found.map_or(0, |(_, values)| values.get(value).len())
    }

    fn values_mut(&mut self, name: &HeaderName) -> Option<&mut Buckets<Candidate<T>>> {
        self.headers.iter_mut().find(|(known, _)| known == name).map(|(_, values)| values)
    }
}

fn exact_values(matched: &Match) -> impl Iterator<Item = (&HeaderName, &[u8])> {
    matched.headers.iter().filter_map(|header| match &header.value {
        ValueMatch::Exact(value) => Some((&header.name, value.as_bytes())),
        ValueMatch::Regex(_) => None,
    })
}
