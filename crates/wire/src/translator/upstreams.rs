//! On the controller: encodes the clusters that routes and listeners use, and their endpoints.
//!
//! A variant (a cluster with policy settings) is accompanied by the plain cluster without them, which proxies of older
//! releases use.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::mem;
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot};
use portcullis_model::{Cluster, ClusterKey, Endpoints, EndpointsKey, Model, SharedMap, UpstreamProtocol};

use super::secrets::SecretIndex;
use crate::body::{ClusterBody, ListenerDefaults};
use crate::use_counts::UseCounts;
use crate::{cbor, names, older_proxies};

/// The clusters and endpoints of the last model that are in use.
#[derive(Default)]
pub(super) struct UpstreamIndex {
    /// How many routes and listeners use each cluster.
    uses: UseCounts<ClusterKey>,
    /// What is encoded: the used clusters that the model has, and their plain clusters.
    clusters: BTreeMap<ClusterKey, Arc<Cluster>>,
    endpoints: HashMap<EndpointsKey, Arc<Endpoints>>,
    /// How many of `clusters` each backend has.
    backends: UseCounts<EndpointsKey>,
    /// How many of those have zone-aware routing.
    zone_aware: UseCounts<EndpointsKey>,
    /// The listeners' TLS defaults, which are applied to the bodies of TLS clusters.
    tls_defaults: ListenerDefaults,
    /// Whether those have changed since the last update.
    has_new_tls_defaults: bool,
    /// What may have changed since the last update.
    stale: UpstreamKeys,
}

/// Some clusters and endpoints.
#[derive(Default)]
pub(super) struct UpstreamKeys {
    pub(super) clusters: BTreeSet<ClusterKey>,
    pub(super) endpoints: BTreeSet<EndpointsKey>,
}

impl UpstreamIndex {
    /// Marks the used clusters and endpoints that differ between two models as stale.
    pub(super) fn mark_changed(&mut self, old: &Model, new: &Model) {
        if self.uses.is_empty() {
            return; // so that a new fleet does not visit the backends of all others
        }
        let clusters = changed_keys(&old.clusters, &new.clusters);
        self.stale.clusters.extend(clusters.filter(|key| self.uses.contains(key)));
        let endpoints = changed_keys(&old.endpoints, &new.endpoints);
        self.stale.endpoints.extend(endpoints.filter(|key| self.backends.contains(key)));
    }

