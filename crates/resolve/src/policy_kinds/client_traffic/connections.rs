//! Converts a ClientTrafficPolicy's socket settings, connection limits, timeouts and client IP detection.

use portcullis_api::FieldPath;
use portcullis_api::client_traffic_policy::{ClientTrafficPolicySpec, client_ip as api};
use portcullis_api::duration::Duration as ApiDuration;
use portcullis_model::{
    ClientConnectionOptions, ClientIpDetection, ClientIpSource, ClientTimeouts, ProxyProtocolMode,
    SchemePorts, SocketOptions,
};

use crate::base::causes::PROXY_PROTOCOL_OPTIONAL;
use crate::base::validator::Validator;
use crate::references::cluster_settings::tcp_keepalive;

/// The range of `maxRequestHeaderLimit` in bytes. The upper end is Envoy's.
const HEAD_SIZES: std::ops::RangeInclusive<u32> = 1024..=8192 * 1024;

/// The settings that apply to every connection of a port. `root` is the path of `spec`.
pub(super) fn socket(
    validator: &mut Validator<'_>,
    root: &FieldPath,
    spec: &ClientTrafficPolicySpec,
) -> SocketOptions {
    let proxy_protocol = proxy_protocol(validator, root, spec);

    let path = root.field("connection");
    let connection = spec.connection.as_ref();
    let buffer_limit = connection.and_then(|connection| connection.buffer_limit.as_ref());
    let buffer_bytes = validator.bytes(&path.field("bufferLimit"), buffer_limit, 0..=u32::MAX);
    let socket_buffer_limit = connection.and_then(|connection| connection.socket_buffer_limit.as_ref());
    let socket_buffer_bytes =
        validator.bytes(&path.field("socketBufferLimit"), socket_buffer_limit, 0..=u32::MAX);

    // The CRD's schema fills in 1 as the default, so we treat 1 as unset. Otherwise every policy with a `connection`
    // block would have a socket setting, and could conflict with the other listeners of its port.
    let max_accepts =
        connection.and_then(|connection| connection.max_accept_per_socket_event).filter(|count| *count != 1);
    let tcp_timeouts = spec.timeout.as_ref().and_then(|timeouts| timeouts.tcp.as_ref());

    SocketOptions {
        proxy_protocol,
        tcp_keepalive: spec
            .tcp_keepalive
            .as_ref()
            .map(|source| tcp_keepalive(validator, &root.field("tcpKeepalive"), source)),
        buffer_bytes,
        socket_buffer_bytes,
        max_accepts_per_event: validator.count(&path.field("maxAcceptPerSocketEvent"), max_accepts),
        inspection_timeout: tcp_timeouts
            .and_then(|tcp| tcp.connection_inspection_timeout)
            .map(ApiDuration::get),
    }
}

/// Converts `proxyProtocol`, or else the deprecated `enableProxyProtocol`. `None` if the PROXY protocol is off.
fn proxy_protocol(
    validator: &mut Validator<'_>,
    root: &FieldPath,
    spec: &ClientTrafficPolicySpec,
) -> Option<ProxyProtocolMode> {
    if spec.enable_proxy_protocol.is_some() {
        validator.deprecated(&root.field("enableProxyProtocol"), "proxyProtocol");
    }
    match &spec.proxy_protocol {
        Some(settings) if settings.optional == Some(true) => {
            let path = root.fields("proxyProtocol.optional");
            validator.report(&PROXY_PROTOCOL_OPTIONAL, &path, "clients can forge their address");
            Some(ProxyProtocolMode::Optional)
        }
        Some(_) => Some(ProxyProtocolMode::Required),
        None if spec.enable_proxy_protocol == Some(true) => Some(ProxyProtocolMode::Required),
        None => None,
    }
}

/// The destination ports in a PROXY header that stand for a scheme.
pub(super) fn scheme_ports(spec: &ClientTrafficPolicySpec) -> Option<SchemePorts> {
    let source = spec.proxy_protocol.as_ref()?.forward_proto_config.as_ref()?;
    // Schema validation has already checked that the numbers are valid ports, so none is dropped here.
    let ports = |numbers: &[i32]| numbers.iter().filter_map(|number| u16::try_from(*number).ok()).collect();
    Some(SchemePorts {
        https: ports(&source.https_destination_ports),
        http: ports(&source.http_destination_ports),
    })
}

