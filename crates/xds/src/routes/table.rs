//! Builds a route table from its listeners. A port has one table for all its plaintext listeners, and a fixed number of
//! tables among which its TLS listeners are divided.
//!
//! A request that arrives on one TLS listener's connection, but is for another listener's hostname, gets 421 (Misdirected
//! Request).

use std::sync::Arc;

use portcullis_model::{HostPattern, Listener, Origin, UpstreamScope};
use prost::Message;
use prost::bytes::Bytes;

use super::extras::ExtrasCache;
use super::hosts::{Hostnames, with_trailing_dot};
use super::index::Index;
use super::layout::{HostGroup, Layout};
use super::proto::{RouteTable, VirtualHost};
use super::{
    RuleContext, UpstreamRecorder, VirtualHostCache, WidenedRules, domain, misdirected, routable_hostnames,
    rule, tree, virtual_host,
};
use crate::ambiguous_paths::CheckedListeners;
use crate::filters::authentication_skip::SkipCondition;
use crate::filters::{chain, forwarding, recompute, response_override};
use crate::listeners::upgrades;
use crate::patches::needs_route_lists;
use crate::values::boolean;

/// Headers that the connection manager adds and that backends must not get.
const INTERNAL_HEADERS: [&str; 3] =
    ["x-envoy-internal", "x-envoy-external-address", upgrades::ORIGINAL_UPGRADE_HEADER];

/// How the requests of a table arrive.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scheme {
    /// Whether requests arrive over TLS.
    pub(crate) tls: bool,
    /// What is added to a listener's port to get the port that Envoy binds. Redirects add it too.
    pub(crate) port_offset: u16,
}

/// The input of a table.
pub(super) struct Table<'t> {
    pub(super) listeners: &'t [Arc<Listener>],
    /// For a TLS table, the hostnames of all TLS listeners of the port.
    pub(super) tls_hostnames: &'t [HostPattern],
    pub(super) scheme: Scheme,
    pub(super) upstream_scope: &'t UpstreamScope,
    /// The rules whose regular expressions Envoy rejected, or may reject. Their matches are *widened*: they lose those
    /// expressions, and respond 500 to all the requests that they then take.
    pub(super) widened: &'t WidenedRules,
}

impl Table<'_> {
    /// Builds the table, reusing cached virtual hosts.
    pub(super) fn build(
        &self,
        name: &str,
        upstreams: &UpstreamRecorder<'_>,
        cache: &mut VirtualHostCache,
    ) -> RouteTable {
        cache.retain_listeners(self.listeners);
        let table_hostnames: Hostnames<'_> =
            self.listeners.iter().map(|listener| &listener.hostname).collect();
        let port_hostnames: Hostnames<'_> =
            table_hostnames.iter().copied().chain(self.tls_hostnames).collect();

        // The *gate* is the filter that checks for ambiguous paths. It is enabled for a whole table, and so is disabled again
        // in the virtual hosts of the listeners that do not need it.
        let path_checks = CheckedListeners::new(&self.listeners.iter().collect::<Vec<_>>());
        let mut virtual_hosts = Vec::new();
        for (listener_index, listener) in self.listeners.iter().enumerate() {
            for host in self.hosts(listener, &port_hostnames, upstreams, cache) {
                virtual_hosts.push(path_checks.disable_gate_if_unused(listener_index, host));
            }
        }
        let in_other_tables =
            self.tls_hostnames.iter().filter(|hostname| !table_hostnames.contains(hostname));
        virtual_hosts.extend(misdirected_host(in_other_tables));

        RouteTable {
            name: name.to_owned(),
            virtual_hosts,
            request_headers_to_remove: self.internal_headers(),
            // Routes refer on purpose to a cluster that does not exist, so that an invalid backend's requests get 500.
            validate_clusters: Some(boolean(false)),
            ignore_port_in_host_matching: true,
            typed_per_filter_config: chain::with_chain(
                path_checks.scripts(),
                response_override::for_redirect_targets(self.listeners),
            ),
        }
    }

    /// The request headers that the connection manager adds for this table's own use, and that backends must not get.
    fn internal_headers(&self) -> Vec<String> {
        let mut names = Vec::from(INTERNAL_HEADERS);
        if self.listeners.iter().any(|listener| listener.copies_forwarding_headers) {
            names.extend(forwarding::COPIES);
        }
        if self.scheme.tls {
            names.push(misdirected::LISTENER_HEADER);
        }
        names.into_iter().map(str::to_owned).collect()
    }

    /// The encoded virtual hosts of a listener.
    fn hosts(
        &self,
        listener: &Listener,
        port_hostnames: &Hostnames<'_>,
        upstreams: &UpstreamRecorder<'_>,
        cache: &mut VirtualHostCache,
    ) -> Vec<Bytes> {
        let index = Index::new(listener);
        let responds_to_probes = listener.routes.iter().any(|route| route.handling().responds_to_probes);
        let mut update = cache.begin_update(listener, responds_to_probes);

        let mut hosts = Vec::new();
        for group in &layout(listener, &index, port_hostnames).groups {
            let Some(&hostname) = group.hostnames.first() else { continue };
            let build_host = |upstreams: &UpstreamRecorder<'_>| {
                let extras = ExtrasCache::default();
                let context = RuleContext {
                    hostname,
                    port_offset: self.scheme.port_offset,
                    tls: self.scheme.tls,
                    listener,
                    recomputes_routes: recomputes_routes(group, &extras),
                    responds_to_probes,
                    upstreams,
                    upstream_scope: self.upstream_scope,
                    extras: &extras,
                };
                encoded(&virtual_host::build(group, &context, self.widened))
            };
            hosts.push(update.host(hostname, group, upstreams, build_host));
        }
        hosts
    }
}

