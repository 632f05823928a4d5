//! Indexes the route matches that share one path by the exact header values that they require.
//!
//! One path may have very many matches, for example one route per tenant, told apart by a header. The index spares a
//! request from trying them all.

use std::sync::Arc;

use portcullis_model::{HeaderName, Match, Route, ValueMatch};

use crate::candidate::Candidate;
use crate::predicates::with_header;
use crate::ranked::{self, Buckets, MAX_LINEAR_SCAN, Ranked};
use crate::{HeaderSource, Request};

/// The matches of one path. Each match is stored in exactly one list, and each list is in order of precedence.
pub(crate) struct ByHeader<T> {
    /// The matches that were inserted while this list was short, and those without an exact header value. They are
    /// scanned linearly.
    linear: Vec<Candidate<T>>,
    /// The other matches, by header name and value. A match that requires exact values of several headers is stored
    /// under only one of them: the value that had the fewest matches when this match was inserted.
    headers: Vec<(HeaderName, Buckets<Candidate<T>>)>,
}

impl<T> Clone for ByHeader<T> {
    fn clone(&self) -> Self {
        ByHeader { linear: self.linear.clone(), headers: self.headers.clone() }
    }
}

impl<T> ByHeader<T> {
    /// An index of two matches. A path with a single match needs no index, so there is no constructor for that.
    pub(crate) fn new(first: Candidate<T>, second: Candidate<T>) -> Self {
        let mut linear = vec![first];
        ranked::insert(&mut linear, second);
        ByHeader { linear, headers: Vec::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.linear.is_empty() && self.headers.is_empty()
    }

    /// The best match for a request, from the linear list and, for each indexed header, the list for its value.
    pub(crate) fn find<H: HeaderSource + ?Sized>(&self, request: &Request<'_, H>) -> Option<&Candidate<T>> {
        let is_match = |candidate: &Candidate<T>| candidate.matches_predicates(request);

        let mut best = ranked::best_match(None, &self.linear, is_match);
        for (name, values) in &self.headers {
            if request.announces(name.as_str()) {
                // The request is a CORS preflight, and is routed like the real request that will follow. It lists this
                // header in `Access-Control-Request-Headers`, which gives no value, so the lists of all values are tried.
                for list in values.lists() {
                    best = ranked::best_match(best, list, is_match);
                }
            } else {
                let list = with_header(request.headers, name, |value| values.get(value)).unwrap_or_default();
                best = ranked::best_match(best, list, is_match);
            }
        }
        best
    }

    /// Adds a match. It goes to the linear list while that list is short, or if it requires no exact header value.
    /// Otherwise it is indexed under its rarest header value, which keeps the indexed lists short.
    pub(crate) fn insert(&mut self, candidate: Candidate<T>) {
        if self.linear.len() < MAX_LINEAR_SCAN {
            return ranked::insert(&mut self.linear, candidate);
        }
        let Some((name, value)) = self.rarest_exact_value(&candidate) else {
            return ranked::insert(&mut self.linear, candidate);
        };
        if self.values_mut(name).is_none() {
            self.headers.push((name.clone(), Buckets::default()));
        }
        if let Some(values) = self.values_mut(name) {
            values.insert(value, candidate.clone());
        }
    }

    /// Removes a match of a route. Other matches of the same route that share a list with it are removed too. That is
    /// harmless, because a route is only ever removed as a whole.
    pub(crate) fn remove(&mut self, route_match: &Match, route: &Arc<Route>) {
        self.linear.retain(|candidate| !candidate.belongs_to(route));
        for (name, value) in exact_values(route_match) {
            if let Some(values) = self.values_mut(name) {
                values.remove(value, route);
            }
        }
        self.headers.retain(|(_, values)| !values.is_empty());
    }

    /// All matches, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Candidate<T>> {
        self.headers.iter().flat_map(|(_, values)| values.lists().flatten()).chain(&self.linear)
    }

    /// The exact header value of a match under which the fewest matches are stored. `None` if it requires none.
    fn rarest_exact_value<'c>(&self, candidate: &'c Candidate<T>) -> Option<(&'c HeaderName, &'c [u8])> {
        exact_values(candidate.matched()?).min_by_key(|(name, value)| self.count(name, value))
    }

    /// The number of matches that are stored under a header value.
    fn count(&self, name: &HeaderName, value: &[u8]) -> usize {
        let header = self.headers.iter().find(|(existing, _)| existing == name);
        header.map_or(0, |(_, values)| values.get(value).len())
    }

    fn values_mut(&mut self, name: &HeaderName) -> Option<&mut Buckets<Candidate<T>>> {
        self.headers.iter_mut().find(|(existing, _)| existing == name).map(|(_, values)| values)
    }
}

/// The headers for which a match requires an exact value, each with that value.
fn exact_values(route_match: &Match) -> impl Iterator<Item = (&HeaderName, &[u8])> {
    route_match.headers.iter().filter_map(|header| match &header.value {
        ValueMatch::Exact(value) => Some((&header.name, value.as_bytes())),
        ValueMatch::Regex(_) => None,
    })
}
