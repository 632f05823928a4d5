//! Applies xDS updates to the proxy.

use std::collections::HashSet;
use std::sync::Arc;

use portcullis_ads::names::{address_of, listener as name_of};
use portcullis_ads::{
    ReceivedResource, RejectedResource, ResourceCache, ResourceType, Update, UpdateHandler, Versions,
};
use portcullis_model::{BindAddress, Model};
use portcullis_proxy::ProxyHandle;
use portcullis_wire::ModelAssembler;

use super::bindings::{self, Bindings};
use super::state_file::Writer;

/// Assembles received resources into a model and serves it.
pub(super) struct Updates {
    assembler: ModelAssembler,
    cache: ResourceCache,
    served: Option<Arc<Model>>,
    proxy: Arc<ProxyHandle>,
    bindings: Bindings,
    state_file: Writer,
}

impl Updates {
    /// Starts with no resources.
    pub(super) fn new(proxy: Arc<ProxyHandle>, bindings: Bindings, state_file: Writer) -> Self {
        let (assembler, cache) = (ModelAssembler::new(), ResourceCache::default());
        Self { assembler, cache, served: None, proxy, bindings, state_file }
    }

    /// Loads a saved configuration. Resources that cannot be decoded, for example from another release, are
    /// skipped.
    pub(super) fn restore(&mut self, cache: &ResourceCache) {
        for kind in ResourceType::NATIVE {
            let changed: Vec<ReceivedResource> = cache.of(kind).collect();
            for RejectedResource { name, why } in self.put(kind, changed, &[]) {
                tracing::warn!(?kind, name, "skipping part of the saved configuration: {why}");
            }
        }
        self.serve();
        match self.assembler.awaits() {
            None => tracing::info!("serving the saved configuration until a controller sends updates"),
            Some(missing) => {
                tracing::warn!("the saved configuration is incomplete: it lacks {missing}");
            }
        }
    }

    /// Applies the changes to one resource type. Returns the resources that were rejected.
    fn put(
        &mut self,
        kind: ResourceType,
        changed: Vec<ReceivedResource>,
        removed: &[String],
    ) -> Vec<RejectedResource> {
        removed.iter().for_each(|name| self.cache.remove(kind, name));
        let mut accepted = ResourceCache::default();
        changed.iter().for_each(|resource| accepted.put(kind, resource));
        let rejected = self.assembler.apply(kind, changed, removed);
        // A rejected resource keeps its previous version.
        rejected.iter().for_each(|rejected| accepted.remove(kind, &rejected.name));
        self.cache.extend(accepted);
        rejected
    }

    /// Serves the latest complete model, and saves its resources.
    fn serve(&mut self) {
        let Some(model) = self.assembler.model() else { return };
        if self.served.as_ref().is_some_and(|served| Arc::ptr_eq(served, &model)) {
            return;
        }
        self.bindings.keep(&model);
        self.proxy.apply(&model);
        self.served = Some(model);
        if self.assembler.awaits().is_none() {
            self.state_file.send_replace(Some(self.cache.clone()));
        }
    }

    /// Forgets ports that cannot be bound, so that the controller sends them again.
    fn forget_ports(&mut self, ports: &[String]) {
        if !ports.is_empty() {
            self.put(ResourceType::NativePort, Vec::new(), ports);
            self.serve();
        }
    }

    /// The bind errors of those `ports` that are in the current model.
    async fn unbound(&self, ports: &[String]) -> Vec<RejectedResource> {
        let mut rejected = Vec::new();
        for name in ports {
            let is_served = |address: &BindAddress| {
                self.served.as_ref().is_some_and(|model| model.ports.contains_key(address))
            };
            let Some(address) = address_of(name).filter(is_served) else { continue };
            if let Some(failure) = self.bindings.failure(address).await {
                rejected.push(RejectedResource {
                    name: name.clone(),
                    why: bindings::nack_message(address, &failure),
                });
            }
        }
        rejected
    }
}

impl UpdateHandler for Updates {
    fn held(&mut self) -> Versions {
        // These ports came from the state file, before a controller was connected.
        let unbound: Vec<String> =
            self.bindings.failed().iter().map(|address| name_of(address).to_string()).collect();
        self.forget_ports(&unbound);
        self.cache.versions()
    }

    async fn take(&mut self, update: Update) -> Vec<RejectedResource> {
        let Update { kind, changed, removed, bytes } = update;
        let resources = changed.len() + removed.len();
        let names: Vec<String> = changed.iter().map(|resource| resource.name.clone()).collect();
        let mut rejected = self.put(kind, changed, &removed);
        self.serve();
        if kind == ResourceType::NativePort {
            let rejected_names: HashSet<&str> =
                rejected.iter().map(|rejected| rejected.name.as_str()).collect();
            let accepted: Vec<String> =
                names.into_iter().filter(|name| !rejected_names.contains(name.as_str())).collect();
            let unbound = self.unbound(&accepted).await;
            let ports: Vec<String> = unbound.iter().map(|rejected| rejected.name.clone()).collect();
            self.forget_ports(&ports);
            rejected.extend(unbound);
        }
        for RejectedResource { name, why } in &rejected {
            tracing::warn!(?kind, name, "rejected a resource and kept its previous version: {why}");
        }
        let count = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        self.proxy.count_xds_message(count(bytes), count(resources), count(rejected.len()));
        rejected
    }
}
