//! A cluster's load balancer, and the keys by which consistent hashing selects an endpoint.

use envoy_types::pb::envoy::config::cluster::v3::cluster::LbPolicy;
use envoy_types::pb::envoy::config::cluster::v3::{LoadBalancingPolicy, load_balancing_policy};
use envoy_types::pb::envoy::config::core::v3::{AsyncDataSource, async_data_source};
use envoy_types::pb::envoy::config::route::v3::route_action::HashPolicy;
use envoy_types::pb::envoy::config::route::v3::route_action::hash_policy::{
    ConnectionProperties, Cookie, CookieAttribute, Header, PolicySpecifier, QueryParameter,
};
use envoy_types::pb::envoy::extensions::dynamic_modules::v3::DynamicModuleConfig;
use envoy_types::pb::envoy::extensions::load_balancing_policies::client_side_weighted_round_robin::v3::ClientSideWeightedRoundRobin;
use envoy_types::pb::envoy::extensions::load_balancing_policies::common::v3::locality_lb_config::{
    LocalityConfigSpecifier, LocalityWeightedLbConfig,
};
use envoy_types::pb::envoy::extensions::load_balancing_policies::common::v3::{
    LocalityLbConfig, OrcaOobReportingConfig, SlowStartConfig,
};
use envoy_types::pb::envoy::extensions::load_balancing_policies::dynamic_modules::v3::DynamicModulesLoadBalancerConfig;
use envoy_types::pb::envoy::extensions::load_balancing_policies::least_request::v3::LeastRequest;
use envoy_types::pb::envoy::extensions::load_balancing_policies::maglev::v3::Maglev;
use envoy_types::pb::envoy::extensions::load_balancing_policies::override_host::v3::OverrideHost;
use envoy_types::pb::envoy::extensions::load_balancing_policies::override_host::v3::override_host::OverrideHostSource;
use envoy_types::pb::envoy::extensions::load_balancing_policies::random::v3::Random;
use envoy_types::pb::envoy::extensions::load_balancing_policies::round_robin::v3::RoundRobin;
use envoy_types::pb::envoy::extensions::load_balancing_policies::wrr_locality::v3::WrrLocality;
use envoy_types::pb::google::protobuf::{Any, FloatValue, StringValue, UInt64Value};
use portcullis_model::{
    BackendUtilization, Cluster, HashKey, HeaderName, LoadBalancer, LoadBalancerModule, TrafficPolicy,
    UpstreamProtocol,
};
use prost::{Message, Name};

use super::picked;
use crate::values::{boolean, duration, extension, file};

/// The default balancer of a cluster of DNS names. No readiness probe checks their addresses, so some may be dead. When a
/// connection fails, Envoy's TCP proxy may retry the same address. Round robin makes the retry use the next address.
pub(super) fn default_for_dns_names(cluster: &Cluster) -> LbPolicy {
    match cluster.key.protocol {
        UpstreamProtocol::Tcp | UpstreamProtocol::Tls => LbPolicy::RoundRobin,
        UpstreamProtocol::Http1 | UpstreamProtocol::Http2 | UpstreamProtocol::Udp => LbPolicy::LeastRequest,
    }
}

/// The load balancer that replaces a cluster's default `lb_policy`. `None` if the policy says nothing about balancing.
/// If `weighs_localities`, the balancer first selects a locality by weight, and then an endpoint within it.
pub(super) fn policy(policy: &TrafficPolicy, weighs_localities: bool) -> Option<LoadBalancingPolicy> {
    let TrafficPolicy { load_balancer, slow_start, zones, endpoint_override, is_picked, .. } = policy;
    let has_default_algorithm = *load_balancer == LoadBalancer::EngineDefault && slow_start.is_none();
    let restricts_endpoints = zones.is_some() || !endpoint_override.is_empty() || *is_picked;
    if has_default_algorithm && !restricts_endpoints {
        return None;
    }

    let algorithm = algorithm(policy, weighs_localities.then_some(LocalityWeightedLbConfig {}));
    // The backend is an InferencePool. Its endpoint picker (an external service) lists the endpoints to try first.
    if *is_picked {
        return Some(picked::list_first_balancer(algorithm));
    }
    if endpoint_override.is_empty() {
        return Some(algorithm);
    }

    // Request headers may name the endpoint. The algorithm serves the requests that name none.
    let source = |name: &HeaderName| OverrideHostSource { header: name.as_str().to_owned(), metadata: None };
    let config = OverrideHost {
        override_host_sources: endpoint_override.iter().map(source).collect(),
        fallback_policy: Some(algorithm),
        ..OverrideHost::default()
    };
    Some(named("override_host", &config))
}

