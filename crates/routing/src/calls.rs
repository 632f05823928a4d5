//! The matches of one hostname's GRPCRoutes, indexed by service and method. A "call" is a gRPC request.

use std::sync::Arc;

use portcullis_model::{CallMatch, HostPattern, PathMatch, Route, RouteOrder, Rule, ValueMatch};

use crate::candidate::{Candidate, Entry};
use crate::keyed::KeyedMap;
use crate::leaf::{Leaf, insert_leaf, remove_from_leaf};
use crate::ranked::{self, Ranked};
use crate::table::Table;
use crate::{HeaderSource, Request};

/// The matches of all GRPCRoutes that have one hostname.
pub(crate) struct CallTable<T> {
    hostname: HostPattern,
    order: RouteOrder,
    /// By `/service/method`.
    calls: KeyedMap<Leaf<T>>,
    /// By service, for any method.
    services: KeyedMap<Leaf<T>>,
    /// By method, for any service.
    methods: KeyedMap<Leaf<T>>,
    /// The matches that use a regular expression, or name neither a service nor a method. They have no key to look up, so
    /// they are scanned in order of precedence.
    unindexed: Vec<Candidate<T>>,
}

impl<T> Clone for CallTable<T> {
    fn clone(&self) -> Self {
        CallTable {
            hostname: self.hostname.clone(),
            order: self.order,
            calls: self.calls.clone(),
            services: self.services.clone(),
            methods: self.methods.clone(),
            unindexed: self.unindexed.clone(),
        }
    }
}

/// Which field of `CallTable` holds a match, and under which key.
enum Index<'m> {
    Call(String),
    Service(&'m str),
    Method(&'m str),
    Other,
}

impl Index<'_> {
    fn new(call: &CallMatch) -> Index<'_> {
        match (&call.service, &call.method) {
            (Some(ValueMatch::Exact(service)), Some(ValueMatch::Exact(method))) => {
                Index::Call(format!("/{service}/{method}"))
            }
            (Some(ValueMatch::Exact(service)), None) => Index::Service(service),
            (None, Some(ValueMatch::Exact(method))) => Index::Method(method),
            _ => Index::Other,
        }
    }
}

impl<T> CallTable<T> {
    /// The best match among those that name an exact service, an exact method, or both. `None` also if the path is not
    /// of the form `/service/method`.
    fn find_exact<'t, H: HeaderSource + ?Sized>(
        &'t self,
        request: &Request<'_, H>,
    ) -> Option<&'t Candidate<T>> {
        let (service, method) = CallMatch::split(request.path)?;
        let leaves = [self.calls.get(request.path), self.services.get(service), self.methods.get(method)];
        let matches = leaves.into_iter().flatten().filter_map(|leaf| leaf.find(request));
        matches.min_by(|one, other| one.rank().cmp(&other.rank()))
    }
}

impl<T> Table for CallTable<T> {
    type Compiled = T;

    fn new(hostname: HostPattern, order: RouteOrder) -> CallTable<T> {
        CallTable {
            hostname,
            order,
            calls: KeyedMap::default(),
            services: KeyedMap::default(),
            methods: KeyedMap::default(),
            unindexed: Vec::new(),
        }
    }

    fn hostname(&self) -> &HostPattern {
        &self.hostname
    }

    fn order(&self) -> RouteOrder {
        self.order
    }

    fn is_empty(&self) -> bool {
        let has_no_exact_names = self.calls.is_empty() && self.services.is_empty() && self.methods.is_empty();
        has_no_exact_names && self.unindexed.is_empty()
    }

    fn find<'t, H: HeaderSource + ?Sized>(&'t self, request: &Request<'_, H>) -> Option<&'t Candidate<T>> {
        let is_match = |candidate: &Candidate<T>| {
            candidate.matches_call(request.path) && candidate.matches_predicates(request)
        };
        ranked::best_match(self.find_exact(request), &self.unindexed, is_match)
    }

    fn insert(&mut self, entry: &Arc<Entry<T>>) {
        for (index, route_match) in entry.rule.matches.iter().enumerate() {
            let PathMatch::Call(call) = &route_match.path else { continue };
            let candidate = Candidate::new(entry, index, route_match, self.order);
            match Index::new(call) {
                Index::Call(path) => insert_leaf(&mut self.calls, &path, candidate),
                Index::Service(service) => insert_leaf(&mut self.services, service, candidate),
                Index::Method(method) => insert_leaf(&mut self.methods, method, candidate),
                Index::Other => ranked::insert(&mut self.unindexed, candidate),
            }
        }
    }

    fn remove(&mut self, route: &Arc<Route>) {
        for route_match in route.rules.iter().flat_map(|rule: &Arc<Rule>| &rule.matches) {
            let PathMatch::Call(call) = &route_match.path else { continue };
            match Index::new(call) {
                Index::Call(path) => remove_from_leaf(&mut self.calls, &path, route_match, route),
                Index::Service(service) => remove_from_leaf(&mut self.services, service, route_match, route),
                Index::Method(method) => remove_from_leaf(&mut self.methods, method, route_match, route),
                // The route's matches in `unindexed` are removed all at once below.
                Index::Other => continue,
            };
        }
        self.unindexed.retain(|candidate| !candidate.belongs_to(route));
    }

    fn candidates<'t>(&'t self) -> impl Iterator<Item = &'t Candidate<T>>
    where
        T: 't,
    {
        let leaves = self.calls.iter().chain(self.services.iter()).chain(self.methods.iter());
        leaves.flat_map(Leaf::iter).chain(&self.unindexed)
    }
}
