//! On the controller: encodes the clusters that routes and listeners use, and their endpoints.
//!
//! A *variant* is a copy of a cluster with the settings of a traffic policy. Proxies of older releases cannot decode
//! variants, and use the *plain* cluster, which lacks those settings. So the plain cluster is sent with every variant,
//! even if nothing in the model uses it.
//!
//! A *backend* is what an `EndpointsKey` names. Several clusters can share one backend, and so one set of endpoints.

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
    /// How often routes and listeners refer to each cluster.
    uses: UseCounts<ClusterKey>,
    /// The clusters that are encoded: those of the model that are in use, and the plain cluster of each variant.
    clusters: BTreeMap<ClusterKey, Arc<Cluster>>,
    /// The endpoints that are encoded: those of the backends of `clusters`.
    endpoints: HashMap<EndpointsKey, Arc<Endpoints>>,
    /// How many of `clusters` each backend has.
    backends: UseCounts<EndpointsKey>,
    /// How many of each backend's clusters have zone-aware routing.
    zone_aware: UseCounts<EndpointsKey>,
    /// The listeners' TLS defaults, which are applied to the bodies of TLS clusters.
    tls_defaults: ListenerDefaults,
    /// Whether `tls_defaults` have changed since the last update.
    has_new_tls_defaults: bool,
    /// The clusters and endpoints that may have changed, and that the next `update` must look at.
    stale: UpstreamKeys,
}

/// The keys of some clusters and endpoints.
#[derive(Default)]
pub(super) struct UpstreamKeys {
    pub(super) clusters: BTreeSet<ClusterKey>,
    pub(super) endpoints: BTreeSet<EndpointsKey>,
}

