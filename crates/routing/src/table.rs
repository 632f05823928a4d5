//! The interface common to the HTTP and gRPC match tables, and a map of such tables by hostname.

use std::sync::Arc;

use portcullis_model::{HostPattern, Route, RouteOrder};

use crate::candidate::{Candidate, Entry};
use crate::hosts::HostMap;
use crate::{HeaderSource, Request};

/// The matches of all routes with one hostname. A table is for either HTTP or gRPC, and ignores the other kind of match.
pub(crate) trait Table: Clone {
    /// What the user of the table, such as the proxy, compiles a rule to.
    type Compiled;

    fn new(hostname: HostPattern, order: RouteOrder) -> Self;

    fn hostname(&self) -> &HostPattern;

    fn order(&self) -> RouteOrder;

    fn is_empty(&self) -> bool;

    /// The highest-precedence match for a request.
    fn find<'t, H: HeaderSource + ?Sized>(
        &'t self,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<Self::Compiled>>;

    /// Adds the matches of a rule.
    fn insert(&mut self, entry: &Arc<Entry<Self::Compiled>>);

    /// Removes the matches of a route's rules.
    fn remove(&mut self, route: &Arc<Route>);

    /// All matches, in no particular order.
    fn candidates<'t>(&'t self) -> impl Iterator<Item = &'t Candidate<Self::Compiled>>
    where
        Self::Compiled: 't;
}

/// Tables by hostname.
pub(crate) struct TablesByHost<P>(HostMap<Arc<P>>);

impl<P> Default for TablesByHost<P> {
    fn default() -> Self {
        TablesByHost(HostMap::default())
    }
}

impl<P> Clone for TablesByHost<P> {
    fn clone(&self) -> Self {
        TablesByHost(self.0.clone())
    }
}

impl<P: Table> TablesByHost<P> {
    /// The tables of all hostnames, in no particular order.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<P>> {
        self.0.values()
    }

    /// The tables whose hostname matches a host, the most specific first.
    pub(crate) fn matching<'t, 'h>(
        &'t self,
        host: &'h str,
    ) -> impl Iterator<Item = &'t Arc<P>> + use<'t, 'h, P> {
        self.0.matching(host)
    }

    /// The first `Some` that `find` returns for the tables that match a host. The most specific hostname is tried first.
    pub(crate) fn find<'t, F>(&'t self, host: &str, find: impl Fn(&'t Arc<P>) -> Option<F>) -> Option<F> {
        self.0.find(host, find)
    }

    /// Adds rules of a route, under each of its hostnames.
    pub(crate) fn insert(
        &mut self,
        order: RouteOrder,
        route: &Arc<Route>,
        entries: &[Arc<Entry<P::Compiled>>],
    ) {
        for pattern in &route.hostnames {
            let create = || Arc::new(P::new(pattern.clone(), order));
            let Some(table) = self.0.get_or_insert_with(pattern, create) else { continue };
            let table = Arc::make_mut(table);
            for entry in entries {
                table.insert(entry);
            }
        }
    }

    /// Removes the rules of a route, and the tables that this leaves empty.
    pub(crate) fn remove(&mut self, route: &Arc<Route>) {
        for pattern in &route.hostnames {
            let Some(table) = self.0.get_mut(pattern) else { continue };
            let table = Arc::make_mut(table);
            table.remove(route);
            if table.is_empty() {
                self.0.remove(pattern);
            }
        }
    }
}