/// The policy's balancing algorithm. If `locality_weighting` is set, it first selects a locality by weight.
fn algorithm(
    policy: &TrafficPolicy,
    locality_weighting: Option<LocalityWeightedLbConfig>,
) -> LoadBalancingPolicy {
    let slow_start_config = policy.slow_start.filter(|window| !window.is_zero()).map(|window| {
        SlowStartConfig { slow_start_window: Some(duration(window)), ..SlowStartConfig::default() }
    });
    let locality_lb_config = locality_weighting.map(|config| LocalityLbConfig {
        locality_config_specifier: Some(LocalityConfigSpecifier::LocalityWeightedLbConfig(config)),
    });

    match &policy.load_balancer {
        LoadBalancer::EngineDefault | LoadBalancer::LeastRequest => named(
            "least_request",
            &LeastRequest { slow_start_config, locality_lb_config, ..LeastRequest::default() },
        ),
        LoadBalancer::RoundRobin => {
            named("round_robin", &RoundRobin { slow_start_config, locality_lb_config })
        }
        LoadBalancer::Random => named("random", &Random { locality_lb_config }),
        LoadBalancer::ConsistentHash(hash) => {
            let table_size = Some(UInt64Value { value: hash.table_size.into() });
            named(
                "maglev",
                &Maglev { table_size, locality_weighted_lb_config: locality_weighting, ..Maglev::default() },
            )
        }
        LoadBalancer::BackendUtilization(utilization) => {
            let config =
                ClientSideWeightedRoundRobin { slow_start_config, ..utilization_config(utilization) };
            let round_robin = named("client_side_weighted_round_robin", &config);

            // This algorithm has no setting for locality weights, so a second policy wraps it.
            match locality_weighting {
                Some(_) => named("wrr_locality", &WrrLocality { endpoint_picking_policy: Some(round_robin) }),
                None => round_robin,
            }
        }
        LoadBalancer::DynamicModule(module) => named("dynamic_modules", &dynamic_module(module)),
    }
}

/// A policy that consists of the extension `envoy.load_balancing_policies.NAME`.
pub(super) fn named<M: Message + Name>(name: &str, config: &M) -> LoadBalancingPolicy {
    let config = extension(&format!("envoy.load_balancing_policies.{name}"), config);
    LoadBalancingPolicy {
        policies: vec![load_balancing_policy::Policy { typed_extension_config: Some(config) }],
    }
}

/// Round robin with weights from the load that the endpoints report (ORCA).
fn utilization_config(utilization: &BackendUtilization) -> ClientSideWeightedRoundRobin {
    let out_of_band = utilization.out_of_band.as_ref();
    ClientSideWeightedRoundRobin {
        blackout_period: Some(duration(utilization.blackout_period)),
        weight_expiration_period: Some(duration(utilization.expiration_period)),
        weight_update_period: Some(duration(utilization.update_period)),
        error_utilization_penalty: Some(FloatValue {
            value: utilization.error_penalty_percent as f32 / 100.0,
        }),
        metric_names_for_computing_utilization: utilization
            .metric_names
            .iter()
            .map(ToString::to_string)
            .collect(),
        enable_oob_load_report: out_of_band.map(|_| boolean(true)),
        oob_reporting_period: out_of_band.map(|reports| duration(reports.period)),
        oob_reporting_config: out_of_band.map(|reports| OrcaOobReportingConfig {
            port_value: reports.port.map_or(0, u32::from),
            authority: reports.authority.as_deref().unwrap_or_default().to_owned(),
            transport_socket_match_criteria: None,
        }),
        slow_start_config: None,
    }
}

/// A load balancer that a dynamic module implements.
fn dynamic_module(module: &LoadBalancerModule) -> DynamicModulesLoadBalancerConfig {
    let local_file = |path: &str| AsyncDataSource {
        specifier: Some(async_data_source::Specifier::Local(file(path.as_ref()))),
    };
    let string_value = |json: &str| Any {
        type_url: "type.googleapis.com/google.protobuf.StringValue".to_owned(),
        value: StringValue { value: json.to_owned() }.encode_to_vec(),
    };

    DynamicModulesLoadBalancerConfig {
        dynamic_module_config: Some(DynamicModuleConfig {
            name: module.name.to_string(),
            module: module.path.as_deref().map(local_file),
            ..DynamicModuleConfig::default()
        }),
        lb_policy_name: module.policy_name.to_string(),
        lb_policy_config: module.config.as_deref().map(string_value),
    }
}

/// The hash keys of HTTP requests. They are set on the cluster, so that changing them touches no route table.
pub(super) fn http_hash_policy(balancer: &LoadBalancer) -> Vec<HashPolicy> {
    let LoadBalancer::ConsistentHash(hash) = balancer else { return Vec::new() };
    hash.keys
        .iter()
        .map(|key| HashPolicy { policy_specifier: Some(hash_key(key)), terminal: false })
        .collect()
}

fn hash_key(key: &HashKey) -> PolicySpecifier {
    match key {
        HashKey::Header(name) => {
            PolicySpecifier::Header(Header { header_name: name.as_str().to_owned(), regex_rewrite: None })
        }
        HashKey::SourceAddress => {
            PolicySpecifier::ConnectionProperties(ConnectionProperties { source_ip: true })
        }
        HashKey::QueryParameter(name) => {
            PolicySpecifier::QueryParameter(QueryParameter { name: name.to_string() })
        }
        HashKey::Cookie(cookie) => {
            let attributes = cookie
                .attributes
                .iter()
                .map(|(name, value)| CookieAttribute { name: name.to_string(), value: value.to_string() });
            PolicySpecifier::Cookie(Cookie {
                name: cookie.name.to_string(),
                ttl: cookie.ttl.map(duration),
                path: String::new(),
                attributes: attributes.collect(),
            })
        }
    }
}

/// Whether TCP and UDP listeners have to hash the client's address for this balancer. Without HTTP, that address is the
/// only hash key available.
pub(crate) fn hashes_source_address(balancer: &LoadBalancer) -> bool {
    matches!(balancer, LoadBalancer::ConsistentHash(hash) if hash.keys.contains(&HashKey::SourceAddress))
}
