//! The registry of clusters. A *cluster* is a backend together with the way to reach it. Its *targets* are its endpoints,
//! each with the protocol, TLS and connection settings to use.
//!
//! Compiled rules own their clusters. The registry lets rules share a cluster, and updates its endpoints in place, so that a
//! change of endpoints recompiles no rule. The registry refers to a cluster only weakly, and `remove_unused` forgets the
//! cluster once the last rule has dropped it.
//!
//! The registry has three levels:
//!
//! 1. A backend.
//! 2. Its *variants*: one for each traffic policy that it is used with.
//! 3. Each variant's *entries*: one cluster for each protocol and each Gateway's TLS settings.

use std::cell::RefCell;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Weak};

use hashbrown::HashMap;
use portcullis_model::{ClusterKey, Endpoints, EndpointsKey, Locality, Model, UpstreamProtocol, UpstreamTls};

use crate::upstream::{
    Cluster, ClusterPolicy, ClusterState, ClusterTargets, ConnectionSettings, EndpointSet, EndpointSets,
    GatewayTls, Monitors, RetryWindows, TargetTemplate, Targets, TlsClient, UpstreamServices,
};

type Map<K, V> = HashMap<K, V, foldhash::fast::RandomState>;

/// The variants of one backend's clusters, by the variant's name in the `ClusterKey`. One backend may have thousands.
type Variants = Map<Option<Arc<str>>, ClusterVariant>;

/// The clusters that rules use. A backend has one for each traffic policy, protocol and [`GatewayTls`] that it is used with.
pub(crate) struct Clusters {
    by_backend: RefCell<Map<EndpointsKey, Variants>>,
    context: RefCell<TargetContext>,
    /// Updated clusters that the workers have not received yet.
    updated: Vec<Arc<Cluster>>,
    /// Each cluster sends its key here when it is dropped, and `remove_unused` receives it.
    dropped: (Sender<ClusterKey>, Receiver<ClusterKey>),
    model: Arc<Model>,
}

/// What the targets of all clusters are built with.
struct TargetContext {
    targets: Targets,
    retry_windows: RetryWindows,
    endpoint_sets: Arc<EndpointSets>,
    services: Arc<UpstreamServices>,
    /// The proxy's locality.
    locality: Locality,
}

/// The clusters of one backend under one traffic policy. They differ in protocol or in the Gateway's TLS settings.
struct ClusterVariant {
    entries: Vec<ClusterEntry>,
    shared: VariantState,
}

/// What the clusters of one variant share. It is kept when the policy is edited.
struct VariantState {
    /// The endpoints and their health.
    endpoint_set: Arc<EndpointSet>,
    /// The state of the policy's limits, such as its circuit breaker. Created for the first policy that is not the
    /// default.
    counters: Option<Arc<ClusterState>>,
    /// The active health checks, which the clusters' targets keep alive.
    monitors: Weak<Monitors>,
}

/// A cluster and the configuration it was built from.
struct ClusterEntry {
    cluster: Weak<Cluster>,
    protocol: UpstreamProtocol,
    /// The cluster's latest definition in the model.
    definition: Option<Arc<portcullis_model::Cluster>>,
    /// The cluster's latest endpoints in the model.
    endpoints: Option<Arc<Endpoints>>,
    gateway_tls: GatewayTls,
    /// The backend's TLS configuration and the client built from it, which is reused while that is unchanged.
    tls: Option<(Arc<UpstreamTls>, Arc<TlsClient>)>,
    settings: Option<Arc<ConnectionSettings>>,
}

impl Clusters {
    /// Makes new client connections look up the address that their client connected to.
    pub(super) fn require_local_addresses(&self) {
        self.context.borrow().services.require_local_addresses();
    }

    pub(super) fn new(
        endpoint_sets: &Arc<EndpointSets>,
        services: &Arc<UpstreamServices>,
        locality: Locality,
    ) -> Clusters {
        let context = TargetContext {
            targets: Targets::default(),
            retry_windows: RetryWindows::default(),
            endpoint_sets: Arc::clone(endpoint_sets),
            services: Arc::clone(services),
            locality,
        };
        Clusters {
            by_backend: RefCell::default(),
            context: RefCell::new(context),
            updated: Vec::new(),
            dropped: channel(),
            model: Arc::default(),
        }
    }

    /// Sets the proxy's locality.
    pub(super) fn set_locality(&mut self, locality: Locality) {
        let context = self.context.get_mut();
        if context.locality == locality {
            return;
        }
        context.locality = locality;

        let variants = self.by_backend.get_mut().values_mut().flat_map(Map::values_mut);
        for ClusterVariant { entries, shared } in variants {
            for entry in entries.iter_mut().filter(|entry| entry.is_in_model(&self.model)) {
                self.updated.extend(entry.update_targets(shared, context));
            }
        }
    }

