//! Applies xDS updates to our own (*native*) proxy.
//!
//! The received resources are assembled into a *model*, the complete configuration that the proxy serves. A port that cannot be bound is NACKed like an
//! invalid resource, which is how the controller learns of it.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use portcullis_ads::names::{address_of, listener as port_name};
use portcullis_ads::{
    ReceivedResource, RejectedResource, ResourceCache, ResourceType, Update, UpdateHandler, Versions,
};
use portcullis_model::{BindAddress, Model};
use portcullis_proxy::ProxyHandle;
use portcullis_telemetry::MetricFamily;
use portcullis_wire::{EnrolledPod, ModelAssembler};

use super::bindings::{self, Bindings};
use super::mesh::Interception;
use super::state_file::StateFileWriter;
use crate::reconciler::ExpiryLog;

/// Assembles received resources into a model and serves it.
pub(super) struct UpdateApplier {
    assembler: ModelAssembler,
    /// The accepted resources in their encoded form, for the state file and for reconnecting.
    cache: ResourceCache,
    /// The model that the proxy is serving.
    current_model: Option<Arc<Model>>,
    proxy: Arc<ProxyHandle>,
    /// The bind result of each port.
    bindings: Bindings,
    state_file: StateFileWriter,
    /// The connection to the mesh's agent on this node. Set only if this is a proxy of the service mesh, which binds no ports itself.
    interception: Option<Interception>,
    expiry_log: ExpiryLog,
    /// Whether the next model's certificates may differ from the current one's. Only then is their expiry checked again,
    /// because that check visits every listener.
    may_have_new_certificates: bool,
    /// Whether the proxy is connected to a controller, for its metrics.
    is_connected: Arc<AtomicBool>,
}

impl UpdateApplier {
    /// Starts with no resources.
    pub(super) fn new(
        proxy: Arc<ProxyHandle>,
        bindings: Bindings,
        state_file: StateFileWriter,
        interception: Option<Interception>,
    ) -> Self {
        let is_connected = Arc::new(AtomicBool::new(false));
        let gauge = Arc::clone(&is_connected);
        proxy.report_controller_metrics(move || {
            vec![MetricFamily::controller_connected(gauge.load(Ordering::Relaxed))]
        });

        Self {
            assembler: ModelAssembler::new(),
            cache: ResourceCache::default(),
            current_model: None,
            proxy,
            bindings,
            state_file,
            interception,
            expiry_log: ExpiryLog::default(),
            may_have_new_certificates: false,
            is_connected,
        }
    }

    /// Whether the proxy has no resources.
    pub(super) fn is_empty(&self) -> bool {
        self.cache == ResourceCache::default()
    }

    /// Loads a saved configuration. Resources that cannot be decoded, for example from another release, are
    /// skipped.
    pub(super) fn restore(&mut self, cache: &ResourceCache) {
        for kind in ResourceType::NATIVE {
            let changed: Vec<ReceivedResource> = cache.of(kind).collect();
            for RejectedResource { name, why } in self.apply_changes(kind, changed, Vec::new()) {
                tracing::warn!(?kind, name, "skipping part of the saved configuration: {why}");
            }
        }

        self.serve_latest_model();
        match self.assembler.awaits() {
            None => tracing::info!("serving the saved configuration until a controller sends updates"),
            Some(missing) => {
                tracing::warn!("the saved configuration is incomplete: it lacks {missing}");
            }
        }
    }

    /// Applies the changes to one resource type. Returns the resources that were rejected.
    fn apply_changes(
        &mut self,
        kind: ResourceType,
        mut changed: Vec<ReceivedResource>,
        mut removed: Vec<String>,
    ) -> Vec<RejectedResource> {
        self.may_have_new_certificates |= matches!(
            kind,
            ResourceType::NativeSecret | ResourceType::NativeListener | ResourceType::NativePort
        );

        for name in &removed {
            self.cache.remove(kind, name);
        }
        let mut accepted = ResourceCache::default();
        for resource in &changed {
            accepted.put(kind, resource);
        }

        // In the mesh, some resources name the client pods on this node. They are not part of the model, so they are taken out before the assembler gets
        // the rest.
        let mut rejected = Vec::new();
        if kind == EnrolledPod::KIND
            && let Some(interception) = &mut self.interception
        {
            rejected = interception.take_pods(&mut changed, &mut removed);
        }
        rejected.extend(self.assembler.apply(kind, changed, &removed));

        // A rejected resource keeps its previous version.
        for resource in &rejected {
            accepted.remove(kind, &resource.name);
        }
        self.cache.extend(accepted);
        rejected
    }

