//! Reference counts of the clusters and endpoints in use, so that a route change costs only its own backends.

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
        let ref_count = self.endpoints.entry(key.endpoints.clone()).or_insert(0);
        *ref_count += 1;
        if *ref_count == 1 && !self.endpoint_changes.removed.remove(&key.endpoints) {
            self.endpoint_changes.new.insert(key.endpoints.clone());
        }
    }

    fn release(&mut self, key: &ClusterKey) {
        let Some((_, ref_count)) = self.clusters.get_mut(key) else { return };
        *ref_count -= 1;
        if *ref_count > 0 {
            return;
        }
        self.clusters.remove(key);
        self.unpublished_clusters.insert(key.clone(), None);
        let Some(ref_count) = self.endpoints.get_mut(&key.endpoints) else { return };
        *ref_count -= 1;
        if *ref_count == 0 {
            self.endpoints.remove(&key.endpoints);
            if !self.endpoint_changes.new.remove(&key.endpoints) {
                self.endpoint_changes.removed.insert(key.endpoints.clone());
            }
        }
    }

    /// The changes since the last call.
    pub(super) fn take_endpoint_changes(&mut self) -> EndpointChanges {
        let endpoint_changes = std::mem::take(&mut self.endpoint_changes);
        for key in &endpoint_changes.removed {
            self.unpublished_endpoints.insert(key.clone(), None);
        }
        endpoint_changes
    }

    pub(super) fn set_endpoints(&mut self, endpoints: &Arc<Endpoints>) {
        self.unpublished_endpoints.insert(endpoints.key.clone(), Some(Arc::clone(endpoints)));
    }

    /// Updates the model and returns whether it changed.
    pub(super) fn publish(&mut self, model: &mut Arc<Model>) -> bool {
        let clusters = std::mem::take(&mut self.unpublished_clusters);
        let endpoints = std::mem::take(&mut self.unpublished_endpoints);
        let clusters = differing(&model.clusters, clusters);
        let endpoints = differing(&model.endpoints, endpoints);
        if clusters.is_empty() && endpoints.is_empty() {
            return false;
        }
        let model = Arc::make_mut(model);
        replace(&mut model.clusters, clusters);
        replace(&mut model.endpoints, endpoints);
        true
    }
}

/// The entries that differ from the map's, compared by pointer.
fn differing<K: Ord, V>(
    map: &SharedMap<K, Arc<V>>,
    entries: BTreeMap<K, Option<Arc<V>>>,
) -> Vec<(K, Option<Arc<V>>)> {
    let differs = |(key, new): &(K, Option<Arc<V>>)| match (new, map.get(key)) {
        (Some(new), Some(old)) => !Arc::ptr_eq(new, old),
        (new, old) => new.is_some() != old.is_some(),
    };
    entries.into_iter().filter(differs).collect()
}

/// Replaces entries of a shared map. It is not copied if there is nothing to replace.
fn replace<K: Ord + Clone, V: Clone>(map: &mut Arc<SharedMap<K, V>>, entries: Vec<(K, Option<V>)>) {
    if entries.is_empty() {
        return;
    }
    let map = Arc::make_mut(map);
    for (key, value) in entries {
        map.update(key, |_| value);
    }
}
