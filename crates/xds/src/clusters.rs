//! Translates backends into Envoy Clusters.
//!
//! One backend may become several clusters, because routes can use it with different settings. A `UsedCluster` is a
//! backend together with those settings. The cluster without such settings is the backend's *plain* cluster.

mod blocked_addresses;
mod connections;
mod discovery;
pub(crate) mod extension;
mod health_checks;
mod http;
pub(crate) mod load_balancing;
mod outlier_detection;
mod overload;
mod picked;
pub(crate) mod process_limits;
pub(crate) mod shared;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use envoy_types::pb::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, CommonLbConfig, DiscoveryType, EdsClusterConfig, LbPolicy,
};
use envoy_types::pb::envoy::config::cluster::v3::{Cluster as EnvoyCluster, TrackClusterStats};
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use portcullis_ads::{JsonError, Resource};
use portcullis_model::{
    Cluster, Endpoints, Origin, Statistics, TrafficPolicy, UpstreamProtocol, UpstreamScope,
};
use serde_json::Value;

pub(crate) use self::discovery::dns_cache;
use self::process_limits::ClusterLimits;
use crate::connection_options::Http1Format;
use crate::names;
use crate::routes::{ClusterVariant, UsedCluster};
use crate::settings::Settings;
use crate::values::{ads_config_source, any, encode, percent, positive_duration, transport_socket};
use crate::{endpoints, tls};

const HTTP_OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The Envoy cluster for one use of a backend. `backend_endpoints` are needed only if they may be DNS names: Envoy gets
/// IP addresses by EDS, but DNS names must be listed in the cluster itself.
pub(crate) fn resource(
    name: &Arc<str>,
    used: &UsedCluster,
    backend_endpoints: Option<&Endpoints>,
    settings: &Settings,
    limits: ClusterLimits,
) -> Arc<Resource> {
    let backend = &*used.cluster;
    let policy = &*backend.policy;
    let dns_names = backend_endpoints.filter(|backend_endpoints| endpoints::has_dns_names(backend_endpoints));
    let mut cluster = if backend.is_dynamic_resolver {
        dynamic_resolver(name, policy, settings)
    } else {
        balancing_cluster(name, backend, dns_names, settings)
    };

    // An InferencePool has an endpoint picker: a service that lists the endpoints to try for each request. The cluster of
    // a pool is *exclusive* if its requests must stay within that list.
    if picked::is_exclusive(used) {
        cluster.load_balancing_policy = Some(picked::list_only_balancer());
    }

    // The `Checked` variant is the cluster of an endpoint picker itself, which needs health checks.
    if used.variant == ClusterVariant::Checked {
        picked::add_picker_health_check(&mut cluster);
    }
    if let Some(stat_name) = shared_stat_name(used) {
        cluster.alt_stat_name = stat_name.to_string();
    }

    // A DNS name may resolve to a blocked address, so a cluster that resolves names needs a filter that checks the
    // address. An extension's cluster that selects among member clusters needs the filter too: a member may resolve
    // names, and Envoy runs the upstream filters of the selecting cluster, not those of the member.
    let members = used.extension.as_ref().and_then(|extension| extension.members.as_ref());
    let resolves_names = dns_names.is_some() || backend.is_dynamic_resolver || members.is_some();
    let address_filter = if resolves_names { blocked_address_filter(settings, limits) } else { None };

    let upstream_tls = backend.tls.as_ref().map(|tls| tls.with_defaults(used.tls_defaults.as_deref()));
    if let Some(options) = http::options(used, upstream_tls.as_ref(), address_filter) {
        cluster.typed_extension_protocol_options = HashMap::from([(HTTP_OPTIONS.to_owned(), any(&options))]);
    }
    let tls_socket = upstream_tls.as_ref().map(|upstream_tls| {
        let alpn = http::alpn_protocols(backend);
        let context = tls::upstream(
            upstream_tls,
            used.client_certificate.as_deref(),
            alpn,
            &settings.system_authorities,
        );
        transport_socket("envoy.transport_sockets.tls", &context)
    });

    // A UDP backend has no connections, so it gets no connection options, TLS or outlier detection.
    if backend.key.protocol != UpstreamProtocol::Udp {
        connections::configure(&mut cluster, &policy.connection, tls_socket);
        let configured = policy.outlier_detection.as_ref().map(outlier_detection::from_policy);
        cluster.outlier_detection = Some(configured.unwrap_or_else(outlier_detection::by_default));
    }

    cluster.track_cluster_stats = track_cluster_stats(used.statistics);
    if let Some(breakers) = &mut cluster.circuit_breakers {
        for thresholds in &mut breakers.thresholds {
            thresholds.track_remaining = used.statistics.circuit_breakers;
            limits.apply(thresholds);
        }
    }

    if let Some(members) = members {
        cluster = members.cluster(cluster);
    }
    Arc::new(encode(Arc::clone(name), &cluster, origins(used)))
}

/// The name of the backend's plain cluster, under which logs and metrics also report the backend's other clusters. `None`
/// if `used` is the plain cluster itself. A client certificate does not count as a setting here: it stays in the name.
fn shared_stat_name(used: &UsedCluster) -> Option<Arc<str>> {
    let is_plain = used.variant == ClusterVariant::Plain
        && used.tls_defaults.is_none()
        && used.http1 == Http1Format::default()
        && used.extension.is_none();
    if is_plain {
        return None;
    }
    let client_certificate = used.client_certificate.as_deref();
    let tls_defaults = None;
    Some(names::cluster(
        &used.cluster,
        client_certificate,
        tls_defaults,
        Http1Format::default(),
        ClusterVariant::Plain,
    ))
}

