//! Translates a model into resources, at a cost that is proportional to what changed since the last model.
//!
//! Each submodule keeps an index of its part of the last model. It compares that with the new model, edits the
//! *snapshot* (the set of all encoded resources), and tells the next submodule what is affected. The order is
//! [`ports`], [`listeners`], [`routes`], [`upstreams`] and [`secrets`].
//!
//! A few resources depend on the node and zone that a proxy runs in. [`locality`] derives those last.

mod listeners;
mod locality;
mod ports;
mod routes;
mod secrets;
mod upstreams;

use std::sync::Arc;

use portcullis_ads::{ResourceType, Snapshot};
use portcullis_model::{Locality, Model};

use crate::references::listener_clusters;
use listeners::{ListenerIndex, ListenerUpdate};
use locality::LocalityIndex;
use ports::PortIndex;
use routes::RouteIndex;
use secrets::SecretIndex;
use upstreams::UpstreamIndex;

/// Translates successive models. Unchanged resources are not visited, and keep their allocation.
///
/// Only what the model's ports use is included. A model's fleets, which are groups of proxies with ports of their own,
/// are ignored: the caller translates each fleet separately.
pub struct NativeTranslator {
    model: Arc<Model>,
    pub(super) snapshot: Snapshot,
    ports: PortIndex,
    listeners: ListenerIndex,
    routes: RouteIndex,
    upstreams: UpstreamIndex,
    secrets: SecretIndex,
    localities: LocalityIndex,
}

impl Default for NativeTranslator {
    fn default() -> NativeTranslator {
        let mut snapshot = Snapshot::default();

        // Every type starts out present but empty. A proxy builds no model until it has had a response of each type.
        for kind in ResourceType::NATIVE {
            snapshot.replace(kind, Arc::default());
        }
        NativeTranslator {
            model: Arc::default(),
            snapshot,
            ports: PortIndex::default(),
            listeners: ListenerIndex::default(),
            routes: RouteIndex::default(),
            upstreams: UpstreamIndex::default(),
            secrets: SecretIndex::default(),
            localities: LocalityIndex::default(),
        }
    }
}

impl NativeTranslator {
    /// A translator that has seen no model.
    #[must_use]
    pub fn new() -> NativeTranslator {
        NativeTranslator::default()
    }

    /// Translates a model, and returns all its resources. The result does not depend on earlier models; only the cost
    /// does.
    pub fn update(&mut self, model: &Arc<Model>) -> &Snapshot {
        let NativeTranslator { snapshot, ports, listeners, routes, upstreams, secrets, localities, .. } =
            self;
        upstreams.mark_changed(&self.model, model);
        self.model = Arc::clone(model);

        let listener_changes = ports.update(&model.ports, snapshot);
        for ListenerUpdate { name, old, new } in listeners.update(listener_changes, snapshot) {
            let old = old.as_deref();
            let new = new.as_deref();
            routes.replace_listener(&name, old, new);
            secrets.replace_listener(&name.id, old, new);

            let old_clusters = old.into_iter().flat_map(listener_clusters);
            let new_clusters = new.into_iter().flat_map(listener_clusters);
            upstreams.replace_uses(old_clusters, new_clusters);
        }

        // Each step records what the later ones need: routes use clusters, and clusters use secrets.
        routes.update(upstreams, snapshot);
        upstreams.set_tls_defaults(listeners.tls_defaults());
        let upstream_changes = upstreams.update(model, secrets, snapshot);
        secrets.update(snapshot);
        localities.update(&upstream_changes, upstreams, snapshot);
        &self.snapshot
    }

    /// Sets where the proxies run. Each locality that is new costs a pass over all backends.
    pub fn set_localities<'l>(&mut self, localities: impl IntoIterator<Item = &'l Locality>) {
        self.localities.set(localities, &self.upstreams, &self.snapshot);
    }

    /// The resources of the last model for a proxy in one of the localities given to `set_localities`. `None` if that
    /// proxy gets the common resources, which `update` returns.
    ///
    /// A locality's resources differ in backends with topology hints, whose endpoints are selected for the proxy, and in
    /// the clusters of backends with zone-aware routing, which tell the proxy where it runs.
    #[must_use]
    pub fn snapshot_in(&self, locality: &Locality) -> Option<Snapshot> {
        self.localities.snapshot_in(locality, &self.snapshot)
    }
}
