//! The settings that apply to a TCP connection before its filter chain: socket options and listener filters.

use envoy_types::pb::envoy::config::listener::v3::{Listener as EnvoyListener, ListenerFilter};
use envoy_types::pb::envoy::extensions::filters::listener::proxy_protocol::v3::ProxyProtocol;
use envoy_types::pb::envoy::extensions::filters::listener::tls_inspector::v3::TlsInspector;
use portcullis_model::{Port, ProxyProtocolMode, SocketOptions};

use super::filter;
use crate::connection_options::{socket_buffers, tcp_keepalive};
use crate::values::{boolean, duration, number};

/// A Listener with only these options.
pub(super) fn listener(options: &SocketOptions) -> EnvoyListener {
    EnvoyListener {
        tcp_keepalive: options.tcp_keepalive.map(tcp_keepalive),
        per_connection_buffer_limit_bytes: options.buffer_bytes.map(number),
        socket_options: options.socket_buffer_bytes.map(socket_buffers).unwrap_or_default(),
        max_connections_to_accept_per_socket_event: options
            .max_accepts_per_event
            .filter(|accepts| *accepts > 0)
            .map(number),
        listener_filters_timeout: options.inspection_timeout.map(duration),
        ..EnvoyListener::default()
    }
}

pub(super) fn proxy_protocol(mode: ProxyProtocolMode) -> ListenerFilter {
    let allow_requests_without_proxy_protocol = mode == ProxyProtocolMode::Optional;
    let config = ProxyProtocol { allow_requests_without_proxy_protocol, ..ProxyProtocol::default() };
    filter("envoy.filters.listener.proxy_protocol", &config)
}

/// Reads the ClientHello. The listener is not known yet, so it computes the fingerprints that any listener needs.
pub(super) fn tls_inspector(port: &Port) -> ListenerFilter {
    let options = || port.listeners.iter().map(|listener| listener.client.tls);
    let config = TlsInspector {
        enable_ja3_fingerprinting: options().any(|tls| tls.ja3).then(|| boolean(true)),
        enable_ja4_fingerprinting: options().any(|tls| tls.ja4).then(|| boolean(true)),
        ..TlsInspector::default()
    };
    filter("envoy.filters.listener.tls_inspector", &config)
}
