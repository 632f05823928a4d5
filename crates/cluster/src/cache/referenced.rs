//! Reads and keeps only those Secrets and ConfigMaps that some object refers to. A cluster has many others, which are large
//! or confidential and of no use to us.
//!
//! The watches of these two kinds carry only metadata. An object's content is read when the first reference to it appears,
//! and again whenever the watch shows a newer version. The content is then *delivered*: passed on to the store.

use super::WatchCache;
use crate::batch::ProblemSubject;
use crate::kinds::{WatchScope, watch_scope};
use crate::reads::Dependency;
use crate::resource_version::ResourceVersion;
use portcullis_api::ObjectKey;

/// A Secret or ConfigMap that some object refers to.
#[derive(Debug, Default)]
pub(super) struct ReferencedObject {
    /// The number of references to this object. A referrer counts twice if its delivered version and a newer version, which
    /// is held back, both refer to this object.
    reference_count: usize,
    /// The newest version seen by the metadata watch.
    pub(super) newest: Option<ResourceVersion>,
}

/// The Secrets and ConfigMaps among `targets`.
fn referenced(targets: &[ObjectKey]) -> impl Iterator<Item = &ObjectKey> {
    targets.iter().filter(|target| watch_scope(target.kind) == WatchScope::Referenced)
}

impl WatchCache {
    /// Counts a new reference to each target, and reads those referenced for the first time.
    pub(super) fn add_references(&mut self, targets: &[ObjectKey]) {
        for target in referenced(targets) {
            let entry = self.referenced.entry(target.clone()).or_default();
            entry.reference_count += 1;
            if entry.reference_count == 1 {
                self.read(Dependency::Object(target.clone()));
            }
        }
    }

    /// Drops a reference to each target, and forgets those that are no longer referenced.
    pub(super) fn drop_references(&mut self, targets: &[ObjectKey]) {
        for target in referenced(targets) {
            let Some(entry) = self.referenced.get_mut(target) else { continue };
            entry.reference_count -= 1;
            if entry.reference_count == 0 {
                self.referenced.remove(target);
                self.cancel_read(&Dependency::Object(target.clone()));
                self.set_problem(ProblemSubject::Object(target.clone()), None);
                self.forget(target);
            }
        }
    }

    /// Handles a version seen by the metadata watch.
    pub(super) fn handle_metadata(&mut self, key: &ObjectKey, resource_version: &str) {
        let Some(entry) = self.referenced.get_mut(key) else { return };
        let resource_version = ResourceVersion::new(resource_version);
        if entry.newest.as_ref().is_none_or(|newest| resource_version.is_newer_than(newest)) {
            entry.newest = Some(resource_version);
        }

        // A read that is in flight may return an older version than this one. So that read is marked as outdated, which
        // makes it repeat when it completes.
        let is_being_read = self.mark_outdated(&Dependency::Object(key.clone()));
        if !is_being_read && self.is_stale(key) {
            self.read(Dependency::Object(key.clone()));
        }
    }

    /// Reads a delivered object again if the watch has seen a newer version.
    pub(super) fn read_if_stale(&mut self, key: &ObjectKey) {
        let dependency = Dependency::Object(key.clone());
        if self.delivered.contains_key(key) && self.is_stale(key) && !self.pending.contains_key(&dependency) {
            self.read(dependency);
        }
    }

    /// Whether the metadata watch has seen a version of the object that was not delivered yet.
    fn is_stale(&self, key: &ObjectKey) -> bool {
        let Some(newest) = self.referenced.get(key).and_then(|entry| entry.newest.as_ref()) else {
            return false;
        };
        self.delivered.get(key).is_none_or(|delivered| newest.is_newer_than(&delivered.resource_version))
    }
}
