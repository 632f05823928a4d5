//! HTTP/3: a QUIC listener next to the TCP listener of the same port, with a filter chain for each server name.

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
/// The interval of keepalive pings while a request is open. It is below the 30 s idle timeout of common clients. After
/// six pings without other traffic, Envoy doubles it each time.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// The value that stands in for a disabled timeout, which QUIC does not support. It is the longest idle timeout that Envoy
/// negotiates.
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
    let quic_listeners: Vec<QuicListener<'_>> = port.listeners.iter().filter_map(QuicListener::new).collect();
    let fallback_server = quic_listeners.iter().find_map(|quic| quic.server)?;
    let alt_svc = AltSvc::new(port, settings);

    let mut filter_chains = Vec::new();
    for &QuicListener { listener, server } in &quic_listeners {
        let chain = if let Some(server) = server {
            http3_chain(address, listener, server, &alt_svc, settings, upstreams)
        } else {
            // This listener does not serve HTTP/3. Without a chain, a listener with a broader hostname would get its
            // connections, and a QUIC chain cannot simply close them. So it gets a chain that presents another listener's
            // certificate, and responds 421 (Misdirected Request).
            let misdirected = http::misdirected(listener, CodecType::Http3, settings, upstreams);
            quic_chain(listener, vec![misdirected], fallback_server, upstreams)
        };
        filter_chains.push(chain);
    }

    let server_names = server_names(port);
    for quic in quic_listeners.iter().filter(|quic| quic.server.is_some()) {
        filter_chains.extend(host_chains(quic.listener, &server_names, |_, server| {
            http3_chain(address, quic.listener, server, &alt_svc, settings, upstreams)
        }));
    }

    let timeouts = || quic_listeners.iter().map(|quic| quic.listener.client.timeouts);
    let idle_timeout = longest_timeout(timeouts().map(|timeouts| timeouts.http_idle), settings.idle_timeout);
    let handshake_timeout =
        longest_timeout(timeouts().map(|timeouts| timeouts.tls_handshake), settings.head_timeout);
    Some(EnvoyListener {
        name: name.to_owned(),
        address: Some(udp(socket_address)),
        enable_reuse_port: Some(boolean(true)),
        udp_listener_config: Some(UdpListenerConfig {
            quic_options: Some(QuicProtocolOptions {
                quic_protocol_options: Some(protocol_options(settings)),
                idle_timeout: Some(duration(idle_timeout)),
                crypto_handshake_timeout: Some(duration(handshake_timeout)),
                // If a connection migrated to a new client address, Envoy would go on checking the first address against
                // allow lists. So clients are told not to migrate.
                send_disable_active_migration: Some(boolean(true)),
                ..QuicProtocolOptions::default()
            }),
            downstream_socket_config: Some(socket_config()),
            ..UdpListenerConfig::default()
        }),
        per_connection_buffer_limit_bytes: port.socket_options().buffer_bytes.map(number),
        filter_chains,
        access_log: access_log::for_connections(port, upstreams),
        ..EnvoyListener::default()
    })
}

/// The longest of the listeners' timeouts, because QUIC has one timeout for all listeners of a port. A timeout of `None`
/// means `default`. A timeout of zero means disabled, and becomes `MAX_TIMEOUT`.
fn longest_timeout(timeouts: impl Iterator<Item = Option<Duration>>, default: Duration) -> Duration {
    let effective = |timeout: Option<Duration>| match timeout {
        Some(Duration::ZERO) => MAX_TIMEOUT,
        timeout => timeout.unwrap_or(default),
    };
    timeouts.map(effective).max().unwrap_or(default)
}

/// A listener that owns hostnames on the QUIC port. An HTTPS listener without HTTP/3 counts too, so that QUIC connections
/// for its hostnames do not go to a listener with a broader hostname.
struct QuicListener<'p> {
    listener: &'p Arc<Listener>,
    /// The TLS settings. `None` if the listener does not serve HTTP/3, or has no certificate.
    server: Option<&'p TlsServer>,
}

impl<'p> QuicListener<'p> {
    /// `None` for a listener of any other protocol.
    fn new(listener: &'p Arc<Listener>) -> Option<QuicListener<'p>> {
        match &listener.protocol {
            ListenerProtocol::Http3(server) => Some(QuicListener { listener, server: server.as_deref() }),
            ListenerProtocol::Https(_) => Some(QuicListener { listener, server: None }),
            _ => None,
        }
    }
}

/// The stream limit and the keepalive of QUIC connections.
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
    quic_chain(listener, filters, server, upstreams)
}

/// A chain for a listener's server names, with these filters and the certificates of `server`.
fn quic_chain(
    listener: &Listener,
    filters: Vec<Filter>,
    server: &TlsServer,
    upstreams: &UpstreamRecorder<'_>,
) -> FilterChain {
    let resumption = listener.client.tls.resumption;
    let transport = QuicDownstreamTransport {
        downstream_tls_context: Some(tls::downstream(server, resumption, vec![ALPN.to_owned()], upstreams)),
        // An attacker could replay 0-RTT early data, so it is not accepted.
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