    /// Serves the latest model that the assembler has, and saves the resources if none is missing.
    fn serve_latest_model(&mut self) {
        let Some(model) = self.assembler.model() else { return };
        let is_served =
            self.current_model.as_ref().is_some_and(|current_model| Arc::ptr_eq(current_model, &model));
        let have_pods_changed = self.interception.as_ref().is_some_and(Interception::is_stale);
        if is_served && !have_pods_changed {
            return;
        }

        if !is_served {
            self.bindings.retain_ports_of(&model);
            self.proxy.apply(&model);
        }
        if let Some(interception) = &mut self.interception {
            interception.announce(&model);
        }

        let is_complete = self.assembler.awaits().is_none();
        if self.may_have_new_certificates {
            self.expiry_log.update(&model);

            // While resources are missing, a later model may still bring the new certificates.
            self.may_have_new_certificates = !is_complete;
        }

        self.current_model = Some(model);
        if is_complete {
            self.state_file.send_replace(Some(self.cache.clone()));
        }
    }

    /// Forgets ports that cannot be bound, so that the controller sends them again.
    fn remove_ports(&mut self, ports: &[String]) {
        if !ports.is_empty() {
            self.apply_changes(ResourceType::NativePort, Vec::new(), ports.to_vec());
            self.serve_latest_model();
        }
    }

    /// Waits for the result of binding each changed port, except the ports that are in `rejected` already. A port that cannot be bound is removed from the
    /// configuration, and returned as rejected.
    async fn reject_unbound_ports(
        &mut self,
        changed_ports: Vec<String>,
        rejected: &[RejectedResource],
    ) -> Vec<RejectedResource> {
        let rejected_names: HashSet<&str> = rejected.iter().map(|rejected| rejected.name.as_str()).collect();
        let accepted: Vec<String> =
            changed_ports.into_iter().filter(|name| !rejected_names.contains(name.as_str())).collect();

        let bind_failures = self.bind_failures(&accepted).await;
        let failed_ports: Vec<String> = bind_failures.iter().map(|rejected| rejected.name.clone()).collect();
        self.remove_ports(&failed_ports);
        bind_failures
    }

    /// The bind errors of those `ports` that are in the current model.
    async fn bind_failures(&self, ports: &[String]) -> Vec<RejectedResource> {
        let mut rejected = Vec::new();
        for name in ports {
            let is_served = |address: &BindAddress| {
                self.current_model.as_ref().is_some_and(|model| model.ports.contains_key(address))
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

impl UpdateHandler for UpdateApplier {
    /// The versions of the resources that we have, sent as `initial_resource_versions` when a stream opens.
    fn held(&mut self) -> Versions {
        // A port from the state file may have failed to bind while there was no controller to send a NACK to. If we leave that port out, the controller
        // sends it again, and we can NACK it then.
        let failed_ports: Vec<String> =
            self.bindings.failed().iter().map(|address| port_name(address).to_string()).collect();
        self.remove_ports(&failed_ports);
        self.cache.versions()
    }

    fn set_connected(&mut self, is_connected: bool) {
        self.is_connected.store(is_connected, Ordering::Relaxed);
    }

    /// Applies one xDS response. Returns the resources to NACK.
    async fn take(&mut self, update: Update) -> Vec<RejectedResource> {
        let Update { kind, changed, removed, bytes } = update;
        let resource_count = changed.len() + removed.len();
        let names: Vec<String> = changed.iter().map(|resource| resource.name.clone()).collect();

        let mut rejected = self.apply_changes(kind, changed, removed);
        self.serve_latest_model();

        // A proxy of the mesh binds no ports, so it has no bind results to wait for.
        if kind == ResourceType::NativePort && self.interception.is_none() {
            let bind_failures = self.reject_unbound_ports(names, &rejected).await;
            rejected.extend(bind_failures);
        }
        for RejectedResource { name, why } in &rejected {
            tracing::warn!(?kind, name, "rejected a resource and kept its previous version: {why}");
        }
        let to_u64 = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        self.proxy.count_xds_message(to_u64(bytes), to_u64(resource_count), to_u64(rejected.len()));
        rejected
    }
}
