//! Translates a model into resources, incrementally.

mod made;
mod served;

use std::collections::BTreeMap;
use std::sync::Arc;

use portcullis_ads::{Resource, ResourceType, Snapshot};
use portcullis_model::{
    CaSet, Certificate, Cluster, ClusterKey, Endpoints, EndpointsKey, Listener, Model, Trust,
};

use super::body::{ClusterBody, ListenerDefaults, Reference, Secret, SecretBody};
use super::cbor;
use crate::names;
use made::Made;
use served::Served;

/// Translates successive models. Unchanged resources are not encoded again, and keep their allocation.
///
/// Only what the model's ports use is included. The caller translates each of a model's fleets separately.
#[derive(Default)]
pub struct NativeTranslator {
    model: Arc<Model>,
    pub(super) snapshot: Snapshot,
    served: Served,
    /// The TLS defaults that `clusters` were encoded with.
    tls_defaults: ListenerDefaults,
    clusters: BTreeMap<ClusterKey, Made<Cluster, ClusterBody>>,
    endpoints: BTreeMap<EndpointsKey, Made<Endpoints, Arc<Endpoints>>>,
    secrets: BTreeMap<Reference, (Secret, Arc<Resource>)>,
}

impl NativeTranslator {
    /// A translator with an empty cache.
    #[must_use]
    pub fn new() -> NativeTranslator {
        NativeTranslator::default()
    }

    /// The resources of a model.
    pub fn update(&mut self, model: &Arc<Model>) -> &Snapshot {
        if self.snapshot.all(ResourceType::NativePort).is_none() || !serves_the_same(&self.model, model) {
            self.served = std::mem::take(&mut self.served).renewed(model);
            for (kind, resources) in self.served.resources() {
                self.snapshot.renew(kind, resources);
            }
            self.follow_tls_defaults();
        }
        self.model = Arc::clone(model);
        self.upstreams(model);
        self.secrets();
        &self.snapshot
    }

    /// Invalidates the TLS clusters if the listeners' TLS defaults have changed.
    fn follow_tls_defaults(&mut self) {
        let mut distinct = ListenerDefaults::new();
        for listener in self.served.listeners() {
            if !distinct.contains(&listener.backend_tls) {
                distinct.push(listener.backend_tls.clone());
            }
        }
        if distinct != self.tls_defaults {
            self.clusters.retain(|_, made| made.source.tls.is_none());
            self.tls_defaults = distinct;
        }
    }

    /// Updates the used clusters and their endpoints.
    fn upstreams(&mut self, model: &Model) {
        let (mut clusters, mut endpoints) = (BTreeMap::new(), BTreeMap::new());
        for key in self.served.clusters() {
            let Some(cluster) = model.clusters.get(key) else { continue };
            let known = self.clusters.remove(key);
            let made = Made::anew(
                known,
                cluster,
                || ClusterBody::of(cluster, &self.tls_defaults),
                |body| resource(cluster, body),
            );
            clusters.insert(key.clone(), made);
            let key = &key.endpoints;
            let Some(there) = model.endpoints.get(key).filter(|_| !endpoints.contains_key(key)) else {
                continue;
            };
            let known = self.endpoints.remove(key);
            let made = Made::anew(known, there, || Arc::clone(there), assignment);
            endpoints.insert(key.clone(), made);
        }
        self.snapshot.renew(ResourceType::NativeCluster, clusters.values().map(Made::resource));
        self.snapshot.renew(ResourceType::NativeEndpoints, endpoints.values().map(Made::resource));
        (self.clusters, self.endpoints) = (clusters, endpoints);
    }

    /// Updates the used certificates and CA bundles.
    fn secrets(&mut self) {
        let mut secrets = Secrets(BTreeMap::new());
        self.served.listeners().for_each(|listener| secrets.of_listener(listener));
        self.clusters.values().for_each(|cluster| secrets.of_cluster(&cluster.source));
        let made = |(name, secret): (Reference, Secret)| {
            let known = self.secrets.remove(&name).filter(|(known, _)| *known == secret);
            let resource = known.map_or_else(|| encoded(&name, &secret), |(_, resource)| resource);
            (name, (secret, resource))
        };
        let secrets: BTreeMap<_, _> = secrets.0.into_iter().map(made).collect();
        let resources = secrets.values().map(|(_, resource)| Arc::clone(resource));
        self.snapshot.renew(ResourceType::NativeSecret, resources);
        self.secrets = secrets;
    }
}

/// Whether both models have the same ports, by allocation.
fn serves_the_same(before: &Model, now: &Model) -> bool {
    before.ports.len() == now.ports.len()
        && before
            .ports
            .iter()
            .zip(&now.ports)
            .all(|(one, other)| one.0 == other.0 && Arc::ptr_eq(one.1, other.1))
}

fn resource(cluster: &Cluster, body: &ClusterBody) -> Arc<Resource> {
    let demanded = cluster.tls.as_ref().map(|tls| tls.origin.clone());
    let origins = [cluster.key.endpoints.origin.clone()].into_iter().chain(demanded).collect();
    cbor::resource(ResourceType::NativeCluster, cluster.key.to_string().into(), body, origins)
}

fn assignment(endpoints: &Arc<Endpoints>) -> Arc<Resource> {
    let origins = vec![endpoints.key.origin.clone()];
    cbor::resource(ResourceType::NativeEndpoints, names::endpoints(&endpoints.key), endpoints, origins)
}

fn encoded(name: &Reference, secret: &Secret) -> Arc<Resource> {
    let body = match secret {
        Secret::Certificate(certificate) => SecretBody::certificate(certificate),
        Secret::Authorities(bundle) => Some(SecretBody::authorities(bundle)),
    };
    let origins = vec![secret.origin().clone()];
    cbor::resource(ResourceType::NativeSecret, Arc::clone(name), &body, origins)
}

/// Secrets by name.
struct Secrets(BTreeMap<Reference, Secret>);

impl Secrets {
    fn of_listener(&mut self, listener: &Listener) {
        listener.client_certificate.iter().for_each(|shown| self.certificate(shown));
        if let Some(server) = listener.protocol.tls() {
            server.certificates.iter().for_each(|served| self.certificate(served));
            server.clients.iter().for_each(|clients| self.authorities(&clients.authorities));
        }
    }

    fn of_cluster(&mut self, cluster: &Cluster) {
        let Some(tls) = &cluster.tls else { return };
        tls.identity.iter().for_each(|shown| self.certificate(shown));
        if let Trust::Given(set) = &tls.trust {
            self.authorities(set);
        }
    }

    fn certificate(&mut self, certificate: &Arc<Certificate>) {
        let name = names::certificate(certificate.origin());
        self.0.insert(name, Secret::Certificate(Arc::clone(certificate)));
    }

    fn authorities(&mut self, set: &CaSet) {
        for bundle in set.bundles() {
            self.0.insert(names::authorities(bundle.origin()), Secret::Authorities(Arc::clone(bundle)));
        }
    }
}
