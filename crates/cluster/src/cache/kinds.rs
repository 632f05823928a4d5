//! Keeps one watch running for each kind that the API server serves, and tracks the state of each watch.
//!
//! API discovery says which kinds are *served*, and in which version. That changes as CRDs are installed, upgraded and
//! removed, so watches are started, replaced and stopped while the controller runs.

use super::lists::ListInProgress;
use super::state::KindState;
use super::{Command, WatchCache};
use crate::kinds::{WatchScope, watch_scope};
use crate::message::{Availability, DiscoveredKinds, ReadError, WatchKey};
use crate::raw::RawObject;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::{Change, Report};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The API version of Pods. Discovery is not asked for it, because Pods are built into Kubernetes. They are only watched in
/// namespaces that have an InferencePool.
const POD_VERSION: &str = "v1";

/// A running watch.
#[derive(Debug)]
pub(super) struct Watch {
    version: &'static str,
    pub(super) task_id: u64,
    pub(super) state: KindState,
    pub(super) list: Option<ListInProgress>,
}

/// The served kinds, each with its version.
pub(super) fn served(kinds: &DiscoveredKinds) -> impl Iterator<Item = (Kind, &'static str)> {
    kinds.iter().filter_map(|(kind, availability)| Some((*kind, availability.version()?)))
}

impl WatchCache {
    /// The version in which a kind is read, or `None` if it is not served.
    pub(super) fn served_version(&self, kind: Kind) -> Option<&'static str> {
        if kind == Kind::Pod {
            return Some(POD_VERSION);
        }
        self.discovered.get(&kind)?.version()
    }

    /// Records the state of a watch. If the kind's objects are now known, failed reads of that kind are retried, and
    /// InferencePools that waited for their Pods go ahead.
    pub(super) fn set_state(&mut self, key: &WatchKey, state: KindState) {
        let Some(watch) = self.watches.get_mut(key) else { return };
        if watch.state == state {
            return;
        }
        watch.state = state;
        self.has_state_changed = true;

        if state == KindState::Current {
            self.set_problem(key.subject(), None);
        }
        if state.is_known() {
            self.retry_failed_reads(key.kind);
            self.release_pools(key);
        }
    }

    /// Handles the failure of a watch that was in the state `previous`.
    pub(super) fn watch_failed(&mut self, key: &WatchKey, previous: KindState, failure: ReadError) {
        let state = previous.failed(key.kind, &failure, self.now);
        self.set_state(key, state);
        // The flag makes the watcher publish its summary of the watches' health again. That is needed even if the state is
        // unchanged: the summary also depends on whether the configuration uses this kind, and that may have changed.
        self.has_state_changed = true;

        // A 404 suggests that the kind's CRD, or this version of it, has been removed.
        if failure.is_not_found() {
            self.commands.push(Command::RefreshDiscovery);
        }
        if state.is_problem(&failure, self.now) {
            self.set_problem(key.subject(), Some(failure));
        }
    }

    /// Applies a new result of API discovery. The objects of a kind that is no longer served are dropped. If only a kind's
    /// version has changed, its objects are kept until the list in the new version completes.
    pub(super) fn set_discovered(&mut self, kinds: DiscoveredKinds) {
        let previous = std::mem::replace(&mut self.discovered, kinds);
        self.report_unserved();
        self.update_watches();

        for (kind, old) in served(&previous) {
            match self.served_version(kind) {
                Some(new) if new == old => {}
                Some(new) => {
                    tracing::info!(%kind, from = old, to = new, "watching the kind in another API version");
                }
                None => {
                    tracing::info!(%kind, "the kind is no longer served");
                    self.cancel_reads(|dependency| dependency.kind() == kind);
                    for key in self.keys_where(|key| key.kind == kind) {
                        self.forget(&key);
                    }
                }
            }
        }
    }

    /// Starts, stops and replaces watches as needed. Each served kind is watched in the namespaces that we are configured to
    /// watch. Pods are watched in the namespaces that have an InferencePool.
    pub(super) fn update_watches(&mut self) {
        self.has_state_changed = true;
        let mut needed = BTreeMap::new();
        for (kind, version) in served(&self.discovered) {
            needed.extend(self.namespaces.watches_of(kind).into_iter().map(|key| (key, version)));
        }
        needed.extend(self.pools.pod_watches().map(|key| (key, POD_VERSION)));

        let mut previous = std::mem::take(&mut self.watches);
        for (key, version) in needed {
            let watch = match previous.remove(&key) {
                Some(running) if running.version == version => running,
                _ => self.start_watch(&key, version),
            };
            self.watches.insert(key, watch);
        }

        // The watches that remain are no longer needed.
        for key in previous.into_keys() {
            self.set_problem(key.subject(), None);
            self.forget_pods(&key);
            self.commands.push(Command::Unwatch(key));
        }
    }

    /// Asks for a new watch, which replaces any earlier one with this key and lists its objects afresh.
    fn start_watch(&mut self, key: &WatchKey, version: &'static str) -> Watch {
        let task_id = self.next_task_id();
        self.commands.push(Command::Watch { key: key.clone(), version, task_id });

        // If we are still collecting the first objects of this namespace, those that an earlier watch brought are outdated.
        if let Some(entering) = self.namespaces.entering_mut(key) {
            entering.discard(key.kind);
        }
        Watch { version, task_id, state: KindState::Unlisted, list: None }
    }

    /// Reports the kinds that are not served, if they changed.
    fn report_unserved(&mut self) {
        let is_unserved = |kind: &Kind| {
            matches!(self.discovered.get(kind), Some(Availability::Absent | Availability::NotPermitted))
        };
        let kinds: Arc<[Kind]> = Kind::ALL.iter().copied().filter(is_unserved).collect();
        if *kinds != *self.unserved {
            self.unserved = Arc::clone(&kinds);
            self.batch.changes.push(Change::Report(Report::Unserved(kinds)));
        }
    }

    /// Handles an object that a watch reports as listed, added or modified.
    pub(super) fn handle_change(&mut self, kind: Kind, raw: RawObject) {
        match watch_scope(kind) {
            WatchScope::Whole if kind == Kind::Pod => self.accept(kind, raw.into_pod()),
            WatchScope::Whole => self.accept(kind, raw),
            // The watches of Secrets and ConfigMaps carry only metadata. The content is read separately, if it is needed.
            WatchScope::Referenced => self.handle_metadata(&raw.key(kind), raw.resource_version()),
        }
    }

    /// The keys of the objects that satisfy a condition, sorted. This covers the objects that were passed to the store, and those
    /// that are still held back.
    pub(super) fn keys_where(&self, condition: impl Fn(&ObjectKey) -> bool) -> BTreeSet<ObjectKey> {
        self.delivered.keys().chain(self.deferred.keys()).filter(|key| condition(key)).cloned().collect()
    }
}
