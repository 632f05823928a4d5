//! The reconcile loop for fleets. A *fleet* is a set of proxy pods with its Deployment, Service and so on. Its *owner* is the
//! Gateway or GatewayClass that it serves.
//!
//! After every change, the loop compares the desired objects with the live ones. If this controller is the leader, it runs one
//! task per owner to write the differences. Leader or not, it reports the fleets whose status has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use portcullis_api::{Kind, ObjectKey};
use portcullis_fleet::cluster::Resource;
use serde_json::Value;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::diff::{Action, actions, orphaned, owned_by};
use super::executor::{Executor, REQUEST_TIMEOUT};
use super::observed::{FleetWatch, ObservedState, WatchTarget, run_watch};
use super::rollouts::{RolloutTracker, StalledRollouts};
use super::status::fleet_status;
use super::{
    DesiredFleet, DesiredFleets, DesiredState, FleetObservation, FleetPods, FleetStatus, SecretEvent,
};
use crate::deletions::DeletionReason;
use crate::limits::MESSAGE_QUEUE_CAPACITY;
use crate::message::Event;
use crate::write_attempts::WriteLimits;
use crate::write_tasks::WriteTasks;

/// How long events are debounced, since a fleet's objects arrive one at a time.
const DEBOUNCE: Duration = Duration::from_millis(20);
/// The maximum number of concurrent requests.
const MAX_CONCURRENT_REQUESTS: usize = 8;

/// A message to the reconciler.
#[derive(Debug)]
pub(super) enum Message {
    /// A watch event.
    Watch(FleetWatch, Event),
    /// A write for the fleet of the owner with this uid failed for this reason, and will be retried.
    Failed(Arc<str>, Arc<str>),
    /// All actions for the fleet of the owner with this uid succeeded.
    Done(Arc<str>),
}

/// The actions started for an owner.
#[derive(PartialEq)]
struct StartedActions {
    actions: Vec<Action>,
    /// The reason for any deletions among the actions. It is checked against the API server before each deletion.
    deletion_reason: DeletionReason,
    /// A hash of each affected live object when the actions were started, or `None` if the object did not exist. If a hash changes,
    /// the actions are started again.
    fingerprints: Vec<Option<u64>>,
}

/// The task behind a `FleetWriter`.
pub(super) struct Reconciler {
    /// Our `controllerName`.
    controller: Arc<str>,
    leading: watch::Receiver<bool>,
    desired: watch::Receiver<Option<Arc<DesiredState>>>,
    status_sender: mpsc::UnboundedSender<FleetObservation>,
    pods: watch::Sender<Option<Arc<FleetPods>>>,
    rollouts: RolloutTracker,
    stalled_rollouts: watch::Sender<StalledRollouts>,
    secret_events: broadcast::Sender<SecretEvent>,
    inbox: mpsc::Receiver<Message>,
    executor: Executor,
    observed: ObservedState,
    /// The actions that were started, by the owner's uid.
    started: BTreeMap<Arc<str>, StartedActions>,
    /// The latest write error of each fleet, by the owner's uid.
    failures: BTreeMap<Arc<str>, Arc<str>>,
    /// The last reported status of each fleet.
    statuses: BTreeMap<ObjectKey, FleetObservation>,
    tasks: WriteTasks<Arc<str>>,
    watch_tasks: JoinSet<()>,
    watches: BTreeMap<FleetWatch, AbortHandle>,
    /// Whether Nodes and EndpointSlices are watched. That begins when the first fleet with a NodePort Service appears, and never ends.
    watches_nodes: bool,
}

impl Reconciler {
    pub(super) fn new(
        client: Client,
        controller: Arc<str>,
        leading: watch::Receiver<bool>,
        desired: watch::Receiver<Option<Arc<DesiredState>>>,
        status_sender: mpsc::UnboundedSender<FleetObservation>,
    ) -> Reconciler {
        let (sender, inbox) = mpsc::channel(MESSAGE_QUEUE_CAPACITY);
        let limits = WriteLimits::new("fleets", MAX_CONCURRENT_REQUESTS, REQUEST_TIMEOUT);
        let executor = Executor { client, limits, sender };
        Reconciler {
            controller,
            leading,
            desired,
            status_sender,
            pods: watch::Sender::default(),
            rollouts: RolloutTracker::default(),
            stalled_rollouts: watch::Sender::default(),
            secret_events: broadcast::Sender::new(MESSAGE_QUEUE_CAPACITY),
            inbox,
            executor,
            observed: ObservedState::default(),
            started: BTreeMap::new(),
            failures: BTreeMap::new(),
            statuses: BTreeMap::new(),
            tasks: WriteTasks::new(),
            watch_tasks: JoinSet::new(),
            watches: BTreeMap::new(),
            watches_nodes: false,
        }
    }

    pub(super) fn pods(&self) -> watch::Receiver<Option<Arc<FleetPods>>> {
        self.pods.subscribe()
    }