impl UpstreamIndex {
    /// Marks the used clusters and endpoints that differ between two models as stale.
    pub(super) fn mark_changed(&mut self, old: &Model, new: &Model) {
        // A new translator has nothing to mark. Its old model is empty, so the comparison would visit every cluster and
        // backend of the new model, including those that only other groups of proxies use.
        if self.uses.is_empty() {
            return;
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
        // A cluster is stale if it gains its first user or loses its last. New uses are counted first, so that a cluster
        // that stays in use does neither.
        for key in new {
            if self.uses.add(key) {
                self.stale.clusters.insert(key.clone());
            }
        }
        for key in old {
            if self.uses.remove(key) {
                self.stale.clusters.insert(key.clone());
            }
        }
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

    /// Encodes or removes the stale resources. Returns the keys of the clusters and endpoints whose versions for each
    /// locality (a proxy's node and zone) must now be derived again.
    pub(super) fn update(
        &mut self,
        model: &Model,
        secrets: &mut SecretIndex,
        snapshot: &mut Snapshot,
    ) -> UpstreamKeys {
        let mut keys = mem::take(&mut self.stale.clusters);

        // Whether a plain cluster is sent depends on its variants, so it is stale whenever one of them is.
        let plain_keys: Vec<ClusterKey> = keys.iter().filter_map(older_proxies::plain_key).collect();
        keys.extend(plain_keys);

        // The backends that start or stop having zone-aware routing.
        let mut zone_awareness_changed = BTreeSet::new();

        // A plain cluster may be derived from one of its variants, so the variants must be updated first. They sort after
        // the plain cluster, hence the reverse order.
        for key in keys.iter().rev() {
            let new = self.desired_cluster(key, model);
            let old = match &new {
                Some(new) => self.clusters.insert(key.clone(), Arc::clone(new)),
                None => self.clusters.remove(key),
            };
            let old = old.as_deref();
            let new = new.as_deref();
            self.update_cluster(key, old, new, snapshot);
            secrets.replace_cluster(key, old, new);

            if update_count(&mut self.backends, &key.endpoints, old.is_some(), new.is_some()) {
                self.stale.endpoints.insert(key.endpoints.clone());
            }
            let was_zone_aware = old.is_some_and(|cluster| cluster.policy.zones.is_some());
            let is_zone_aware = new.is_some_and(|cluster| cluster.policy.zones.is_some());
            if update_count(&mut self.zone_aware, &key.endpoints, was_zone_aware, is_zone_aware) {
                zone_awareness_changed.insert(key.endpoints.clone());
            }
        }

        let mut endpoints = mem::take(&mut self.stale.endpoints);
        for key in &endpoints {
            self.update_endpoints(key, model, snapshot);
        }

        // Zone-aware routing decides how all clusters and the endpoints of a backend are adapted to a locality.
        keys.extend(zone_awareness_changed.iter().flat_map(|backend| self.clusters_of(backend)).cloned());
        endpoints.append(&mut zone_awareness_changed);
        UpstreamKeys { clusters: keys, endpoints }
    }

    /// The cluster to send under this key, or `None` if none is needed.
    ///
    /// A plain cluster that is not used itself is still sent if it has a variant. It then gets the TLS settings of its
    /// first variant.
    fn desired_cluster(&self, key: &ClusterKey, model: &Model) -> Option<Arc<Cluster>> {
        if self.uses.contains(key) {
            return model.clusters.get(key).cloned();
        }

        // If the key has variants, the first of them is the next cluster in sort order.
        let (_, next) = self.clusters.range(key..).find(|(other, _)| *other != key)?;
        let is_variant = older_proxies::plain_key(&next.key).as_ref() == Some(key);
        is_variant.then(|| Arc::new(Cluster::new(key.clone(), next.tls.clone())))
    }

    /// Encodes or removes the resource of a cluster, unless the snapshot has its current body already.
    fn update_cluster(
        &self,
        key: &ClusterKey,
        old: Option<&Cluster>,
        new: Option<&Cluster>,
        snapshot: &mut Snapshot,
    ) {
        let Some(new) = new else {
            snapshot.remove(ResourceType::NativeCluster, &key.to_string());
            return;
        };

        // `self.body(old)` normally reproduces the body that was last encoded. It does not if the TLS defaults have
        // changed since, because it applies the new defaults. A TLS cluster is then always encoded again.
        let body = self.body(new);
        let gets_new_tls_defaults = self.has_new_tls_defaults && new.tls.is_some();
        let is_unchanged = !gets_new_tls_defaults && old.is_some_and(|old| self.body(old) == body);
        if !is_unchanged {
            snapshot.insert(ResourceType::NativeCluster, encode_cluster(body));
        }
    }

    /// Encodes the endpoints of a backend if they have changed, or removes them if they are gone or no cluster uses them.
    fn update_endpoints(&mut self, key: &EndpointsKey, model: &Model, snapshot: &mut Snapshot) {
        match model.endpoints.get(key) {
            Some(new) if self.backends.contains(key) => {
                let old = self.endpoints.insert(key.clone(), Arc::clone(new));
                if old.as_ref() != Some(new) {
                    snapshot.insert(ResourceType::NativeEndpoints, encode_endpoints(new));
                }
            }
            _ => {
                self.endpoints.remove(key);
                snapshot.remove(ResourceType::NativeEndpoints, &names::endpoints(key));
            }
        }
    }

    fn body(&self, cluster: &Cluster) -> ClusterBody {
        ClusterBody::from_model(cluster, &self.tls_defaults)
    }

    /// The keys of the encoded clusters of a backend.
    fn clusters_of<'i>(&'i self, backend: &'i EndpointsKey) -> impl Iterator<Item = &'i ClusterKey> {
        // Keys sort by backend and then by protocol. HTTP/1 is the first protocol, so this is the backend's lowest key.
        let first = ClusterKey::new(backend.clone(), UpstreamProtocol::Http1);
        self.clusters.range(first..).map(|(key, _)| key).take_while(move |key| key.endpoints == *backend)
    }

    /// All clusters and endpoints that are encoded.
    pub(super) fn keys(&self) -> UpstreamKeys {
        UpstreamKeys {
            clusters: self.clusters.keys().cloned().collect(),
            endpoints: self.endpoints.keys().cloned().collect(),
        }
    }

    /// The body of a cluster, if any cluster of its backend has zone-aware routing.
    pub(super) fn zone_aware_cluster(&self, key: &ClusterKey) -> Option<ClusterBody> {
        if !self.zone_aware.contains(&key.endpoints) {
            return None;
        }
        let cluster = self.clusters.get(key)?;
        Some(self.body(cluster))
    }

    /// The endpoints of a backend, unless it has zone-aware routing, which needs all of them in the proxy.
    pub(super) fn selectable_endpoints(&self, key: &EndpointsKey) -> Option<&Arc<Endpoints>> {
        let endpoints = self.endpoints.get(key)?;
        if self.zone_aware.contains(key) { None } else { Some(endpoints) }
    }
}

/// The keys that were added, changed or removed, possibly with duplicates.
fn changed_keys<K: Clone + Ord, V>(
    old: &Arc<SharedMap<K, Arc<V>>>,
    new: &Arc<SharedMap<K, Arc<V>>>,
) -> impl Iterator<Item = K> {
    let differences = if Arc::ptr_eq(old, new) {
        None
    } else {
        let added_or_changed = new.changed_since(old);
        let removed_or_changed = old.changed_since(new);
        Some(added_or_changed.into_iter().chain(removed_or_changed))
    };
    differences.into_iter().flatten().map(|entry| entry.0.clone())
}

/// Adds one of a backend's clusters to the backend's count, or takes it out. `was_counted` and `is_counted` say whether
/// the cluster qualified for this count before its change and after. Returns whether the count has left or reached zero.
fn update_count(
    counts: &mut UseCounts<EndpointsKey>,
    backend: &EndpointsKey,
    was_counted: bool,
    is_counted: bool,
) -> bool {
    match (was_counted, is_counted) {
        (false, true) => counts.add(backend),
        (true, false) => counts.remove(backend),
        _ => false,
    }
}

/// Encodes a cluster, with a downgrade for older proxies if it may need one. A variant is sent only to proxies that can
/// decode variants.
pub(super) fn encode_cluster(body: ClusterBody) -> Arc<Resource> {
    let tls_policy = body.tls.as_ref().map(|tls| tls.origin.clone());
    let origins = [body.key.endpoints.origin.clone()].into_iter().chain(tls_policy).collect();
    let kind = ResourceType::NativeCluster;
    let name = body.key.to_string().into();
    let is_variant = body.key.variant.is_some();
    let resource = if older_proxies::may_downgrade_cluster(&body) {
        cbor::downgradable_resource(kind, name, Arc::new(body), origins, older_proxies::downgrade_cluster)
    } else {
        cbor::resource(kind, name, &body, origins)
    };
    if is_variant {
        Arc::new(Arc::unwrap_or_clone(resource).sent_only_if(older_proxies::decodes_variants))
    } else {
        resource
    }
}

pub(super) fn encode_endpoints(endpoints: &Endpoints) -> Arc<Resource> {
    let origins = vec![endpoints.key.origin.clone()];
    cbor::resource(ResourceType::NativeEndpoints, names::endpoints(&endpoints.key), endpoints, origins)
}