    /// The clusters whose endpoints have changed since the last call.
    pub(super) fn take_updated(&mut self) -> Arc<[Arc<Cluster>]> {
        std::mem::take(&mut self.updated).into()
    }

    /// The cluster with this key, for a listener with these TLS settings. It is created if no rule uses it yet.
    pub(super) fn cluster(&self, key: &ClusterKey, gateway_tls: &GatewayTls) -> Arc<Cluster> {
        let mut by_backend = self.by_backend.borrow_mut();
        let mut context = self.context.borrow_mut();

        let variant = by_backend.entry_ref(&key.endpoints).or_default().entry(key.variant.clone());
        let ClusterVariant { entries, shared } = variant.or_insert_with(|| {
            let endpoint_set = context.endpoint_sets.get_or_insert(&key.endpoints, key.variant.as_ref());
            ClusterVariant {
                entries: Vec::new(),
                shared: VariantState { endpoint_set, counters: None, monitors: Weak::new() },
            }
        });

        let mut matching = entries
            .iter()
            .filter(|entry| entry.protocol == key.protocol && entry.gateway_tls == *gateway_tls);
        if let Some(cluster) = matching.find_map(|entry| entry.cluster.upgrade()) {
            return cluster;
        }

        let (on_drop, _) = &self.dropped;
        let cluster = Arc::new(Cluster::new(key.clone(), on_drop.clone(), context.endpoint_sets.clock()));
        let mut entry = ClusterEntry {
            cluster: Arc::downgrade(&cluster),
            protocol: key.protocol,
            definition: self.model.clusters.get(key).cloned(),
            endpoints: self.model.endpoints.get(&key.endpoints).cloned(),
            gateway_tls: gateway_tls.clone(),
            tls: None,
            settings: None,
        };
        entry.update_targets(shared, &mut context);
        entries.reserve_exact(1); // nearly all variants have one
        entries.push(entry);
        cluster
    }

    /// Applies a model. Changes to clusters and endpoints take effect at once: a new backend has endpoints before a
    /// rule routes to it, and one that now requires TLS is never reached in plaintext.
    pub(super) fn update(&mut self, model: &Arc<Model>) {
        self.remove_unused(); // clusters that workers have released need no update
        let old = std::mem::replace(&mut self.model, Arc::clone(model));
        let by_backend = self.by_backend.get_mut();
        let context = self.context.get_mut();

        // Clusters whose definition has changed.
        for (key, definition) in model.clusters.changed_since(&old.clusters).iter().map(Arc::as_ref) {
            let variant =
                by_backend.get_mut(&key.endpoints).and_then(|variants| variants.get_mut(&key.variant));
            let Some(ClusterVariant { entries, shared }) = variant else { continue };
            for entry in entries.iter_mut().filter(|entry| entry.protocol == key.protocol) {
                entry.definition = Some(Arc::clone(definition));
                entry.endpoints = model.endpoints.get(&key.endpoints).cloned();
                self.updated.extend(entry.update_targets(shared, context));
            }
        }

        // Clusters whose endpoints have changed.
        for (key, endpoints) in model.endpoints.changed_since(&old.endpoints).iter().map(Arc::as_ref) {
            let Some(variants) = by_backend.get_mut(key) else { continue };
            for ClusterVariant { entries, shared } in variants.values_mut() {
                for entry in entries.iter_mut().filter(|entry| entry.is_in_model(model)) {
                    entry.endpoints = Some(Arc::clone(endpoints));
                    self.updated.extend(entry.update_targets(shared, context));
                }
            }
        }
    }

    /// Forgets the clusters that no rule uses any more.
    pub(super) fn remove_unused(&mut self) {
        let by_backend = self.by_backend.get_mut();
        let (_, dropped_keys) = &self.dropped;
        for ClusterKey { endpoints, variant: name, .. } in dropped_keys.try_iter() {
            let Some(variants) = by_backend.get_mut(&endpoints) else { continue };
            let Some(ClusterVariant { entries, .. }) = variants.get_mut(&name) else { continue };
            entries.retain(|entry| entry.cluster.strong_count() > 0);
            if !entries.is_empty() {
                continue;
            }

            variants.remove(&name);
            if variants.is_empty() {
                by_backend.remove(&endpoints);
            }
            self.context.get_mut().endpoint_sets.forget(endpoints, name);
        }
    }
}

