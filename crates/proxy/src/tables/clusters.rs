//! The cluster registry. Rules hold the clusters, and their endpoints are updated in place.

use std::cell::RefCell;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Weak};

use hashbrown::HashMap;
use portcullis_model::{ClusterKey, Endpoints, EndpointsKey, Locality, Model, UpstreamProtocol, UpstreamTls};

use crate::upstream::{Cluster, ClusterTargets, EndpointSet, EndpointSets, GatewayTls, Targets, TlsClient};

/// The clusters that rules use, one for each [`GatewayTls`] that a backend is used with.
pub(crate) struct Clusters {
    by_backend: RefCell<HashMap<EndpointsKey, Vec<Held>, foldhash::fast::RandomState>>,
    targets: RefCell<Targets>,
    sets: Arc<EndpointSets>,
    /// The proxy's locality.
    at: Locality,
    /// Updated clusters that the workers have not been told about yet.
    settled: Vec<Arc<Cluster>>,
    /// Backends with a cluster that is no longer used.
    dropped: (Sender<EndpointsKey>, Receiver<EndpointsKey>),
    model: Arc<Model>,
}

/// A cluster and the configuration it was built from.
struct Held {
    cluster: Weak<Cluster>,
    protocol: UpstreamProtocol,
    /// Its latest definition and endpoints in the model.
    wanted: Option<Arc<portcullis_model::Cluster>>,
    endpoints: Option<Arc<Endpoints>>,
    /// Shared by all clusters with the same endpoints.
    set: Arc<EndpointSet>,
    gateway: GatewayTls,
    tls: Option<(Arc<UpstreamTls>, Arc<TlsClient>)>,
}

impl Clusters {
    pub(super) fn new(sets: &Arc<EndpointSets>, at: Locality) -> Clusters {
        Clusters {
            by_backend: RefCell::default(),
            targets: RefCell::default(),
            sets: Arc::clone(sets),
            at,
            settled: Vec::new(),
            dropped: channel(),
            model: Arc::default(),
        }
    }

    /// Sets the proxy's locality.
    pub(super) fn locate(&mut self, at: Locality) {
        if self.at == at {
            return;
        }
        self.at = at;
        for held in self.by_backend.get_mut().values_mut().flatten().filter(|held| held.is_in(&self.model)) {
            self.settled.extend(held.settle(&self.at, self.targets.get_mut()));
        }
    }

    /// The clusters whose endpoints have changed since the last call.
    pub(super) fn take_settled(&mut self) -> Arc<[Arc<Cluster>]> {
        std::mem::take(&mut self.settled).into()
    }

    /// The cluster with this key, for a listener with these TLS settings.
    pub(super) fn cluster(&self, key: &ClusterKey, gateway: &GatewayTls) -> Arc<Cluster> {
        let mut by_backend = self.by_backend.borrow_mut();
        let variants = by_backend.entry_ref(&key.endpoints).or_default();
        let is_it = |held: &&Held| held.protocol == key.protocol && held.gateway == *gateway;
        if let Some(cluster) = variants.iter().filter(is_it).find_map(|held| held.cluster.upgrade()) {
            return cluster;
        }
        let cluster = Arc::new(Cluster::new(key.clone(), self.dropped.0.clone()));
        let mut held = Held {
            cluster: Arc::downgrade(&cluster),
            protocol: key.protocol,
            wanted: self.model.clusters.get(key).cloned(),
            endpoints: self.model.endpoints.get(&key.endpoints).cloned(),
            set: self.sets.of(&key.endpoints),
            gateway: gateway.clone(),
            tls: None,
        };
        held.settle(&self.at, &mut self.targets.borrow_mut());
        variants.reserve_exact(1); // nearly all backends have one
        variants.push(held);
        cluster
    }

    /// Applies a model. Changes to clusters and endpoints take effect at once: a new backend has endpoints before a
    /// rule routes to it, and one that now requires TLS is never reached in plaintext.
    pub(super) fn update(&mut self, model: &Arc<Model>) {
        self.sweep(); // clusters that workers have released need no update
        let old = std::mem::replace(&mut self.model, Arc::clone(model));
        let (by_backend, targets) = (self.by_backend.get_mut(), self.targets.get_mut());
        for (key, wanted) in model.clusters.changed_since(&old.clusters).iter().map(Arc::as_ref) {
            let variants = by_backend.get_mut(&key.endpoints).into_iter().flatten();
            for held in variants.filter(|held| held.protocol == key.protocol) {
                held.wanted = Some(Arc::clone(wanted));
                held.endpoints = model.endpoints.get(&key.endpoints).cloned();
                self.settled.extend(held.settle(&self.at, targets));
            }
        }
        for (key, endpoints) in model.endpoints.changed_since(&old.endpoints).iter().map(Arc::as_ref) {
            for held in by_backend.get_mut(key).into_iter().flatten().filter(|held| held.is_in(model)) {
                held.endpoints = Some(Arc::clone(endpoints));
                self.settled.extend(held.settle(&self.at, targets));
            }
        }
    }

    /// Forgets the clusters that no rule uses any more.
    pub(super) fn sweep(&mut self) {
        let by_backend = self.by_backend.get_mut();
        for backend in self.dropped.1.try_iter() {
            let Some(variants) = by_backend.get_mut(&backend) else { continue };
            variants.retain(|held| held.cluster.strong_count() > 0);
            if variants.is_empty() {
                by_backend.remove(&backend);
                self.sets.forget(&backend);
            }
        }
    }
}

impl Held {
    /// A cluster that has left the model stays unchanged for its last requests, because new endpoints may use
    /// another protocol.
    fn is_in(&self, model: &Model) -> bool {
        self.wanted.as_ref().is_some_and(|wanted| model.clusters.contains_key(&wanted.key))
    }

    /// Updates the cluster's targets and returns it, if it is still in use.
    fn settle(&mut self, at: &Locality, targets: &mut Targets) -> Option<Arc<Cluster>> {
        let cluster = self.cluster.upgrade()?;
        cluster.set_targets(self.targets(at, targets).unwrap_or_default());
        Some(cluster)
    }

    /// `None` if TLS cannot be set up.
    fn targets(&mut self, at: &Locality, targets: &mut Targets) -> Option<ClusterTargets> {
        let wanted = self.wanted.as_ref()?;
        self.tls = match (&wanted.tls, self.tls.take()) {
            (None, _) => None,
            (Some(tls), Some(known)) if Arc::ptr_eq(&known.0, tls) => Some(known),
            (Some(tls), _) => {
                let backend = &wanted.key.endpoints;
                let client = TlsClient::new(tls, self.protocol, &self.gateway).inspect_err(|error| {
                    tracing::error!(%backend, policy = %tls.origin, %error, "TLS cannot be set up");
                });
                Some((Arc::clone(tls), Arc::new(client.ok()?)))
            }
        };
        self.set.update(self.endpoints.as_ref()?, at);
        Some(
            targets
                .of(&self.set, self.protocol, self.tls.as_ref().map(|(_, client)| client))
                .with_policy(&wanted.policy),
        )
    }
}