/// Converts `connection.connectionLimit`, and the limit on the size of request heads.
pub(super) fn limits(
    validator: &mut Validator<'_>,
    root: &FieldPath,
    spec: &ClientTrafficPolicySpec,
) -> ClientConnectionOptions {
    let head_limit = spec.headers.as_ref().and_then(|headers| headers.max_request_header_limit.as_ref());
    let max_head_bytes =
        validator.bytes(&root.fields("headers.maxRequestHeaderLimit"), head_limit, HEAD_SIZES);

    let Some(limit) = spec.connection.as_ref().and_then(|connection| connection.connection_limit.as_ref())
    else {
        return ClientConnectionOptions { max_head_bytes, ..ClientConnectionOptions::default() };
    };

    let path = root.fields("connection.connectionLimit.maxRequestsPerConnection");
    ClientConnectionOptions {
        max_connections: limit.value,
        close_delay: limit.close_delay.map(ApiDuration::get),
        max_duration: limit.max_connection_duration.map(ApiDuration::get),
        max_duration_jitter_percent: limit.max_connection_duration_jitter.filter(|percent| *percent > 0),
        max_requests: validator.count(&path, limit.max_requests_per_connection),
        max_stream_duration: limit.max_stream_duration.map(ApiDuration::get),
        max_head_bytes,
    }
}

pub(super) fn timeouts(spec: &ClientTrafficPolicySpec) -> ClientTimeouts {
    let http = spec.timeout.as_ref().and_then(|timeouts| timeouts.http.as_ref());
    let tcp = spec.timeout.as_ref().and_then(|timeouts| timeouts.tcp.as_ref());
    ClientTimeouts {
        http_idle: http.and_then(|http| http.idle_timeout).map(ApiDuration::get),
        request_head: http.and_then(|http| http.request_headers_received_timeout).map(ApiDuration::get),
        request_received: http.and_then(|http| http.request_received_timeout).map(ApiDuration::get),
        stream_idle: http.and_then(|http| http.stream_idle_timeout).map(ApiDuration::get),
        tcp_idle: tcp.and_then(|tcp| tcp.idle_timeout).map(ApiDuration::get),
        tls_handshake: tcp.and_then(|tcp| tcp.tls_handshake_timeout).map(ApiDuration::get),
    }
}

/// Converts `clientIPDetection`, in which `customHeader` takes precedence over `xForwardedFor`.
pub(super) fn client_ip(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ClientIpDetection,
) -> ClientIpDetection {
    // `directSourceIP` needs no handling, because using the peer's address is what we do by default.
    let api::ClientIpDetection { x_forwarded_for, custom_header, direct_source_ip: _ } = source;
    let forwarded = x_forwarded_for.as_ref();
    let ip_source = match (custom_header, forwarded) {
        (Some(header), _) => {
            let name = validator.header_name(&path.fields("customHeader.name"), header.name.as_str());
            name.map(|name| ClientIpSource::Header { name, fail_closed: header.fail_closed == Some(true) })
        }
        (None, Some(forwarded)) => forwarded_for(validator, &path.field("xForwardedFor"), forwarded),
        (None, None) => None,
    };
    ClientIpDetection {
        source: ip_source.unwrap_or_default(),
        skip_xff_append: forwarded.is_some_and(|forwarded| forwarded.disable_append == Some(true)),
    }
}

/// Converts `xForwardedFor`, in which `trustedCIDRs` takes precedence over `numTrustedHops`. `None` if it trusts no proxy.
fn forwarded_for(
    validator: &mut Validator<'_>,
    path: &FieldPath,
    source: &api::ForwardedForSettings,
) -> Option<ClientIpSource> {
    if source.trusted_cidrs.is_empty() {
        let hops = validator.count(&path.field("numTrustedHops"), source.num_trusted_hops)?;
        return (hops > 0).then_some(ClientIpSource::TrustedHops(hops));
    }

    let networks = validator.each(
        &path.field("trustedCIDRs"),
        &source.trusted_cidrs,
        |validator, path, text| match text.as_str().parse() {
            Ok(network) => Some(network),
            Err(_) => validator.invalid(path, format_args!("{text} is not a CIDR")),
        },
    );
    Some(ClientIpSource::TrustedCidrs(networks))
}
