//! The reconcile loop for fleets, each the proxy pods of one owner: a Gateway or a GatewayClass.
//!
//! After every change it compares desired and live objects, runs one write task per owner if this controller is the
//! leader, and reports the statuses that changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use kube::Client;
use portcullis_api::ObjectKey;
use portcullis_fleet::cluster::Resource;
use serde_json::Value;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::diff::{Action, actions, orphaned, owned_by};
use super::executor::Executor;
use super::observed::{ObservedState, WatchTarget, start_watch};
use super::status::fleet_status;
use super::{DesiredFleet, DesiredFleets, FleetStatus};
use crate::limits::MESSAGE_QUEUE_CAPACITY;
use crate::message::Event;
use crate::write_tasks::WriteTasks;

/// How long events are debounced, since a fleet's objects arrive one at a time.
const DEBOUNCE: Duration = Duration::from_millis(20);
/// The maximum number of concurrent requests.
const MAX_CONCURRENT_REQUESTS: usize = 8;

/// A message to the reconciler.
#[derive(Debug)]
pub(super) enum Message {
    /// A watch event.
    Watch(WatchTarget, Event),
    /// A write for this owner's fleet failed and will be retried.
    Failed(Arc<str>, Arc<str>),
    /// All actions for this owner's fleet succeeded.
    Done(Arc<str>),
}

/// The actions started for an owner.
struct StartedActions {
    actions: Vec<Action>,
    /// The fingerprints of the affected objects at that time. If one changes, the actions are started again.
    fingerprints: Vec<Option<u64>>,
}

pub(super) struct Reconciler {
    controller: Arc<str>,
    leading: watch::Receiver<bool>,
    desired: watch::Receiver<Option<Arc<DesiredFleets>>>,
    status_sender: mpsc::UnboundedSender<FleetStatus>,
    inbox: mpsc::Receiver<Message>,
    executor: Executor,
    observed: ObservedState,
    /// Keyed by the owner's uid.
    started: BTreeMap<Arc<str>, StartedActions>,
    /// The latest write error of each fleet, by the owner's uid.
    failures: BTreeMap<Arc<str>, Arc<str>>,
    /// The last reported status of each fleet.
    statuses: BTreeMap<ObjectKey, FleetStatus>,
    tasks: WriteTasks<Arc<str>>,
    watches: JoinSet<()>,
    /// Whether the watches of Nodes and EndpointSlices have been started.
    watches_nodes: bool,
}

impl Reconciler {
    pub(super) fn new(
        client: Client,
        controller: Arc<str>,
        leading: watch::Receiver<bool>,
        desired: watch::Receiver<Option<Arc<DesiredFleets>>>,
        status_sender: mpsc::UnboundedSender<FleetStatus>,
    ) -> Reconciler {
        let (sender, inbox) = mpsc::channel(MESSAGE_QUEUE_CAPACITY);
        let executor =
            Executor { client, permits: Arc::new(Semaphore::new(MAX_CONCURRENT_REQUESTS)), sender };
        Reconciler {
            controller,
            leading,
            desired,
            status_sender,
            inbox,
            executor,
            observed: ObservedState::default(),
            started: BTreeMap::new(),
            failures: BTreeMap::new(),
            statuses: BTreeMap::new(),
            tasks: WriteTasks::new(),
            watches: JoinSet::new(),
            watches_nodes: false,
        }
    }

