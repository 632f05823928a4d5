//! One cluster for all backends of a UDPRoute. Envoy's UDP proxy has no weighted clusters, so each backend is a
//! weighted locality.

use std::sync::Arc;

use envoy_types::pb::envoy::config::cluster::v3::cluster::common_lb_config::{
    LocalityConfigSpecifier, LocalityWeightedLbConfig,
};
use envoy_types::pb::envoy::config::core::v3::Locality as EnvoyLocality;
use envoy_types::pb::envoy::config::endpoint::v3::{ClusterLoadAssignment, LbEndpoint, LocalityLbEndpoints};
use portcullis_ads::Resource;
use portcullis_model::{Endpoints, Locality, Model, Origin, TrafficPolicy, WeightedBackend};

use super::{base_cluster, discovery, load_balancing, with_health_check};
use crate::endpoints::{self, EndpointLayout};
use crate::values::{encode, number};

/// The cluster of a route's backends. An invalid backend's share is dropped, by sending it to a closed port.
pub(crate) fn resource(
    name: Arc<str>,
    route: &Origin,
    backends: &[&WeightedBackend],
    model: &Model,
    proxy_locality: &Locality,
) -> Arc<Resource> {
    // A route's policy is the same for all its backends.
    let first_cluster = backends.iter().find_map(|backend| model.clusters.get(backend.cluster()?));
    let policy = first_cluster.map_or_else(TrafficPolicy::shared_default, |first| Arc::clone(&first.policy));
    let mut cluster = base_cluster(&name, &policy);
    if let Some(first_cluster) = first_cluster {
        cluster = with_health_check(cluster, first_cluster);
    }

    let mut localities = Vec::with_capacity(backends.len());
    let mut has_dns_names = false;
    for (index, backend) in backends.iter().enumerate() {
        let backend_endpoints =
            backend.cluster().and_then(|key| model.endpoints.get(&key.endpoints)).map(Arc::as_ref);
        has_dns_names = has_dns_names || backend_endpoints.is_some_and(endpoints::has_dns_names);
        localities.push(LocalityLbEndpoints {
            // Envoy needs distinct localities, so each backend's index serves as its zone.
            locality: Some(EnvoyLocality { zone: index.to_string(), ..EnvoyLocality::default() }),
            load_balancing_weight: Some(number(backend.weight)),
            lb_endpoints: locality_members(backend_endpoints, &policy, proxy_locality),
            ..LocalityLbEndpoints::default()
        });
    }
    cluster.cluster_discovery_type =
        Some(if has_dns_names { discovery::dns(&policy.dns) } else { discovery::inline() });
    cluster.load_assignment = Some(ClusterLoadAssignment {
        cluster_name: name.to_string(),
        endpoints: localities,
        ..ClusterLoadAssignment::default()
    });

    // The balancer must respect the localities' weights. The default balancer has its own setting for that.
    let weighs_localities = true;
    cluster.load_balancing_policy = load_balancing::policy(&policy, weighs_localities);
    if cluster.load_balancing_policy.is_none() {
        cluster.common_lb_config.get_or_insert_default().locality_config_specifier =
            Some(LocalityConfigSpecifier::LocalityWeightedLbConfig(LocalityWeightedLbConfig {}));
    }

    let mut origins = vec![route.clone()];
    origins.extend(backends.iter().map(|backend| backend.origin.clone()));
    Arc::new(encode(name, &cluster, origins))
}

/// The members of the locality that stands for one backend. A backend without endpoints gets a closed port as its only
/// member, so that its share of the traffic is dropped and does not go to the other backends.
fn locality_members(
    backend_endpoints: Option<&Endpoints>,
    policy: &TrafficPolicy,
    proxy_locality: &Locality,
) -> Vec<LbEndpoint> {
    let mut members = Vec::new();
    if let Some(backend_endpoints) = backend_endpoints {
        for zone in EndpointLayout::from_policy(policy).groups(backend_endpoints, proxy_locality) {
            members.extend(weighted_members(zone));
        }
    }

    if members.is_empty() {
        let is_health_checked = policy.health_check.is_some();
        members.push(endpoints::closed_port(is_health_checked));
    }
    members
}

/// The endpoints of one zone, each with an equal share of the zone's weight. A zone's weight is normally that of an Envoy
/// locality, but here localities stand for backends, so the endpoints must carry it. Standby zones, which have a lower
/// priority, are left out.
fn weighted_members(zone: LocalityLbEndpoints) -> Vec<LbEndpoint> {
    /// Weights are multiplied by this before the integer division, so that a small weight does not lose its precision.
    const SCALE: u32 = 100;

    if zone.priority > 0 {
        return Vec::new();
    }

    let member_count = u32::try_from(zone.lb_endpoints.len()).unwrap_or(u32::MAX).max(1);
    let member_weight = zone.load_balancing_weight.map(|zone_weight| {
        let share = zone_weight.value.saturating_mul(SCALE) / member_count;
        number(share.max(1))
    });
    zone.lb_endpoints
        .into_iter()
        .map(|member| LbEndpoint { load_balancing_weight: member_weight, ..member })
        .collect()
}
