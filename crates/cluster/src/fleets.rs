//! Reconciles the Kubernetes objects of fleets and reports their status. A fleet is the set of proxy pods of one
//! Gateway, or of a GatewayClass that merges its Gateways.
//!
//! That Gateway or GatewayClass is the fleet's *owner*. The fleet's objects are its Deployment, its Service and so on.
//!
//! Only the leader writes. It uses server-side apply, and only when something differs. An object that we did not create for the
//! fleet is never modified, even if its name matches. An object that is no longer desired is deleted, once fresh reads from the
//! API server confirm that (see `deletions`). If the owner itself is deleted, Kubernetes garbage-collects the fleet's objects.
//!
//! Read in this order:
//!
//! - [`FleetInputs`]: which fleets exist.
//! - [`FleetWriter`]: the handle of the reconciler.
//! - `observed`, `diff` and `executor`: the live objects, the actions that they need, and running those.
//! - `status`, with `nodes` and `load_balancer`: a fleet's addresses and readiness.
//! - `rollouts`: whether the rollout of a fleet's pods is stuck.
//! - [`FleetServiceTracker`]: a fleet's IP families, and where its pods run.
//! - [`FleetPods`]: where the pods' metrics are.

mod desired;
mod diff;
mod executor;
mod json;
mod load_balancer;
mod nodes;
mod observed;
mod pods;
mod reconciler;
mod rollouts;
mod services;
mod status;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kube::Client;
use portcullis_api::ObjectKey;
use portcullis_fleet::cluster::Manifest;
use portcullis_store::PublishedAddress;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinSet;

use crate::deletions::{Basis, Namespaces};
pub(crate) use desired::declared_ports;
pub use desired::{EffectiveEnvoyProxy, FleetInputs, FleetOptions};
pub use pods::{FleetPod, FleetPods};
pub use rollouts::StalledRollouts;
pub use services::{FleetServiceTracker, PodLocation, PodLocations};

/// The desired state of a fleet.
#[derive(Clone, Debug, PartialEq)]
pub enum DesiredFleet {
    /// The fleet should have exactly these objects.
    Objects {
        /// The uid of the fleet's owner.
        uid: Arc<str>,
        /// The objects, in creation order.
        manifests: Arc<[Manifest]>,
    },
    /// Leave the live objects as they are, because the desired ones cannot be determined.
    Stay {
        /// The uid of the fleet's owner.
        uid: Arc<str>,
        /// Why the desired objects cannot be determined.
        why: Arc<str>,
    },
}

impl DesiredFleet {
    /// The uid of the fleet's owner.
    fn uid(&self) -> &Arc<str> {
        match self {
            Self::Objects { uid, .. } | Self::Stay { uid, .. } => uid,
        }
    }
}

/// The desired state of every fleet, keyed by its owner.
pub(crate) type DesiredFleets = BTreeMap<ObjectKey, DesiredFleet>;

/// The desired fleets, together with what they were computed from.
#[derive(Debug, Default, PartialEq)]
struct DesiredState {
    /// `None` until the store, our cache of the cluster, is synced.
    fleets: Option<DesiredFleets>,
    /// The namespaces that the store covers, or `None` for all. We must not touch objects in any other namespace. We do not see the
    /// Gateways there, so every object would look as if its owner no longer wanted it.
    namespaces: Namespaces,
    /// For each fleet, the revisions of the objects that it was computed from. They are checked before any of its objects is deleted.
    bases: BTreeMap<ObjectKey, Basis>,
    /// The `controllerName`s of our classes, if they are known.
    controllers: Vec<Arc<str>>,
}

/// All fleets that should exist. The argument of [`FleetWriter::set_plan`].
#[derive(Debug)]
pub struct FleetPlan(DesiredState);

impl FleetPlan {
    /// A plan with these fleets, keyed by their owners. It covers all namespaces.
    #[must_use]
    pub fn new(fleets: BTreeMap<ObjectKey, DesiredFleet>) -> FleetPlan {
        FleetPlan(DesiredState { fleets: Some(fleets), ..DesiredState::default() })
    }

    /// Limits the plan to these namespaces. `None` means all. Objects in other namespaces are neither read nor written.
    #[must_use]
    pub fn namespaces(self, namespaces: Option<Arc<BTreeSet<Arc<str>>>>) -> FleetPlan {
        FleetPlan(DesiredState { namespaces, ..self.0 })
    }

    /// Records the inputs that the fleets were computed from, and takes the namespaces from those inputs too.
    ///
    /// An object that a fleet no longer needs is then deleted only if the API server confirms that these inputs are up to date.
    #[must_use]
    pub fn computed_from(self, inputs: &FleetInputs<'_>) -> FleetPlan {
        let mut state = self.0;
        if let Some(fleets) = &state.fleets {
            state.bases =
                fleets.keys().map(|owner| (owner.clone(), Basis::for_owner(inputs.store, owner))).collect();
        }
        state.namespaces = inputs.store.watched_namespaces().cloned();
        state.controllers = inputs.controllers.to_vec();
        FleetPlan(state)
    }
}

