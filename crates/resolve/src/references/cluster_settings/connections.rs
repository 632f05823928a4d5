//! Connection settings: buffers, keepalive, HTTP/2, the PROXY protocol and DNS.

use std::ops::RangeInclusive;
use std::sync::Arc;

use portcullis_api::FieldPath;
use portcullis_api::cluster_settings::{ClusterSettings, Dns, DnsLookupFamily, connections as api};
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_model::{
    Alpn, Cluster, DnsFamily, DnsOptions, Http2Keepalive, Http2Options, Preconnect, ProxyProtocolVersion,
    TcpKeepalive, TrafficPolicy, UpstreamConnectionOptions, UpstreamHttp1Options, UpstreamProtocol,
    UpstreamTls,
};

use crate::base::validator::Validator;

/// The sizes of a flow-control window, in bytes (RFC 9113 §6.9).
const WINDOW_SIZES: RangeInclusive<u32> = 65_535..=2_147_483_647;

/// The options of connections to a backend. They are spread over several fields of the `ClusterSettings` at `path`.
pub(super) fn options(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &ClusterSettings,
) -> UpstreamConnectionOptions {
    let timeouts = source.timeout.as_ref().and_then(|timeout| timeout.http.as_ref());
    let connection = source.connection.as_ref();
    let preconnect = connection.and_then(|connection| connection.preconnect.as_ref());

    let mut read_size =
        |field, size| validator.bytes(&path.field("connection").field(field), size, 0..=u32::MAX);
    let buffer_bytes =
        read_size("bufferLimit", connection.and_then(|connection| connection.buffer_limit.as_ref()));
    let socket_buffer_bytes = read_size(
        "socketBufferLimit",
        connection.and_then(|connection| connection.socket_buffer_limit.as_ref()),
    );
    let tcp_keepalive = source
        .tcp_keepalive
        .as_ref()
        .map(|keepalive| tcp_keepalive(validator, &path.field("tcpKeepalive"), keepalive));
    let proxy_protocol = match source.proxy_protocol.as_ref().map(|proxy_protocol| &proxy_protocol.version) {
        None => None,
        Some(api::ProxyProtocolVersion::V1) => Some(ProxyProtocolVersion::V1),
        Some(api::ProxyProtocolVersion::V2) => Some(ProxyProtocolVersion::V2),
        Some(api::ProxyProtocolVersion::Other(other)) => {
            validator.unknown(&path.fields("proxyProtocol.version"), other)
        }
    };

    UpstreamConnectionOptions {
        idle_timeout: timeouts.and_then(|timeouts| timeouts.connection_idle_timeout).map(ApiDuration::get),
        max_duration: timeouts.and_then(|timeouts| timeouts.max_connection_duration).map(ApiDuration::get),
        max_requests: source.circuit_breaker.as_ref().and_then(|breaker| breaker.max_requests_per_connection),
        buffer_bytes,
        socket_buffer_bytes,
        preconnect: Preconnect {
            per_endpoint_percent: preconnect.and_then(|preconnect| preconnect.per_endpoint_percent),
            predictive_percent: preconnect.and_then(|preconnect| preconnect.predictive_percent),
        },
        tcp_keepalive,
        proxy_protocol,
    }
}

pub(crate) fn tcp_keepalive(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::TcpKeepalive,
) -> TcpKeepalive {
    TcpKeepalive {
        idle_time: source.idle_time.map(ApiDuration::get),
        interval: source.interval.map(ApiDuration::get),
        probes: validator.count(&path.field("probes"), source.probes),
    }
}

pub(super) fn http1(source: &api::BackendHttp1Settings) -> UpstreamHttp1Options {
    UpstreamHttp1Options {
        trailers: source.enable_trailers,
        preserve_header_case: source.preserve_header_case,
    }
}

/// The TLS settings that the cluster `plain` has once `policy` is applied to it.
///
/// A policy's HTTP/1 settings would have no effect if the handshake negotiated HTTP/2, which it may for a cluster of
/// protocol `Http1` that uses ALPN. So with such settings, ALPN offers only HTTP/1.1, unless the backend's protocol or
/// `useClientProtocol` calls for HTTP/2.
pub(crate) fn tls_for(plain: &Cluster, policy: &TrafficPolicy) -> Option<Arc<UpstreamTls>> {
    let tls = plain.tls.as_ref()?;
    // An empty list turns ALPN off.
    let uses_alpn = tls.alpn.as_ref().is_none_or(|offered| !offered.is_empty());
    let could_negotiate_http2 =
        plain.key.protocol == UpstreamProtocol::Http1 && !policy.use_client_protocol && uses_alpn;
    if policy.http1.is_some() && could_negotiate_http2 {
        return Some(Arc::new(UpstreamTls { alpn: Some(vec![Alpn::Http11]), ..UpstreamTls::clone(tls) }));
    }
    Some(Arc::clone(tls))
}

pub(crate) fn http2(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::Http2Settings,
) -> Http2Options {
    let mut window = |field, size| validator.bytes(&path.field(field), size, WINDOW_SIZES);
    Http2Options {
        stream_window: window("initialStreamWindowSize", source.initial_stream_window_size.as_ref()),
        connection_window: window(
            "initialConnectionWindowSize",
            source.initial_connection_window_size.as_ref(),
        ),
        max_streams: source.max_concurrent_streams,
        close_on_invalid_message: source.on_invalid_message.as_deref().and_then(|action| match action {
            "TerminateConnection" => Some(true),
            "TerminateStream" => Some(false),
            other => validator.unknown(&path.field("onInvalidMessage"), other),
        }),
        keepalive: source.connection_keepalive.as_ref().map(|keepalive| Http2Keepalive {
            interval: keepalive.interval.map(ApiDuration::get),
            jitter_percent: keepalive.interval_jitter,
            idle_interval: keepalive.idle_interval.map(ApiDuration::get),
            timeout: keepalive.timeout.map(ApiDuration::get),
        }),
    }
}

pub(super) fn dns(validator: &mut Validator<'_>, path: &FieldPath, source: &Dns) -> DnsOptions {
    DnsOptions {
        refresh_rate: validator.interval(&path.field("dnsRefreshRate"), source.dns_refresh_rate),
        ignore_ttl: source.respect_dns_ttl == Some(false),
        family: source.lookup_family.as_ref().and_then(|family| match family {
            DnsLookupFamily::Ipv4 => Some(DnsFamily::Ipv4),
            DnsLookupFamily::Ipv6 => Some(DnsFamily::Ipv6),
            DnsLookupFamily::Ipv4Preferred => Some(DnsFamily::Ipv4Preferred),
            DnsLookupFamily::Ipv6Preferred => Some(DnsFamily::Ipv6Preferred),
            DnsLookupFamily::Ipv4AndIpv6 => Some(DnsFamily::Both),
            DnsLookupFamily::Other(other) => validator.unknown(&path.field("lookupFamily"), other),
        }),
    }
}
