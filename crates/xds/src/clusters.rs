//! Envoy Clusters.

mod blocked_addresses;
pub(crate) mod load_balancing;
pub(crate) mod shared;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use envoy_types::pb::envoy::config::cluster::v3::circuit_breakers::Thresholds;
use envoy_types::pb::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, CustomClusterType, DiscoveryType, EdsClusterConfig, LbPolicy,
};
use envoy_types::pb::envoy::config::cluster::v3::{
    CircuitBreakers, Cluster as EnvoyCluster, OutlierDetection, TrackClusterStats,
};
use envoy_types::pb::envoy::config::core::v3::{
    Http1ProtocolOptions, Http2ProtocolOptions, HttpProtocolOptions as CommonOptions, KeepaliveSettings,
};
use envoy_types::pb::envoy::extensions::clusters::common::dns::v3::DnsLookupFamily;
use envoy_types::pb::envoy::extensions::clusters::dns::v3::DnsCluster;
use envoy_types::pb::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use envoy_types::pb::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use envoy_types::pb::envoy::extensions::upstreams::http::v3::http_protocol_options::{
    AutoHttpConfig, ExplicitHttpConfig, UpstreamProtocolOptions,
};
use portcullis_ads::{JsonError, Resource};
use portcullis_model::{Cluster, Endpoints, Origin, Statistics, UpstreamProtocol};
use serde_json::Value;

use crate::filters::mirror;
use crate::names;
use crate::routes::{ClusterVariant, UsedCluster, default_retries};
use crate::settings::{MAX_HEADER_FIELDS, Settings};
use crate::values::{ads_config_source, any, boolean, duration, encode, number, transport_socket};
use crate::{endpoints, tls};

const HTTP_OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Consecutive connection failures before an endpoint is ejected.
const EJECTION_FAILURES: u32 = 5;
/// The maximum percentage of a cluster's endpoints that may be ejected.
const MAX_EJECTED_PERCENT: u32 = 50;
/// The circuit breaker limit for connections, requests and retries, equal to the native proxy's connection limit
/// per port. Envoy's defaults of 1,024 and three retries would break a rule's retry policy under load.
const MAX_CONCURRENT: u32 = 50_000;
/// The idle timeout of HTTP/1 connections. It is shorter than that of common backends, so that no request is sent
/// on a connection that the backend is closing.
const HTTP1_IDLE: Duration = Duration::from_secs(4);
/// The idle timeout of HTTP/2 connections, as in the native proxy. It is shorter than [`PING_INTERVAL`], so idle
/// connections are rarely pinged, which gRPC servers object to.
const HTTP2_IDLE: Duration = Duration::from_secs(60);
/// The interval of keepalive pings to HTTP/2 endpoints. gRPC servers treat less than five minutes as abuse.
const PING_INTERVAL: Duration = Duration::from_secs(360);
const PING_TIMEOUT: Duration = Duration::from_secs(20);

