//! HTTP/3: a QUIC listener next to the TCP one, with a filter chain for each server name.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3;
use envoy_types::pb::envoy::config::listener::v3::{
    Filter, FilterChain, FilterChainMatch, Listener as EnvoyListener, QuicProtocolOptions, UdpListenerConfig,
};
use envoy_types::pb::envoy::extensions::transport_sockets::quic::v3::QuicDownstreamTransport;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::CodecType;
use portcullis_model::{BindAddress, HostPattern, Listener, ListenerProtocol, Port, TlsServer, Transport};

use super::alt_svc::AltSvc;
use super::chains::{host_chains, server_names};
use super::http::{self, Downstream};
use super::udp::socket_config;
use crate::routes::{UpstreamRecorder, domain};
use crate::settings::Settings;
use crate::values::{boolean, duration, number, transport_socket, udp};
use crate::{access_log, names, tls};

/// The ALPN protocol.
const ALPN: &str = "h3";
/// The interval of keepalive pings while a request is open. It is below the 30 s idle timeout of common clients. After six
/// pings without other traffic, Envoy doubles it each time.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// Stands for a disabled timeout. It is the longest idle timeout that Envoy negotiates.
const MAX_TIMEOUT: Duration = Duration::from_secs(600);

/// The QUIC listener of a port. `None` if no HTTP/3 listener of the port has a certificate.
pub(super) fn listener(
    name: &str,
    address: &BindAddress,
    socket_address: SocketAddr,
    port: &Port,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
) -> Option<EnvoyListener> {
    let quic_listeners: Vec<(&Arc<Listener>, Option<&TlsServer>)> =
        port.listeners.iter().filter_map(|listener| with_quic_tls(listener)).collect();
    let fallback_server = quic_listeners.iter().find_map(|(_, server)| *server)?;
    let alt_svc = AltSvc::new(port, settings);
    let chain = |(listener, server): &(&Arc<Listener>, Option<&TlsServer>)| match server {
        Some(server) => http3_chain(address, listener, server, &alt_svc, settings, upstreams),
        None => with_tls(
            listener,
            vec![http::misdirected(listener, CodecType::Http3, settings, upstreams)],
            fallback_server,
            upstreams,
        ),
    };
    let server_names = server_names(port);
    let of_hosts = quic_listeners.iter().filter(|(_, server)| server.is_some()).flat_map(|(listener, _)| {
        host_chains(listener, &server_names, |_, server| {
            http3_chain(address, listener, server, &alt_svc, settings, upstreams)
        })
    });
    let timeouts = || quic_listeners.iter().map(|(listener, _)| listener.client.timeouts);
    let idle_timeout = longest(timeouts().map(|timeouts| timeouts.http_idle), settings.idle_timeout);
    let handshake_timeout = longest(timeouts().map(|timeouts| timeouts.tls_handshake), settings.head_timeout);
    Some(EnvoyListener {
        name: name.to_owned(),
        address: Some(udp(socket_address)),
        enable_reuse_port: Some(boolean(true)),
        udp_listener_config: Some(UdpListenerConfig {
            quic_options: Some(QuicProtocolOptions {
                quic_protocol_options: Some(protocol_options(settings)),
                idle_timeout: Some(duration(idle_timeout)),
                crypto_handshake_timeout: Some(duration(handshake_timeout)),
                // Envoy keeps a connection's first address, so an allow list would not apply to the new one.
                send_disable_active_migration: Some(boolean(true)),
                ..QuicProtocolOptions::default()
            }),
            downstream_socket_config: Some(socket_config()),
            ..UdpListenerConfig::default()
        }),
        per_connection_buffer_limit_bytes: port.socket_options().buffer_bytes.map(number),
        filter_chains: quic_listeners.iter().map(chain).chain(of_hosts).collect(),
        access_log: access_log::for_connections(port, upstreams),
        ..EnvoyListener::default()
    })
}

/// QUIC has one timeout for all listeners of a port, so it gets the longest of theirs. It cannot be disabled.
fn longest(timeouts: impl Iterator<Item = Option<Duration>>, default: Duration) -> Duration {
    let effective = |timeout: Option<Duration>| match timeout {
        Some(Duration::ZERO) => MAX_TIMEOUT,
        timeout => timeout.unwrap_or(default),
    };
    timeouts.map(effective).max().unwrap_or(default)
}

/// A listener that owns hostnames on this port, with its TLS settings if it serves HTTP/3. An HTTPS listener is
/// included so that its hostnames do not fall to a broader listener.
fn with_quic_tls(listener: &Arc<Listener>) -> Option<(&Arc<Listener>, Option<&TlsServer>)> {
    match &listener.protocol {
        ListenerProtocol::Http3(server) => Some((listener, server.as_deref())),
        ListenerProtocol::Https(_) => Some((listener, None)),
        _ => None,
    }
}

pub(super) fn protocol_options(settings: &Settings) -> v3::QuicProtocolOptions {
    v3::QuicProtocolOptions {
        max_concurrent_streams: Some(number(settings.streams)),
        // Envoy pings as a server only if both are set, and the first is shorter.
        connection_keepalive: Some(v3::QuicKeepAliveSettings {
            initial_interval: Some(duration(PING_INTERVAL)),
            max_interval: Some(duration(PING_INTERVAL * 2)),
        }),
        ..v3::QuicProtocolOptions::default()
    }
}

/// The chain of an HTTP/3 listener. It shares the route table of the TCP side.
fn http3_chain(
    address: &BindAddress,
    listener: &Arc<Listener>,
    server: &TlsServer,
    alt_svc: &AltSvc<'_>,
    settings: &Settings,
    upstreams: &UpstreamRecorder<'_>,
) -> FilterChain {
    let tcp_address = BindAddress { transport: Transport::Tcp, ..*address };
    let table = names::tls_routes(&tcp_address, listener);
    let downstream = Downstream::Quic(server, alt_svc.value(listener));
    let filters = http::network_filters(&table, &downstream, &[listener], upstreams, settings);
    with_tls(listener, filters, server, upstreams)
}

/// A chain for a listener's server names. A listener without an HTTP/3 certificate presents another listener's and
/// serves nothing: a QUIC chain cannot close connections, and without a chain a broader listener would get them.
fn with_tls(
    listener: &Listener,
    filters: Vec<Filter>,
    server: &TlsServer,
    upstreams: &UpstreamRecorder<'_>,
) -> FilterChain {
    let resumption = listener.client.tls.resumption;
    let transport = QuicDownstreamTransport {
        downstream_tls_context: Some(tls::downstream(server, resumption, vec![ALPN.to_owned()], upstreams)),
        // Early data can be replayed.
        enable_early_data: Some(boolean(false)),
        ..QuicDownstreamTransport::default()
    };
    let server_names = match &listener.hostname {
        HostPattern::Any => Vec::new(),
        pattern => domain(pattern).into_iter().collect(),
    };
    FilterChain {
        name: names::listener_id(&listener.id),
        filter_chain_match: Some(FilterChainMatch { server_names, ..FilterChainMatch::default() }),
        filters,
        transport_socket: Some(transport_socket("envoy.transport_sockets.quic", &transport)),
        ..FilterChain::default()
    }
}
