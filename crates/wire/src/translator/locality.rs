//! The resources that differ between the proxies of one fleet, by the node and zone that each runs in.
//!
//! There are two mechanisms. For topology hints, the controller selects the endpoints itself, which works with proxies
//! of every release. A zone-aware policy needs all endpoints in the proxy, so there the backend's clusters tell the proxy
//! its locality instead. It then divides traffic among zones, or follows the hints in clusters without that policy.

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

/// A backend's endpoints as selected for a zone or a node, so that the nodes of one zone share them.
#[derive(Default)]
struct SelectionCache(HashMap<EndpointsKey, HashMap<LocalityKey, Arc<Resource>>>);

struct LocalResources {
    locality: Arc<Locality>,
    clusters: Overlay,
    endpoints: Overlay,
}

/// The common resources of one type, with some replaced.
struct Overlay {
    kind: ResourceType,
    replaced: HashSet<Reference>,
    /// All resources of the type. `None` while none is replaced.
    resources: Option<Arc<ResourceMap>>,
}

impl LocalityIndex {
    /// Keeps the resources of these localities, and builds those that are missing.
    pub(super) fn set<'l>(
        &mut self,
        localities: impl IntoIterator<Item = &'l Locality>,
        upstreams: &UpstreamIndex,
        common: &Snapshot,
    ) {
        let (mut previous, mut all_keys) = (mem::take(&mut self.by_locality), None);
        for locality in localities {
            self.by_locality.entry(key_of(locality)).or_insert_with_key(|key| {
                previous.remove(key).unwrap_or_else(|| {
                    let mut local = LocalResources::new(locality);
                    let all_keys = all_keys.get_or_insert_with(|| upstreams.keys());
                    local.update(all_keys, upstreams, common, &mut self.selections);
                    local
                })
            });
        }
    }

    /// Follows a change of the common snapshot.
    pub(super) fn update(&mut self, changes: &UpstreamKeys, upstreams: &UpstreamIndex, common: &Snapshot) {
        changes.endpoints.iter().for_each(|key| drop(self.selections.0.remove(key)));
        for local in self.by_locality.values_mut() {
            local.update(changes, upstreams, common, &mut self.selections);
        }
    }

    /// `common` with a locality's own resources. `None` if it has none.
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

    fn update(
        &mut self,
        changes: &UpstreamKeys,
        upstreams: &UpstreamIndex,
        common: &Snapshot,
        selections: &mut SelectionCache,
    ) {
        for key in &changes.clusters {
            let located = upstreams.zone_aware_cluster(key).map(|body| {
                encode_cluster(ClusterBody { proxy_locality: Some(Arc::clone(&self.locality)), ..body })
            });
            self.clusters.set(|| key.to_string().into(), located, common);
        }
        for key in &changes.endpoints {
            let selected =
                upstreams.selectable_endpoints(key).and_then(|all| selections.get(all, &self.locality));
            self.endpoints.set(|| names::endpoints(key), selected, common);
        }
    }
}

impl Overlay {
    /// Sets the resource with a name to `local`, or without one to the common resource, if that exists.
    fn set(&mut self, name: impl FnOnce() -> Reference, local: Option<Arc<Resource>>, common: &Snapshot) {
        if local.is_none() && self.resources.is_none() {
            return;
        }
        let name = name();
        let shared = common.get(self.kind, &name);
        let local = local.filter(|local| shared.is_some_and(|shared| shared.version != local.version));
        match local {
            Some(_) => self.replaced.insert(Arc::clone(&name)),
            None => self.replaced.remove(&name),
        };
        if self.replaced.is_empty() {
            self.resources = None;
            return;
        }
        let resources =
            self.resources.get_or_insert_with(|| common.all(self.kind).cloned().unwrap_or_default());
        match local.or_else(|| shared.cloned()) {
            Some(resource) => Arc::make_mut(resources).insert(name, resource),
            None => Arc::make_mut(resources).remove(&name),
        }
    }
}

impl SelectionCache {
    /// The endpoints without the ready ones that a proxy in this locality would not select. `None` if no hints apply.
    fn get(&mut self, all: &Endpoints, locality: &Locality) -> Option<Arc<Resource>> {
        let selection = Selection::of(all, locality);
        let selected_by = match selection {
            Selection::SameNode => (None, locality.node.clone()),
            Selection::SameZone => (locality.zone.clone(), None),
            Selection::Ready | Selection::Draining => return None,
        };
        let resource = self.0.entry(all.key.clone()).or_default().entry(selected_by).or_insert_with(|| {
            let is_kept = |endpoint: &&Endpoint| {
                endpoint.state != EndpointState::Ready || selection.includes(endpoint, locality)
            };
            let endpoints = all.endpoints.iter().filter(is_kept).cloned().collect();
            encode_endpoints(&Endpoints { key: all.key.clone(), endpoints })
        });
        Some(Arc::clone(resource))
    }
}
