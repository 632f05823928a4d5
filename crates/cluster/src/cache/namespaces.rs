//! Tracks which namespaces are watched when the controller is limited to some namespaces, its *scope*. Namespaces enter and
//! leave the scope as their Namespace objects are created, relabelled and deleted.
//!
//! Each namespace then has its own watch for each kind. A route must never be served without its policies, so the objects of
//! a namespace that is *entering* are kept aside until all its kinds are listed. They are then *delivered*, that is, passed
//! to the store, in one batch. The objects of a namespace that leaves are removed in one batch too.

use super::{SyncStage, WatchCache};
use crate::batch::ProblemSubject;
use crate::kinds::{WatchScope, watch_scope};
use crate::message::{Event, WatchKey};
use crate::raw::RawObject;
use crate::reads::Dependency;
use crate::scope::NamespaceScope;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use portcullis_api::{Kind, ObjectKey};
use portcullis_store::{Change, Report};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The state of the scope. All collections stay empty if the controller watches the whole cluster.
pub(super) struct Namespaces {
    scope: NamespaceScope,
    /// Whether each Namespace that changed since the last update is in scope.
    selections: BTreeMap<Arc<str>, bool>,
    entering: BTreeMap<Arc<str>, EnteringNamespace>,
    /// The namespaces whose objects are delivered.
    watched: BTreeSet<Arc<str>>,
}

/// What the watches of a namespace have received, while some are still listing.
#[derive(Default)]
pub(super) struct EnteringNamespace {
    objects: BTreeMap<ObjectKey, RawObject>,
}

impl EnteringNamespace {
    pub(super) fn handle(&mut self, kind: Kind, event: Event) {
        match event {
            Event::Listing => self.discard(kind),
            // Secrets and ConfigMaps are not kept here. Each is read later, once an object refers to it.
            Event::Listed(object) | Event::Applied(object) if watch_scope(kind) == WatchScope::Whole => {
                self.objects.insert(object.key(kind), object);
            }
            Event::Deleted(object) => {
                self.objects.remove(&object.key(kind));
            }
            Event::Listed(_) | Event::Applied(_) | Event::Complete | Event::Failed(_) => {}
        }
    }

    /// Drops what was received of a kind that will be listed again.
    pub(super) fn discard(&mut self, kind: Kind) {
        self.objects.retain(|key, _| key.kind != kind);
    }
}

impl Namespaces {
    pub(super) fn new(scope: NamespaceScope) -> Self {
        Self { scope, selections: BTreeMap::new(), entering: BTreeMap::new(), watched: BTreeSet::new() }
    }

    pub(super) fn is_limited(&self) -> bool {
        self.scope.is_limited()
    }

    /// Whether the objects of a namespace may be read and delivered. Cluster-scoped objects have the empty string as their
    /// namespace, and are always watched.
    pub(super) fn is_watched(&self, namespace: &str) -> bool {
        !self.scope.is_limited() || namespace.is_empty() || self.watched.contains(namespace)
    }

    /// Notes whether a changed Namespace is in scope. `metadata` is `None` if the Namespace was removed. Objects of other kinds
    /// are ignored.
    pub(super) fn record(&mut self, key: &ObjectKey, metadata: Option<&ObjectMeta>) {
        if key.kind == Kind::Namespace && self.scope.is_limited() {
            let is_selected = metadata.is_some_and(|metadata| self.scope.selects(metadata));
            self.selections.insert(Arc::clone(&key.name), is_selected);
        }
    }

    /// The key of the watch that covers the objects of a kind in a namespace.
    pub(super) fn watch_of(&self, kind: Kind, namespace: &Arc<str>) -> WatchKey {
        WatchKey { kind, namespace: self.is_watched_by_namespace(kind).then(|| Arc::clone(namespace)) }
    }

    /// The watches that a kind needs.
    pub(super) fn watches_of(&self, kind: Kind) -> Vec<WatchKey> {
        if !self.is_watched_by_namespace(kind) {
            return vec![WatchKey { kind, namespace: None }];
        }
        self.watched.iter().chain(self.entering.keys()).map(|name| self.watch_of(kind, name)).collect()
    }