    /// Runs until the `FleetWriter` or the leadership channel is dropped.
    pub(super) async fn run(mut self) {
        for resource in Resource::ALL {
            self.start_watch(WatchTarget::Resource(resource));
        }
        self.start_watch(WatchTarget::Events);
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
                    reconcile_at = None;
                    self.reconcile();
                    continue;
                }
                changed = self.desired.changed() => if changed.is_err() { return },
                changed = self.leading.changed() => if changed.is_err() { return },
                Some(message) = self.inbox.recv() => self.handle(message),
            }
            reconcile_at.get_or_insert_with(|| Instant::now() + DEBOUNCE);
        }
    }

    fn start_watch(&mut self, target: WatchTarget) {
        self.watches.spawn(start_watch(self.executor.client.clone(), target, self.executor.sender.clone()));
    }

    fn handle(&mut self, message: Message) {
        match message {
            Message::Watch(target, event) => self.observed.handle_event(target, event),
            Message::Failed(owner, reason) => drop(self.failures.insert(owner, reason)),
            Message::Done(owner) => drop(self.failures.remove(&owner)),
        }
    }

    fn reconcile(&mut self) {
        let Some(desired) = self.desired.borrow_and_update().clone() else { return };
        if !self.observed.is_complete() {
            return;
        }
        self.watch_nodes_if_needed(&desired);
        if *self.leading.borrow_and_update() {
            self.write(&desired);
        } else {
            self.tasks.abort();
            self.started.clear();
            self.failures.clear();
        }
        self.report_statuses(&desired);
    }

    /// Starts watching nodes, and which of them have pods, the first time that their addresses are needed.
    fn watch_nodes_if_needed(&mut self, desired: &DesiredFleets) {
        let is_node_port =
            |object: &Value| object.pointer("/spec/type").is_some_and(|found| found == "NodePort");
        let uses_node_ports = |desired_fleet: &DesiredFleet| match desired_fleet {
            DesiredFleet::Objects { manifests, .. } => {
                manifests.iter().any(|manifest| is_node_port(&manifest.body))
            }
            DesiredFleet::Stay { uid, .. } => {
                owned_by(&self.observed, uid).any(|(_, object)| is_node_port(&object.content))
            }
        };
        if !self.watches_nodes && desired.values().any(uses_node_ports) {
            self.watches_nodes = true;
            self.start_watch(WatchTarget::Nodes);
            self.start_watch(WatchTarget::Slices);
        }
    }

    /// Starts a write task for each owner whose objects differ, unless the same actions were already started.
    fn write(&mut self, desired: &DesiredFleets) {
        let mut pending_actions: BTreeMap<Arc<str>, Vec<Action>> = BTreeMap::new();
        for desired_fleet in desired.values() {
            let (DesiredFleet::Objects { uid, .. } | DesiredFleet::Stay { uid, .. }) = desired_fleet;
            pending_actions.insert(Arc::clone(uid), actions(&self.observed, &self.controller, desired_fleet));
        }
        let owners: BTreeSet<&str> = pending_actions.keys().map(|owner| &**owner).collect();
        for (owner, action) in orphaned(&self.observed, &self.controller, &owners) {
            pending_actions.entry(owner.into()).or_default().push(action);
        }
        pending_actions.retain(|_, actions| !actions.is_empty());
        self.started.retain(|owner, _| pending_actions.contains_key(owner));
        self.tasks.retain(|owner| pending_actions.contains_key(owner));
        for (owner, actions) in pending_actions {
            let fingerprints = actions
                .iter()
                .map(|action| self.observed.get(action.id()).map(|observed| observed.fingerprint))
                .collect();
            let previous = self.started.get(&owner);
            if previous
                .is_some_and(|previous| previous.actions == actions && previous.fingerprints == fingerprints)
            {
                continue;
            }
            self.tasks.spawn(Arc::clone(&owner), |cancellation| {
                self.executor.clone().execute(Arc::clone(&owner), actions.clone(), cancellation)
            });
            self.started.insert(owner, StartedActions { actions, fingerprints });
        }
        // Drop the errors of tasks that finished or were cancelled.
        self.failures.retain(|owner, _| self.started.contains_key(owner));
    }

    fn report_statuses(&mut self, desired: &DesiredFleets) {
        let current = desired.iter().map(|(fleet, desired_fleet)| {
            let (DesiredFleet::Objects { uid, .. } | DesiredFleet::Stay { uid, .. }) = desired_fleet;
            (fleet.clone(), fleet_status(&self.observed, fleet, desired_fleet, self.failures.get(uid)))
        });
        let current: BTreeMap<ObjectKey, FleetStatus> = current.collect();
        let removed =
            self.statuses.keys().filter(|fleet| !current.contains_key(*fleet)).map(FleetStatus::empty);
        let new = current.values().filter(|status| self.statuses.get(&status.fleet) != Some(status)).cloned();
        for status in removed.chain(new) {
            let _ = self.status_sender.send(status);
        }
        self.statuses = current;
    }
}
