//! Translates the ports of the model into Envoy Listeners.
//!
//! One Envoy listener serves a `Port`: all Gateway listeners (`Listener` here) on one address and port. It has a filter
//! chain for each server name that they handle differently.

mod alt_svc;
mod authority;
mod authorization;
mod certificate_order;
mod chains;
mod client_certificate;
pub(crate) mod client_filters;
mod client_ip;
pub(crate) mod connection_auth;
mod connection_limit;
mod grpc_deadline;
pub(crate) mod header_mutations;
mod http;
mod http_filters;
mod l4;
mod local_replies;
mod quic;
mod request_settings;
mod socket;
mod source;
pub(crate) mod tracing;
mod udp;
pub(crate) mod upgrades;

use std::net::SocketAddr;
use std::sync::Arc;

use envoy_types::pb::envoy::config::listener::v3::{
    FilterChain, Listener as EnvoyListener, ListenerFilter, listener_filter,
};
use portcullis_ads::Resource;
use portcullis_model::{BindAddress, Listener, Origin, Port, ProxyProtocolMode, Transport};
use prost::{Message, Name};

use crate::access_log;
use crate::names;
use crate::routes::UpstreamRecorder;
use crate::settings::Settings;
use crate::values::{any, boolean, duration, encode, tcp};
pub(crate) use l4::served_tcp_route;

pub(crate) use source::ListenerSource;

/// The Envoy Listener for an address. Envoy binds the address's port plus `settings.port_offset`. `None` if that sum is not
/// a valid port.
pub(crate) fn resource(
    address: &BindAddress,
    port: &Port,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
) -> Option<Arc<Resource>> {
    for listener in &port.listeners {
        for sink in &listener.tuning.metric_sinks {
            // A metric sink's cluster is in the bootstrap, but its endpoints come from EDS. Recording the cluster as used
            // gets those endpoints sent.
            upstreams.use_cluster(&sink.cluster, listener);
        }
    }

    let name = names::listener(address);
    let socket_address = SocketAddr::new(address.ip, address.port.checked_add(settings.port_offset)?);
    let listener = match address.transport {
        Transport::Tcp => tcp_listener(&name, address, socket_address, port, settings, upstreams),
        // A UDP port serves HTTP/3 if it has such listeners, and otherwise UDPRoutes.
        Transport::Udp => quic::listener(&name, address, socket_address, port, settings, upstreams)
            .unwrap_or_else(|| udp::listener(&name, socket_address, port, settings, upstreams)),
    };

    let mut origins: Vec<Origin> = port.listeners.iter().map(|listener| listener.id.owner.clone()).collect();
    origins.sort();
    origins.dedup();

    // If Envoy rejects the listener, a fallback is built from this.
    let source = ListenerSource {
        address: *address,
        port: port.clone(),
        settings: settings.clone(),
        clusters: upstreams.clusters(),
    };
    Some(Arc::new(encode(name, &listener, origins).with_listener_recovery(Arc::new(source))))
}

/// The Envoy listener of a TCP port. `address` is the port as the model names it, and `socket_address` is what Envoy
/// binds.
fn tcp_listener(
    name: &str,
    address: &BindAddress,
    socket_address: SocketAddr,
    port: &Port,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
) -> EnvoyListener {
    let mut chains = chains::for_port(address, port, settings, upstreams);
    let options = port.socket_options();
    let mut listener_filters = Vec::new();

    // The PROXY header precedes the TLS handshake, so its filter comes first.
    let default_proxy_mode =
        settings.proxy_protocol_ports.contains(&address.port).then_some(ProxyProtocolMode::Required);
    let needs_tls_inspector = chains.iter().any(is_for_tls);
    if let Some(mode) = options.proxy_protocol.or(default_proxy_mode) {
        listener_filters.push(socket::proxy_protocol(mode));
        if let Some(peers) = port.proxy_protocol_peers() {
            socket::accept_only(peers, &mut chains);
        }
    }
    if needs_tls_inspector {
        listener_filters.push(socket::tls_inspector(port));
    }
    let serves_http = !plaintext(port).is_empty() || !over_tls(port).is_empty();
    EnvoyListener {
        name: name.to_owned(),
        per_connection_buffer_high_watermark_timeout: serves_http.then(|| duration(settings.send_timeout)),
        address: Some(tcp(socket_address)),
        enable_reuse_port: Some(boolean(true)),
        listener_filters,
        filter_chains: chains,
        access_log: access_log::for_connections(port, upstreams),
        ..socket::listener(&options)
    }
}

fn is_for_tls(chain: &FilterChain) -> bool {
    chain.filter_chain_match.as_ref().is_some_and(|chain_match| chain_match.transport_protocol == chains::TLS)
}

/// An Envoy listener filter with this name and configuration.
fn filter<M: Message + Name>(name: &str, config: &M) -> ListenerFilter {
    ListenerFilter {
        name: name.to_owned(),
        config_type: Some(listener_filter::ConfigType::TypedConfig(any(config))),
        ..ListenerFilter::default()
    }
}

/// The plaintext HTTP listeners of a port.
pub(crate) fn plaintext(port: &Port) -> Vec<&Arc<Listener>> {
    listeners_where(port, |listener| matches!(listener.protocol, portcullis_model::ListenerProtocol::Http))
}

/// The HTTPS and HTTP/3 listeners of a port.
pub(crate) fn over_tls(port: &Port) -> Vec<&Arc<Listener>> {
    use portcullis_model::ListenerProtocol::{Http3, Https};
    listeners_where(port, |listener| matches!(listener.protocol, Https(_) | Http3(_)))
}

fn listeners_where(port: &Port, predicate: impl Fn(&Listener) -> bool) -> Vec<&Arc<Listener>> {
    port.listeners.iter().filter(|listener| predicate(listener)).collect()
}
