//! Topology-aware routing: the resources that differ with an Envoy's locality (its zone and node).
//!
//! Envoys that serve the same model share all other resources. Topology hints and zone-aware load balancing select
//! different endpoints for each, so the resources that hold those endpoints are built again for each locality.

use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{Endpoints, Locality, Model};

use super::cached::{CachedResource, ResourceInput};
use super::{CachedCluster, Translator};
use crate::backends::Backends;
use crate::endpoints::EndpointLayout;
use crate::routes::{UpstreamRecorder, VirtualHostCache};
use crate::settings::Settings;
use crate::{clusters, endpoints, listeners};

impl Translator {
    /// The endpoints that the last update sent in their backend's EDS resource.
    pub fn endpoints(&self) -> impl Iterator<Item = &Arc<Endpoints>> {
        let over_eds = self
            .previous
            .clusters
            .iter()
            .filter(|cluster| cluster.assignment.is_some() && cluster.layout().is_shared());
        over_eds.filter_map(|cluster| cluster.endpoints.as_ref())
    }

    /// The EDS resource for an Envoy in this locality.
    #[must_use]
    pub fn endpoints_in(all: &Endpoints, locality: &Locality) -> Arc<Resource> {
        endpoints::shared_resource(all, locality)
    }

    /// The EDS resources of the last update that belong to one cluster and depend on the locality, for an Envoy in this one.
    #[must_use]
    pub fn cluster_endpoints_in(&self, locality: &Locality) -> Vec<Arc<Resource>> {
        let over_eds = self.previous.clusters.iter().filter(|cluster| cluster.assignment.is_some());
        let unshared = over_eds.filter(|cluster| !cluster.layout().is_shared());
        let resource = |cluster: &CachedCluster| {
            Some(endpoints::resource(&cluster.used.cluster, cluster.local_endpoints()?, locality))
        };
        unshared.filter_map(resource).collect()
    }

    /// The clusters of the last update that contain their endpoints, for an Envoy in this locality: those with DNS
    /// names and hints or zones, and those of weighted UDP routes. `model` is that of the last update.
    #[must_use]
    pub fn inline_clusters_in(&self, model: &Model, locality: &Locality) -> Vec<Arc<Resource>> {
        let settings = Settings { locality: locality.clone(), ..self.settings.clone() };
        let dns_clusters = self.previous.clusters.iter().filter(|cluster| cluster.assignment.is_none());
        let dns_clusters = dns_clusters.filter_map(|cluster| {
            let all = cluster.local_endpoints()?;
            Some(clusters::resource(
                &cluster.resource.name,
                &cluster.used,
                Some(all),
                &settings,
                cluster.limits,
            ))
        });
        let mut inline: Vec<Arc<Resource>> = dns_clusters.collect();
        let weighted = self.previous.listeners.iter().filter(|(_, cached)| !cached.udp_clusters.is_empty());
        let mut backends = None;
        for (address, port) in weighted.filter_map(|(address, _)| model.ports.get_key_value(address)) {
            let backends = backends.get_or_insert_with(|| Backends::new(model));
            let input = ResourceInput {
                listeners: port.listeners.iter().cloned().collect(),
                port_hostnames: Arc::default(),
            };
            let build = |_: &ResourceInput, upstreams: &UpstreamRecorder<'_>, _: &mut VirtualHostCache| {
                listeners::resource(address, port, &settings, upstreams)
            };
            let listener = CachedResource::update(None, input, backends, locality, build);
            inline.extend(listener.into_iter().flat_map(|listener| listener.udp_clusters));
        }
        inline
    }
}

impl CachedCluster {
    fn layout(&self) -> EndpointLayout<'_> {
        EndpointLayout::from_policy(&self.used.cluster.policy)
    }

    /// Its endpoints, if their selection depends on the locality.
    fn local_endpoints(&self) -> Option<&Endpoints> {
        self.endpoints.as_deref().filter(|all| self.layout().depends_on_locality(all))
    }
}
