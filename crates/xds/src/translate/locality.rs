//! Topology-aware routing: the resources that differ with an Envoy's locality (its zone and node).
//!
//! Topology hints and zone-aware load balancing select different endpoints for each locality. So the resources that hold
//! endpoints are built again for each locality, and all other resources are shared by the Envoys that serve one model.
//!
//! Endpoints are in one of three places, and there is a method for each: a backend's EDS resource, which its clusters
//! share; an EDS resource of a single cluster; or the cluster itself. A cluster's *layout* decides between the first
//! two: it is the part of the cluster's policy that Envoy reads from the endpoints, such as zone weights.

use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{Endpoints, Locality, Model};

use super::{CachedCluster, Translator};
use crate::backends::Backends;
use crate::endpoints::EndpointLayout;
use crate::settings::Settings;
use crate::{clusters, endpoints};

impl Translator {
    /// The endpoints that the last update put in a backend's shared EDS resource.
    pub fn endpoints(&self) -> impl Iterator<Item = &Arc<Endpoints>> {
        let over_eds = self
            .previous
            .clusters
            .iter()
            .filter(|cluster| cluster.assignment.is_some() && cluster.layout().is_shared());
        over_eds.filter_map(|cluster| cluster.endpoints.as_ref())
    }

    /// A backend's shared EDS resource, for an Envoy in this locality.
    #[must_use]
    pub fn endpoints_in(backend_endpoints: &Endpoints, locality: &Locality) -> Arc<Resource> {
        endpoints::shared_resource(backend_endpoints, locality)
    }

    /// The EDS resources of the last update that belong to one cluster and depend on the locality, built again for an
    /// Envoy in `locality`.
    #[must_use]
    pub fn cluster_endpoints_in(&self, locality: &Locality) -> Vec<Arc<Resource>> {
        let mut resources = Vec::new();
        for cluster in &self.previous.clusters {
            let has_own_eds_resource = cluster.assignment.is_some() && !cluster.layout().is_shared();
            if has_own_eds_resource && let Some(backend_endpoints) = cluster.locality_dependent_endpoints() {
                resources.push(endpoints::resource(&cluster.used.cluster, backend_endpoints, locality));
            }
        }
        resources
    }

    /// The clusters of the last update that contain their endpoints, built again for an Envoy in this locality. `model` must be
    /// the model of the last update.
    ///
    /// There are two kinds: clusters of DNS names whose selection depends on the locality, and the clusters of UDP routes
    /// with several weighted backends.
    #[must_use]
    pub fn inline_clusters_in(&self, model: &Model, locality: &Locality) -> Vec<Arc<Resource>> {
        let settings = Settings { locality: locality.clone(), ..self.settings.clone() };

        let mut inline_clusters = Vec::new();
        for cluster in &self.previous.clusters {
            if cluster.assignment.is_none()
                && let Some(backend_endpoints) = cluster.locality_dependent_endpoints()
            {
                inline_clusters.push(clusters::resource(
                    &cluster.resource.name,
                    &cluster.used,
                    Some(backend_endpoints),
                    &settings,
                    cluster.limits,
                ));
            }
        }

        // A weighted UDP cluster is generated while its listener is built, so the listener is built again. `Backends` is costly,
        // because it indexes the whole model, and is therefore made only if there is such a listener.
        let mut backends = None;
        for (address, cached) in &self.previous.listeners {
            if cached.udp_clusters.is_empty() {
                continue;
            }
            let Some(port) = model.ports.get(address) else { continue };
            let backends = backends.get_or_insert_with(|| Backends::new(model));
            let previous = None;
            if let Some(rebuilt) = super::listener(address, port, previous, backends, &settings) {
                inline_clusters.extend(rebuilt.udp_clusters);
            }
        }
        inline_clusters
    }
}

impl CachedCluster {
    pub(super) fn layout(&self) -> EndpointLayout<'_> {
        EndpointLayout::from_policy(&self.used.cluster.policy)
    }

    /// The cluster's endpoints, if their selection depends on the locality.
    fn locality_dependent_endpoints(&self) -> Option<&Endpoints> {
        self.endpoints
            .as_deref()
            .filter(|backend_endpoints| self.layout().depends_on_locality(backend_endpoints))
    }
}