    /// Records the clusters that a route or listener used and now uses.
    pub(super) fn replace_uses<'k>(
        &mut self,
        old: impl Iterator<Item = &'k ClusterKey>,
        new: impl Iterator<Item = &'k ClusterKey>,
    ) {
        self.stale.clusters.extend(new.filter(|key| self.uses.add(key)).cloned());
        self.stale.clusters.extend(old.filter(|key| self.uses.remove(key)).cloned());
    }

    /// Sets the listeners' TLS defaults. If they differ, all TLS clusters are stale.
    pub(super) fn set_tls_defaults(&mut self, defaults: ListenerDefaults) {
        self.has_new_tls_defaults = defaults != self.tls_defaults;
        if self.has_new_tls_defaults {
            self.tls_defaults = defaults;
            let with_tls = self.clusters.values().filter(|cluster| cluster.tls.is_some());
            self.stale.clusters.extend(with_tls.map(|cluster| cluster.key.clone()));
        }
    }

    /// Updates the stale resources. Returns those that may have changed for a proxy in some locality.
    pub(super) fn update(
        &mut self,
        model: &Model,
        secrets: &mut SecretIndex,
        snapshot: &mut Snapshot,
    ) -> UpstreamKeys {
        let mut keys = mem::take(&mut self.stale.clusters);
        let plain_keys: Vec<ClusterKey> = keys.iter().filter_map(older_proxies::plain_key).collect();
        keys.extend(plain_keys);
        let mut rezoned = BTreeSet::new();
        // In reverse, because a plain cluster sorts before the variants that it may be derived from.
        for key in keys.iter().rev() {
            let new = self.desired_cluster(key, model);
            let old = match &new {
                Some(new) => self.clusters.insert(key.clone(), Arc::clone(new)),
                None => self.clusters.remove(key),
            };
            let (old, new) = (old.as_deref(), new.as_deref());
            self.update_cluster(key, old, new, snapshot);
            secrets.replace_cluster(key, old, new);
            if track(&mut self.backends, &key.endpoints, old.is_some(), new.is_some()) {
                self.stale.endpoints.insert(key.endpoints.clone());
            }
            let has_zones = |cluster: Option<&Cluster>| cluster.is_some_and(|one| one.policy.zones.is_some());
            if track(&mut self.zone_aware, &key.endpoints, has_zones(old), has_zones(new)) {
                rezoned.insert(key.endpoints.clone());
            }
        }
        let mut endpoints = mem::take(&mut self.stale.endpoints);
        endpoints.iter().for_each(|key| self.update_endpoints(key, model, snapshot));
        keys.extend(rezoned.iter().flat_map(|backend| self.clusters_of(backend)).cloned());
        endpoints.append(&mut rezoned);
        UpstreamKeys { clusters: keys, endpoints }
    }

    /// The cluster to send. A plain one that is not used itself gets the TLS settings of its first variant.
    fn desired_cluster(&self, key: &ClusterKey, model: &Model) -> Option<Arc<Cluster>> {
        if self.uses.contains(key) {
            return model.clusters.get(key).cloned();
        }
        let (_, next) = self.clusters.range(key..).find(|(other, _)| *other != key)?;
        let is_variant = older_proxies::plain_key(&next.key).as_ref() == Some(key);
        is_variant.then(|| Arc::new(Cluster::new(key.clone(), next.tls.clone())))
    }

    fn update_cluster(
        &self,
        key: &ClusterKey,
        old: Option<&Cluster>,
        new: Option<&Cluster>,
        snapshot: &mut Snapshot,
    ) {
        let Some(new) = new else { return snapshot.remove(ResourceType::NativeCluster, &key.to_string()) };
        let body = self.body(new);
        let is_current = !(self.has_new_tls_defaults && new.tls.is_some());
        if !(is_current && old.is_some_and(|old| self.body(old) == body)) {
            snapshot.insert(ResourceType::NativeCluster, encode_cluster(body));
        }
    }

    fn update_endpoints(&mut self, key: &EndpointsKey, model: &Model, snapshot: &mut Snapshot) {
        match model.endpoints.get(key).filter(|_| self.backends.contains(key)) {
            Some(new) => {
                if self.endpoints.insert(key.clone(), Arc::clone(new)).as_ref() != Some(new) {
                    snapshot.insert(ResourceType::NativeEndpoints, encode_endpoints(new));
                }
            }
            None => {
                self.endpoints.remove(key);
                snapshot.remove(ResourceType::NativeEndpoints, &names::endpoints(key));
            }
        }
    }

    fn body(&self, cluster: &Cluster) -> ClusterBody {
        ClusterBody::from_model(cluster, &self.tls_defaults)
    }

    fn clusters_of<'i>(&'i self, backend: &'i EndpointsKey) -> impl Iterator<Item = &'i ClusterKey> {
        let first = ClusterKey::new(backend.clone(), UpstreamProtocol::Http1); // the least protocol
        self.clusters.range(first..).map(|(key, _)| key).take_while(move |key| key.endpoints == *backend)
    }

    /// All clusters and endpoints that are encoded.
    pub(super) fn keys(&self) -> UpstreamKeys {
        let (clusters, endpoints) = (self.clusters.keys().cloned(), self.endpoints.keys().cloned());
        UpstreamKeys { clusters: clusters.collect(), endpoints: endpoints.collect() }
    }

    /// The body of a cluster, if any cluster of its backend has zone-aware routing.
    pub(super) fn zone_aware_cluster(&self, key: &ClusterKey) -> Option<ClusterBody> {
        let cluster = self.zone_aware.contains(&key.endpoints).then(|| self.clusters.get(key))??;
        Some(self.body(cluster))
    }

    /// The endpoints of a backend, unless it has zone-aware routing, which needs all of them in the proxy.
    pub(super) fn selectable_endpoints(&self, key: &EndpointsKey) -> Option<&Arc<Endpoints>> {
        self.endpoints.get(key).filter(|_| !self.zone_aware.contains(key))
    }
}

/// The keys that were added, changed or removed, possibly with duplicates.
fn changed_keys<K: Clone + Ord, V>(
    old: &Arc<SharedMap<K, Arc<V>>>,
    new: &Arc<SharedMap<K, Arc<V>>>,
) -> impl Iterator<Item = K> {
    let changed = (!Arc::ptr_eq(old, new)).then(|| [new.changed_since(old), old.changed_since(new)]);
    changed.into_iter().flatten().flatten().map(|entry| entry.0.clone())
}

/// Records whether a cluster counted and now counts for its backend. Returns whether it is the first or was the last.
fn track(counts: &mut UseCounts<EndpointsKey>, backend: &EndpointsKey, before: bool, now: bool) -> bool {
    match (before, now) {
        (false, true) => counts.add(backend),
        (true, false) => counts.remove(backend),
        _ => false,
    }
}

pub(super) fn encode_cluster(body: ClusterBody) -> Arc<Resource> {
    let policy = body.tls.as_ref().map(|tls| tls.origin.clone());
    let origins = [body.key.endpoints.origin.clone()].into_iter().chain(policy).collect();
    let (kind, name) = (ResourceType::NativeCluster, body.key.to_string().into());
    let is_variant = body.key.variant.is_some();
    let resource = if older_proxies::may_downgrade_cluster(&body) {
        cbor::resource_with_filters(kind, name, Arc::new(body), origins, older_proxies::downgrade_cluster)
    } else {
        cbor::resource(kind, name, &body, origins)
    };
    match is_variant {
        true => Arc::new(Arc::unwrap_or_clone(resource).sent_only_if(older_proxies::decodes_variants)),
        false => resource,
    }
}

pub(super) fn encode_endpoints(endpoints: &Endpoints) -> Arc<Resource> {
    let origins = vec![endpoints.key.origin.clone()];
    cbor::resource(ResourceType::NativeEndpoints, names::endpoints(&endpoints.key), endpoints, origins)
}
