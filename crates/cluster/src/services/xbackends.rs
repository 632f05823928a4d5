//! Maintains a headless Service for each XBackend that selects pods by label. Kubernetes then lists those pods in EndpointSlices, so we
//! need not watch the pods ourselves.
//!
//! The Service is created when one of our Gateways first uses the XBackend, and is garbage-collected with the XBackend. We delete it
//! if the XBackend stops selecting pods, but not if the XBackend merely becomes unused. Every deletion must be confirmed by fresh reads
//! from the API server, and to confirm that no route uses the XBackend we would have to read and resolve the whole configuration.
//!
//! If several installations with different controller names use an XBackend, each has its own Service.

use std::sync::Arc;

use kube::Client;
use portcullis_api::k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::xbackend::XBackend;
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_fleet::cluster::{MANAGED_BY, hashed};
use portcullis_store::{CONTROLLER_ANNOTATION, Store};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::diff::{WritePlan, is_created_for};
use super::executor::PlanExecutor;
use crate::deletions::{Basis, DeletionReason};

/// Reconciles the Services of XBackends while this controller is the leader.
pub struct XBackendServiceWriter {
    controller_name: Arc<str>,
    executor: PlanExecutor,
}

impl XBackendServiceWriter {
    /// Creates a writer without writing anything. `controller_name` is this installation's `controllerName`.
    #[must_use]
    pub fn new(client: Client, controller_name: Arc<str>, leading: watch::Receiver<bool>) -> Self {
        Self { controller_name, executor: PlanExecutor::new(client, leading) }
    }

    /// Whether a change of this object, or of its status, can affect the Services.
    #[must_use]
    pub fn is_affected_by(&self, store: &Store, key: &ObjectKey) -> bool {
        match key.kind {
            Kind::XBackend => true,
            Kind::Service => {
                self.executor.tracks(key)
                    || store
                        .get(key)
                        .is_some_and(|service| is_maintained_by(service.metadata(), &self.controller_name))
            }
            _ => false,
        }
    }

    /// Compares the live Services with the desired ones, and starts the needed writes on the current runtime.
    ///
    /// Call it with a synced store, after each change that affects it and after each change of leadership. `is_used`
    /// says whether one of our Gateways uses an XBackend.
    pub fn update(&mut self, store: &Store, is_used: &dyn Fn(&ObjectKey) -> bool) {
        self.executor.run(store, || plan(store, &self.controller_name, is_used));
    }
}

/// The plan for the Services of all XBackends.
fn plan(store: &Store, controller_name: &str, is_used: &dyn Fn(&ObjectKey) -> bool) -> WritePlan {
    let is_ours = |metadata: &ObjectMeta| is_maintained_by(metadata, controller_name);
    let mut plan = WritePlan::default();
    for object in store.list(Kind::XBackend) {
        let Object::XBackend(backend) = object else { continue };
        let Some((service_key, body)) = desired_service(&object.key(), backend, controller_name) else {
            continue;
        };
        // A Service that exists is kept up to date even while its XBackend is unused.
        if is_used(&object.key()) || store.get(&service_key).is_some() {
            plan.apply(store, service_key, body, is_ours);
        }
    }

    plan.prune(store, Kind::Service, is_ours, |owner| {
        Some(DeletionReason::Unneeded(Basis::for_owner(store, owner)))
    });
    plan
}

/// Whether the controller with this name created a Service for an XBackend.
fn is_maintained_by(service: &ObjectMeta, controller_name: &str) -> bool {
    let annotation =
        service.annotations.as_ref().and_then(|annotations| annotations.get(CONTROLLER_ANNOTATION));
    annotation.is_some_and(|name| name == controller_name) && is_created_for(service, Kind::XBackend)
}

/// The Service's key and body, or `None` if the XBackend selects no pods. The Service needs no ports: the XBackend has
/// the port.
fn desired_service(key: &ObjectKey, backend: &XBackend, controller_name: &str) -> Option<(ObjectKey, Value)> {
    let selector = backend.spec.endpoint_selector.as_ref()?;
    let uid = backend.metadata.uid.as_deref()?;
    // Hashing the uid makes the name as unpredictable as one from `generateName`. Unlike with `generateName`, the name is the same each
    // time, so a repeated request creates no duplicate.
    let name =
        hashed(&format!("xbackend-{}", key.name.replace('.', "-")), &format!("{controller_name}/{uid}"));
    let owner = json!({
        "apiVersion": Kind::XBackend.api_version(), "kind": Kind::XBackend.as_str(), "name": *key.name,
        "uid": uid, "controller": true,
    });
    let body = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {
            "name": name, "namespace": *key.namespace, "labels": {MANAGED_BY.0: MANAGED_BY.1},
            "annotations": {CONTROLLER_ANNOTATION: controller_name}, "ownerReferences": [owner],
        },
        "spec": {"clusterIP": "None", "selector": selector.match_labels},
    });
    Some((ObjectKey::new(Kind::Service, &*key.namespace, name.as_str()), body))
}
