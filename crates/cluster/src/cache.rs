//! [`WatchCache`]: holds what the watches have received from the cluster, and decides when to pass each change on to the
//! store, from which the proxy's configuration is computed. A change that was passed on is *delivered*.
//!
//! Each kind has its own watch, and watches are not ordered among each other. So a route may arrive before its Service,
//! and would fail its requests if it were delivered at once. An object that refers to an unknown object is therefore
//! *deferred*: held back while the missing object, its *dependency*, is read from the API server, up to a deadline.
//!
//! Each kind has a [`KindState`], which says whether we know its objects. We do not know them if, for example, the watch of
//! that kind keeps failing. A change that depends on such a kind may be held back beyond its deadline: see the module
//! `waiting`.
//!
//! The cache does no I/O. Messages from the watches go in. Out come batches of changes for the store, and commands for the
//! watcher, which makes the requests.

mod deferred;
mod delivered;
mod exposure;
mod kinds;
mod lists;
mod namespaces;
mod pending_reads;
mod pods;
mod problems;
mod received;
mod referenced;
mod state;
mod tombstones;
mod waiting;

use crate::batch::{Batch, ProblemSubject};
use crate::limits::MAX_DEFERRAL_AT_START;
use crate::message::{DiscoveredKinds, Event, WatchKey, WatcherMessage};
use crate::outages::ReadLog;
use crate::raw::RawObject;
use crate::reads::{Dependency, Read};
use crate::scope::NamespaceScope;
use crate::watch::Update;
use deferred::DeferredObject;
use delivered::DeliveredObject;
use kinds::Watch;
use namespaces::Namespaces;
use pending_reads::PendingRead;
use pods::Pools;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::{Change, Report};
use referenced::ReferencedObject;
use state::KindState;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};
use std::sync::Arc;
use tokio::time::Instant;
use tombstones::Tombstones;
pub use waiting::CHANGE_WAITS;

/// I/O that the cache asks the watcher to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Watch a kind in this version, replacing any earlier watch. `task_id` tags its messages.
    Watch { key: WatchKey, version: &'static str, task_id: u64 },
    /// Stop a watch.
    Unwatch(WatchKey),
    /// Start a read.
    Read(Read),
    /// Cancel the read of this dependency.
    CancelRead(Dependency),
    /// Refresh API discovery.
    RefreshDiscovery,
}

/// The progress of the initial sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SyncStage {
    /// Some kind has not been listed yet, or the installed CRDs are not known yet.
    Listing,
    /// The references of the listed objects are being read.
    Reading,
    /// The delivered objects form a complete configuration.
    Synced,
}

/// The cluster's state as received so far.
pub(crate) struct WatchCache {
    stage: SyncStage,
    /// Whether the next batch is the first synced one.
    is_first_batch: bool,
    /// The kinds and versions that the API server serves. Empty until API discovery has responded.
    discovered: DiscoveredKinds,
    watches: BTreeMap<WatchKey, Watch>,
    /// Whether a kind's state has changed during this call of [`Self::process`].
    has_state_changed: bool,
    /// Whether the cache is only used to read the cluster once. A kind that has been listed then stays `KindState::Current`
    /// even if its watch fails.
    is_for_snapshot: bool,
    namespaces: Namespaces,
    /// The InferencePools, which determine the namespaces whose pods are watched.
    pools: Pools,
    /// Whether the installed CRDs have been reported.
    crds_reported: bool,
    /// The kinds that the API server does not serve, as last reported to the store.
    unserved: Arc<[Kind]>,
    /// The objects that were delivered to the store.
    delivered: HashMap<ObjectKey, DeliveredObject>,
    /// Recently deleted objects.
    tombstones: Tombstones,
    /// Objects whose delivery is deferred.
    deferred: HashMap<ObjectKey, DeferredObject>,
    /// The objects that are still deferred after their deadline. The module `waiting` deals with them.
    waiting: BTreeSet<ObjectKey>,
    /// Whether `waiting` has changed since the last batch.
    has_waiting_changed: bool,
    /// Deferred objects whose dependencies are all resolved.
    ready: VecDeque<ObjectKey>,
    /// Dependencies that are being read or waited for.
    pending: HashMap<Dependency, PendingRead>,
    /// Many deferred objects can depend on the same list, such as the policies of one namespace. For each list that was just
    /// read for several objects, this is the earliest time of the next read. The pause lets more objects share that read.
    next_shared_read_at: HashMap<Dependency, Instant>,
    /// Secrets and ConfigMaps that some object refers to.
    referenced: HashMap<ObjectKey, ReferencedObject>,
    /// The delivered objects that refer to each Service, Backend, Secret or ConfigMap.
    referrers: HashMap<ObjectKey, HashSet<ObjectKey>>,
    /// The number of delivered EndpointSlices of each Service.
    endpoint_slice_counts: HashMap<ObjectKey, usize>,
    /// The message of each read error that has not cleared yet.
    problems: BTreeMap<ProblemSubject, String>,
    /// Decides which read errors are logged.
    log: ReadLog,
    /// The batch that is being collected.
    batch: Batch,
    commands: Vec<Command>,
    /// The last ID given to a watch or read, to tell it from earlier ones.
    last_task_id: u64,
    now: Instant,
}

