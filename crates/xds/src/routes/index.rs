//! A listener's routes, indexed by hostname. The index finds the routes that each virtual host needs: those of its own
//! hostname and of all broader ones.

use std::collections::HashMap;
use std::sync::Arc;

use portcullis_model::{HostPattern, Listener, Route};

use super::tree;

/// The routes with one hostname, in the listener's order.
pub(super) struct HostRoutes<'r> {
    pub(super) hostname: &'r HostPattern,
    pub(super) grpc: Vec<&'r Arc<Route>>,
    pub(super) http: Vec<&'r Arc<Route>>,
    /// The total number of matches in these routes.
    pub(super) matches: usize,
    /// Whether one of these matches cannot be expressed in a match tree (Envoy's generic matching API). A virtual host with
    /// such a match needs a plain list of routes.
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
        let mut index = Index(HashMap::with_capacity(listener.routes.len()));
        for route in &listener.grpc_routes {
            index.add(route, |host| &mut host.grpc);
        }
        for route in &listener.routes {
            index.add(route, |host| &mut host.http);
        }
        index
    }

    /// Adds a route under each of its hostnames, to the list that `select_list` picks.
    fn add(
        &mut self,
        route: &'r Arc<Route>,
        select_list: impl for<'h> Fn(&'h mut HostRoutes<'r>) -> &'h mut Vec<&'r Arc<Route>>,
    ) {
        let matches = route.rules.iter().flat_map(|rule| &rule.matches);
        let match_count = matches.clone().count();
        let needs_list = !matches.clone().all(tree::can_express);

        for hostname in &route.hostnames {
            let host = self.0.entry(hostname).or_insert_with(|| HostRoutes::empty(hostname));
            let routes = select_list(host);
            // A route may name a hostname twice, and must be added only once.
            if routes.last().is_some_and(|last| Arc::ptr_eq(last, route)) {
                continue;
            }
            routes.push(route);
            host.matches += match_count;
            host.needs_list |= needs_list;
        }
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
