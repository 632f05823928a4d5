//! A listener's routes, indexed by hostname.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_model::{HostPattern, Listener, Route};

use super::tree;

/// The routes with one hostname, in the listener's order.
pub(super) struct HostRoutes<'r> {
    pub(super) hostname: &'r HostPattern,
    pub(super) grpc: Vec<&'r Arc<Route>>,
    pub(super) http: Vec<&'r Arc<Route>>,
    /// Their total number of matches.
    pub(super) matches: usize,
    /// Whether one of these matches cannot be part of a match tree.
    pub(super) needs_list: bool,
}

impl<'r> HostRoutes<'r> {
    fn empty(hostname: &'r HostPattern) -> HostRoutes<'r> {
        HostRoutes { hostname, grpc: Vec::new(), http: Vec::new(), matches: 0, needs_list: false }
    }

    /// The GRPCRoutes, then the HTTPRoutes.
    pub(super) fn routes(&self) -> impl Iterator<Item = &'r Arc<Route>> {
        self.grpc.iter().chain(&self.http).copied()
    }
}

/// Routes by each of their hostnames.
pub(super) struct Index<'r>(HashMap<&'r HostPattern, HostRoutes<'r>>);

impl<'r> Index<'r> {
    pub(super) fn new(listener: &'r Listener) -> Index<'r> {
        let mut index = HashMap::with_capacity(listener.routes.len());
        let grpc = listener.grpc_routes.iter().map(|route| (route, true));
        for (route, is_grpc) in grpc.chain(listener.routes.iter().map(|route| (route, false))) {
            let matches = || route.rules.iter().flat_map(|rule| &rule.matches);
            let (count, needs_list) = (matches().count(), !matches().all(tree::can_express));
            for hostname in &route.hostnames {
                let host = index.entry(hostname).or_insert_with(|| HostRoutes::empty(hostname));
                let routes = if is_grpc { &mut host.grpc } else { &mut host.http };
                // A hostname may be named twice.
                if !routes.last().is_some_and(|last| Arc::ptr_eq(last, route)) {
                    routes.push(route);
                    host.matches += count;
                    host.needs_list |= needs_list;
                }
            }
        }
        Index(index)
    }

    /// The hostnames of all routes, unordered.
    pub(super) fn hostnames(&self) -> impl Iterator<Item = &'r HostPattern> {
        self.0.keys().copied()
    }

    /// The routes of every hostname that covers a pattern, most specific first.
    pub(super) fn covering(&self, pattern: &HostPattern) -> Vec<&HostRoutes<'r>> {
        pattern.covering().filter_map(|hostname| self.0.get(&hostname)).collect()
    }
}