impl WatchCache {
    pub(crate) fn new(scope: NamespaceScope, now: Instant) -> Self {
        let mut cache = Self {
            stage: SyncStage::Listing,
            is_first_batch: true,
            discovered: DiscoveredKinds::new(),
            watches: BTreeMap::new(),
            has_state_changed: false,
            is_for_snapshot: false,
            namespaces: Namespaces::new(scope),
            pools: Pools::default(),
            crds_reported: false,
            unserved: Arc::default(),
            delivered: HashMap::new(),
            tombstones: Tombstones::default(),
            deferred: HashMap::new(),
            waiting: BTreeSet::new(),
            has_waiting_changed: false,
            ready: VecDeque::new(),
            pending: HashMap::new(),
            next_shared_read_at: HashMap::new(),
            referenced: HashMap::new(),
            referrers: HashMap::new(),
            endpoint_slice_counts: HashMap::new(),
            problems: BTreeMap::new(),
            log: ReadLog::default(),
            batch: Batch::default(),
            commands: Vec::new(),
            last_task_id: 0,
            now,
        };
        cache.report_namespaces();
        cache
    }

    /// Ignores the failures of a kind's watch once the kind has been listed. This is for a caller that reads the cluster only
    /// once, and so needs nothing but the lists.
    pub(crate) fn ignore_failures_after_lists(&mut self) {
        self.is_for_snapshot = true;
    }

    /// Processes messages that had all arrived by `now`. Returns whether the [view](Self::view), the summary of how up to date
    /// the watches are, may have changed.
    pub(crate) fn process(
        &mut self,
        now: Instant,
        messages: impl IntoIterator<Item = WatcherMessage>,
    ) -> bool {
        self.now = now;
        for message in messages {
            self.handle(message);
            self.deliver_ready();
        }

        self.update_namespaces();
        if self.has_state_changed {
            self.resume_waiting();
        }
        self.release_overdue();
        self.update_pod_watches();
        self.advance();

        std::mem::take(&mut self.has_state_changed)
    }

    fn is_synced(&self) -> bool {
        self.stage == SyncStage::Synced
    }

    /// Takes the pending commands.
    pub(crate) fn commands(&mut self) -> Vec<Command> {
        std::mem::take(&mut self.commands)
    }

    /// Takes the next batch, if any. Until the initial sync is complete, batches contain only problems.
    pub(crate) fn take_batch(&mut self) -> Option<Batch> {
        if !self.is_synced() {
            let problems = std::mem::take(&mut self.batch.problems);
            if problems.is_empty() {
                return None;
            }
            return Some(Batch { problems, ..Batch::default() });
        }

        // An empty batch is still sent in two cases: to announce the end of the initial sync, and to announce a change in
        // the set of waiting objects.
        if self.batch.is_empty() && !self.is_first_batch && !self.has_waiting_changed {
            return None;
        }
        // After the initial sync, a deferral counts as initial only if it comes from the first lists of a namespace that we
        // have just begun to watch. Its objects must reach the store together, so the batch is held until none is deferred.
        if self.has_initial_deferrals() {
            return None;
        }

        self.is_first_batch = false;
        self.has_waiting_changed = false;
        Some(Batch { synced: true, ..std::mem::take(&mut self.batch) })
    }

