//! The network filters that proxy the connections of TCPRoutes and TLSRoutes.

use std::sync::Arc;

use envoy_types::pb::envoy::config::listener::v3::{Filter, filter};
use envoy_types::pb::envoy::extensions::filters::network::sni_dynamic_forward_proxy::v3::FilterConfig;
use envoy_types::pb::envoy::extensions::filters::network::sni_dynamic_forward_proxy::v3::filter_config::PortSpecifier;
use envoy_types::pb::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use envoy_types::pb::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::weighted_cluster::ClusterWeight;
use envoy_types::pb::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::{
    ClusterSpecifier, WeightedCluster,
};
use envoy_types::pb::envoy::r#type::v3::HashPolicy;
use envoy_types::pb::envoy::r#type::v3::hash_policy::{PolicySpecifier, SourceIp};
use portcullis_model::{DnsOptions, HostPattern, L4Route, L4Routes, Listener};
use portcullis_routing::{L4Table, Scheme};

use super::connection_limit;
use crate::access_log::{self, LogPoint};
use crate::clusters::dns_cache;
use crate::connection_options::unless_zero;
use crate::routes::{UpstreamRecorder, destination};
use crate::settings::Settings;
use crate::values::{any, duration, number, percent};

/// If an endpoint cannot be reached, two others are tried.
const CONNECT_ATTEMPTS: u32 = 3;

/// The routes of a listener, by server name. The table can hold prepared data for each route, but only the lookup is
/// needed here, so that data is `()`.
pub(super) fn table(routes: &L4Routes) -> L4Table<()> {
    L4Table::build(routes, None, |_| ())
}

/// The route for the server names that match `pattern` and no narrower pattern. A wildcard is looked up as its literal
/// text, such as `*.a.test`: that text matches the wildcard and broader patterns, but no narrower one.
pub(super) fn select_route<'t>(table: &'t L4Table<()>, pattern: &HostPattern) -> Option<&'t Arc<L4Route>> {
    let server_name = if *pattern == HostPattern::Any { None } else { Some(pattern.to_string()) };
    Some(&table.lookup(server_name.as_deref())?.route)
}

/// The one route of a TCP listener that gets its connections.
pub(crate) fn served_tcp_route(routes: &L4Routes) -> Option<&Arc<L4Route>> {
    let table = table(routes);
    let selected = select_route(&table, &HostPattern::Any)?;

    // `selected` borrows from the local table, and cannot be returned. So the same route is looked up in `routes`.
    routes.iter().find(|route| Arc::ptr_eq(route, selected))
}

/// The network filters that forward connections. Empty, which closes connections, if there is no route or backend.
pub(super) fn network_filters(
    listener: &Arc<Listener>,
    route: Option<&Arc<L4Route>>,
    upstreams: &UpstreamRecorder<'_>,
    settings: &Settings,
) -> Vec<Filter> {
    let Some(route) = route else { return Vec::new() };
    let clusters: Vec<ClusterWeight> = destination::for_connections(route, listener, upstreams)
        .into_iter()
        .map(|destination| ClusterWeight {
            name: destination.cluster,
            weight: destination.weight,
            metadata_match: None,
        })
        .collect();
    if clusters.is_empty() {
        return Vec::new();
    }

    let mut hash_policy = Vec::new();
    if upstreams.any_hashes_source_address(&route.backends) {
        hash_policy.push(HashPolicy { policy_specifier: Some(PolicySpecifier::SourceIp(SourceIp {})) });
    }
    let connection = &listener.client.connection;
    let config = TcpProxy {
        hash_policy,
        stat_prefix: "tcp".to_owned(),
        access_log: access_log::for_listeners(&[listener], LogPoint::Requests, upstreams),
        max_connect_attempts: Some(number(CONNECT_ATTEMPTS)),
        cluster_specifier: Some(ClusterSpecifier::WeightedClusters(WeightedCluster { clusters })),
        idle_timeout: listener.client.timeouts.tcp_idle.map(duration),
        max_downstream_connection_duration: connection.max_duration.and_then(unless_zero),
        max_downstream_connection_duration_jitter_percentage: connection
            .max_duration_jitter_percent
            .map(percent),
        ..TcpProxy::default()
    };
    let proxy = Filter {
        name: "envoy.filters.network.tcp_proxy".to_owned(),
        config_type: Some(filter::ConfigType::TypedConfig(any(&config))),
    };

    // A *dynamic resolver* is a backend that connects to the host that the client names. For that, a filter must resolve
    // the server name before the TCP proxy connects.
    let Some(dns) = upstreams.dynamic_resolution(&route.backends) else {
        return connection_limit::before(proxy, listener);
    };
    let mut filters = connection_limit::before(sni_resolver(&dns, settings), listener);
    filters.push(proxy);
    filters
}

/// The filter that resolves the server name (SNI). It stores the result in the DNS cache that it shares with the dynamic
/// resolver's cluster.
fn sni_resolver(dns: &DnsOptions, settings: &Settings) -> Filter {
    let config = FilterConfig {
        dns_cache_config: Some(dns_cache(dns, &settings.upstreams)),
        // A server name has no port, so the connection goes to the default port of HTTPS.
        port_specifier: Some(PortSpecifier::PortValue(Scheme::Https.default_port().into())),
        save_upstream_address: false,
    };
    Filter {
        name: "envoy.filters.network.sni_dynamic_forward_proxy".to_owned(),
        config_type: Some(filter::ConfigType::TypedConfig(any(&config))),
    }
}

#[cfg(test)]
mod tests {
    use portcullis_model::{Age, Origin};

    use super::*;

    fn route(name: &str, hostnames: &[&str]) -> Arc<L4Route> {
        Arc::new(L4Route {
            origin: Origin { kind: "TLSRoute".into(), namespace: "n".into(), name: name.into() },
            age: Age::UNKNOWN,
            hostnames: hostnames.iter().map(|name| HostPattern::parse(name)).collect(),
            backends: Vec::new(),
            authorization: None,
            effective_policy: None,
            security_policy: None,
        })
    }

    #[test]
    fn a_pattern_selects_the_route_of_names_that_no_narrower_pattern_matches() {
        let routes: L4Routes =
            vec![route("wide", &["*.test"]), route("narrow", &["*.a.test", "x.b.test"]), route("any", &[""])];
        let table = table(&routes);
        for (pattern, expected) in [
            ("*.test", "wide"),
            ("*.a.test", "narrow"),
            ("*.deep.a.test", "narrow"),
            ("y.a.test", "narrow"),
            ("x.b.test", "narrow"),
            ("*.b.test", "wide"),
            ("a.test", "wide"),
            ("other.example", "any"),
            ("", "any"),
        ] {
            let found = select_route(&table, &HostPattern::parse(pattern));
            assert_eq!(found.map(|route| &*route.origin.name), Some(expected), "{pattern}");
        }
    }
}
