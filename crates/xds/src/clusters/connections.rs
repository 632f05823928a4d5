//! A cluster's connections: socket options, preconnecting, and the transport socket.

use envoy_types::pb::envoy::config::cluster::v3::cluster::PreconnectPolicy;
use envoy_types::pb::envoy::config::cluster::v3::{self, Cluster as EnvoyCluster};
use envoy_types::pb::envoy::config::core::v3::proxy_protocol_config::Version;
use envoy_types::pb::envoy::config::core::v3::{BindConfig, ProxyProtocolConfig, TransportSocket};
use envoy_types::pb::envoy::extensions::transport_sockets::proxy_protocol::v3::ProxyProtocolUpstreamTransport;
use envoy_types::pb::envoy::extensions::transport_sockets::raw_buffer::v3::RawBuffer;
use envoy_types::pb::google::protobuf::DoubleValue;
use portcullis_model::{Preconnect, ProxyProtocolVersion, UpstreamConnectionOptions};

use crate::connection_options::{socket_buffers, tcp_keepalive};
use crate::values::{number, transport_socket};

/// Applies connection options to a cluster of TCP connections, and sets its transport socket. `tls` is `None` for
/// plaintext.
pub(super) fn configure(
    cluster: &mut EnvoyCluster,
    options: &UpstreamConnectionOptions,
    tls: Option<TransportSocket>,
) {
    cluster.per_connection_buffer_limit_bytes = options.buffer_bytes.map(number);
    cluster.upstream_bind_config = options
        .socket_buffer_bytes
        .map(|bytes| BindConfig { socket_options: socket_buffers(bytes), ..BindConfig::default() });

    cluster.upstream_connection_options =
        options.tcp_keepalive.map(|keepalive| v3::UpstreamConnectionOptions {
            tcp_keepalive: Some(tcp_keepalive(keepalive)),
            ..v3::UpstreamConnectionOptions::default()
        });

    cluster.preconnect_policy =
        (options.preconnect != Preconnect::default()).then(|| preconnect(options.preconnect));

    cluster.transport_socket = match options.proxy_protocol {
        Some(version) => Some(with_proxy_header(version, tls)),
        None => tls,
    };
}

/// Envoy's preconnect policy, with the percentages converted to ratios.
fn preconnect(preconnect: Preconnect) -> PreconnectPolicy {
    // Envoy accepts ratios from 1 to 3.
    let ratio = |percent: u32| DoubleValue { value: f64::from(percent.clamp(100, 300)) / 100.0 };
    PreconnectPolicy {
        per_upstream_preconnect_ratio: preconnect.per_endpoint_percent.map(ratio),
        predictive_preconnect_ratio: preconnect.predictive_percent.map(ratio),
        ..PreconnectPolicy::default()
    }
}

/// A transport socket that sends a PROXY protocol header, and then continues with `tls` or in plaintext.
fn with_proxy_header(version: ProxyProtocolVersion, tls: Option<TransportSocket>) -> TransportSocket {
    let version = match version {
        ProxyProtocolVersion::V1 => Version::V1,
        ProxyProtocolVersion::V2 => Version::V2,
    };

    let plaintext = || transport_socket("envoy.transport_sockets.raw_buffer", &RawBuffer {});
    let config = ProxyProtocolUpstreamTransport {
        config: Some(ProxyProtocolConfig { version: version.into(), ..ProxyProtocolConfig::default() }),
        transport_socket: Some(tls.unwrap_or_else(plaintext)),
        ..ProxyProtocolUpstreamTransport::default()
    };
    transport_socket("envoy.transport_sockets.upstream_proxy_protocol", &config)
}
