//! The resources that depend on a proxy's *locality*, which is the node and zone that it runs in.
//!
//! All other resources are the same for every proxy. The *common* resources are those that a proxy without a locality
//! gets. A locality has its own version of a common resource in two cases:
//! - A backend's endpoints have topology hints. The controller then selects the endpoints for the locality, which works
//!   with proxies of every release.
//! - A cluster of the backend has a zone-aware policy. The proxy then divides the traffic among zones itself, and needs
//!   all endpoints for that. So the controller selects nothing, and writes the locality into all the backend's clusters.
//!   In those of them that lack the policy, the proxy uses the locality to follow the topology hints.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::mem;
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceMap, ResourceType, Snapshot};
use portcullis_model::{Endpoint, EndpointState, Endpoints, EndpointsKey, Locality, Selection};

use super::upstreams::{UpstreamIndex, UpstreamKeys, encode_cluster, encode_endpoints};
use crate::body::{ClusterBody, Reference};
use crate::names;

/// A zone and a node.
type LocalityKey = (Option<Arc<str>>, Option<Arc<str>>);

/// The resources of each locality that has a proxy.
#[derive(Default)]
pub(super) struct LocalityIndex {
    by_locality: HashMap<LocalityKey, LocalResources>,
    selections: SelectionCache,
}

/// Caches each backend's encoded endpoints as selected for a zone or a node, so that all nodes of a zone can share one
/// selection.
#[derive(Default)]
struct SelectionCache(HashMap<EndpointsKey, HashMap<LocalityKey, Arc<Resource>>>);

/// The resources for the proxies of one locality.
struct LocalResources {
    locality: Arc<Locality>,
    clusters: Overlay,
    endpoints: Overlay,
}

/// The common resources of one type, with some replaced by versions for one locality.
struct Overlay {
    kind: ResourceType,
    /// The names of the resources that differ from the common ones.
    replaced: HashSet<Reference>,
    /// All resources of the type. `None` while none is replaced.
    resources: Option<Arc<ResourceMap>>,
}

impl LocalityIndex {
    /// Sets the localities that have a proxy. It keeps the resources of known ones, builds those of new ones, and drops
    /// the rest.
    pub(super) fn set<'l>(
        &mut self,
        localities: impl IntoIterator<Item = &'l Locality>,
        upstreams: &UpstreamIndex,
        common: &Snapshot,
    ) {
        let mut previous = mem::take(&mut self.by_locality);

        // Listing all keys is costly, so it is done only for the first new locality.
        let mut all_keys = None;
        for locality in localities {
            // Skip a locality that was listed twice.
            let Entry::Vacant(entry) = self.by_locality.entry(key_of(locality)) else { continue };
            if let Some(local) = previous.remove(entry.key()) {
                entry.insert(local);
                continue;
            }

            let mut local = LocalResources::new(locality);
            let all_keys = all_keys.get_or_insert_with(|| upstreams.keys());
            local.update(all_keys, upstreams, common, &mut self.selections);
            entry.insert(local);
        }
    }

    /// Updates the resources of each locality, after the clusters and endpoints in `changes` have changed in `common`.
    pub(super) fn update(&mut self, changes: &UpstreamKeys, upstreams: &UpstreamIndex, common: &Snapshot) {
        for key in &changes.endpoints {
            self.selections.0.remove(key);
        }
        for local in self.by_locality.values_mut() {
            local.update(changes, upstreams, common, &mut self.selections);
        }
    }

    /// Returns `common` with a locality's own resources in place of the common ones. `None` if the locality has none.
    pub(super) fn snapshot_in(&self, locality: &Locality, common: &Snapshot) -> Option<Snapshot> {
        let local = self.by_locality.get(&key_of(locality))?;
        let mut snapshot = None;
        for Overlay { kind, resources, .. } in [&local.clusters, &local.endpoints] {
            if let Some(resources) = resources {
                snapshot.get_or_insert_with(|| common.clone()).replace(*kind, Arc::clone(resources));
            }
        }
        snapshot
    }
}