    pub(super) fn stalled_rollouts(&self) -> watch::Receiver<StalledRollouts> {
        self.stalled_rollouts.subscribe()
    }

    pub(super) fn secret_events(&self) -> broadcast::Sender<SecretEvent> {
        self.secret_events.clone()
    }

    /// Runs until the `FleetWriter` or the leadership channel is dropped.
    pub(super) async fn run(mut self) {
        let mut reconcile_at: Option<Instant> = None;
        loop {
            let debounce = async {
                match reconcile_at {
                    Some(reconcile_at) => sleep_until(reconcile_at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = debounce => {
                    self.reconcile();

                    // A rollout can become stalled just by the passing of time, so reconcile again then even without an event.
                    reconcile_at = self.rollouts.take_deadline();
                    continue;
                }
                changed = self.desired.changed() => if changed.is_err() { return },
                changed = self.leading.changed() => if changed.is_err() { return },
                Some(message) = self.inbox.recv() => self.handle(message),
            }

            // A later event does not postpone a reconciliation that is already planned.
            let debounced = Instant::now() + DEBOUNCE;
            reconcile_at = Some(reconcile_at.map_or(debounced, |planned| planned.min(debounced)));
        }
    }

    /// The watches that the fleets need in the namespaces that `desired` covers.
    fn needed_watches(&self, desired: &DesiredState) -> BTreeSet<FleetWatch> {
        let namespaces: Vec<Option<Arc<str>>> = match &desired.namespaces {
            Some(names) => names.iter().cloned().map(Some).collect(),
            None => vec![None],
        };
        let mut targets = Vec::from(Resource::ALL.map(WatchTarget::Resource));
        targets.extend([WatchTarget::Events, WatchTarget::Pods, WatchTarget::Secrets]);

        let mut needed = BTreeSet::new();
        if self.watches_nodes {
            targets.push(WatchTarget::Slices);
            needed.insert(FleetWatch::from(WatchTarget::Nodes));
        }
        for namespace in namespaces {
            needed.extend(targets.iter().map(|&target| FleetWatch { target, namespace: namespace.clone() }));
        }
        needed
    }

    /// Starts and stops watches to match the namespaces.
    fn update_watches(&mut self, desired: &DesiredState) {
        let needed = self.needed_watches(desired);
        for (key, task) in self.watches.extract_if(.., |key, _| !needed.contains(key)) {
            task.abort();
            self.observed.forget(&key);
        }

        for key in needed {
            let Executor { client, sender, .. } = &self.executor;
            self.watches.entry(key).or_insert_with_key(|key| {
                self.watch_tasks.spawn(run_watch(client.clone(), key.clone(), sender.clone()))
            });
        }

        while self.watch_tasks.try_join_next().is_some() {} // reap the aborted tasks
    }

    /// Whether every fleet resource has been listed in every namespace.
    fn is_listed(&self) -> bool {
        let mut resources = self.watches.keys().filter(|key| matches!(key.target, WatchTarget::Resource(_)));
        resources.all(|key| self.observed.is_listed(key))
    }

    fn handle(&mut self, message: Message) {
        match message {
            Message::Watch(key, event) if self.watches.contains_key(&key) => {
                match (key.target, &event) {
                    // `started` keeps us from repeating a write whose result the watch has not shown yet. If etcd was restored from a
                    // backup, that write may be lost and will never show. So after each list, any needed write is started afresh.
                    (WatchTarget::Resource(_), Event::Complete) => self.started.clear(),
                    (WatchTarget::Secrets, Event::Complete) => {
                        drop(self.secret_events.send(SecretEvent::Listed));
                    }
                    (WatchTarget::Secrets, Event::Deleted(secret)) => {
                        drop(self.secret_events.send(SecretEvent::Deleted(secret.key(Kind::Secret))));
                    }
                    _ => {}
                }
                self.observed.handle_event(key, event);
            }
            Message::Watch(..) => {} // from a stopped watch
            Message::Failed(owner, reason) => {
                self.failures.insert(owner, reason);
            }
            Message::Done(owner) => {
                self.failures.remove(&owner);
            }
        }
    }

    /// Brings the watches, the write tasks and the reports up to date with the desired and the live state.
    fn reconcile(&mut self) {
        let Some(desired) = self.desired.borrow_and_update().clone() else { return };
        if !self.watches_nodes
            && let Some(fleets) = &desired.fleets
        {
            self.watches_nodes = self.needs_nodes(fleets);
        }
        self.update_watches(&desired);
        self.publish_pods();

        // Nothing is compared until the plan is set and all live objects are listed. Before that, an object that exists would seem
        // to be missing.
        let Some(fleets) = &desired.fleets else { return };
        if !self.is_listed() {
            return;
        }
        if *self.leading.borrow_and_update() {
            self.write(&desired, fleets);
        } else {
            self.tasks.abort();
            self.started.clear();
            self.failures.clear();
        }

        self.publish_rollouts(fleets);
        self.report_statuses(fleets);
    }

    fn publish_rollouts(&mut self, fleets: &DesiredFleets) {
        let stalled = self.rollouts.update(&self.observed, fleets, Instant::now());
        if *self.stalled_rollouts.borrow() != stalled {
            self.stalled_rollouts.send_replace(stalled);
        }
    }

    /// Publishes the running pods, or `None` until they are listed in every namespace.
    fn publish_pods(&self) {
        let mut watches = self.watches.keys().filter(|key| key.target == WatchTarget::Pods);
        let is_listed = watches.all(|key| self.observed.is_listed(key));
        self.pods.send_replace(is_listed.then(|| Arc::new(self.observed.pods())));
    }

    /// Whether some fleet has a NodePort Service, so that its status needs the addresses of the nodes.
    fn needs_nodes(&self, fleets: &DesiredFleets) -> bool {
        let is_node_port = |object: &Value| {
            object.pointer("/spec/type").is_some_and(|service_type| service_type == "NodePort")
        };
        let uses_node_ports = |desired_fleet: &DesiredFleet| match desired_fleet {
            DesiredFleet::Objects { manifests, .. } => {
                manifests.iter().any(|manifest| is_node_port(&manifest.body))
            }
            DesiredFleet::Stay { uid, .. } => {
                owned_by(&self.observed, uid).any(|(_, object)| is_node_port(&object.content))
            }
        };
        fleets.values().any(uses_node_ports)
    }

    /// The actions that each owner needs, by the owner's uid. Each list comes with the reason for any deletions in it.
    fn pending_actions(
        &self,
        state: &DesiredState,
        fleets: &DesiredFleets,
    ) -> BTreeMap<Arc<str>, (Vec<Action>, DeletionReason)> {
        let mut pending = BTreeMap::new();
        for (owner, fleet) in fleets {
            let actions = actions(&self.observed, &self.controller, fleet);
            if !actions.is_empty() {
                let basis = state.bases.get(owner).cloned().unwrap_or_default();
                pending.insert(Arc::clone(fleet.uid()), (actions, DeletionReason::Unneeded(basis)));
            }
        }

        // The objects of owners that should have no fleet are deleted.
        let owners: BTreeSet<&str> = fleets.values().map(|fleet| &**fleet.uid()).collect();
        let no_fleet = || DeletionReason::NoFleet {
            controllers: state.controllers.iter().chain([&self.controller]).cloned().collect(),
            namespaces: state.namespaces.clone(),
        };
        for (owner, action) in orphaned(&self.observed, &self.controller, &owners) {
            let (actions, _) = pending.entry(owner.into()).or_insert_with(|| (Vec::new(), no_fleet()));
            actions.push(action);
        }
        pending
    }

    /// Starts a write task for each owner whose objects differ, unless the same actions were already started.
    fn write(&mut self, state: &DesiredState, fleets: &DesiredFleets) {
        let pending_actions = self.pending_actions(state, fleets);
        self.started.retain(|owner, _| pending_actions.contains_key(owner));
        self.tasks.retain(|owner| pending_actions.contains_key(owner));

        for (owner, (actions, deletion_reason)) in pending_actions {
            let fingerprint =
                |action: &Action| self.observed.get(action.id()).map(|object| object.fingerprint);
            let fingerprints = actions.iter().map(fingerprint).collect();
            let started = StartedActions { actions, deletion_reason, fingerprints };
            if self.started.get(&owner) != Some(&started) {
                self.start_task(owner, started);
            }
        }

        // Drop the errors of tasks that finished or were cancelled.
        self.failures.retain(|owner, _| self.started.contains_key(owner));
    }

    /// Starts the task that runs an owner's actions. It replaces that owner's earlier task.
    fn start_task(&mut self, owner: Arc<str>, started: StartedActions) {
        let with_intent = |action: &Action| (action.clone(), action.intent(&self.observed));
        let writes = started.actions.iter().map(with_intent).collect();
        self.tasks.spawn(Arc::clone(&owner), |cancellation| {
            let executor = self.executor.clone();
            executor.execute(Arc::clone(&owner), writes, started.deletion_reason.clone(), cancellation)
        });
        self.started.insert(owner, started);
    }

    /// Reports the fleets whose status or owner changed, and an empty status for each fleet that is no longer desired.
    fn report_statuses(&mut self, fleets: &DesiredFleets) {
        for (owner, _) in self.statuses.extract_if(.., |owner, _| !fleets.contains_key(owner)) {
            let observation = FleetObservation { owner_uid: None, status: FleetStatus::empty(&owner) };
            let _ = self.status_sender.send(observation);
        }

        for (owner, desired_fleet) in fleets {
            let uid = desired_fleet.uid();
            let status = fleet_status(&self.observed, owner, desired_fleet, self.failures.get(uid));
            let observation = FleetObservation { owner_uid: Some(Arc::clone(uid)), status };
            if self.statuses.get(owner) != Some(&observation) {
                self.statuses.insert(owner.clone(), observation.clone());
                let _ = self.status_sender.send(observation);
            }
        }
    }
}
