//! The routing table of one listener, which finds the rule for a request by its host, path and other predicates.

use std::sync::{Arc, OnceLock};

use portcullis_model::{HostPattern, Listener, Route, Rule};

use crate::calls::CallTable;
use crate::candidate::{Candidate, Entry};
use crate::catch_alls::WithCatchAlls;
use crate::paths::PathTable;
use crate::table::{Table, TablesByHost};
use crate::{HeaderSource, Request, Scheme};

/// Compiles a rule on a listener to the form in which the engine (the proxy that uses the table) serves it.
///
/// The result is reused across updates. So it may depend only on the route, the rule, the listener's identity, and the
/// listener settings that `compiles_rules_alike` compares, such as the port, protocol, filter order and backend TLS.
pub(crate) type Compile<'c, T> = &'c dyn Fn(&Listener, &Arc<Route>, &Arc<Rule>) -> T;

/// The rules of one listener, by hostname and path. `T` is what the engine compiles a rule to.
pub struct ListenerTable<T> {
    listener: Arc<Listener>,
    /// The listener without its routes, made on first use.
    settings: OnceLock<Arc<Listener>>,
    /// The matches of the HTTPRoutes.
    hosts: TablesByHost<WithCatchAlls<PathTable<T>>>,
    /// The matches of the GRPCRoutes.
    calls: TablesByHost<WithCatchAlls<CallTable<T>>>,
    /// How many routes have a protected rule: one with authentication or a rate limit, for example. While there is none,
    /// requests need no check for paths that could bypass such a rule.
    protected_routes: usize,
    /// How many routes make the listener respond to a load balancer's probes, as ingress-nginx does.
    routes_with_probes: usize,
}

/// The rule that matches a request.
#[derive(Debug)]
pub struct Matched<'t, T> {
    hostname: &'t HostPattern,
    pub(crate) candidate: &'t Candidate<T>,
}

impl<T> Clone for Matched<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Matched<'_, T> {}

impl<'t, T> Matched<'t, T> {
    /// The rule with its route. Clone it to keep it beyond the table's lifetime.
    #[must_use]
    pub fn entry(&self) -> &'t Arc<Entry<T>> {
        &self.candidate.entry
    }

    /// The index of the match within the rule.
    #[must_use]
    pub fn match_index(&self) -> usize {
        self.candidate.match_index as usize
    }

    /// The route's hostname that matched.
    #[must_use]
    pub fn hostname(&self) -> &'t HostPattern {
        self.hostname
    }

    /// The length in bytes of the matched path prefix, for rewrites; 0 is the root. `None` for exact paths and
    /// regular expressions.
    #[must_use]
    pub fn prefix_len(&self) -> Option<usize> {
        self.candidate.specificity.prefix_len()
    }
}

impl<T> ListenerTable<T> {
    pub(crate) fn build(listener: &Arc<Listener>, compile: Compile<'_, T>) -> ListenerTable<T> {
        let mut table = ListenerTable {
            listener: Arc::clone(listener),
            settings: OnceLock::new(),
            hosts: TablesByHost::default(),
            calls: TablesByHost::default(),
            protected_routes: count_protected(listener.routes.iter().chain(&listener.grpc_routes)),
            routes_with_probes: count_with_probes(&listener.routes),
        };
        for route in &listener.routes {
            table.hosts.insert(listener.route_order, route, &compile_entries(listener, route, compile));
        }
        for route in &listener.grpc_routes {
            table.calls.insert(listener.route_order, route, &compile_entries(listener, route, compile));
        }
        table
    }

    /// The table for a new version of the same listener. Unchanged parts are shared.
    pub(crate) fn update(&self, listener: &Arc<Listener>, compile: Compile<'_, T>) -> ListenerTable<T> {
        let old = &self.listener;
        if !compiles_rules_alike(old, listener) {
            return ListenerTable::build(listener, compile);
        }

        // The routes that differ between the two versions. A changed route is in both `gone` and `new`.
        let http = listener.routes.since(&old.routes);
        let grpc = listener.grpc_routes.since(&old.grpc_routes);

        let mut hosts = self.hosts.clone();
        for route in &http.gone {
            hosts.remove(route);
        }
        for route in &http.new {
            hosts.insert(listener.route_order, route, &compile_entries(listener, route, compile));
        }

        let mut calls = self.calls.clone();
        for route in &grpc.gone {
            calls.remove(route);
        }
        for route in &grpc.new {
            calls.insert(listener.route_order, route, &compile_entries(listener, route, compile));
        }

        let protected_added = count_protected(&http.new) + count_protected(&grpc.new);
        let protected_removed = count_protected(&http.gone) + count_protected(&grpc.gone);
        let protected_routes = self.protected_routes + protected_added - protected_removed;
        let routes_with_probes =
            self.routes_with_probes + count_with_probes(&http.new) - count_with_probes(&http.gone);
        ListenerTable {
            listener: Arc::clone(listener),
            settings: OnceLock::new(),
            hosts,
            calls,
            protected_routes,
            routes_with_probes,
        }
    }

    pub(crate) fn responds_to_probes(&self) -> bool {
        self.routes_with_probes > 0
    }

    pub(crate) fn has_protected_rules(&self) -> bool {
        self.protected_routes > 0
    }

    /// The listener.
    #[must_use]
    pub fn listener(&self) -> &Arc<Listener> {
        &self.listener
    }