impl ClusterEntry {
    /// Whether the cluster is still in the model. A cluster that has left the model may still serve its last requests. It
    /// must not be given new endpoints, because those may speak another protocol.
    fn is_in_model(&self, model: &Model) -> bool {
        self.definition.as_ref().is_some_and(|definition| model.clusters.contains_key(&definition.key))
    }

    /// Rebuilds the cluster's targets, and returns the cluster. `None` if no rule uses it any more.
    fn update_targets(
        &mut self,
        shared: &mut VariantState,
        context: &mut TargetContext,
    ) -> Option<Arc<Cluster>> {
        let cluster = self.cluster.upgrade()?;
        cluster.set_targets(self.build_targets(shared, context).unwrap_or_default());
        Some(cluster)
    }

    /// Builds the cluster's targets. `None` if its definition or endpoints are missing, or TLS cannot be set up. The
    /// cluster then gets no targets.
    fn build_targets(
        &mut self,
        shared: &mut VariantState,
        context: &mut TargetContext,
    ) -> Option<ClusterTargets> {
        let definition = Arc::clone(self.definition.as_ref()?);

        // Only a cluster with a policy has counters and connection settings. A cluster whose connections depend on the
        // request's host needs those too, so it counts as having one.
        let has_policy = ConnectionSettings::depend_on_host(&definition) || !definition.policy.is_default();
        let counters =
            if has_policy { Some(Arc::clone(shared.counters.get_or_insert_default())) } else { None };
        let previous_settings = self.settings.take();
        if let Some(counters) = &counters {
            self.settings = ConnectionSettings::update(previous_settings, &definition, &counters.circuit);
        }

        self.update_tls(&definition)?;
        let tls = self.tls.as_ref().map(|(_, client)| Arc::clone(client));
        let template = TargetTemplate { protocol: self.protocol, tls, settings: self.settings.clone() };

        // Prefer the locality that the proxy knows itself. Use the one that the controller sent only if it knows none.
        let locality = match definition.proxy_locality.as_deref() {
            Some(from_controller) if context.locality == Locality::default() => from_controller,
            _ => &context.locality,
        };
        let mut targets = if definition.is_dynamic_resolver {
            ClusterTargets::dynamic(&template)
        } else {
            shared.endpoint_set.configure(&definition.policy);
            shared.endpoint_set.update(self.endpoints.as_ref()?, locality);
            context.targets.intern(&shared.endpoint_set, &template)
        };

        let Some(counters) = counters else { return Some(targets) };
        let endpoints = (&targets.used[..], locality.zone.as_deref());
        targets.policy =
            Some(Arc::new(ClusterPolicy::new(&definition, endpoints, &counters, &mut context.retry_windows)));
        targets.monitors = shared.update_monitors(&definition, &targets, context);
        // A PROXY header names the address that the client connected to, so connections must now look that address up.
        if definition.policy.connection.proxy_protocol.is_some() {
            context.services.require_local_addresses();
        }
        Some(targets)
    }

    /// Builds the TLS client for a definition, unless its TLS settings are unchanged. `None` if TLS cannot be set up,
    /// which is logged.
    fn update_tls(&mut self, definition: &portcullis_model::Cluster) -> Option<()> {
        let previous = self.tls.take();
        let Some(tls) = &definition.tls else { return Some(()) };
        if previous.as_ref().is_some_and(|(previous_tls, _)| Arc::ptr_eq(previous_tls, tls)) {
            self.tls = previous;
            return Some(());
        }

        match TlsClient::new(tls, self.protocol, &self.gateway_tls) {
            Ok(client) => self.tls = Some((Arc::clone(tls), Arc::new(client))),
            Err(error) => {
                let backend = &definition.key.endpoints;
                tracing::error!(%backend, policy = %tls.origin, %error, "TLS cannot be set up");
                return None;
            }
        }
        Some(())
    }
}

impl VariantState {
    /// Updates and returns the variant's active health checks, if it needs any. They connect with the protocol and TLS
    /// settings of the cluster that was updated last.
    fn update_monitors(
        &mut self,
        definition: &portcullis_model::Cluster,
        targets: &ClusterTargets,
        context: &TargetContext,
    ) -> Option<Arc<Monitors>> {
        if definition.is_dynamic_resolver || !Monitors::are_needed(&definition.policy) {
            return None;
        }
        let monitors = self.monitors.upgrade().unwrap_or_default();
        monitors.update(definition, targets, &context.services, context.endpoint_sets.clock());
        self.monitors = Arc::downgrade(&monitors);
        Some(monitors)
    }
}