    /// The earliest time at which a deferred object times out.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deferred.values().filter_map(|deferred| deferred.deadline).min()
    }

    fn handle(&mut self, message: WatcherMessage) {
        match message {
            WatcherMessage::Discovered(kinds) => {
                self.set_problem(ProblemSubject::Discovery, None);
                self.set_discovered(kinds);
            }
            WatcherMessage::DiscoveryFailed(failure) => {
                self.set_problem(ProblemSubject::Discovery, Some(failure));
            }
            WatcherMessage::CrdVersions(versions) => {
                self.crds_reported = true;
                self.batch.changes.push(Change::Report(Report::BundleVersions(Arc::new(versions))));
            }
            WatcherMessage::Watch { key, task_id, update } => self.handle_update(&key, task_id, update),
            WatcherMessage::Read { dependency, task_id, found } => {
                for object in found {
                    self.accept(dependency.kind(), object);
                }
                self.read_completed(&dependency, task_id);
            }
            WatcherMessage::ReadFailed { dependency, task_id, failure } => {
                self.read_failed(&dependency, task_id, failure);
            }
        }
    }

    /// Handles an update from the watch with this `task_id`: tracks the kind's state, and applies the event.
    fn handle_update(&mut self, key: &WatchKey, task_id: u64, update: Update<RawObject>) {
        let Some(watch) = self.watches.get(key).filter(|watch| watch.task_id == task_id) else {
            return; // from a cancelled watch
        };
        let state = watch.state;

        // A one-time read already has the complete list of this kind, so an interruption of the watch does not matter.
        if self.is_for_snapshot && state == KindState::Current && update.interrupts() {
            return;
        }

        match update {
            Update::Event(Event::Failed(failure)) => self.watch_failed(key, state, failure),
            Update::Event(event) => {
                if matches!(event, Event::Listing) {
                    self.set_state(key, state.listing());
                }

                // When we begin to watch a namespace, its objects are collected apart from the others, to be delivered together.
                match self.namespaces.entering_mut(key) {
                    Some(entering) => entering.handle(key.kind, event),
                    None => self.apply_watch_event(key, event),
                }
            }
            Update::Listed(revision) => {
                self.finish_list(key, &revision);
                self.set_state(key, KindState::Current);
            }
            Update::Resumed => self.set_state(key, KindState::Current),
        }
    }

    fn apply_watch_event(&mut self, key: &WatchKey, event: Event) {
        match event {
            Event::Listing => self.begin_list(key),
            Event::Listed(object) => self.handle_listed(key, object),
            Event::Applied(object) => self.handle_change(key.kind, object),
            Event::Deleted(object) => self.handle_deletion(key.kind, &object),
            Event::Complete | Event::Failed(_) => {}
        }
    }

    /// Moves to the next stage if the current one is complete.
    fn advance(&mut self) {
        if self.stage == SyncStage::Listing && self.crds_reported && self.is_cluster_known() {
            self.stage = SyncStage::Reading;
            self.read_references_of_listed();
        }
        if self.stage == SyncStage::Reading && !self.has_initial_deferrals() {
            self.stage = SyncStage::Synced;
            self.has_state_changed = true;
        }
    }

    /// Starts the reads for the objects that were deferred while their lists were in progress.
    fn read_references_of_listed(&mut self) {
        let is_unstarted = |deferred: &DeferredObject| deferred.is_initial && deferred.deadline.is_none();
        let unstarted = self.deferred.iter().filter(|(_, deferred)| is_unstarted(deferred));
        // Sorted, so that Gateways are processed before what attaches to them.
        let listed: BTreeSet<ObjectKey> = unstarted.map(|(key, _)| key.clone()).collect();
        for key in listed {
            self.await_dependencies(&key, self.now + MAX_DEFERRAL_AT_START);
        }
        self.deliver_ready();
    }

    /// Whether an object from the first lists, of the cluster or of a newly watched namespace, is still deferred.
    fn has_initial_deferrals(&self) -> bool {
        self.deferred.values().any(|deferred| deferred.is_initial)
    }

    fn next_task_id(&mut self) -> u64 {
        self.last_task_id += 1;
        self.last_task_id
    }
}
