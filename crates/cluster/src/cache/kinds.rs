//! The watched kinds and their lists.

use super::{Command, WatchCache};
use crate::batch::ProblemSubject;
use crate::kinds::{WatchScope, watch_scope};
use crate::message::ServedKinds;
use crate::raw::RawObject;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::{Change, Report};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

/// A watched kind.
#[derive(Debug)]
pub(super) struct WatchedKind {
    pub(super) version: &'static str,
    pub(super) task_id: u64,
    /// Whether the kind has been listed once.
    is_listed: bool,
    /// During a list: the objects listed or read since it began.
    list: Option<HashSet<ObjectKey>>,
}

impl WatchCache {
    pub(super) fn watched_kind(&self, kind: Kind) -> Option<&WatchedKind> {
        self.kinds.as_ref()?.get(&kind)
    }

    fn watched_kind_mut(&mut self, kind: Kind) -> Option<&mut WatchedKind> {
        self.kinds.as_mut()?.get_mut(&kind)
    }

    /// Whether every kind has been listed once.
    pub(super) fn is_listed(&self) -> bool {
        self.kinds.as_ref().is_some_and(|kinds| kinds.values().all(|watched| watched.is_listed))
    }

    /// Starts, stops and replaces watches to match the served kinds. When a kind's version changes, its objects are
    /// kept until the new list completes.
    pub(super) fn set_served(&mut self, served: &ServedKinds) {
        self.report_unserved(served);
        let mut previous = self.kinds.take().unwrap_or_default();
        let mut kinds = BTreeMap::new();
        for (&kind, &version) in served {
            let old = previous.remove(&kind);
            if let Some(old) = old.as_ref().filter(|old| old.version != version) {
                tracing::info!(%kind, from = old.version, to = version, "watching the kind in another API version");
            }
            let watched = match old {
                Some(same) if same.version == version => same,
                old => {
                    let task_id = self.next_task_id();
                    self.commands.push(Command::Watch { kind, version, task_id });
                    WatchedKind {
                        version,
                        task_id,
                        is_listed: old.is_some_and(|old| old.is_listed),
                        list: None,
                    }
                }
            };
            kinds.insert(kind, watched);
        }
        self.kinds = Some(kinds);
        for kind in previous.into_keys() {
            tracing::info!(%kind, "the kind is no longer served");
            self.commands.push(Command::Unwatch(kind));
            self.set_problem(ProblemSubject::Kind(kind), None);
            self.cancel_reads(kind);
            for key in self.keys_of(kind) {
                self.forget(&key);
            }
        }
    }

    /// Reports the kinds that are not served, if they changed.
    fn report_unserved(&mut self, served: &ServedKinds) {
        let kinds: Arc<[Kind]> =
            Kind::ALL.iter().copied().filter(|kind| !served.contains_key(kind)).collect();
        if *kinds != *self.unserved {
            self.unserved = Arc::clone(&kinds);
            self.batch.changes.push(Change::Report(Report::Unserved(kinds)));
        }
    }

    pub(super) fn begin_list(&mut self, kind: Kind) {
        if let Some(watched) = self.watched_kind_mut(kind) {
            watched.list = Some(HashSet::new());
        }
    }

    /// Marks an object as present in the list in progress, if there is one.
    pub(super) fn mark_listed(&mut self, key: &ObjectKey) {
        if let Some(list) = self.watched_kind_mut(key.kind).and_then(|watched| watched.list.as_mut()) {
            list.insert(key.clone());
        }
    }

    /// Completes a list. Objects that were not in it are deleted.
    pub(super) fn finish_list(&mut self, kind: Kind) {
        let Some(watched) = self.watched_kind_mut(kind) else { return };
        watched.is_listed = true;
        let Some(list) = watched.list.take() else { return };
        for key in self.keys_of(kind) {
            if !list.contains(&key)
                && let Some(resource_version) = self.newest(&key).cloned()
            {
                self.remove(&key, resource_version);
            }
        }
    }

    /// Handles an object that a watch reports as listed, added or modified.
    pub(super) fn handle_change(&mut self, kind: Kind, raw: RawObject) {
        match watch_scope(kind) {
            WatchScope::Whole => self.accept(kind, raw),
            WatchScope::Referenced => self.handle_metadata(&raw.key(kind), raw.resource_version()),
        }
    }

    /// The keys of all delivered or deferred objects of a kind.
    fn keys_of(&self, kind: Kind) -> Vec<ObjectKey> {
        let all =
            self.delivered.keys().chain(self.deferred.keys().filter(|key| !self.delivered.contains_key(key)));
        let mut keys: Vec<ObjectKey> = all.filter(|key| key.kind == kind).cloned().collect();
        keys.sort();
        keys
    }
}
