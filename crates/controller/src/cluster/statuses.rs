//! Decides which statuses are written to the cluster, and when.
//!
//! After a change, the condition `Programmed` is `Unknown` until the proxy reports that it has applied the change. Writing that status would
//! mean two writes in quick succession. So it is *deferred* for a moment, and normally only the final status is written.

mod deferred;

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use portcullis_api::status::{Condition, ConditionStatus, condition_status};
use portcullis_api::{Kind, Object, ObjectKey};
use portcullis_cluster::{Client, Observation, PackedJson, StatusWriter, WriteCounts};
use portcullis_controller_core::condition_tracker::status_json;
use portcullis_resolve::{ENVOY_CONTROLLER, NATIVE_CONTROLLER, Status};
use portcullis_store::Store;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::reconciler::Reconciler;
use deferred::DeferredStatuses;

/// How long a status with `Programmed: Unknown` is deferred. This is ample, because the proxy reports within milliseconds.
/// Just after our start, the wait is extended to `reconnect_deadline`, which keeps a restarted controller from overwriting
/// correct statuses with `Unknown`.
const MAX_DEFERRAL: Duration = Duration::from_secs(1);

/// What a starting controller must read before it knows the addresses of Gateways.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AddressSource {
    /// The Service of `--publish-service`.
    PublishedService,
    /// The objects of the fleets, which also say whether a fleet has a ready pod.
    Fleets,
}

/// Feeds desired and observed statuses to the status writer.
pub(super) struct Statuses {
    writer: StatusWriter,
    /// The objects observed since the last update of desired statuses.
    observed: BTreeSet<ObjectKey>,
    /// The GatewayClasses, Gateways and ListenerSets that have a desired status.
    owned: BTreeSet<ObjectKey>,
    /// The objects for which the proxy has not reported yet.
    deferred: DeferredStatuses,
    /// How long proxies may take to reconnect after our start.
    reconnect_grace: Duration,
    /// Until this time, no status with `Programmed: Unknown` is written.
    reconnect_deadline: Instant,
    /// The sources of addresses that have not been read yet.
    unread_sources: BTreeSet<AddressSource>,
    /// The objects whose statuses were not written, because they depend on an unread source.
    withheld: BTreeSet<ObjectKey>,
}

impl Statuses {
    /// Starts the status writer. `controllers` are our controller names. `reconnect_grace` is how long proxies may take
    /// to reconnect after a controller restart.
    pub(super) fn start(
        client: Client,
        controllers: Vec<Arc<str>>,
        leading: watch::Receiver<bool>,
        reconnect_grace: Duration,
    ) -> Self {
        let writer = StatusWriter::start(client, controllers, leading);
        Self {
            writer,
            observed: BTreeSet::new(),
            owned: BTreeSet::new(),
            deferred: DeferredStatuses::default(),
            reconnect_grace,
            reconnect_deadline: Instant::now() + reconnect_grace,
            unread_sources: BTreeSet::new(),
            withheld: BTreeSet::new(),
        }
    }

    /// Leaves the statuses that depend on the Gateways' addresses as they are, until [`Self::resume_addresses`] is called for `source`.
    pub(super) fn withhold_addresses(&mut self, source: AddressSource) {
        self.unread_sources.insert(source);
    }

    /// Whether statuses are withheld until `source` has been read.
    pub(super) fn awaits_addresses(&self, source: AddressSource) -> bool {
        self.unread_sources.contains(&source)
    }

    /// Records that `source` has been read. If no other source is unread, the next update includes the withheld statuses.
    pub(super) fn resume_addresses(&mut self, source: AddressSource) {
        let was_unread = self.unread_sources.remove(&source);
        if was_unread && self.unread_sources.is_empty() {
            self.observed.append(&mut self.withheld);

            // A slow API server can use up the whole grace period before any proxy could be configured, so the period starts again.
            self.reconnect_deadline = Instant::now() + self.reconnect_grace;
        }
    }

    /// The counters of status writes.
    pub(super) fn write_counts(&self) -> watch::Receiver<WriteCounts> {
        self.writer.counts()
    }

    /// Records the statuses that the API server holds.
    pub(super) fn observe(&mut self, observed: Vec<Observation>) {
        self.observed.extend(observed.iter().map(|observed| observed.key.clone()));
        self.writer.observe(observed);
    }