    /// Whether a kind has a watch for each namespace, rather than one for the whole cluster.
    fn is_watched_by_namespace(&self, kind: Kind) -> bool {
        kind == Kind::Pod || (self.scope.is_limited() && kind.is_namespaced())
    }

    /// The objects collected so far for the namespace of a watch. `None` unless that namespace is entering.
    pub(super) fn entering_mut(&mut self, watch: &WatchKey) -> Option<&mut EnteringNamespace> {
        self.entering.get_mut(watch.namespace.as_ref()?)
    }
}

impl WatchCache {
    /// Follows the changes of Namespaces, and delivers the entering ones that are completely listed.
    pub(super) fn update_namespaces(&mut self) {
        let has_left = self.apply_selections();
        let has_entered = self.deliver_listed_namespaces();
        if has_left || has_entered {
            self.report_namespaces();
        }
    }

    /// Tells the store which namespaces are watched, if the scope is limited.
    pub(super) fn report_namespaces(&mut self) {
        if self.namespaces.scope.is_limited() {
            let watched = Arc::new(self.namespaces.watched.clone());
            self.batch.changes.push(Change::Report(Report::WatchedNamespaces(watched)));
        }
    }

    /// Lets newly selected namespaces enter and the others leave. Returns whether a watched namespace has left.
    fn apply_selections(&mut self) -> bool {
        if self.namespaces.selections.is_empty() {
            return false;
        }

        let mut has_left = false;
        for (name, is_selected) in std::mem::take(&mut self.namespaces.selections) {
            if !is_selected {
                self.namespaces.entering.remove(&name);
                if self.namespaces.watched.remove(&name) {
                    self.forget_namespace(&name);
                    has_left = true;
                }
            } else if !self.namespaces.watched.contains(&name) {
                self.namespaces.entering.entry(name).or_default();
            }
        }

        self.update_watches();
        self.deliver_ready();
        has_left
    }

    /// Drops the objects, reads and read errors of a namespace that has left the scope.
    fn forget_namespace(&mut self, name: &Arc<str>) {
        tracing::info!(namespace = &**name, "no longer watching a namespace");
        for key in self.keys_where(|key| key.namespace == *name) {
            self.forget(&key);
        }
        self.cancel_reads(|dependency| dependency.namespace() == name);
        for key in self.referenced_in(name) {
            self.set_problem(ProblemSubject::Object(key), None);
        }
    }

    /// Delivers the objects of each entering namespace whose kinds are all listed. Returns whether there was any such
    /// namespace.
    fn deliver_listed_namespaces(&mut self) -> bool {
        let entering_names = self.namespaces.entering.keys();
        let listed_names: BTreeSet<Arc<str>> =
            entering_names.filter(|name| self.is_namespace_known(name)).cloned().collect();
        let listed: Vec<_> =
            self.namespaces.entering.extract_if(.., |name, _| listed_names.contains(name)).collect();
        if listed.is_empty() {
            return false;
        }

        // Normally, `accept` starts to read whatever an object refers to and we do not have yet. Here the loop below is
        // probably about to accept that missing object. No such reads start in the stage `Listing`, so we switch to that
        // stage for the loop, and look for missing references afterwards.
        let stage = std::mem::replace(&mut self.stage, SyncStage::Listing);
        for (name, entering) in listed {
            tracing::info!(namespace = &*name, "watching a namespace");
            self.namespaces.watched.insert(Arc::clone(&name));

            // Objects in other namespaces may already refer to Secrets or ConfigMaps here, which we could not read until now.
            for key in self.referenced_in(&name) {
                self.read(Dependency::Object(key));
            }
            for (key, object) in entering.objects {
                self.accept(key.kind, object);
            }
        }

        self.stage = stage;

        // Now look for the missing references. If the initial sync is still listing, it does so when its lists are complete.
        if stage != SyncStage::Listing {
            self.read_references_of_listed();
        }
        true
    }

    /// The Secrets and ConfigMaps of a namespace that some object refers to.
    fn referenced_in(&self, name: &Arc<str>) -> Vec<ObjectKey> {
        self.referenced.keys().filter(|key| key.namespace == *name).cloned().collect()
    }
}