    /// The listener [without its routes](Listener::without_routes). A connection can keep this after the table has been
    /// replaced, without keeping the old routes in memory.
    #[inline]
    #[must_use]
    pub fn settings(&self) -> &Arc<Listener> {
        self.settings.get_or_init(|| Arc::new(self.listener.without_routes()))
    }

    /// The rule for a request. Hostnames are tried from the most specific, and the first hostname with a matching rule
    /// supplies its highest-precedence match. For a gRPC call, GRPCRoutes are tried before HTTPRoutes.
    #[must_use]
    pub fn lookup<'t, H: HeaderSource + ?Sized>(
        &'t self,
        request: &Request<'_, H>,
    ) -> Option<Matched<'t, T>> {
        self.calls_for(request)
            .and_then(|calls| best_match(calls, request))
            .or_else(|| best_match(&self.hosts, request))
    }

    /// Whether the listener or one of its routes has exactly this hostname, rather than a wildcard.
    #[must_use]
    pub fn names_host(&self, host: &str) -> bool {
        let is_named =
            |pattern: &HostPattern| matches!(pattern, HostPattern::Exact(name) if name.as_str() == host);
        is_named(&self.listener.hostname)
            || self.hosts.matching(host).any(|table| is_named(table.hostname()))
            || self.calls.matching(host).any(|table| is_named(table.hostname()))
    }

    /// The HTTPRoutes.
    pub(crate) fn hosts(&self) -> &TablesByHost<WithCatchAlls<PathTable<T>>> {
        &self.hosts
    }

    /// The GRPCRoutes.
    pub(crate) fn calls(&self) -> &TablesByHost<WithCatchAlls<CallTable<T>>> {
        &self.calls
    }

    /// The GRPCRoutes, if there are any and the request is a gRPC call.
    pub(crate) fn calls_for<H: HeaderSource + ?Sized>(
        &self,
        request: &Request<'_, H>,
    ) -> Option<&TablesByHost<WithCatchAlls<CallTable<T>>>> {
        if self.listener.grpc_routes.is_empty() || !request.is_call() {
            return None;
        }
        Some(&self.calls)
    }
}

/// Whether two versions of a listener agree in all settings that a rule's compiled form or precedence may depend on.
/// If they do not, nothing of the old table can be reused.
fn compiles_rules_alike(old: &Listener, new: &Listener) -> bool {
    let certificate = |listener: &Listener| listener.client_certificate.as_ref().map(Arc::as_ptr);
    old.port == new.port
        && old.route_order == new.route_order
        && old.tuning.filter_order == new.tuning.filter_order
        && old.client.headers.omit_rate_limit_headers == new.client.headers.omit_rate_limit_headers
        && old.client.headers.omit_retry_after == new.client.headers.omit_retry_after
        && old.backend_tls == new.backend_tls
        && old.client.timeouts.stream_idle == new.client.timeouts.stream_idle
        && old.client.connection.max_stream_duration == new.client.connection.max_stream_duration
        && certificate(old) == certificate(new)
        && Scheme::of(&old.protocol) == Scheme::of(&new.protocol)
}

/// The number of routes that have a rule with a protection, such as authentication or a rate limit.
fn count_protected<'r>(routes: impl IntoIterator<Item = &'r Arc<Route>>) -> usize {
    routes.into_iter().filter(|route| route.rules.iter().any(|rule| rule.is_protected())).count()
}

/// The number of routes that make the listener respond to a load balancer's health probes.
fn count_with_probes<'r>(routes: impl IntoIterator<Item = &'r Arc<Route>>) -> usize {
    routes.into_iter().filter(|route| route.handling().responds_to_probes).count()
}

/// Compiles the rules of a route for a listener.
fn compile_entries<T>(
    listener: &Listener,
    route: &Arc<Route>,
    compile: Compile<'_, T>,
) -> Vec<Arc<Entry<T>>> {
    let compile_rule = |rule: &Arc<Rule>| {
        let compiled = compile(listener, route, rule);
        Arc::new(Entry { route: Arc::clone(route), rule: Arc::clone(rule), compiled })
    };
    route.rules.iter().map(compile_rule).collect()
}

/// The highest-precedence match for a request, under the most specific hostname.
fn best_match<'t, P: Table, H: HeaderSource + ?Sized>(
    tables: &'t TablesByHost<P>,
    request: &Request<'_, H>,
) -> Option<Matched<'t, P::Compiled>> {
    tables.find(request.host, |table| {
        table.find(request).map(|candidate| Matched { hostname: table.hostname(), candidate })
    })
}

#[cfg(test)]
mod tests {
    use portcullis_model::{Age, Origin};
    use portcullis_testkit::ListenerBuilder;

    use super::*;

    fn origin(kind: &str) -> Origin {
        Origin { kind: kind.into(), namespace: "n".into(), name: "x".into() }
    }

    fn listener(port: u16, routes: Vec<Arc<Route>>) -> Arc<Listener> {
        ListenerBuilder::new(origin("Gateway"), "web").port(port).routes(routes).build()
    }

    /// Removing a hostname's last route frees the hostname's table.
    #[test]
    fn a_hostname_is_removed_with_its_last_route() {
        let hostnames = ["a.com", "a.com", "*.b.com"].map(HostPattern::parse).to_vec();
        let route = Route { origin: origin("HTTPRoute"), age: Age::UNKNOWN, hostnames, rules: vec![] };
        let table = ListenerTable::build(&listener(80, vec![Arc::new(route)]), &|_, _, _| ());
        assert_eq!(table.hosts().all().count(), 2);
        assert_eq!(table.update(&listener(80, vec![]), &|_, _, _| ()).hosts().all().count(), 0);
    }
}
