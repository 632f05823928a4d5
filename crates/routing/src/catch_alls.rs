//! The [catch-alls](portcullis_model::CatchAll) of one hostname, which have two precedences.

use std::sync::Arc;

use portcullis_model::{HostPattern, Route, RouteOrder};

use crate::candidate::{Candidate, Entry};
use crate::ranked::Ranked;
use crate::table::Table;
use crate::{HeaderSource, Request};

/// A table, and beside it the catch-alls. They name no path, so its indexes would not help to find them.
pub(crate) struct WithCatchAlls<P: Table> {
    others: P,
    catch_alls: Option<Arc<CatchAlls<P::Compiled>>>,
}

impl<P: Table> Clone for WithCatchAlls<P> {
    fn clone(&self) -> Self {
        WithCatchAlls { others: self.others.clone(), catch_alls: self.catch_alls.clone() }
    }
}

/// Each list has all of them.
struct CatchAlls<T> {
    between_namespaces: Vec<Candidate<T>>,
    /// By namespace, and then by their own precedence.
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
        let key = (new.rank_between_namespaces(), new.rank());
        let at = self
            .between_namespaces
            .partition_point(|other| (other.rank_between_namespaces(), other.rank()) < key);
        self.between_namespaces.insert(at, new.clone());
        let precedes =
            |other: &Candidate<T>| (other.namespace(), other.rank()) < (new.namespace(), new.rank());
        let at = self.within_namespaces.partition_point(precedes);
        self.within_namespaces.insert(at, new);
    }

    fn remove(&mut self, route: &Arc<Route>) {
        self.between_namespaces.retain(|one| !one.belongs_to(route));
        self.within_namespaces.retain(|one| !one.belongs_to(route));
    }

    /// The match that gets a request. `other` is the best of those that are no catch-alls.
    #[inline(never)]
    fn select<'t, H: HeaderSource + ?Sized>(
        &'t self,
        other: Option<&'t Candidate<T>>,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<T>> {
        let precedes_other =
            |one: &&Candidate<T>| other.is_none_or(|other| one.rank_between_namespaces() < other.rank());
        let mut ahead = self.between_namespaces.iter().take_while(precedes_other);
        let first = ahead.find(|one| one.matches(request)).or(other)?;
        let namespace = first.namespace();
        let start = self.within_namespaces.partition_point(|one| one.namespace() < namespace);
        let own = self.within_namespaces.get(start..).unwrap_or_default().iter();
        let mut ahead = own.take_while(|one| one.namespace() == namespace && one.rank() < first.rank());
        ahead.find(|one| one.matches(request)).or(Some(first))
    }
}

impl<P: Table> Table for WithCatchAlls<P> {
    type Compiled = P::Compiled;

    fn new(hostname: HostPattern, order: RouteOrder) -> Self {
        WithCatchAlls { others: P::new(hostname, order), catch_alls: None }
    }

    fn hostname(&self) -> &HostPattern {
        self.others.hostname()
    }

    fn order(&self) -> RouteOrder {
        self.others.order()
    }

    fn is_empty(&self) -> bool {
        self.others.is_empty() && self.catch_alls.is_none()
    }

    #[inline]
    fn find<'t, H: HeaderSource + ?Sized>(
        &'t self,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<P::Compiled>> {
        let other = self.others.find(request);
        match &self.catch_alls {
            None => other,
            Some(catch_alls) => catch_alls.select(other, request),
        }
    }

    fn insert(&mut self, entry: &Arc<Entry<P::Compiled>>) {
        if entry.rule.catch_all().is_none() {
            return self.others.insert(entry);
        }
        let order = self.order();
        for (index, matched) in entry.rule.matches.iter().enumerate() {
            let catch_alls = Arc::make_mut(self.catch_alls.get_or_insert_default());
            catch_alls.insert(Candidate::new(entry, index, matched, order));
        }
    }

    fn remove(&mut self, route: &Arc<Route>) {
        self.others.remove(route);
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
        self.others.candidates().chain(self.catch_alls.iter().flat_map(|all| &all.within_namespaces))
    }
}
