//! The HTTP protocol options of a cluster, with its upstream filters.

use std::time::Duration;

use envoy_types::pb::envoy::config::core::v3::{
    Http2ProtocolOptions, HttpProtocolOptions as CommonOptions, KeepaliveSettings,
    UpstreamHttpProtocolOptions,
};
use envoy_types::pb::envoy::extensions::filters::http::upstream_codec::v3::UpstreamCodec;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use envoy_types::pb::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use envoy_types::pb::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use envoy_types::pb::envoy::extensions::upstreams::http::v3::http_protocol_options::{
    AutoHttpConfig, ExplicitHttpConfig, UpstreamProtocolOptions, UseDownstreamHttpConfig,
};
use portcullis_model::{Cluster, Trust, UpstreamName, UpstreamProtocol, UpstreamTls};

use super::{load_balancing, overload};
use crate::connection_options::{self, PING_TIMEOUT, unless_zero};
use crate::filters::{external_auth, mirror, oidc};
use crate::routes::{ClusterVariant, UsedCluster, default_retries};
use crate::settings::MAX_HEADER_FIELDS;
use crate::values::{duration, http_filter, number};

/// The idle timeout of HTTP/1 connections. It is shorter than that of common backends, so that no request is sent
/// on a connection that the backend is closing.
const HTTP1_IDLE_TIMEOUT: Duration = Duration::from_secs(4);
/// The idle timeout of HTTP/2 connections, as in Portcullis's native proxy. gRPC servers object to pings on idle
/// connections. This timeout is shorter than [`PING_INTERVAL`], so an idle connection is usually closed before a ping.
const HTTP2_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval of keepalive pings to HTTP/2 endpoints. gRPC servers treat less than five minutes as abuse.
const PING_INTERVAL: Duration = Duration::from_secs(360);
/// The flow control window of an HTTP/2 stream, in bytes. It bounds how much of a response Envoy buffers for a slow
/// client. A small window costs little throughput, because backends are usually near.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// The most concurrent streams of an HTTP/2 connection, as in the native proxy. Envoy may open this many streams before
/// it learns the endpoint's own limit. That is safe, because RFC 9113 §6.5.2 recommends a limit of at least 100.
const MAX_STREAMS: u32 = 100;

/// The HTTP options of a cluster with these TLS settings. `None` for a TCP, TLS or UDP backend. `address_filter`
/// rejects blocked addresses, and is the first upstream filter.
pub(super) fn options(
    used: &UsedCluster,
    tls: Option<&UpstreamTls>,
    address_filter: Option<HttpFilter>,
) -> Option<HttpProtocolOptions> {
    if !matches!(used.cluster.key.protocol, UpstreamProtocol::Http1 | UpstreamProtocol::Http2) {
        return None;
    }
    Some(HttpProtocolOptions {
        upstream_protocol_options: Some(protocol_selection(used, tls)),
        common_http_protocol_options: Some(common_options(used)),
        upstream_http_protocol_options: tls.and_then(sni_from_request),
        hash_policy: load_balancing::http_hash_policy(&used.cluster.policy.load_balancer),
        // Only the `Retries` variant of a backend's cluster carries the default retry policy.
        retry_policy: (used.variant == ClusterVariant::Retries).then(|| default_retries(&used.cluster)),
        http_filters: upstream_filters(used, address_filter),
        ..HttpProtocolOptions::default()
    })
}

/// How Envoy chooses the HTTP version towards the backend: the client's, a fixed one, or the one that ALPN negotiates.
fn protocol_selection(used: &UsedCluster, tls: Option<&UpstreamTls>) -> UpstreamProtocolOptions {
    let policy = &used.cluster.policy;
    let is_http2 = used.cluster.key.protocol == UpstreamProtocol::Http2;
    let http1 = used.http1.overridden_by(policy.http1.unwrap_or_default()).protocol_options();
    let http2 = connection_options::http2(default_http2(is_http2), &policy.http2);

    // An empty ALPN list asks for no negotiation. Envoy cannot omit ALPN, so it then gets a fixed protocol, and offers
    // only that protocol. Requests to an OIDC token endpoint negotiate only if the backend's settings list protocols.
    let negotiates_alpn = tls.is_some_and(|tls| match &tls.alpn {
        Some(protocols) => !protocols.is_empty(),
        None => used.variant != ClusterVariant::TokenRequests,
    });

    let explicit = |config| {
        UpstreamProtocolOptions::ExplicitHttpConfig(ExplicitHttpConfig { protocol_config: Some(config) })
    };
    if policy.use_client_protocol {
        UpstreamProtocolOptions::UseDownstreamProtocolConfig(UseDownstreamHttpConfig {
            http_protocol_options: Some(http1),
            http2_protocol_options: Some(http2),
            http3_protocol_options: None,
        })
    } else if is_http2 {
        explicit(ProtocolConfig::Http2ProtocolOptions(http2))
    } else if negotiates_alpn {
        UpstreamProtocolOptions::AutoConfig(AutoHttpConfig {
            http_protocol_options: Some(http1),
            http2_protocol_options: Some(http2),
            ..AutoHttpConfig::default()
        })
    } else {
        explicit(ProtocolConfig::HttpProtocolOptions(http1))
    }
}