/// The resource of a cluster. `backend_endpoints` are its endpoints.
pub(crate) fn resource(
    name: &Arc<str>,
    used: &UsedCluster,
    backend_endpoints: Option<&Endpoints>,
    settings: &Settings,
) -> Arc<Resource> {
    let policy = &used.cluster.policy;
    // Envoy rejects a timeout of zero.
    let connect_timeout = policy.connect_timeout.unwrap_or(CONNECT_TIMEOUT).max(Duration::from_millis(1));
    let mut cluster = base_cluster(name, connect_timeout);
    cluster.lb_policy = load_balancing::policy(&policy.load_balancer).into();
    match backend_endpoints.filter(|backend_endpoints| endpoints::has_dns_names(backend_endpoints)) {
        Some(backend_endpoints) => {
            cluster.cluster_discovery_type = Some(inline_discovery_type(true));
            cluster.load_assignment = Some(endpoints::assignment(backend_endpoints, &settings.locality));
            cluster.lb_policy = load_balancing::policy_for_dns_names(&used.cluster).into();
        }
        None => {
            cluster.cluster_discovery_type = Some(ClusterDiscoveryType::Type(DiscoveryType::Eds.into()));
            cluster.eds_cluster_config = Some(EdsClusterConfig {
                eds_config: Some(ads_config_source()),
                service_name: names::endpoints(&used.cluster.key.endpoints).to_string(),
            });
        }
    }
    let protocol = used.cluster.key.protocol;
    if used.variant != ClusterVariant::Plain || used.tls_defaults.is_some() {
        // Logs and metrics report all variants under one name.
        cluster.alt_stat_name =
            names::cluster(&used.cluster, used.client_certificate.as_deref(), None, ClusterVariant::Plain)
                .to_string();
    }
    let upstream_tls = used.cluster.tls.as_ref().map(|tls| tls.with_defaults(used.tls_defaults.as_deref()));
    // Envoy cannot omit ALPN. With a fixed protocol it offers that one alone.
    let negotiates_alpn =
        upstream_tls.as_ref().is_some_and(|tls| !tls.alpn.as_ref().is_some_and(Vec::is_empty));
    if let Some(mut options) = http_options(protocol, negotiates_alpn, used.variant) {
        options.hash_policy = load_balancing::http_hash_policy(&policy.load_balancer);
        if backend_endpoints.is_some_and(endpoints::has_dns_names) {
            blocked_addresses::add_filter(&mut options.http_filters, &settings.upstreams);
        }
        cluster.typed_extension_protocol_options = HashMap::from([(HTTP_OPTIONS.to_owned(), any(&options))]);
    }
    if let Some(upstream_tls) = &upstream_tls {
        let system_ca_bundle = &settings.system_authorities;
        let context = tls::upstream(
            upstream_tls,
            used.client_certificate.as_deref(),
            alpn_protocols(protocol),
            system_ca_bundle,
        );
        cluster.transport_socket = Some(transport_socket("envoy.transport_sockets.tls", &context));
    }
    cluster.track_cluster_stats = track_cluster_stats(used.statistics);
    if protocol != UpstreamProtocol::Udp {
        cluster.outlier_detection = Some(outlier_detection());
    }
    Arc::new(encode(Arc::clone(name), &cluster, origins(used)))
}

/// A backend as a static bootstrap cluster with this name. Its endpoints come from EDS, unless they are DNS names.
/// The JSON is not redacted: it is for Envoy, not for display.
///
/// # Errors
/// When it cannot be converted to JSON, which a test rules out.
pub fn static_cluster(
    name: &str,
    cluster: &Arc<Cluster>,
    dns_endpoints: Option<&Endpoints>,
    settings: &Settings,
) -> Result<Value, JsonError> {
    // `identity` is the client certificate that the backend's own TLS settings name.
    let client_certificate = cluster.tls.as_ref().and_then(|tls| tls.identity.clone());
    let used = UsedCluster {
        cluster: Arc::clone(cluster),
        client_certificate,
        tls_defaults: None,
        statistics: Statistics::default(),
        variant: ClusterVariant::Plain,
    };
    resource(&name.into(), &used, dns_endpoints, settings).json_with_keys()
}

/// The optional statistics.
fn track_cluster_stats(statistics: Statistics) -> Option<TrackClusterStats> {
    let Statistics { endpoints, sizes, .. } = statistics;
    (endpoints || sizes).then(|| TrackClusterStats {
        request_response_sizes: sizes,
        per_endpoint_stats: endpoints,
        ..TrackClusterStats::default()
    })
}

/// The cluster without endpoints.
pub(crate) fn no_endpoints() -> Arc<Resource> {
    let mut cluster = base_cluster(names::NO_ENDPOINTS, CONNECT_TIMEOUT);
    cluster.cluster_discovery_type = Some(inline_discovery_type(false));
    Arc::new(encode(names::NO_ENDPOINTS.into(), &cluster, Vec::new()))
}

/// The type of a cluster with inline endpoints, which may be DNS names.
fn inline_discovery_type(has_dns_names: bool) -> ClusterDiscoveryType {
    if !has_dns_names {
        return ClusterDiscoveryType::Type(DiscoveryType::Static.into());
    }
    // By default Envoy uses only IPv6 if a name has both families, but most pod networks have no IPv6.
    // Each address is a host of its own. As one logical host they would get Happy Eyeballs, but no load balancing.
    let dns_lookup_family = DnsLookupFamily::V4Preferred.into();
    let dns = DnsCluster { dns_lookup_family, respect_dns_ttl: true, ..DnsCluster::default() };
    ClusterDiscoveryType::ClusterType(CustomClusterType {
        name: "envoy.clusters.dns".to_owned(),
        typed_config: Some(any(&dns)),
    })
}

fn base_cluster(name: &str, connect_timeout: Duration) -> EnvoyCluster {
    let limit = Some(number(MAX_CONCURRENT));
    let thresholds = Thresholds {
        max_connections: limit,
        max_pending_requests: limit,
        max_requests: limit,
        max_retries: limit,
        ..Thresholds::default()
    };
    EnvoyCluster {
        circuit_breakers: Some(CircuitBreakers {
            thresholds: vec![thresholds],
            ..CircuitBreakers::default()
        }),
        name: name.to_owned(),
        connect_timeout: Some(duration(connect_timeout)),
        lb_policy: LbPolicy::LeastRequest.into(),
        ..EnvoyCluster::default()
    }
}