/// The observed status of a fleet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FleetStatus {
    /// The fleet's owner.
    pub fleet: ObjectKey,
    /// The fleet's addresses. `None` while it has no Service.
    pub addresses: Option<Arc<[PublishedAddress]>>,
    /// Why the fleet cannot serve yet, if so. Quotes the API server when a write was rejected.
    pub awaits: Option<Arc<str>>,
    /// The errors that the load balancer reports for the fleet's Service, if any.
    pub load_balancer_error: Option<Arc<str>>,
    /// Why the fleet's objects are not the desired ones, if so: its settings are invalid, or a write failed.
    pub update_error: Option<Arc<str>>,
}

impl FleetStatus {
    /// The status of a fleet without objects.
    #[doc(hidden)]
    #[must_use]
    pub fn empty(fleet: &ObjectKey) -> FleetStatus {
        FleetStatus {
            fleet: fleet.clone(),
            addresses: None,
            awaits: None,
            load_balancer_error: None,
            update_error: None,
        }
    }
}

/// A fleet's status, and the owner that it was computed for.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FleetObservation {
    /// The uid of the fleet's owner. It tells a Gateway from a deleted one of the same name. `None` if the fleet is no longer
    /// desired.
    pub owner_uid: Option<Arc<str>>,
    /// The fleet's status.
    pub status: FleetStatus,
}

/// A reason to check that fleets still have their Secrets. `FleetWriter` only watches those Secrets. The code that
/// receives these events writes them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SecretEvent {
    /// This Secret was deleted.
    Deleted(ObjectKey),
    /// The Secrets were listed again, so any of them may have changed unnoticed.
    Listed,
}

/// Reconciles the objects of fleets while this controller is the leader, and reports their status.
#[derive(Debug)]
pub struct FleetWriter {
    desired: watch::Sender<Option<Arc<DesiredState>>>,
    statuses: mpsc::UnboundedReceiver<FleetObservation>,
    pods: watch::Receiver<Option<Arc<FleetPods>>>,
    stalled_rollouts: watch::Receiver<StalledRollouts>,
    secret_events: broadcast::Sender<SecretEvent>,
    /// The reconciler's task, which is aborted on drop.
    _tasks: JoinSet<()>,
}

impl FleetWriter {
    /// Starts on the current runtime. `controller` is our `controllerName`: fleets that were created under another name are left
    /// alone. Nothing is written until `set_plan` is called.
    #[must_use]
    pub fn start(client: Client, controller: Arc<str>, leading: watch::Receiver<bool>) -> FleetWriter {
        let (desired, desired_receiver) = watch::channel(None);
        let (status_sender, statuses) = mpsc::unbounded_channel();
        let reconciler =
            reconciler::Reconciler::new(client, controller, leading, desired_receiver, status_sender);
        let pods = reconciler.pods();
        let stalled_rollouts = reconciler.stalled_rollouts();
        let secret_events = reconciler.secret_events();

        let mut tasks = JoinSet::new();
        tasks.spawn(reconciler.run());
        FleetWriter { desired, statuses, pods, stalled_rollouts, secret_events, _tasks: tasks }
    }

    /// Follows the running pods of fleets, whether or not this controller is the leader. `None` while they have not been
    /// listed in every namespace.
    #[must_use]
    pub fn pods(&self) -> watch::Receiver<Option<Arc<FleetPods>>> {
        self.pods.clone()
    }

    /// Follows the stalled rollouts of fleets, whether or not this controller is the leader.
    #[doc(hidden)]
    #[must_use]
    pub fn stalled_rollouts(&self) -> watch::Receiver<StalledRollouts> {
        self.stalled_rollouts.clone()
    }

    /// Follows the Secrets that have a fleet's label. This writer only watches them, on behalf of the code that writes them.
    #[must_use]
    pub fn secret_events(&self) -> broadcast::Receiver<SecretEvent> {
        self.secret_events.subscribe()
    }

    /// Starts watching the fleets' objects in all namespaces, before the first plan is set. The statuses are then known as soon as
    /// that plan arrives. Does nothing if a plan has been set.
    pub fn prefetch(&self) {
        if self.desired.borrow().is_none() {
            // The default state has no fleets (`None`), so nothing is written, and it covers all namespaces.
            self.desired.send_replace(Some(Arc::default()));
        }
    }

    /// Sets the complete desired state: a fleet that is not listed is deleted once the API server confirms that its
    /// owner should have none. Call it only once the store is synced.
    pub fn set_plan(&self, plan: FleetPlan) {
        let FleetPlan(state) = plan;
        self.desired.send_if_modified(|desired| {
            let is_new = desired.as_deref() != Some(&state);
            if is_new {
                *desired = Some(Arc::new(state));
            }
            is_new
        });
    }

    /// Waits for the next change in a fleet's status. A fleet that is no longer desired is reported with an empty
    /// status.
    pub async fn next_status(&mut self) -> FleetStatus {
        self.next_observation().await.status
    }

    /// Like [`Self::next_status`], with the uid of the fleet's owner.
    #[doc(hidden)]
    pub async fn next_observation(&mut self) -> FleetObservation {
        match self.statuses.recv().await {
            Some(observation) => observation,
            None => std::future::pending().await, // the reconciler ended with its runtime
        }
    }
}
