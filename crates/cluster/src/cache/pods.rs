//! Watches the Pods that are the endpoints of InferencePools.
//!
//! Nothing else needs Pods, so a namespace's Pods are watched only while that namespace has an InferencePool. A new pool is
//! *deferred*: held back from the store until the Pods are listed. Otherwise the pool would first be served without endpoints.

use super::WatchCache;
use crate::message::WatchKey;
use crate::reads::Dependency;
use portcullis_api::{Kind, ObjectKey};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The InferencePools that the cache knows, including the deferred ones.
#[derive(Default)]
pub(super) struct Pools {
    keys: BTreeSet<ObjectKey>,
    /// Whether the watches have yet to follow a change of `keys`.
    has_changed: bool,
}

impl Pools {
    /// Records that an object exists. Objects other than InferencePools are ignored.
    pub(super) fn insert(&mut self, key: &ObjectKey) {
        if key.kind == Kind::InferencePool {
            self.has_changed |= self.keys.insert(key.clone());
        }
    }

    /// Records that an object is gone.
    pub(super) fn remove(&mut self, key: &ObjectKey) {
        self.has_changed |= self.keys.remove(key);
    }

    /// The watches of Pods that the pools need, possibly with duplicates.
    pub(super) fn pod_watches(&self) -> impl Iterator<Item = WatchKey> {
        self.keys.iter().map(|pool| pod_watch(&pool.namespace))
    }
}

fn pod_watch(namespace: &Arc<str>) -> WatchKey {
    WatchKey { kind: Kind::Pod, namespace: Some(Arc::clone(namespace)) }
}

impl WatchCache {
    /// Starts and stops the watches of Pods after pools have come or gone.
    pub(super) fn update_pod_watches(&mut self) {
        if std::mem::take(&mut self.pools.has_changed) {
            self.update_watches();
        }
    }

    /// The dependency of a pool on the list of its namespace's Pods. `None` if those Pods are already known.
    pub(super) fn pod_list_dependency(&self, namespace: &Arc<str>) -> Option<Dependency> {
        let is_known = self.state(Kind::Pod, namespace).is_known();
        (!is_known).then(|| Dependency::InNamespace(Kind::Pod, Arc::clone(namespace)))
    }

    /// If `watch` is a watch of Pods and its list is complete, lets the deferred pools of its namespace go ahead.
    pub(super) fn release_pools(&mut self, watch: &WatchKey) {
        if let (Kind::Pod, Some(namespace)) = (watch.kind, &watch.namespace)
            && self.pod_list_dependency(namespace).is_none()
        {
            // This dependency has no request in flight, so `cancel_read` only releases the pools that wait for it.
            self.cancel_read(&Dependency::InNamespace(Kind::Pod, Arc::clone(namespace)));
        }
    }

    /// Drops the Pods of a watch that has stopped.
    pub(super) fn forget_pods(&mut self, watch: &WatchKey) {
        if watch.kind == Kind::Pod {
            for key in self.keys_where(|key| watch.covers(key)) {
                self.forget(&key);
            }
        }
    }
}
