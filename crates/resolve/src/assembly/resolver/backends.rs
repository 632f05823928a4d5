//! Tracks which clusters and endpoint sets are in use, and keeps them in the model.
//!
//! Many routes can share a cluster. With reference counts, a change to one route only has to touch that route's own
//! clusters, instead of collecting the clusters of all routes again. Changes are gathered during an update, and then
//! *published*: written into the model.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use portcullis_model::{Cluster, ClusterKey, Endpoints, EndpointsKey, Model, SharedMap};

/// The clusters and endpoint sets in use, each with its reference count.
#[derive(Default)]
pub(super) struct Backends {
    /// Each cluster with the number of references to it from objects.
    clusters: BTreeMap<ClusterKey, (Arc<Cluster>, usize)>,
    /// The number of clusters that use each endpoint set.
    endpoints: HashMap<EndpointsKey, usize, FixedState>,
    endpoint_changes: EndpointChanges,
    /// Changes since the model was last published. `None` means removed.
    unpublished_clusters: BTreeMap<ClusterKey, Option<Arc<Cluster>>>,
    unpublished_endpoints: BTreeMap<EndpointsKey, Option<Arc<Endpoints>>>,
}

/// The endpoint sets that came into use or went out of use.
#[derive(Default)]
pub(super) struct EndpointChanges {
    pub(super) new: BTreeSet<EndpointsKey>,
    pub(super) removed: BTreeSet<EndpointsKey>,
}

impl Backends {
    /// Replaces the clusters that an object uses.
    pub(super) fn replace_clusters(&mut self, old: &[Arc<Cluster>], new: &[Arc<Cluster>]) {
        // Acquire first, so that a cluster in both lists never drops to zero references.
        for cluster in new {
            self.acquire(cluster);
        }
        for cluster in old {
            self.release(&cluster.key);
        }
    }

    /// Adds a reference to a cluster, and records this version of it.
    fn acquire(&mut self, cluster: &Arc<Cluster>) {
        let key = &cluster.key;
        if let Some((current, ref_count)) = self.clusters.get_mut(key) {
            *ref_count += 1;
            if !Arc::ptr_eq(current, cluster) {
                *current = Arc::clone(cluster);
                self.unpublished_clusters.insert(key.clone(), Some(Arc::clone(cluster)));
            }
            return;
        }

        self.unpublished_clusters.insert(key.clone(), Some(Arc::clone(cluster)));
        self.clusters.insert(key.clone(), (Arc::clone(cluster), 1));
        self.acquire_endpoints(&key.endpoints);
    }

    /// Drops a reference to a cluster, and removes the cluster with its last one.
    fn release(&mut self, key: &ClusterKey) {
        let Some((_, ref_count)) = self.clusters.get_mut(key) else { return };
        *ref_count -= 1;
        if *ref_count > 0 {
            return;
        }

        self.clusters.remove(key);
        self.unpublished_clusters.insert(key.clone(), None);
        self.release_endpoints(&key.endpoints);
    }

    fn acquire_endpoints(&mut self, key: &EndpointsKey) {
        let ref_count = self.endpoints.entry(key.clone()).or_insert(0);
        *ref_count += 1;
        if *ref_count > 1 {
            return;
        }

        // A removal and an addition in the same update cancel out.
        let was_just_removed = self.endpoint_changes.removed.remove(key);
        if !was_just_removed {
            self.endpoint_changes.new.insert(key.clone());
        }
    }

    fn release_endpoints(&mut self, key: &EndpointsKey) {
        let Some(ref_count) = self.endpoints.get_mut(key) else { return };
        *ref_count -= 1;
        if *ref_count > 0 {
            return;
        }

        self.endpoints.remove(key);
        let was_just_added = self.endpoint_changes.new.remove(key);
        if !was_just_added {
            self.endpoint_changes.removed.insert(key.clone());
        }
    }

    /// Takes the endpoint sets that came into use or went out of use since the last call. Those that went out of use are
    /// also marked for removal from the model by the next `publish`.
    pub(super) fn take_endpoint_changes(&mut self) -> EndpointChanges {
        let endpoint_changes = std::mem::take(&mut self.endpoint_changes);
        for key in &endpoint_changes.removed {
            self.unpublished_endpoints.insert(key.clone(), None);
        }
        endpoint_changes
    }

    /// Records the current version of an endpoint set, for the next `publish`.
    pub(super) fn set_endpoints(&mut self, endpoints: &Arc<Endpoints>) {
        self.unpublished_endpoints.insert(endpoints.key.clone(), Some(Arc::clone(endpoints)));
    }

    /// Writes the recorded changes into the model. Returns whether the model changed.
    pub(super) fn publish(&mut self, model: &mut Arc<Model>) -> bool {
        let clusters = effective_changes(&model.clusters, std::mem::take(&mut self.unpublished_clusters));
        let endpoints = effective_changes(&model.endpoints, std::mem::take(&mut self.unpublished_endpoints));
        if clusters.is_empty() && endpoints.is_empty() {
            return false;
        }

        let model = Arc::make_mut(model);
        apply_changes(&mut model.clusters, clusters);
        apply_changes(&mut model.endpoints, endpoints);
        true
    }
}

/// The `entries` that would change the map, compared by pointer. An entry with `None` removes its key.
fn effective_changes<K: Ord, V>(
    map: &SharedMap<K, Arc<V>>,
    entries: BTreeMap<K, Option<Arc<V>>>,
) -> Vec<(K, Option<Arc<V>>)> {
    entries
        .into_iter()
        .filter(|(key, new)| new.as_ref().map(Arc::as_ptr) != map.get(key).map(Arc::as_ptr))
        .collect()
}

/// Replaces or removes entries of a shared map. The map is not copied if there are none.
fn apply_changes<K: Ord + Clone, V: Clone>(map: &mut Arc<SharedMap<K, V>>, entries: Vec<(K, Option<V>)>) {
    if entries.is_empty() {
        return;
    }
    let map = Arc::make_mut(map);
    for (key, value) in entries {
        map.update(key, |_| value);
    }
}
