//! The clusters of an InferencePool: the pool's own, and that of its endpoint picker.
//!
//! The *picker* is an external processor. For each request it sets a header with a *list* of the pool's endpoints to
//! try.

use std::time::Duration;

use envoy_types::pb::envoy::config::cluster::v3::cluster::CommonLbConfig;
use envoy_types::pb::envoy::config::cluster::v3::{Cluster as EnvoyCluster, LoadBalancingPolicy};
use envoy_types::pb::envoy::config::core::v3::HealthCheck;
use envoy_types::pb::envoy::config::core::v3::health_check::{HealthChecker, TcpHealthCheck};
use envoy_types::pb::envoy::extensions::filters::http::lua::v3::Lua;
use envoy_types::pb::envoy::extensions::filters::network::http_connection_manager::v3::HttpFilter;
use envoy_types::pb::envoy::extensions::load_balancing_policies::override_host::v3::OverrideHost;
use envoy_types::pb::envoy::extensions::load_balancing_policies::override_host::v3::override_host::OverrideHostSource;
use envoy_types::pb::envoy::extensions::load_balancing_policies::random::v3::Random;
use envoy_types::pb::envoy::extensions::load_balancing_policies::subset::v3::Subset;
use envoy_types::pb::envoy::extensions::load_balancing_policies::subset::v3::subset::{
    LbSubsetFallbackPolicy, LbSubsetSelector,
};
use envoy_types::pb::envoy::r#type::metadata::v3::MetadataKey;
use envoy_types::pb::envoy::r#type::metadata::v3::metadata_key::{PathSegment, path_segment::Segment};
use portcullis_model::EndpointPicker;

use super::load_balancing::named;
use crate::listeners::upgrades;
use crate::routes::UsedCluster;
use crate::values::{duration, http_filter, number, percent, text};

/// The script of `upstream_filter`.
const LOST_BODY: &str = include_str!("picked/lost_body.lua");

/// How often the picker's list is repeated when requests may go only to the listed endpoints. The default retry policy
/// makes at most this many attempts, so even a list of one endpoint lasts for all of them.
const LIST_ROUNDS: usize = 11;

/// The interval of the health checks of a picker that may fail open.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// A balancer that tries the picker's list first, and then the endpoints that `fallback` selects.
pub(super) fn list_first_balancer(fallback: LoadBalancingPolicy) -> LoadBalancingPolicy {
    let rounds = 1;
    override_host(rounds, fallback)
}

/// A balancer that tries only the picker's list. Envoy uses each entry once, so the list is repeated for retries.
pub(super) fn list_only_balancer() -> LoadBalancingPolicy {
    // Envoy requires a fallback balancer for when the list is used up. This subset balancer never selects an endpoint,
    // because no endpoint has the label `portcullis.none`.
    let selector =
        LbSubsetSelector { keys: vec!["portcullis.none".to_owned()], ..LbSubsetSelector::default() };
    let empty_subset = Subset {
        fallback_policy: LbSubsetFallbackPolicy::NoFallback.into(),
        subset_selectors: vec![selector],
        subset_lb_policy: Some(named("random", &Random::default())),
        ..Subset::default()
    };
    override_host(LIST_ROUNDS, named("subset", &empty_subset))
}

/// A balancer that goes through the picker's list `rounds` times, and then uses `fallback`.
fn override_host(rounds: usize, fallback: LoadBalancingPolicy) -> LoadBalancingPolicy {
    let list = OverrideHostSource { header: EndpointPicker::DESTINATION.to_owned(), metadata: None };
    let config = OverrideHost {
        override_host_sources: vec![list; rounds],
        selected_host_key: Some(selected_endpoint_key()),
        fallback_policy: Some(fallback),
    };
    named("override_host", &config)
}

/// The metadata key under which Envoy records the endpoint that it selected, for the picker to read.
fn selected_endpoint_key() -> MetadataKey {
    let path = vec![PathSegment { segment: Some(Segment::Key(EndpointPicker::SERVED.to_owned())) }];
    MetadataKey { key: EndpointPicker::METADATA_NAMESPACE.to_owned(), path }
}

/// Whether requests may go only to the endpoints that a picker lists.
pub(super) fn is_exclusive(used: &UsedCluster) -> bool {
    used.extension.as_ref().is_some_and(|extension| extension.is_exclusive)
}

/// The upstream filter that rejects requests that have lost their body. If the picker ends its call without a reply,
/// Envoy goes on without a list, and without the body that it has sent to the picker.
///
/// `None` if the cluster is not a pool. Also `None` if the pool is exclusive, where a request without a list reaches no
/// endpoint anyway.
pub(super) fn upstream_filter(used: &UsedCluster) -> Option<HttpFilter> {
    if !used.cluster.policy.is_picked || is_exclusive(used) {
        return None;
    }

    // The script reads the status of the call to the picker from the filter state that is named `upgrades::NAME`.
    let source = text(format!("local PICKER_FILTER = {:?}\n{LOST_BODY}", upgrades::NAME));
    Some(http_filter("envoy.filters.http.lua", &Lua { default_source_code: Some(source), ..Lua::default() }))
}

/// Gives a picker's cluster a health check, so that calls to an unreachable picker fail at once.
///
/// Envoy can fail open (go on without the picker) only until the request's body has arrived. Waiting for a connection
/// attempt to fail takes longer than that. So Envoy must know beforehand that the picker is unreachable.
pub(super) fn add_picker_health_check(cluster: &mut EnvoyCluster) {
    if cluster.health_checks.is_empty() {
        cluster.health_checks.push(HealthCheck {
            timeout: Some(duration(CHECK_TIMEOUT)),
            interval: Some(duration(CHECK_INTERVAL)),
            no_traffic_interval: Some(duration(CHECK_INTERVAL)),
            healthy_threshold: Some(number(1)),
            unhealthy_threshold: Some(number(1)),
            health_checker: Some(HealthChecker::TcpHealthCheck(TcpHealthCheck::default())),
            ..HealthCheck::default()
        });
        cluster.ignore_health_on_host_removal = true;
    }

    // In panic mode, Envoy would call unhealthy pickers all the same.
    let never_panics =
        CommonLbConfig { healthy_panic_threshold: Some(percent(0)), ..CommonLbConfig::default() };
    cluster.common_lb_config = Some(never_panics);
}