fn key_of(locality: &Locality) -> LocalityKey {
    (locality.zone.clone(), locality.node.clone())
}

impl LocalResources {
    fn new(locality: &Locality) -> LocalResources {
        let overlay = |kind| Overlay { kind, replaced: HashSet::new(), resources: None };
        LocalResources {
            locality: Arc::new(locality.clone()),
            clusters: overlay(ResourceType::NativeCluster),
            endpoints: overlay(ResourceType::NativeEndpoints),
        }
    }

    /// Derives this locality's versions of the clusters and endpoints in `changes`.
    fn update(
        &mut self,
        changes: &UpstreamKeys,
        upstreams: &UpstreamIndex,
        common: &Snapshot,
        selections: &mut SelectionCache,
    ) {
        for key in &changes.clusters {
            let with_locality = upstreams.zone_aware_cluster(key).map(|body| {
                encode_cluster(ClusterBody { proxy_locality: Some(Arc::clone(&self.locality)), ..body })
            });
            self.clusters.set(|| key.to_string().into(), with_locality, common);
        }

        for key in &changes.endpoints {
            let selected =
                upstreams.selectable_endpoints(key).and_then(|all| selections.get(all, &self.locality));
            self.endpoints.set(|| names::endpoints(key), selected, common);
        }
    }
}

impl Overlay {
    /// Sets the resource called `name` to its `local` version. Without one, the overlay follows the common resource,
    /// including its absence.
    ///
    /// `name` is a function, so that no name is built in the usual case that nothing is replaced.
    fn set(&mut self, name: impl FnOnce() -> Reference, local: Option<Arc<Resource>>, common: &Snapshot) {
        if local.is_none() && self.resources.is_none() {
            return;
        }

        let name = name();
        let common_resource = common.get(self.kind, &name);

        // A local version counts only if the common resource exists, and differs from it.
        let replacement = match (local, common_resource) {
            (Some(local), Some(common_resource)) if local.version != common_resource.version => Some(local),
            _ => None,
        };
        if replacement.is_some() {
            self.replaced.insert(Arc::clone(&name));
        } else {
            self.replaced.remove(&name);
        }
        if self.replaced.is_empty() {
            self.resources = None;
            return;
        }

        let resources =
            self.resources.get_or_insert_with(|| common.all(self.kind).cloned().unwrap_or_default());
        match replacement.or_else(|| common_resource.cloned()) {
            Some(resource) => Arc::make_mut(resources).insert(name, resource),
            None => Arc::make_mut(resources).remove(&name),
        }
    }
}

impl SelectionCache {
    /// Returns the resource of a backend's endpoints for a proxy in `locality`. Ready endpoints are left out if the
    /// topology hints assign them elsewhere, and all other endpoints are kept. `None` if no topology hints apply.
    fn get(&mut self, all: &Endpoints, locality: &Locality) -> Option<Arc<Resource>> {
        let selection = Selection::of(all, locality);

        // The key has only the node or only the zone, whichever the selection depends on. All nodes of a zone thus
        // share the entry for that zone.
        let cache_key = match selection {
            Selection::SameNode => (None, locality.node.clone()),
            Selection::SameZone => (locality.zone.clone(), None),
            Selection::Ready | Selection::Draining => return None,
        };

        let backend_selections = self.0.entry(all.key.clone()).or_default();
        let resource = backend_selections.entry(cache_key).or_insert_with(|| {
            let is_kept = |endpoint: &&Endpoint| {
                endpoint.state != EndpointState::Ready || selection.includes(endpoint, locality)
            };
            let endpoints = all.endpoints.iter().filter(is_kept).cloned().collect();
            encode_endpoints(&Endpoints { key: all.key.clone(), endpoints })
        });
        Some(Arc::clone(resource))
    }
}
