//! Maintains a Service for each of our Gateways, so that in-cluster clients can reach the Gateway by name. This is for embedded mode,
//! where the proxy runs inside the controller and has no pods of its own that a Service could select.
//!
//! The Service has no selector; its EndpointSlices hold the Gateway's addresses. Both live in the Gateway's
//! namespace, are garbage-collected through an owner reference, and carry the labels and annotations of
//! `spec.infrastructure` (GEP-1762, GEP-1867). An object that we did not create for the Gateway is never modified, even if
//! its name matches.
//!
//! Read in this order: [`ServiceWriter`], `desired` (the objects), `names`, `diff` (the actions needed),
//! `executor` (the requests). [`XBackendServiceWriter`] maintains the Services of XBackends in the same way.

mod cluster_ips;
mod desired;
mod diff;
mod executor;
mod names;
#[cfg(test)]
mod tests;
mod xbackends;

use std::sync::Arc;

use kube::Client;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::{ChangeSet, ReportKey, Store};
use tokio::sync::watch;

pub use cluster_ips::ClusterIpTracker;
use executor::PlanExecutor;
pub use xbackends::XBackendServiceWriter;

/// Reconciles the Services of Gateways while this controller is the leader.
pub struct ServiceWriter {
    controllers: Vec<Arc<str>>,
    executor: PlanExecutor,
}

impl ServiceWriter {
    /// Creates a writer without writing anything. `controllers` are the `controllerName`s of our classes.
    #[must_use]
    pub fn new(client: Client, controllers: Vec<Arc<str>>, leading: watch::Receiver<bool>) -> ServiceWriter {
        ServiceWriter { controllers, executor: PlanExecutor::new(client, leading) }
    }

    /// Whether these changes can affect the Services.
    #[must_use]
    pub fn is_affected_by(&self, changes: &ChangeSet) -> bool {
        let is_relevant_object = |key: &ObjectKey| match key.kind {
            Kind::Gateway | Kind::GatewayClass | Kind::ListenerSet | Kind::ClientTrafficPolicy => true,
            Kind::Service | Kind::EndpointSlice => self.executor.tracks(key),
            _ => false,
        };

        // Reports are the facts that the store keeps beside the objects, such as a Gateway's allocated addresses. Only two types of
        // report cannot affect the Services: the rejection of an invalid object, and the addresses from `--publish-service`.
        let is_relevant_report =
            |key: &ReportKey| !matches!(key, ReportKey::Refused(_) | ReportKey::Published);
        changes.objects.iter().any(is_relevant_object) || changes.reports.iter().any(is_relevant_report)
    }

    /// Compares the live objects with the desired ones, and starts the needed writes on the current runtime.
    ///
    /// Call it with a synced store, after each change that affects it and after each change of leadership.
    pub fn reconcile(&mut self, inputs: &ServiceInputs<'_>) {
        let ServiceInputs { store, accepted, http3_ports } = *inputs;
        self.executor.run(store, || diff::plan(store, &self.controllers, accepted, http3_ports));
    }
}

/// What the Services of Gateways are computed from. The argument of [`ServiceWriter::reconcile`].
#[expect(missing_debug_implementations, reason = "it holds functions")]
pub struct ServiceInputs<'a> {
    store: &'a Store,
    accepted: &'a dyn Fn(&ObjectKey) -> bool,
    http3_ports: &'a dyn Fn(&ObjectKey) -> Vec<u16>,
}

impl<'a> ServiceInputs<'a> {
    /// `accepted` says whether a ListenerSet is accepted. Only the ports of accepted ones are exposed.
    #[must_use]
    pub fn new(store: &'a Store, accepted: &'a dyn Fn(&ObjectKey) -> bool) -> ServiceInputs<'a> {
        ServiceInputs { store, accepted, http3_ports: &|_| Vec::new() }
    }

    /// `http3_ports` returns the ports of a Gateway or ListenerSet on which a policy asks for HTTP/3. They are exposed for
    /// UDP too.
    #[must_use]
    pub fn http3_ports(self, http3_ports: &'a dyn Fn(&ObjectKey) -> Vec<u16>) -> ServiceInputs<'a> {
        ServiceInputs { http3_ports, ..self }
    }
}