/// The HTTP/2 options before a policy overrides them. `has_keepalive` is set for a backend that is declared as HTTP/2,
/// such as a gRPC backend. gRPC calls have no idle timeout, so they need keepalive pings to detect a dead endpoint.
fn default_http2(has_keepalive: bool) -> Http2ProtocolOptions {
    let keepalive = KeepaliveSettings {
        interval: Some(duration(PING_INTERVAL)),
        timeout: Some(duration(PING_TIMEOUT)),
        ..KeepaliveSettings::default()
    };
    Http2ProtocolOptions {
        max_concurrent_streams: Some(number(MAX_STREAMS)),
        initial_stream_window_size: Some(number(STREAM_WINDOW_BYTES)),
        allow_connect: true,
        connection_keepalive: has_keepalive.then_some(keepalive),
        ..Http2ProtocolOptions::default()
    }
}

/// The timeouts and limits of a cluster's connections, whatever their HTTP version.
fn common_options(used: &UsedCluster) -> CommonOptions {
    let options = &used.cluster.policy.connection;
    let default_idle = if used.cluster.key.protocol == UpstreamProtocol::Http1 {
        HTTP1_IDLE_TIMEOUT
    } else {
        HTTP2_IDLE_TIMEOUT
    };
    let is_single_use =
        matches!(used.variant, ClusterVariant::SingleUse | ClusterVariant::SingleUseForwardAuth);
    let max_requests = if is_single_use { Some(1) } else { options.max_requests };

    CommonOptions {
        idle_timeout: Some(duration(options.idle_timeout.unwrap_or(default_idle))),
        max_connection_duration: options.max_duration.and_then(unless_zero),
        max_headers_count: Some(number(MAX_HEADER_FIELDS)),
        max_requests_per_connection: max_requests.map(number),
        ..CommonOptions::default()
    }
}

/// The options that send a request's host as the SNI. The backend's certificate must then be valid for that host, unless
/// the settings list other names or turn verification off. `None` if the server name does not come from the request.
fn sni_from_request(tls: &UpstreamTls) -> Option<UpstreamHttpProtocolOptions> {
    if tls.server_name != UpstreamName::OfRequest {
        return None;
    }
    Some(UpstreamHttpProtocolOptions {
        auto_sni: true,
        auto_san_validation: tls.names.is_empty() && tls.trust != Trust::Unchecked,
        ..UpstreamHttpProtocolOptions::default()
    })
}

/// The upstream HTTP filters of a cluster, in the order in which they run.
fn upstream_filters(used: &UsedCluster, address_filter: Option<HttpFilter>) -> Vec<HttpFilter> {
    let mut filters = Vec::from_iter(address_filter);
    if let Some(control) = &used.cluster.policy.admission_control {
        filters.extend(overload::admission_filter(control));
    }
    if let Some(extension) = &used.extension {
        filters.extend(extension.credential_injectors());
    }

    // The filter for an InferencePool, which rejects requests whose body was lost to the endpoint picker.
    filters.extend(super::picked::upstream_filter(used));

    // A variant of a backend's cluster serves one purpose, and may need a filter for it: requests to an OIDC token
    // endpoint, or to a forward authentication service.
    if used.variant == ClusterVariant::TokenRequests {
        filters.push(oidc::upstream_filter());
    }
    if matches!(used.variant, ClusterVariant::ForwardAuth | ClusterVariant::SingleUseForwardAuth) {
        filters.push(external_auth::forward_auth_upstream_filter());
    }

    // If a cluster lists any upstream filters, Envoy requires the last to be the codec. The filters for mirrored requests
    // already end with it.
    if used.variant == ClusterVariant::Mirror {
        filters.extend(mirror::upstream_filters());
    } else if !filters.is_empty() {
        filters.push(http_filter("envoy.filters.http.upstream_codec", &UpstreamCodec {}));
    }
    filters
}

/// The ALPN protocols to offer: `h2` if the cluster speaks only HTTP/2. Otherwise the list is empty, and Envoy offers
/// what fits the HTTP version that it selects for each connection.
pub(super) fn alpn_protocols(cluster: &Cluster) -> Vec<String> {
    let is_only_http2 =
        cluster.key.protocol == UpstreamProtocol::Http2 && !cluster.policy.use_client_protocol;
    if is_only_http2 { vec!["h2".to_owned()] } else { Vec::new() }
}
