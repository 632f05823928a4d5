//! On the proxy: builds the model's clusters, endpoints, certificates and CAs from the resources that the controller
//! sent.
//!
//! The model only gets the clusters that its routes and listeners use, so a cluster is built when it is first looked
//! up. A lookup returns `Err` if a resource has not arrived yet, and then no model is built until it has. A lookup
//! returns `Ok(None)` if the resource is *unusable*, for example because it was rejected for not being decodable.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use portcullis_ads::ResourceType;
use portcullis_model::{
    CaBundle, CaSet, Certificate, ClientValidation, Cluster, ClusterKey, Endpoints, EndpointsKey, Model,
    Trust, UpstreamTls,
};

use super::build::reuse;
use super::store::{MissingResource, ResourceStore};
use crate::body::{ClientsBody, Reference, Secret, TrustBody, UpstreamTlsBody};
use crate::names;

/// Builds clusters on demand, and records which of them the model uses.
pub(super) struct Upstreams<'a> {
    store: &'a ResourceStore,
    previous: Option<&'a Model>,
    /// `None` for an unusable cluster.
    clusters: HashMap<ClusterKey, Option<Arc<Cluster>>>,
    endpoints: BTreeMap<EndpointsKey, Arc<Endpoints>>,
    pub(super) looked_up: LookedUp,
}

/// The resource names that were looked up to build a model, whether the resources were usable or not. A change to a
/// resource with any other name does not affect that model.
#[derive(Default)]
pub(super) struct LookedUp {
    pub(super) clusters: HashSet<String>,
    pub(super) endpoints: HashSet<Reference>,
}

/// All used clusters and their endpoints.
pub(super) struct Used {
    pub(super) clusters: BTreeMap<ClusterKey, Arc<Cluster>>,
    pub(super) endpoints: BTreeMap<EndpointsKey, Arc<Endpoints>>,
}