/// Whether Envoy may match routes again in a group's virtual host, because a rule asks for that or lets some clients
/// skip authentication.
fn recomputes_routes(group: &HostGroup<'_>, extras: &ExtrasCache) -> bool {
    let routes = group.routes.iter().flat_map(|host| host.routes());
    routes
        .flat_map(|route| &route.rules)
        .any(|rule| recompute::is_requested(rule) || SkipCondition::new(rule, &extras.get(rule)).is_some())
}

/// Divides a listener's hostnames among virtual hosts. Hostnames that cannot be a domain, such as IP addresses, are
/// left out.
fn layout<'i>(listener: &'i Listener, index: &'i Index<'i>, port_hostnames: &Hostnames<'_>) -> Layout<'i> {
    let hostnames = routable_hostnames(listener, index.hostnames(), port_hostnames).into_iter();
    Layout::new(hostnames.filter(|hostname| domain(hostname).is_some()), index, needs_route_lists(listener))
}

/// The rules of a listener that respond 500 for some match because the route table would be too large, each as its route
/// and its index.
///
/// These are the rules that need a plain list of routes, when the listener's lists would exceed their limit.
/// `port_hostnames` are the hostnames of the listeners that share this listener's port and scheme.
pub(crate) fn rules_over_limit(listener: &Listener, port_hostnames: &Hostnames<'_>) -> Vec<(Origin, usize)> {
    let rules = listener.grpc_routes.iter().chain(&listener.routes).flat_map(|route| &route.rules);
    let needing_list: Vec<_> = rules.filter(|rule| !rule.matches.iter().all(tree::can_express)).collect();
    if needing_list.is_empty() || !layout(listener, &Index::new(listener), port_hostnames).exceeds_limit {
        return Vec::new();
    }
    needing_list.into_iter().map(|rule| (rule.id.route.clone(), rule.id.index)).collect()
}

/// The encoded virtual host that responds 421 for the hostnames of listeners in other tables. `None` if there are none.
fn misdirected_host<'h>(hostnames: impl Iterator<Item = &'h HostPattern>) -> Option<Bytes> {
    let domains: Vec<String> = hostnames.filter_map(domain).flat_map(with_trailing_dot).collect();
    if domains.is_empty() {
        return None;
    }
    let routes = vec![rule::catch_all(421)];
    Some(encoded(&VirtualHost { name: "misdirected".to_owned(), domains, routes, ..VirtualHost::default() }))
}

fn encoded(host: &VirtualHost) -> Bytes {
    host.encode_to_vec().into()
}
