//! The route matches that share one path, gRPC service or gRPC method, and differ only in predicates or precedence.

use std::sync::Arc;

use portcullis_model::{Match, Route};

use crate::by_header::ByHeader;
use crate::candidate::Candidate;
use crate::key::Key;
use crate::keyed::{Keyed, KeyedMap};
use crate::ranked::Ranked;
use crate::{HeaderSource, Request};

/// The matches for one path, gRPC service or gRPC method.
pub(crate) struct Leaf<T> {
    /// The path, or the name of the gRPC service or method.
    key: Key,
    candidates: Candidates<T>,
}

enum Candidates<T> {
    /// The common case, stored inline with the key.
    One(Candidate<T>),
    Several(Arc<ByHeader<T>>),
}

impl<T> Keyed for Leaf<T> {
    type Key = [u8];

    fn key(&self) -> &[u8] {
        &self.key
    }
}

impl<T> Clone for Leaf<T> {
    fn clone(&self) -> Self {
        let candidates = match &self.candidates {
            Candidates::One(only) => Candidates::One(only.clone()),
            Candidates::Several(several) => Candidates::Several(Arc::clone(several)),
        };
        Leaf { key: self.key.clone(), candidates }
    }
}

impl<T> Leaf<T> {
    /// The highest-precedence match for a request.
    pub(crate) fn find<H: HeaderSource + ?Sized>(&self, request: &Request<'_, H>) -> Option<&Candidate<T>> {
        match &self.candidates {
            Candidates::One(only) => only.matches_predicates(request).then_some(only),
            Candidates::Several(several) => several.find(request),
        }
    }

    /// All matches, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Candidate<T>> {
        // The two variants have different iterator types, so the result chains both, and one is empty.
        let (only, several) = match &self.candidates {
            Candidates::One(only) => (Some(only), None),
            Candidates::Several(several) => (None, Some(several.iter())),
        };
        several.into_iter().flatten().chain(only)
    }
}

/// Adds a match to the leaf for `key`, and creates the leaf if it is missing.
pub(crate) fn insert_leaf<T>(map: &mut KeyedMap<Leaf<T>>, key: &str, candidate: Candidate<T>) {
    let Some(Leaf { candidates, .. }) = map.get_mut(key) else {
        return map.insert(Leaf { key: key.as_bytes().into(), candidates: Candidates::One(candidate) });
    };
    match candidates {
        Candidates::One(only) => {
            *candidates = Candidates::Several(ByHeader::new(only.clone(), candidate).into());
        }
        Candidates::Several(several) => Arc::make_mut(several).insert(candidate),
    }
}

/// Removes a route's match from the leaf for `key`. Returns whether that emptied the leaf, which is then removed too.
pub(crate) fn remove_from_leaf<T>(
    map: &mut KeyedMap<Leaf<T>>,
    key: &str,
    route_match: &Match,
    route: &Arc<Route>,
) -> bool {
    let Some(leaf) = map.get_mut(key) else { return false };
    let is_empty = match &mut leaf.candidates {
        Candidates::One(only) => only.belongs_to(route),
        Candidates::Several(several) => {
            Arc::make_mut(several).remove(route_match, route);
            several.is_empty()
        }
    };
    if is_empty {
        map.remove(key);
    }
    is_empty
}
