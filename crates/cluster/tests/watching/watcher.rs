//! [`Watcher`]: a `ClusterWatcher` and the store that it fills.

use crate::fake::FakeApiServer;
use portcullis_api::{Kind, ObjectKey};
use portcullis_cluster::{Batch, ClusterWatcher, NamespaceScope, ObservedObject, ReadProblem, WatchOptions};
use portcullis_store::{Change, ReportKey, Store};
use std::collections::BTreeMap;
use std::time::Duration;

/// Longer than any backoff. Time is virtual in these tests.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A watcher, the store that it fills, and a log of what it delivered.
pub(crate) struct Watcher {
    pub(crate) inner: ClusterWatcher,
    pub(crate) store: Store,
    /// The live state of the objects whose status we write.
    pub(crate) observed: BTreeMap<ObjectKey, ObservedObject>,
    pub(crate) problems: Vec<ReadProblem>,
    /// The keys of all changes, in order. Removals are prefixed with a minus.
    pub(crate) changes: Vec<String>,
    pub(crate) is_synced: bool,
}

impl Watcher {
    /// Starts the watcher without waiting.
    pub(crate) fn start(fake: &FakeApiServer) -> Self {
        Self::start_in(fake, NamespaceScope::default())
    }

    /// Like [`Self::start`], for some namespaces.
    pub(crate) fn start_in(fake: &FakeApiServer, scope: NamespaceScope) -> Self {
        let inner = ClusterWatcher::spawn(fake.client(), WatchOptions::default().scope(scope));
        let (store, observed) = (Store::new(), BTreeMap::new());
        Self { inner, store, observed, problems: Vec::new(), changes: Vec::new(), is_synced: false }
    }

    /// Starts the watcher and waits for the initial sync.
    pub(crate) async fn synced(fake: &FakeApiServer) -> Self {
        let mut watcher = Self::start(fake);
        while !watcher.next().await {}
        watcher.changes.clear();
        watcher
    }

    /// Applies the next batch. Returns whether the watcher is synced.
    pub(crate) async fn next(&mut self) -> bool {
        let batch = tokio::time::timeout(TIMEOUT, self.inner.next()).await.expect("a batch");
        self.apply_batch(batch)
    }

    /// Applies batches until the condition holds.
    pub(crate) async fn until(&mut self, condition: impl Fn(&Self) -> bool) {
        while !condition(self) {
            self.next().await;
        }
    }

    /// Applies batches until none arrives for this much virtual time.
    pub(crate) async fn until_quiet_for(&mut self, time: Duration) {
        while let Ok(batch) = tokio::time::timeout(time, self.inner.next()).await {
            self.apply_batch(batch);
        }
    }

    fn apply_batch(&mut self, batch: Batch) -> bool {
        for change in &batch.changes {
            self.changes.push(match change {
                Change::Put(object) => object.key().to_string(),
                Change::Remove(key) => format!("-{key}"),
                Change::Report(report) => format!("{:?}", report.key()),
                Change::Retract(key) => format!("-{key:?}"),
            });
        }
        self.store.apply(batch.changes);
        for seen in batch.seen {
            match seen.held {
                Some(observed) => self.observed.insert(seen.key, observed),
                None => self.observed.remove(&seen.key),
            };
        }
        self.problems.extend(batch.problems);
        self.is_synced = batch.synced;
        batch.synced
    }

    pub(crate) fn has(&self, key: &ObjectKey) -> bool {
        self.store.get(key).is_some()
    }

    pub(crate) fn is_rejected(&self, key: &ObjectKey) -> bool {
        self.store.report(&ReportKey::Refused(key.clone())).is_some()
    }
}

/// A key in the namespace `default`, or without one.
pub(crate) fn key(kind: Kind, name: &str) -> ObjectKey {
    ObjectKey::new(kind, "default", name)
}
