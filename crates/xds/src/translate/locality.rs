//! Topology-aware routing: the resources that differ with an Envoy's locality (its zone and node).
//!
//! Envoys that serve the same model share all other resources. Topology hints and zone-aware load balancing select
//! different endpoints for each, so the resources that hold those endpoints are built again for each locality.

use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{Endpoints, Locality, Model};

use super::{CachedCluster, Translator};
use crate::backends::Backends;
use crate::endpoints::EndpointLayout;
use crate::settings::Settings;
use crate::{clusters, endpoints};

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

    /// The EDS resources of the last update that belong to one cluster and depend on the locality, built again for an
    /// Envoy in `locality`.
    #[must_use]
    pub fn cluster_endpoints_in(&self, locality: &Locality) -> Vec<Arc<Resource>> {
        let mut resources = Vec::new();
        for cluster in &self.previous.clusters {
            let has_own_eds_resource = cluster.assignment.is_some() && !cluster.layout().is_shared();
            if has_own_eds_resource && let Some(all) = cluster.locality_dependent_endpoints() {
                resources.push(endpoints::resource(&cluster.used.cluster, all, locality));
            }
        }
        resources
    }

    /// The clusters of the last update that contain their endpoints, built again for an Envoy in this locality: those
    /// with DNS names and hints or zones, and those of weighted UDP routes. `model` is that of the last update.
    #[must_use]
    pub fn inline_clusters_in(&self, model: &Model, locality: &Locality) -> Vec<Arc<Resource>> {
        let settings = Settings { locality: locality.clone(), ..self.settings.clone() };

        let mut inline = Vec::new();
        for cluster in &self.previous.clusters {
            if cluster.assignment.is_none()
                && let Some(all) = cluster.locality_dependent_endpoints()
            {
                inline.push(clusters::resource(
                    &cluster.resource.name,
                    &cluster.used,
                    Some(all),
                    &settings,
                    cluster.limits,
                ));
            }
        }

        // A weighted UDP cluster is generated while its listener is built, so that is built again. `Backends` indexes
        // the whole model, and is therefore made only if there is such a listener.
        let mut backends = None;
        for (address, cached) in &self.previous.listeners {
            if cached.udp_clusters.is_empty() {
                continue;
            }
            let Some(port) = model.ports.get(address) else { continue };
            let backends = backends.get_or_insert_with(|| Backends::new(model));
            if let Some(rebuilt) = super::listener(address, port, None, backends, &settings) {
                inline.extend(rebuilt.udp_clusters);
            }
        }
        inline
    }
}

impl CachedCluster {
    pub(super) fn layout(&self) -> EndpointLayout<'_> {
        EndpointLayout::from_policy(&self.used.cluster.policy)
    }

    /// The cluster's endpoints, if their selection depends on the locality.
    fn locality_dependent_endpoints(&self) -> Option<&Endpoints> {
        self.endpoints.as_deref().filter(|all| self.layout().depends_on_locality(all))
    }
}
