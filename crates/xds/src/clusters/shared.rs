//! One cluster for all backends of a UDPRoute. Envoy's UDP proxy has no weighted clusters, so each backend is a
//! weighted locality.

use std::sync::Arc;

use envoy_types::pb::envoy::config::cluster::v3::cluster::CommonLbConfig;
use envoy_types::pb::envoy::config::cluster::v3::cluster::common_lb_config::{
    LocalityConfigSpecifier, LocalityWeightedLbConfig,
};
use envoy_types::pb::envoy::config::core::v3::Locality as EnvoyLocality;
use envoy_types::pb::envoy::config::endpoint::v3::{ClusterLoadAssignment, LocalityLbEndpoints};
use portcullis_ads::Resource;
use portcullis_model::{Endpoints, Locality, Model, Origin, Target, WeightedBackend};

use super::{CONNECT_TIMEOUT, base_cluster, inline_discovery_type};
use crate::endpoints;
use crate::values::{encode, number};

/// The cluster of a route's backends. An invalid backend's share is dropped, by sending it to a closed port.
pub(crate) fn resource(
    name: Arc<str>,
    route: &Origin,
    backends: &[&WeightedBackend],
    model: &Model,
    locality: &Locality,
) -> Arc<Resource> {
    let endpoints_of = |backend: &WeightedBackend| match &backend.target {
        Target::Cluster(key) => model.endpoints.get(&key.endpoints),
        Target::Fail(_) => None,
    };
    let localities = backends.iter().enumerate().map(|(index, backend)| {
        let selected =
            endpoints_of(backend).map(|all| endpoints::selected(all, locality)).unwrap_or_default();
        LocalityLbEndpoints {
            locality: Some(EnvoyLocality { zone: index.to_string(), ..EnvoyLocality::default() }),
            load_balancing_weight: Some(number(backend.weight)),
            lb_endpoints: if selected.is_empty() { vec![endpoints::closed_port()] } else { selected },
            ..LocalityLbEndpoints::default()
        }
    });
    let has_dns_names = |endpoints: &Arc<Endpoints>| endpoints::has_dns_names(endpoints);
    let mut cluster = base_cluster(&name, CONNECT_TIMEOUT);
    cluster.cluster_discovery_type = Some(inline_discovery_type(
        backends.iter().filter_map(|backend| endpoints_of(backend)).any(has_dns_names),
    ));
    cluster.load_assignment = Some(ClusterLoadAssignment {
        cluster_name: name.to_string(),
        endpoints: localities.collect(),
        ..ClusterLoadAssignment::default()
    });
    cluster.common_lb_config = Some(CommonLbConfig {
        locality_config_specifier: Some(LocalityConfigSpecifier::LocalityWeightedLbConfig(
            LocalityWeightedLbConfig {},
        )),
        ..CommonLbConfig::default()
    });
    let targets = backends.iter().map(|backend| backend.origin.clone());
    let origins = std::iter::once(route.clone()).chain(targets).collect();
    Arc::new(encode(name, &cluster, origins))
}