    /// Sets the desired status of the objects that were observed or changed.
    ///
    /// An object that is not ours has no desired status, but may still have a status that we wrote earlier. So it is passed to the writer too,
    /// with `None`, which removes our part. The exception is an object that another installation of Portcullis serves.
    pub(super) fn update_desired(&mut self, reconciler: &Reconciler, changed_objects: BTreeSet<ObjectKey>) {
        let mut objects = std::mem::take(&mut self.observed);
        objects.extend(changed_objects);

        let now = Instant::now();
        let deferral_end = (now + MAX_DEFERRAL).max(self.reconnect_deadline);
        let mut desired = Vec::with_capacity(objects.len());
        for object in objects {
            let status = reconciler.status(&object);
            let was_ours = self.track_ownership(&object, status);
            // Skip an object that another installation of Portcullis serves. An installation that runs our own proxy and one
            // that runs Envoy write under the same field manager. So the writer would mistake the other installation's status
            // for ours, and remove it.
            if status.is_none() && !was_ours && has_default_controller_name(reconciler.store(), &object) {
                continue;
            }

            if !self.unread_sources.is_empty() && status.is_some_and(depends_on_addresses) {
                self.withheld.insert(object);
                continue;
            }

            if !status.is_some_and(awaits_the_proxy) {
                self.deferred.finish(&object);
            } else if self.deferred.defers(&object, now, deferral_end) {
                continue;
            }
            desired.push((object, status.map(|status| PackedJson::new(&status_json(status)))));
        }

        if !desired.is_empty() {
            self.writer.set_desired(desired);
        }
    }

    /// Updates [`Self::owned`], and returns whether the object was in that set before.
    fn track_ownership(&mut self, object: &ObjectKey, status: Option<&Status>) -> bool {
        let is_owned =
            matches!(status, Some(Status::GatewayClass(_) | Status::Gateway(_) | Status::ListenerSet(_)));
        if is_owned {
            let is_new = self.owned.insert(object.clone());
            !is_new
        } else {
            self.owned.remove(object)
        }
    }

    /// Waits until a deferral expires, and returns the objects whose status must now be written as it is.
    pub(super) async fn overdue(&self) -> BTreeSet<ObjectKey> {
        match self.deferred.next() {
            Some(next) => sleep_until(next).await,
            None => return pending().await,
        }
        self.deferred.overdue(Instant::now())
    }
}

/// Whether an object is a GatewayClass with one of the two default `controllerName`s of Portcullis, or a Gateway or ListenerSet of such a class.
fn has_default_controller_name(store: &Store, key: &ObjectKey) -> bool {
    match store.get(key) {
        Some(Object::GatewayClass(class)) => {
            [NATIVE_CONTROLLER, ENVOY_CONTROLLER].contains(&class.spec.controller_name.as_str())
        }
        Some(Object::Gateway(gateway)) => {
            let class = ObjectKey::new(Kind::GatewayClass, "", gateway.spec.gateway_class_name.as_str());
            has_default_controller_name(store, &class)
        }
        Some(Object::ListenerSet(set)) => {
            let parent = &set.spec.parent_ref;
            let namespace = parent.namespace.as_ref().map_or(&*key.namespace, |namespace| namespace.as_str());
            has_default_controller_name(
                store,
                &ObjectKey::new(Kind::Gateway, namespace, parent.name.as_str()),
            )
        }
        _ => false,
    }
}

fn depends_on_addresses(status: &Status) -> bool {
    matches!(status, Status::Gateway(_) | Status::ListenerSet(_) | Status::Ingress(_))
}

/// Whether a `Programmed` condition is still `Unknown`.
fn awaits_the_proxy(status: &Status) -> bool {
    let is_unknown = |conditions: &[Condition]| {
        condition_status(conditions, "Programmed") == Some(&ConditionStatus::Unknown)
    };
    let (conditions, listeners) = match status {
        Status::Gateway(status) => (&status.conditions, &status.listeners),
        Status::ListenerSet(status) => (&status.conditions, &status.listeners),
        Status::GatewayClass(_)
        | Status::Route(_)
        | Status::Policy(_)
        | Status::EnvoyProxy(_)
        | Status::Backend(_)
        | Status::Ingress(_) => {
            return false;
        }
    };
    is_unknown(conditions) || listeners.iter().any(|listener| is_unknown(&listener.conditions))
}
