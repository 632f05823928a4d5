//! The route tables of a port: one for all listeners in clear, and one for each listener over TLS.

use std::sync::Arc;

use envoy_types::pb::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use envoy_types::pb::envoy::config::route::v3::{HeaderMatcher, VirtualCluster};
use portcullis_model::{HostPattern, Listener, ListenerFilters, Route as ModelRoute, RouteOrder};
use portcullis_routing::{Ordered, in_order};
use prost::Message;
use prost::bytes::Bytes;

use crate::ambiguous_paths::CheckedListeners;
use crate::auth;
use crate::names;
use crate::values::boolean;

use super::hosts::{hostnames, spellings};
use super::index::Index;
use super::shape::{Route, RouteTable, VirtualHost};
use super::{KnownHosts, Site, Upstreams, announced, domain, patterns, rule, tree};

/// What Envoy adds for other Envoys.
const ENVOYS_OWN: [&str; 2] = ["x-envoy-internal", "x-envoy-external-address"];

/// The table of a port's listeners in clear.
pub(crate) fn clear(
    name: &str,
    listeners: &[&Arc<Listener>],
    scheme: Scheme,
    upstreams: &Upstreams<'_>,
    known: &mut KnownHosts,
) -> RouteTable {
    known.keep(listeners);
    let others = hostnames(listeners);
    let checked = &CheckedListeners::of(listeners);
    let hosts = listeners.iter().enumerate().flat_map(|(index, listener)| {
        let hosts = virtual_hosts(listener, &others, scheme, upstreams, known);
        hosts.into_iter().map(move |host| checked.host(index, host))
    });
    table(name, hosts.collect(), checked)
}

/// The table of a listener over TLS: its connections may ask for its hosts alone, whatever else the port serves. `port` are
/// the hostnames of all its listeners over TLS.
pub(crate) fn over_tls(
    name: &str,
    listener: &Arc<Listener>,
    port: &[HostPattern],
    scheme: Scheme,
    upstreams: &Upstreams<'_>,
    known: &mut KnownHosts,
) -> RouteTable {
    known.keep(&[listener]);
    let others: Vec<&HostPattern> = port.iter().collect();
    let mut hosts = virtual_hosts(listener, &others, scheme, upstreams, known);
    let misdirected = others.iter().filter(|other| ***other != listener.hostname);
    let domains: Vec<String> = misdirected.filter_map(|other| domain(other)).flat_map(spellings).collect();
    if !domains.is_empty() {
        let misdirected = VirtualHost {
            name: "misdirected".to_owned(),
            domains,
            routes: vec![rule::catching(421)],
            ..VirtualHost::default()
        };
        hosts.push(encoded(&misdirected));
    }
    table(name, hosts, &CheckedListeners::of(&[listener]))
}

fn table(name: &str, virtual_hosts: Vec<Bytes>, checked: &CheckedListeners) -> RouteTable {
    RouteTable {
        name: name.to_owned(),
        virtual_hosts,
        request_headers_to_remove: ENVOYS_OWN.map(str::to_owned).into(),
        validate_clusters: Some(boolean(false)),
        ignore_port_in_host_matching: true,
        typed_per_filter_config: checked.scripts(),
    }
}

fn encoded(host: &VirtualHost) -> Bytes {
    host.encode_to_vec().into()
}

/// How requests come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scheme {
    /// Whether over TLS.
    pub(crate) tls: bool,
    /// Added to the ports that redirects name.
    pub(crate) port_offset: u16,
}

/// A virtual host for each hostname under which a listener may answer differently.
fn virtual_hosts(
    listener: &Arc<Listener>,
    others: &[&HostPattern],
    scheme: Scheme,
    upstreams: &Upstreams<'_>,
    known: &mut KnownHosts,
) -> Vec<Bytes> {
    let routes = || listener.routes.iter().chain(&listener.grpc_routes);
    let named = routes().flat_map(|route| &route.hostnames);
    let (calls, requests) = (Index::of(&listener.grpc_routes), Index::of(&listener.routes));
    let mut renewal = known.renew(listener);
    let host = |pattern: &HostPattern| {
        let domain = domain(pattern)?;
        let (calls, requests) = (calls.covering(pattern), requests.covering(pattern));
        let held = calls.iter().chain(&requests).copied().flatten().map(|route| Arc::clone(route));
        Some(renewal.host(pattern, held.collect(), upstreams, |upstreams| {
            let Scheme { tls, port_offset } = scheme;
            let site = Site { pattern, port_offset, tls, listener, upstreams };
            let order = listener.route_order;
            let ordered: Vec<Ordered<'_>> = in_turn(order, &calls).chain(in_turn(order, &requests)).collect();
            encoded(&virtual_host(domain, &ordered, &site))
        }))
    };
    patterns(listener, named, others).into_iter().filter_map(host).collect()
}

/// The virtual host of a domain with these matches.
fn virtual_host(domain: String, ordered: &[Ordered<'_>], site: &Site<'_>) -> VirtualHost {
    let listener = site.listener;
    let routes = routes_of(ordered, site);
    let typed_per_filter_config = auth::of_host(ordered.iter().map(|ordered| &**ordered.rule), site);
    let matcher = tree::of(&routes);
    let routes = if matcher.is_some() { Vec::new() } else { routes };
    let name = names::host_prefix(&listener.id) + &domain;
    let counted = listener.tuning.statistics.hosts;
    let virtual_clusters = counted.then(|| everything(&name)).into_iter().collect();
    let domains = spellings(domain);
    VirtualHost { name, domains, routes, virtual_clusters, typed_per_filter_config, matcher }
}

/// What counts all requests of a virtual host.
fn everything(name: &str) -> VirtualCluster {
    let any = HeaderMatcher {
        name: ":authority".to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::PresentMatch(true)),
        ..HeaderMatcher::default()
    };
    VirtualCluster { name: name.to_owned(), headers: vec![any] }
}

/// The routes for the requests of a site by its matches, in their order.
fn routes_of(ordered: &[Ordered<'_>], site: &Site<'_>) -> Vec<Route> {
    let listener = site.listener;
    if let ListenerFilters::Fail(failure) = &listener.filters {
        return vec![rule::catching(failure.status)];
    }
    let cors = ordered.iter().any(|ordered| ordered.rule.cors().is_some());
    let announced = if cors { announced::routes(ordered, site) } else { Vec::new() };
    let routes = announced.into_iter().chain(ordered.iter().flat_map(|ordered| rule::routes(ordered, site)));
    // Filters are turned on with a route; every request has to have one, so that they are asked about it.
    let rest = (!listener.filters.is_empty()).then(|| rule::not_found(site));
    routes.chain(rest).collect()
}

/// The matches of routes: those of narrower hostnames before those of broader ones.
fn in_turn<'r>(order: RouteOrder, covering: &[&[&'r Arc<ModelRoute>]]) -> impl Iterator<Item = Ordered<'r>> {
    covering.iter().flat_map(move |routes| in_order(order, routes.iter().copied()))
}