fn origins(used: &UsedCluster) -> Vec<Origin> {
    let policy = used.cluster.tls.as_ref().map(|tls| tls.origin.clone());
    let client_certificate = used.client_certificate.as_ref().map(|certificate| certificate.origin().clone());
    std::iter::once(used.cluster.key.endpoints.origin.clone())
        .chain(policy)
        .chain(client_certificate)
        .collect()
}

fn http_options(
    protocol: UpstreamProtocol,
    negotiates_alpn: bool,
    variant: ClusterVariant,
) -> Option<HttpProtocolOptions> {
    let http1 = Http1ProtocolOptions { enable_trailers: true, ..Http1ProtocolOptions::default() };
    let http2 = Http2ProtocolOptions { allow_connect: true, ..Http2ProtocolOptions::default() };
    let protocol_options = match protocol {
        UpstreamProtocol::Http1 if negotiates_alpn => UpstreamProtocolOptions::AutoConfig(AutoHttpConfig {
            http_protocol_options: Some(http1),
            http2_protocol_options: Some(http2),
            ..AutoHttpConfig::default()
        }),
        UpstreamProtocol::Http1 => explicit(ProtocolConfig::HttpProtocolOptions(http1)),
        UpstreamProtocol::Http2 => explicit(ProtocolConfig::Http2ProtocolOptions(with_keepalive(http2))),
        UpstreamProtocol::Tcp | UpstreamProtocol::Tls | UpstreamProtocol::Udp => return None,
    };
    let common = CommonOptions {
        idle_timeout: Some(duration(if protocol == UpstreamProtocol::Http1 {
            HTTP1_IDLE
        } else {
            HTTP2_IDLE
        })),
        max_headers_count: Some(number(MAX_HEADER_FIELDS)),
        max_requests_per_connection: (variant == ClusterVariant::SingleUse).then(|| number(1)),
        ..CommonOptions::default()
    };
    Some(HttpProtocolOptions {
        upstream_protocol_options: Some(protocol_options),
        common_http_protocol_options: Some(common),
        retry_policy: (variant == ClusterVariant::Retries).then(default_retries),
        http_filters: if variant == ClusterVariant::Mirror { mirror::upstream_filters() } else { Vec::new() },
        ..HttpProtocolOptions::default()
    })
}

/// Detects dead endpoints of gRPC calls, which have no idle timeout.
fn with_keepalive(options: Http2ProtocolOptions) -> Http2ProtocolOptions {
    let keepalive = KeepaliveSettings {
        interval: Some(duration(PING_INTERVAL)),
        timeout: Some(duration(PING_TIMEOUT)),
        ..KeepaliveSettings::default()
    };
    Http2ProtocolOptions { connection_keepalive: Some(keepalive), ..options }
}

fn explicit(config: ProtocolConfig) -> UpstreamProtocolOptions {
    UpstreamProtocolOptions::ExplicitHttpConfig(ExplicitHttpConfig { protocol_config: Some(config) })
}

/// The ALPN protocols to offer. Envoy sets its own when it negotiates the HTTP version.
fn alpn_protocols(protocol: UpstreamProtocol) -> Vec<String> {
    match protocol {
        UpstreamProtocol::Http2 => vec!["h2".to_owned()],
        _ => Vec::new(),
    }
}

/// Outlier detection counts only connection failures, as in the native proxy, and never response codes.
fn outlier_detection() -> OutlierDetection {
    let not_enforced = || Some(number(0));
    OutlierDetection {
        split_external_local_origin_errors: true,
        consecutive_local_origin_failure: Some(number(EJECTION_FAILURES)),
        enforcing_consecutive_local_origin_failure: Some(number(100)),
        enforcing_local_origin_success_rate: not_enforced(),
        enforcing_consecutive_5xx: not_enforced(),
        enforcing_consecutive_gateway_failure: not_enforced(),
        enforcing_success_rate: not_enforced(),
        enforcing_failure_percentage: not_enforced(),
        enforcing_failure_percentage_local_origin: not_enforced(),
        max_ejection_percent: Some(number(MAX_EJECTED_PERCENT)),
        always_eject_one_host: Some(boolean(false)),
        ..OutlierDetection::default()
    }
}