/// The upstream filter that denies requests to a DNS name that has resolved to a blocked address. `None` if no address
/// is blocked.
fn blocked_address_filter(settings: &Settings, limits: ClusterLimits) -> Option<HttpFilter> {
    if limits.has_admin_port {
        // No name may lead to Envoy's admin port. So the exceptions in `settings` are ignored, and local addresses stay
        // blocked.
        let without_exceptions = UpstreamScope::Network { allowed: Arc::default(), unix: false };
        blocked_addresses::filter(&without_exceptions)
    } else {
        blocked_addresses::filter(&settings.upstreams)
    }
}

/// A cluster that balances among its endpoints. They come from EDS, unless they are `dns_names`.
fn balancing_cluster(
    name: &str,
    backend: &Cluster,
    dns_names: Option<&Endpoints>,
    settings: &Settings,
) -> EnvoyCluster {
    let policy = &backend.policy;

    let mut cluster = with_health_check(base_cluster(name, policy), backend);
    // If the policy has `zones`, the balancer first selects a locality by weight, and then an endpoint within it.
    cluster.load_balancing_policy = load_balancing::policy(policy, policy.zones.is_some());

    match dns_names {
        Some(dns_names) => {
            cluster.cluster_discovery_type = Some(discovery::dns(&policy.dns));
            cluster.load_assignment = Some(endpoints::assignment(backend, dns_names, &settings.locality));
            cluster.lb_policy = load_balancing::default_for_dns_names(backend).into();
        }
        None => {
            cluster.cluster_discovery_type = Some(ClusterDiscoveryType::Type(DiscoveryType::Eds.into()));
            cluster.eds_cluster_config = Some(EdsClusterConfig {
                eds_config: Some(ads_config_source()),
                service_name: names::load_assignment(backend).to_string(),
            });
        }
    }
    cluster
}

/// Adds the backend's active health check to a cluster, if it has one.
fn with_health_check(cluster: EnvoyCluster, backend: &Cluster) -> EnvoyCluster {
    let Some(check) = &backend.policy.health_check else { return cluster };
    EnvoyCluster {
        health_checks: vec![health_checks::health_check(check, backend)],
        // Without this, Envoy would keep using a removed endpoint until the endpoint fails a check.
        ignore_health_on_host_removal: true,
        ..cluster
    }
}

/// A cluster that connects to the host of each request.
fn dynamic_resolver(name: &str, policy: &TrafficPolicy, settings: &Settings) -> EnvoyCluster {
    EnvoyCluster {
        cluster_discovery_type: Some(discovery::dynamic_resolver(&policy.dns, &settings.upstreams)),
        lb_policy: LbPolicy::ClusterProvided.into(),
        ..base_cluster(name, policy)
    }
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
        http1: Http1Format::default(),
        variant: ClusterVariant::Plain,
        extension: None,
    };
    resource(&name.into(), &used, dns_endpoints, settings, ClusterLimits::NONE).json_with_keys()
}

/// The optional statistics that a cluster tracks. `None` if it tracks none.
fn track_cluster_stats(statistics: Statistics) -> Option<TrackClusterStats> {
    let Statistics { endpoints, sizes, .. } = statistics;
    (endpoints || sizes).then(|| TrackClusterStats {
        request_response_sizes: sizes,
        per_endpoint_stats: endpoints,
        ..TrackClusterStats::default()
    })
}

/// A static cluster that has no endpoints.
pub(crate) fn no_endpoints() -> Arc<Resource> {
    let mut cluster = base_cluster(names::NO_ENDPOINTS, &TrafficPolicy::default());
    cluster.cluster_discovery_type = Some(discovery::inline());
    Arc::new(encode(names::NO_ENDPOINTS.into(), &cluster, Vec::new()))
}

/// The settings that every cluster has, whatever its endpoints come from.
fn base_cluster(name: &str, policy: &TrafficPolicy) -> EnvoyCluster {
    let panic_threshold = |threshold: u8| CommonLbConfig {
        healthy_panic_threshold: Some(percent(threshold)),
        ..CommonLbConfig::default()
    };
    EnvoyCluster {
        name: name.to_owned(),
        connect_timeout: Some(positive_duration(policy.connect_timeout.unwrap_or(DEFAULT_CONNECT_TIMEOUT))),
        lb_policy: LbPolicy::LeastRequest.into(),
        common_lb_config: policy.panic_threshold.map(panic_threshold),
        circuit_breakers: Some(overload::circuit_breakers(policy)),
        ..EnvoyCluster::default()
    }
}

/// The objects on which a rejection of the cluster is reported: the backend, its TLS policy and its client certificate.
fn origins(used: &UsedCluster) -> Vec<Origin> {
    let mut origins = vec![used.cluster.key.endpoints.origin.clone()];
    if let Some(tls) = &used.cluster.tls {
        origins.push(tls.origin.clone());
    }
    if let Some(certificate) = &used.client_certificate {
        origins.push(certificate.origin().clone());
    }
    origins
}