impl<'a> Upstreams<'a> {
    pub(super) fn new(store: &'a ResourceStore, previous: Option<&'a Model>) -> Upstreams<'a> {
        Upstreams {
            store,
            previous,
            clusters: HashMap::new(),
            endpoints: BTreeMap::new(),
            looked_up: LookedUp::default(),
        }
    }

    /// Takes the clusters and endpoints that were used.
    pub(super) fn take_used(&mut self) -> Used {
        let clusters = self.clusters.drain().filter_map(|(key, cluster)| Some((key, cluster?)));
        Used { clusters: clusters.collect(), endpoints: std::mem::take(&mut self.endpoints) }
    }

    /// The cluster with this key, which is built and recorded as used on the first call. `None` if it is unusable: it
    /// was rejected, or its TLS settings cannot be built.
    pub(super) fn cluster(&mut self, key: &ClusterKey) -> Result<Option<&Arc<Cluster>>, MissingResource> {
        if !self.clusters.contains_key(key) {
            let name = key.to_string();
            let cluster = self.build_cluster(key, &name)?;
            self.looked_up.clusters.insert(name);
            if cluster.is_some() {
                self.use_endpoints(&key.endpoints)?;
            }
            self.clusters.insert(key.clone(), cluster);
        }
        Ok(self.clusters.get(key).and_then(Option::as_ref))
    }

    fn build_cluster(&self, key: &ClusterKey, name: &str) -> Result<Option<Arc<Cluster>>, MissingResource> {
        let Some(body) = self.store.clusters.get(ResourceType::NativeCluster, name)? else {
            return Ok(None);
        };
        let previous = self.previous.and_then(|model| model.clusters.get(key));
        let mut tls = None;
        if let Some(settings) = &body.tls {
            tls = self.tls(settings, previous.and_then(|cluster| cluster.tls.as_ref()))?;

            // A cluster that requires TLS must not fall back to plaintext.
            if tls.is_none() {
                return Ok(None);
            }
        }

        let cluster = Cluster {
            key: key.clone(),
            tls,
            policy: body.policy.clone(),
            is_dynamic_resolver: body.is_dynamic_resolver,
            proxy_locality: body.proxy_locality.clone(),
        };
        Ok(Some(reuse(previous, cluster)))
    }

    /// Records a cluster's endpoints as used. If their resource was rejected, the cluster gets no endpoints.
    fn use_endpoints(&mut self, key: &EndpointsKey) -> Result<(), MissingResource> {
        if !self.endpoints.contains_key(key) {
            let name = names::endpoints(key);
            let received = self.store.endpoints.get(ResourceType::NativeEndpoints, &name)?;
            self.looked_up.endpoints.insert(name);
            let previous = self.previous.and_then(|model| model.endpoints.get(key));
            let empty = || reuse(previous, Endpoints { key: key.clone(), endpoints: Vec::new() });
            self.endpoints.insert(key.clone(), received.map_or_else(empty, Arc::clone));
        }
        Ok(())
    }

    /// A cluster's TLS settings. `None` if its CAs or client certificate are unusable.
    fn tls(
        &self,
        body: &UpstreamTlsBody,
        previous: Option<&Arc<UpstreamTls>>,
    ) -> Result<Option<Arc<UpstreamTls>>, MissingResource> {
        let previous_ca_set = previous.and_then(|tls| match &tls.trust {
            Trust::Given(set) => Some(set),
            Trust::System | Trust::Unchecked => None,
        });
        let trust = match &body.trust {
            TrustBody::System => Some(Trust::System),
            TrustBody::Unchecked => Some(Trust::Unchecked),
            TrustBody::Given(names) => self.ca_set(names, previous_ca_set)?.map(Trust::Given),
        };
        let identity = match &body.identity {
            Some(name) => self.certificate(name)?,
            None => None,
        };
        let Some(trust) = trust else { return Ok(None) };

        // A cluster that needs a client certificate is unusable without it.
        if body.identity.is_some() && identity.is_none() {
            return Ok(None);
        }
        let (options, alpn) = body.without_defaults();
        let tls = UpstreamTls {
            origin: body.origin.clone(),
            server_name: body.server_name.clone(),
            names: body.names.clone(),
            trust,
            options,
            inherits: body.inherits,
            alpn,
            identity,
        };
        Ok(Some(reuse(previous, tls)))
    }

    /// A listener's client validation. `None` if it names CAs, and none of them is usable.
    pub(super) fn client_validation(
        &self,
        body: &ClientsBody,
        previous: Option<&Arc<ClientValidation>>,
    ) -> Result<Option<Arc<ClientValidation>>, MissingResource> {
        let previous_ca_set = previous.map(|clients| &clients.authorities);

        // A validation that names no CAs is usable, unlike one whose CAs were all rejected.
        let authorities = match body.authorities.as_slice() {
            [] => Some(Arc::new(CaSet::empty())),
            names => self.ca_set(names, previous_ca_set)?,
        };
        let Some(authorities) = authorities else { return Ok(None) };
        let clients = ClientValidation {
            mode: body.mode,
            authorities,
            checks: body.checks.clone().unwrap_or_default(),
        };
        Ok(Some(reuse(previous, clients)))
    }

    /// The certificate with this name. `None` if it was rejected, or the secret is not a certificate.
    pub(super) fn certificate(&self, name: &str) -> Result<Option<Arc<Certificate>>, MissingResource> {
        Ok(match self.store.secrets.get(ResourceType::NativeSecret, name)? {
            Some(Secret::Certificate(certificate)) => Some(Arc::clone(certificate)),
            _ => None,
        })
    }

    /// The CA bundles with these names. `None` if none could be decoded.
    fn ca_set(
        &self,
        names: &[Reference],
        previous: Option<&Arc<CaSet>>,
    ) -> Result<Option<Arc<CaSet>>, MissingResource> {
        let mut bundles: Vec<Arc<CaBundle>> = Vec::with_capacity(names.len());
        for name in names {
            if let Some(Secret::Authorities(bundle)) =
                self.store.secrets.get(ResourceType::NativeSecret, name)?
            {
                bundles.push(Arc::clone(bundle));
            }
        }
        Ok(match previous {
            Some(previous) if previous.bundles() == bundles => Some(Arc::clone(previous)),
            _ => CaSet::new(bundles).map(Arc::new),
        })
    }
}

/// Updates a model's endpoints to the latest received ones.
pub(super) fn update_endpoints(model: &mut Arc<Model>, store: &ResourceStore) {
    let mut changed = Vec::new();
    for (key, previous) in model.endpoints.iter() {
        if let Ok(Some(current)) = store.endpoints.get(ResourceType::NativeEndpoints, &names::endpoints(key))
            && !Arc::ptr_eq(previous, current)
        {
            changed.push((key.clone(), Arc::clone(current)));
        }
    }
    if !changed.is_empty() {
        let model = Arc::make_mut(model);
        Arc::make_mut(&mut model.endpoints).extend(changed);
    }
}
