//! The settings that apply to a TCP connection before its filter chain: socket options and listener filters.

use std::net::{IpAddr, Ipv4Addr};

use envoy_types::pb::envoy::config::listener::v3::{FilterChain, Listener as EnvoyListener, ListenerFilter};
use envoy_types::pb::envoy::extensions::filters::listener::proxy_protocol::v3::ProxyProtocol;
use envoy_types::pb::envoy::extensions::filters::listener::tls_inspector::v3::TlsInspector;
use portcullis_model::{ClientNetworks, Port, ProxyProtocolMode, SocketOptions};

use super::filter;
use crate::connection_options::{socket_buffers, tcp_keepalive};
use crate::values::{boolean, cidr_range, duration, number};

/// How many connections a worker accepts at a time. By default, Envoy accepts all waiting connections. It would then read
/// a burst of thousands in one turn of its event loop, and run out of memory before the overload manager takes effect.
const ACCEPTS_PER_EVENT: u32 = 16;

/// An Envoy listener that has only the socket options.
pub(super) fn listener(options: &SocketOptions) -> EnvoyListener {
    // Zero means no limit, for which Envoy's field stays unset.
    let max_accepts = options.max_accepts_per_event.unwrap_or(ACCEPTS_PER_EVENT);
    EnvoyListener {
        tcp_keepalive: options.tcp_keepalive.map(tcp_keepalive),
        per_connection_buffer_limit_bytes: options.buffer_bytes.map(number),
        socket_options: options.socket_buffer_bytes.map_or_default(socket_buffers),
        max_connections_to_accept_per_socket_event: (max_accepts > 0).then(|| number(max_accepts)),
        listener_filters_timeout: options.inspection_timeout.map(duration),
        ..EnvoyListener::default()
    }
}

/// The listener filter that reads a PROXY protocol header.
pub(super) fn proxy_protocol(mode: ProxyProtocolMode) -> ListenerFilter {
    let allow_requests_without_proxy_protocol = mode == ProxyProtocolMode::Optional;
    let config = ProxyProtocol { allow_requests_without_proxy_protocol, ..ProxyProtocol::default() };
    filter("envoy.filters.listener.proxy_protocol", &config)
}

/// Makes the chains match only connections from `peers`, the load balancers that may send a PROXY header. Envoy closes all
/// other connections. This is needed because Envoy trusts every PROXY header that it reads, so any other peer could forge
/// its address.
pub(super) fn accept_only(peers: &ClientNetworks, chains: &mut [FilterChain]) {
    let mut ranges: Vec<_> = peers.as_slice().iter().map(cidr_range).collect();
    if ranges.is_empty() {
        // No peer is allowed, but Envoy would take an empty list to match every peer. So the list gets `0.0.0.0`, which no
        // peer has.
        ranges.push(cidr_range(&IpAddr::V4(Ipv4Addr::UNSPECIFIED).into()));
    }
    for chain in chains {
        chain.filter_chain_match.get_or_insert_default().direct_source_prefix_ranges.clone_from(&ranges);
    }
}

/// The listener filter that reads the ClientHello. It runs before the server name has selected a Gateway listener, so it
/// computes every TLS fingerprint (JA3, JA4) that any listener of the port needs.
pub(super) fn tls_inspector(port: &Port) -> ListenerFilter {
    let options = || port.listeners.iter().map(|listener| listener.client.tls);
    let config = TlsInspector {
        enable_ja3_fingerprinting: options().any(|tls| tls.ja3).then(|| boolean(true)),
        enable_ja4_fingerprinting: options().any(|tls| tls.ja4).then(|| boolean(true)),
        ..TlsInspector::default()
    };
    filter("envoy.filters.listener.tls_inspector", &config)
}
