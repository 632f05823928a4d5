//! UDP proxying: one session per client flow, each with its own upstream socket.

use std::net::SocketAddr;
use std::sync::Arc;

use envoy_types::pb::envoy::config::core::v3::socket_option::{SocketState, Value};
use envoy_types::pb::envoy::config::core::v3::{SocketOption, UdpSocketConfig};
use envoy_types::pb::envoy::config::listener::v3::{Listener as EnvoyListener, UdpListenerConfig};
use envoy_types::pb::envoy::extensions::filters::udp::udp_proxy::v3::udp_proxy_config::hash_policy::PolicySpecifier;
use envoy_types::pb::envoy::extensions::filters::udp::udp_proxy::v3::udp_proxy_config::{
    HashPolicy, RouteSpecifier,
};
use envoy_types::pb::envoy::extensions::filters::udp::udp_proxy::v3::{Route, UdpProxyConfig};
use envoy_types::pb::google::protobuf::UInt64Value;
use envoy_types::pb::xds::core::v3::TypedExtensionConfig;
use envoy_types::pb::xds::r#type::matcher::v3::Matcher;
use envoy_types::pb::xds::r#type::matcher::v3::matcher::{OnMatch, on_match};
use portcullis_model::{
    AuthorizationAction, AuthorizationRules, HostPattern, L4Route, Listener, ListenerProtocol, Port, Target,
};

use super::{filter, l4};
use crate::access_log::{self, LogPoint};
use crate::filters::authorization;
use crate::names;
use crate::routes::UpstreamRecorder;
use crate::settings::Settings;
use crate::values::{any, boolean, duration, udp};

/// The maximum datagram size in bytes. By default, Envoy would truncate datagrams at 1,500 bytes.
const MAX_DATAGRAM_BYTES: u64 = 65_535;

/// The level and name of Linux's socket option `IP_MTU_DISCOVER`.
const IPV4_MTU_DISCOVER: (i64, i64) = (0, 10);
/// The level and name of Linux's socket option `IPV6_MTU_DISCOVER`.
const IPV6_MTU_DISCOVER: (i64, i64) = (41, 23);
/// `IP_PMTUDISC_WANT`, the kernel's default for both options.
const FRAGMENT_IF_NEEDED: i64 = 1;

/// The Envoy listener of a UDP port. If the port has no route, its datagrams go to `MISSING_CLUSTER`, a cluster that does
/// not exist, and so are dropped.
pub(super) fn listener(
    name: &str,
    socket_address: SocketAddr,
    port: &Port,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
) -> EnvoyListener {
    let mut hash_policies = Vec::new();
    let matcher = if let Some((listener, route)) = served_route(port) {
        let matcher = cluster_matcher(cluster(listener, &route, upstreams), route.authorization.as_deref());
        if upstreams.any_hashes_source_address(&route.backends) {
            hash_policies.push(HashPolicy { policy_specifier: Some(PolicySpecifier::SourceIp(true)) });
        }
        matcher
    } else {
        cluster_matcher(names::MISSING_CLUSTER.to_owned(), None)
    };

    let listeners: Vec<_> = port.listeners.iter().collect();
    let proxy = UdpProxyConfig {
        hash_policies,
        stat_prefix: "udp".to_owned(),
        access_log: access_log::for_listeners(&listeners, LogPoint::Requests, upstreams),
        idle_timeout: Some(duration(settings.udp_idle_timeout)),
        upstream_socket_config: Some(socket_config()),
        route_specifier: Some(RouteSpecifier::Matcher(matcher)),
        ..UdpProxyConfig::default()
    };

    EnvoyListener {
        name: name.to_owned(),
        address: Some(udp(socket_address)),
        enable_reuse_port: Some(boolean(true)),
        socket_options: allow_fragmentation(socket_address),
        udp_listener_config: Some(UdpListenerConfig {
            downstream_socket_config: Some(socket_config()),
            ..UdpListenerConfig::default()
        }),
        listener_filters: vec![filter("envoy.filters.udp_listener.udp_proxy", &proxy)],
        ..EnvoyListener::default()
    }
}

/// The one route that gets a port's datagrams, with its listener. `None` if no UDP listener of the port has a route.
fn served_route(port: &Port) -> Option<(&Listener, Arc<L4Route>)> {
    for listener in &port.listeners {
        if let ListenerProtocol::Udp(routes) = &listener.protocol
            && let Some(route) = l4::select_route(&l4::table(routes), &HostPattern::Any)
        {
            return Some((listener, Arc::clone(route)));
        }
    }
    None
}

/// The socket options that allow fragmentation again. Envoy turns fragmentation off before it binds a UDP socket, so replies
/// that exceed the path's MTU would be dropped. These options are applied after the bind, and undo that.
fn allow_fragmentation(address: SocketAddr) -> Vec<SocketOption> {
    // The numbers of these options are specific to Linux.
    if !cfg!(target_os = "linux") {
        return Vec::new();
    }

    let option = |(level, name)| SocketOption {
        description: "allow fragmentation".to_owned(),
        level,
        name,
        state: SocketState::StateBound.into(),
        value: Some(Value::IntValue(FRAGMENT_IF_NEEDED)),
        ..SocketOption::default()
    };

    // An IPv6 socket may have IPv4 clients too.
    let mut options = vec![option(IPV4_MTU_DISCOVER)];
    if address.is_ipv6() {
        options.push(option(IPV6_MTU_DISCOVER));
    }
    options
}

/// The name of a route's cluster: that of its only backend, or a weighted one for several. Without a valid backend it
/// is the missing cluster, which drops datagrams.
fn cluster(listener: &Listener, route: &L4Route, upstreams: &UpstreamRecorder<'_>) -> String {
    let weighted_backends: Vec<_> = route.backends.iter().filter(|backend| backend.weight > 0).collect();
    match &*weighted_backends {
        [] => names::MISSING_CLUSTER.to_owned(),
        [only] => match &only.target {
            Target::Cluster(key) => upstreams.use_cluster(key, listener),
            Target::Fail(_) => names::MISSING_CLUSTER.to_owned(),
        },
        several => upstreams.weighted_udp_cluster(&route.origin, several),
    }
}

pub(super) fn socket_config() -> UdpSocketConfig {
    UdpSocketConfig {
        max_rx_datagram_size: Some(UInt64Value { value: MAX_DATAGRAM_BYTES }),
        prefer_gro: Some(boolean(true)),
    }
}

/// A matcher that sends datagrams to one cluster. Those of clients that `rules` deny go to the missing cluster, which
/// drops them.
fn cluster_matcher(cluster: String, rules: Option<&AuthorizationRules>) -> Matcher {
    if let Some(rules) = rules {
        // A datagram's client is always its sender, whose address is never unknown.
        let is_client_unknown = None;
        return authorization::matcher(rules, is_client_unknown, |_, action| match action {
            AuthorizationAction::Allow => any(&Route { cluster: cluster.clone() }),
            AuthorizationAction::Deny => any(&Route { cluster: names::MISSING_CLUSTER.to_owned() }),
        });
    }

    let action =
        TypedExtensionConfig { name: "route".to_owned(), typed_config: Some(any(&Route { cluster })) };
    let on_match = OnMatch { on_match: Some(on_match::OnMatch::Action(action)), ..OnMatch::default() };
    Matcher { on_no_match: Some(Box::new(on_match)), matcher_type: None }
}
