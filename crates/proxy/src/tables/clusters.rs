//! The cluster registry. Rules hold the clusters, and their endpoints are updated in place.

use std::cell::RefCell;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Weak};

use hashbrown::HashMap;
use portcullis_model::{ClusterKey, Endpoints, EndpointsKey, Locality, Model, UpstreamProtocol, UpstreamTls};

use crate::upstream::{Cluster, ClusterTargets, EndpointSet, EndpointSets, GatewayTls, Targets, TlsClient};

/// The clusters that rules use, one for each [`GatewayTls`] that a backend is used with.
pub(crate) struct Clusters {
    by_backend: RefCell<HashMap<EndpointsKey, Vec<ClusterEntry>, foldhash::fast::RandomState>>,
    targets: RefCell<Targets>,
    sets: Arc<EndpointSets>,
    /// The proxy's locality.
    locality: Locality,
    /// Updated clusters that the workers have not received yet.
    updated: Vec<Arc<Cluster>>,
    /// Backends with a cluster that is no longer used.
    dropped: (Sender<EndpointsKey>, Receiver<EndpointsKey>),
    model: Arc<Model>,
}

/// A cluster and the configuration it was built from.
struct ClusterEntry {
    cluster: Weak<Cluster>,
    protocol: UpstreamProtocol,
    /// Its latest definition and endpoints in the model.
    definition: Option<Arc<portcullis_model::Cluster>>,
    endpoints: Option<Arc<Endpoints>>,
    /// Shared by all clusters with the same endpoints.
    set: Arc<EndpointSet>,
    gateway: GatewayTls,
    tls: Option<(Arc<UpstreamTls>, Arc<TlsClient>)>,
}

impl Clusters {
    pub(super) fn new(sets: &Arc<EndpointSets>, locality: Locality) -> Clusters {
        Clusters {
            by_backend: RefCell::default(),
            targets: RefCell::default(),
            sets: Arc::clone(sets),
            locality,
            updated: Vec::new(),
            dropped: channel(),
            model: Arc::default(),
        }
    }

    /// Sets the proxy's locality.
    pub(super) fn locate(&mut self, locality: Locality) {
        if self.locality == locality {
            return;
        }
        self.locality = locality;
        for entry in self.by_backend.get_mut().values_mut().flatten().filter(|entry| entry.is_in(&self.model))
        {
            self.updated.extend(entry.update_targets(&self.locality, self.targets.get_mut()));
        }
    }

    /// The clusters whose endpoints have changed since the last call.
    pub(super) fn take_updated(&mut self) -> Arc<[Arc<Cluster>]> {
        std::mem::take(&mut self.updated).into()
    }

    /// The cluster with this key, for a listener with these TLS settings.
    pub(super) fn cluster(&self, key: &ClusterKey, gateway: &GatewayTls) -> Arc<Cluster> {
        let mut by_backend = self.by_backend.borrow_mut();
        let variants = by_backend.entry_ref(&key.endpoints).or_default();
        let matches = |entry: &&ClusterEntry| entry.protocol == key.protocol && entry.gateway == *gateway;
        if let Some(cluster) = variants.iter().filter(matches).find_map(|entry| entry.cluster.upgrade()) {
            return cluster;
        }
        let cluster = Arc::new(Cluster::new(key.clone(), self.dropped.0.clone()));
        let mut entry = ClusterEntry {
            cluster: Arc::downgrade(&cluster),
            protocol: key.protocol,
            definition: self.model.clusters.get(key).cloned(),
            endpoints: self.model.endpoints.get(&key.endpoints).cloned(),
            set: self.sets.get_or_insert(&key.endpoints),
            gateway: gateway.clone(),
            tls: None,
        };
        entry.update_targets(&self.locality, &mut self.targets.borrow_mut());
        variants.reserve_exact(1); // nearly all backends have one
        variants.push(entry);
        cluster
    }

    /// Applies a model. Changes to clusters and endpoints take effect at once: a new backend has endpoints before a
    /// rule routes to it, and one that now requires TLS is never reached in plaintext.
    pub(super) fn update(&mut self, model: &Arc<Model>) {
        self.sweep(); // clusters that workers have released need no update
        let old = std::mem::replace(&mut self.model, Arc::clone(model));
        let (by_backend, targets) = (self.by_backend.get_mut(), self.targets.get_mut());
        for (key, definition) in model.clusters.changed_since(&old.clusters).iter().map(Arc::as_ref) {
            let variants = by_backend.get_mut(&key.endpoints).into_iter().flatten();
            for entry in variants.filter(|entry| entry.protocol == key.protocol) {
                entry.definition = Some(Arc::clone(definition));
                entry.endpoints = model.endpoints.get(&key.endpoints).cloned();
                self.updated.extend(entry.update_targets(&self.locality, targets));
            }
        }
        for (key, endpoints) in model.endpoints.changed_since(&old.endpoints).iter().map(Arc::as_ref) {
            for entry in by_backend.get_mut(key).into_iter().flatten().filter(|entry| entry.is_in(model)) {
                entry.endpoints = Some(Arc::clone(endpoints));
                self.updated.extend(entry.update_targets(&self.locality, targets));
            }
        }
    }

    /// Forgets the clusters that no rule uses any more.
    pub(super) fn sweep(&mut self) {
        let by_backend = self.by_backend.get_mut();
        for backend in self.dropped.1.try_iter() {
            let Some(variants) = by_backend.get_mut(&backend) else { continue };
            variants.retain(|entry| entry.cluster.strong_count() > 0);
            if variants.is_empty() {
                by_backend.remove(&backend);
                self.sets.forget(&backend);
            }
        }
    }
}

impl ClusterEntry {
    /// A cluster that has left the model stays unchanged for its last requests, because new endpoints may use
    /// another protocol.
    fn is_in(&self, model: &Model) -> bool {
        self.definition.as_ref().is_some_and(|definition| model.clusters.contains_key(&definition.key))
    }

    /// Updates the cluster's targets and returns it, if it is still in use.
    fn update_targets(&mut self, locality: &Locality, targets: &mut Targets) -> Option<Arc<Cluster>> {
        let cluster = self.cluster.upgrade()?;
        cluster.set_targets(self.targets(locality, targets).unwrap_or_default());
        Some(cluster)
    }

    /// `None` if TLS cannot be set up.
    fn targets(&mut self, locality: &Locality, targets: &mut Targets) -> Option<ClusterTargets> {
        let definition = self.definition.as_ref()?;
        self.tls = match (&definition.tls, self.tls.take()) {
            (None, _) => None,
            (Some(tls), Some(known)) if Arc::ptr_eq(&known.0, tls) => Some(known),
            (Some(tls), _) => {
                let backend = &definition.key.endpoints;
                let client = TlsClient::new(tls, self.protocol, &self.gateway).inspect_err(|error| {
                    tracing::error!(%backend, policy = %tls.origin, %error, "TLS cannot be set up");
                });
                Some((Arc::clone(tls), Arc::new(client.ok()?)))
            }
        };
        self.set.update(self.endpoints.as_ref()?, locality);
        Some(
            targets
                .intern(&self.set, self.protocol, self.tls.as_ref().map(|(_, client)| client))
                .with_policy(&definition.policy),
        )
    }
}
