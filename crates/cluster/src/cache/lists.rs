//! Applies a list of all objects of a kind. A watch starts with such a list, and lists again if it cannot resume.
//!
//! Normally the cache accepts a version only if its resource version is higher than the known one. But after etcd is
//! restored from a backup, resource versions go down. So a list replaces whatever we had before the list began, even if
//! that looks newer.
//!
//! There is one exception. The cache also *reads* single objects, outside any watch. An object that was read after the list
//! began can really be newer than the list, so for such an object the resource versions are compared as usual.

use super::WatchCache;
use crate::kinds::{WatchScope, watch_scope};
use crate::message::WatchKey;
use crate::raw::RawObject;
use crate::resource_version::ResourceVersion;
use portcullis_api::ObjectKey;
use std::collections::HashSet;

/// A list in progress.
#[derive(Debug, Default)]
pub(super) struct ListInProgress {
    /// The objects that the list has brought so far, except Secrets and ConfigMaps that nothing refers to.
    listed: HashSet<ObjectKey>,
    /// The objects of which a read has brought a new version since the list began, and before the list reached them.
    read: HashSet<ObjectKey>,
}

impl WatchCache {
    pub(super) fn begin_list(&mut self, key: &WatchKey) {
        if let Some(watch) = self.watches.get_mut(key) {
            watch.list = Some(ListInProgress::default());
        }
    }

    /// Records that a new version of an object has arrived while a list is in progress, and before the list has reached that
    /// object. Does nothing otherwise.
    pub(super) fn record_read(&mut self, key: &ObjectKey) {
        if let Some(list) = self.list_of(key)
            && !list.listed.contains(key)
        {
            list.read.insert(key.clone());
        }
    }

    /// Handles an item of a list.
    pub(super) fn handle_listed(&mut self, watch: &WatchKey, raw: RawObject) {
        let key = raw.key(watch.kind);

        // Of Secrets and ConfigMaps, the cache keeps only those that some object refers to.
        let is_kept = watch_scope(key.kind) == WatchScope::Whole || self.referenced.contains_key(&key);
        if is_kept && let Some(list) = self.list_of(&key) {
            list.listed.insert(key.clone());
            if !list.read.contains(&key) {
                self.forget_version(&key, &ResourceVersion::new(raw.resource_version()));
            }
        }
        self.handle_change(watch.kind, raw);
    }

    /// Forgets the resource versions that we know of an object, so that the listed version counts as the newest. The object is
    /// passed to the store again only if its content differs.
    fn forget_version(&mut self, key: &ObjectKey, listed: &ResourceVersion) {
        self.tombstones.remove(key);
        if let Some(referenced) = self.referenced.get_mut(key) {
            referenced.newest = None;
        }
        if let Some(deferred) = self.deferred.get_mut(key) {
            deferred.forget_version();
        }

        let Some(delivered) = self.delivered.get_mut(key) else { return };
        // A list has only the metadata of a Secret or ConfigMap. Forgetting its version would make us read its content again,
        // which is needless if the resource version is unchanged.
        let is_unchanged_secret_or_config_map =
            watch_scope(key.kind) == WatchScope::Referenced && delivered.resource_version == *listed;
        if !is_unchanged_secret_or_config_map {
            delivered.resource_version = ResourceVersion::oldest();
            delivered.is_relisted = true;
        }
    }

    /// Completes a list, which shows the cluster at `revision`. Objects that were not in it are deleted.
    pub(super) fn finish_list(&mut self, watch: &WatchKey, revision: &ResourceVersion) {
        let Some(list) = self.watches.get_mut(watch).and_then(|watch| watch.list.take()) else { return };

        // A tombstone records the resource version of a deletion, and makes us ignore lower versions of that object. A
        // tombstone above the list's revision may date from before a restore of etcd. It would hide the restored object and
        // its later edits, so it is dropped.
        self.tombstones.retain(|key, deleted| {
            let is_later_than_list = watch.covers(key) && deleted.is_provably_newer_than(revision);
            !is_later_than_list
        });

        for key in self.keys_where(|key| watch.covers(key) && !list.listed.contains(key)) {
            // An object that is missing from the list may still exist, if we read it while the list was in progress. Either it
            // was created after the list's revision. Or it is a Secret or ConfigMap that was not recorded in `listed`, because
            // nothing referred to it yet when the list reached it.
            let is_newer_than_list = self.newest(&key).is_some_and(|newest| newest.is_newer_than(revision));
            let may_have_been_skipped = watch_scope(key.kind) == WatchScope::Referenced;
            let still_exists = list.read.contains(&key) && (is_newer_than_list || may_have_been_skipped);
            if !still_exists {
                self.remove(&key, revision.clone());
            }
        }

        // If a Secret or ConfigMap is missing from the list, forget the resource version that the watch last saw of it.
        for (key, referenced) in &mut self.referenced {
            if watch.covers(key) && !list.listed.contains(key) {
                referenced.newest = None;
            }
        }
    }

    /// The list in progress of the watch that covers an object, if there is one.
    fn list_of(&mut self, key: &ObjectKey) -> Option<&mut ListInProgress> {
        let watch_key = self.namespaces.watch_of(key.kind, &key.namespace);
        self.watches.get_mut(&watch_key)?.list.as_mut()
    }
}
