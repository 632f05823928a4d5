//! The resources that differ between the proxies of one fleet, by the node and zone that each runs in.
//!
//! There are two mechanisms. For topology hints, the controller selects the endpoints itself (`endpoints_in`). A
//! zone-aware policy needs all endpoints in the proxy, so there the proxy is told its locality instead (`clusters_in`).

use std::collections::BTreeSet;
use std::sync::Arc;

use portcullis_ads::Resource;
use portcullis_model::{Endpoint, EndpointState, Endpoints, EndpointsKey, Locality, Selection};

use super::{NativeTranslator, encode_cluster, encode_endpoints};
use crate::body::ClusterBody;

impl NativeTranslator {
    /// The endpoint sets of the last update that may be narrowed by topology hints: all but those of zone-aware backends.
    pub fn endpoints(&self) -> impl Iterator<Item = &Arc<Endpoints>> {
        let zone_aware = self.zone_aware_backends();
        self.endpoints.values().map(|cached| &cached.source).filter(move |all| !zone_aware.contains(&all.key))
    }

    /// The clusters of the backends with zone-aware routing, for a proxy in this locality. They tell the proxy where
    /// it runs, so that it can divide traffic among zones, or follow topology hints in the backend's other clusters.
    #[must_use]
    pub fn clusters_in(&self, locality: &Locality) -> Vec<Arc<Resource>> {
        let (zone_aware, locality) = (self.zone_aware_backends(), Arc::new(locality.clone()));
        let clusters =
            self.clusters.values().filter(|cached| zone_aware.contains(&cached.source.key.endpoints));
        let located =
            |body: &ClusterBody| ClusterBody { proxy_locality: Some(Arc::clone(&locality)), ..body.clone() };
        clusters.map(|cached| encode_cluster(&cached.source, &located(&cached.body))).collect()
    }

    fn zone_aware_backends(&self) -> BTreeSet<&EndpointsKey> {
        let clusters = self.clusters.iter().filter(|(_, cached)| cached.source.policy.zones.is_some());
        clusters.map(|(key, _)| &key.endpoints).collect()
    }

    /// The resource for a proxy in this locality, without the ready endpoints that it would not select. The proxy
    /// then need not know its zone, so this works with proxies of every release.
    #[must_use]
    pub fn endpoints_in(all: &Endpoints, locality: &Locality) -> Arc<Resource> {
        let selection = Selection::of(all, locality);
        let is_kept = |endpoint: &&Endpoint| {
            endpoint.state != EndpointState::Ready || selection.includes(endpoint, locality)
        };
        let endpoints = all.endpoints.iter().filter(is_kept).cloned().collect();
        encode_endpoints(&Arc::new(Endpoints { key: all.key.clone(), endpoints }))
    }
}
