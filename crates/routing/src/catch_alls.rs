//! The [catch-alls](portcullis_model::CatchAll) of one hostname: rules that can match far more than the paths that
//! their author named, such as `/(.*)`.
//!
//! Routes of several namespaces can share a hostname, and one namespace's catch-all must not take the paths that another
//! namespace has named. So a catch-all has two precedences, or *ranks*, of which the smaller wins:
//!
//! 1. `rank_between_namespaces` is lower in precedence than the match would usually be. The best match by this rank
//!    decides which namespace gets a request. For an *ordinary* match, one that is not a catch-all, it equals `rank`.
//! 2. `rank` is the usual precedence. It decides which rule of that namespace gets the request.

use std::sync::Arc;

use portcullis_model::{HostPattern, Route, RouteOrder};

use crate::candidate::{Candidate, Entry};
use crate::ranked::Ranked;
use crate::table::Table;
use crate::{HeaderSource, Request};

/// A table of the ordinary matches, plus separate lists of the catch-alls. A catch-all is not tied to one path, so the
/// table's indexes by path would not help to find it.
pub(crate) struct WithCatchAlls<P: Table> {
    ordinary: P,
    catch_alls: Option<Arc<CatchAlls<P::Compiled>>>,
}

impl<P: Table> Clone for WithCatchAlls<P> {
    fn clone(&self) -> Self {
        WithCatchAlls { ordinary: self.ordinary.clone(), catch_alls: self.catch_alls.clone() }
    }
}

/// The catch-alls of a hostname, in two orders. Each list has all of them.
struct CatchAlls<T> {
    /// Sorted by their precedence against other namespaces.
    between_namespaces: Vec<Candidate<T>>,
    /// Sorted by namespace, and then by their precedence within it.
    within_namespaces: Vec<Candidate<T>>,
}

impl<T> Default for CatchAlls<T> {
    fn default() -> Self {
        CatchAlls { between_namespaces: Vec::new(), within_namespaces: Vec::new() }
    }
}

impl<T> Clone for CatchAlls<T> {
    fn clone(&self) -> Self {
        CatchAlls {
            between_namespaces: self.between_namespaces.clone(),
            within_namespaces: self.within_namespaces.clone(),
        }
    }
}

impl<T> CatchAlls<T> {
    fn insert(&mut self, new: Candidate<T>) {
        // Several catch-alls can be demoted to the same rank. Their usual rank breaks the tie.
        let key = (new.rank_between_namespaces(), new.rank());
        let position = self
            .between_namespaces
            .partition_point(|other| (other.rank_between_namespaces(), other.rank()) < key);
        self.between_namespaces.insert(position, new.clone());

        let precedes =
            |other: &Candidate<T>| (other.namespace(), other.rank()) < (new.namespace(), new.rank());
        let position = self.within_namespaces.partition_point(precedes);
        self.within_namespaces.insert(position, new);
    }

    fn remove(&mut self, route: &Arc<Route>) {
        self.between_namespaces.retain(|candidate| !candidate.belongs_to(route));
        self.within_namespaces.retain(|candidate| !candidate.belongs_to(route));
    }

    /// The match that gets a request. `best_ordinary` is the best of the matches that are not catch-alls.
    #[inline(never)]
    fn select<'t, H: HeaderSource + ?Sized>(
        &'t self,
        best_ordinary: Option<&'t Candidate<T>>,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<T>> {
        // The best match between namespaces decides which namespace gets the request.
        let precedes_ordinary = |catch_all: &&Candidate<T>| {
            best_ordinary.is_none_or(|ordinary| catch_all.rank_between_namespaces() < ordinary.rank())
        };
        let mut preceding = self.between_namespaces.iter().take_while(precedes_ordinary);
        let winner = preceding.find(|catch_all| catch_all.matches(request)).or(best_ordinary)?;

        // Within that namespace, a catch-all with a higher precedence takes the request from the winner.
        let namespace = winner.namespace();
        let start = self.within_namespaces.partition_point(|catch_all| catch_all.namespace() < namespace);
        let from_namespace = self.within_namespaces.get(start..).unwrap_or_default();
        let precedes_winner = |catch_all: &&Candidate<T>| {
            catch_all.namespace() == namespace && catch_all.rank() < winner.rank()
        };
        let mut preceding_in_namespace = from_namespace.iter().take_while(precedes_winner);
        preceding_in_namespace.find(|catch_all| catch_all.matches(request)).or(Some(winner))
    }
}

impl<P: Table> Table for WithCatchAlls<P> {
    type Compiled = P::Compiled;

    fn new(hostname: HostPattern, order: RouteOrder) -> Self {
        WithCatchAlls { ordinary: P::new(hostname, order), catch_alls: None }
    }

    fn hostname(&self) -> &HostPattern {
        self.ordinary.hostname()
    }

    fn order(&self) -> RouteOrder {
        self.ordinary.order()
    }

    fn is_empty(&self) -> bool {
        self.ordinary.is_empty() && self.catch_alls.is_none()
    }

    #[inline]
    fn find<'t, H: HeaderSource + ?Sized>(
        &'t self,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<P::Compiled>> {
        let best_ordinary = self.ordinary.find(request);
        match &self.catch_alls {
            None => best_ordinary,
            Some(catch_alls) => catch_alls.select(best_ordinary, request),
        }
    }

    fn insert(&mut self, entry: &Arc<Entry<P::Compiled>>) {
        if entry.rule.catch_all().is_none() {
            return self.ordinary.insert(entry);
        }

        let order = self.order();
        for (index, route_match) in entry.rule.matches.iter().enumerate() {
            let catch_alls = Arc::make_mut(self.catch_alls.get_or_insert_default());
            catch_alls.insert(Candidate::new(entry, index, route_match, order));
        }
    }

    fn remove(&mut self, route: &Arc<Route>) {
        self.ordinary.remove(route);

        let has_catch_all = route.rules.iter().any(|rule| rule.catch_all().is_some());
        if has_catch_all && let Some(catch_alls) = &mut self.catch_alls {
            Arc::make_mut(catch_alls).remove(route);
        }
        self.catch_alls.take_if(|all| all.within_namespaces.is_empty());
    }

    fn candidates<'t>(&'t self) -> impl Iterator<Item = &'t Candidate<P::Compiled>>
    where
        P::Compiled: 't,
    {
        let catch_alls = self.catch_alls.as_ref().map_or(&[][..], |all| &all.within_namespaces);
        self.ordinary.candidates().chain(catch_alls)
    }
}
