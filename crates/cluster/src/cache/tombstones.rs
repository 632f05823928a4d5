//! [`Tombstones`]: remembers deletions for as long as a stale read may still arrive.

use crate::limits::TOMBSTONE_TTL;
use crate::resource_version::ResourceVersion;
use portcullis_api::ObjectKey;
use std::collections::{HashMap, VecDeque};
use tokio::time::Instant;

/// Recently deleted objects.
///
/// A read may complete just before an object is deleted, and be processed after the watch has reported the
/// deletion. Its result must then be ignored.
#[derive(Debug, Default)]
pub(super) struct Tombstones {
    /// Each object's version at deletion, and when its tombstone expires.
    entries: HashMap<ObjectKey, (ResourceVersion, Instant)>,
    /// The expiry and the object of each deletion, oldest first.
    order: VecDeque<(Instant, ObjectKey)>,
}

impl Tombstones {
    /// Records a deletion and drops expired tombstones.
    pub(super) fn insert(&mut self, key: ObjectKey, resource_version: ResourceVersion, now: Instant) {
        while let Some((_, expired_key)) = self.order.pop_front_if(|(expires_at, _)| *expires_at <= now) {
            // If the object was deleted again later, `entries` has the newer tombstone, which must stay.
            if self.entries.get(&expired_key).is_some_and(|(_, expires_at)| *expires_at <= now) {
                self.entries.remove(&expired_key);
            }
        }

        let expires_at = now + TOMBSTONE_TTL;
        self.order.push_back((expires_at, key.clone()));
        self.entries.insert(key, (resource_version, expires_at));
    }

    pub(super) fn remove(&mut self, key: &ObjectKey) {
        self.entries.remove(key);
    }

    /// Keeps only the deletions that satisfy a condition.
    pub(super) fn retain(&mut self, should_keep: impl Fn(&ObjectKey, &ResourceVersion) -> bool) {
        self.entries.retain(|key, (deleted_version, _)| should_keep(key, deleted_version));
    }

    /// Whether the object was deleted, and this version is no newer than the deletion.
    pub(super) fn predates_deletion(&self, key: &ObjectKey, resource_version: &ResourceVersion) -> bool {
        self.entries
            .get(key)
            .is_some_and(|(deleted_version, _)| !resource_version.is_newer_than(deleted_version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::{Command, WatchCache};
    use crate::message::{Availability, BundleVersions, Event, WatchKey, WatcherMessage};
    use crate::raw::RawObject;
    use crate::reads::{Dependency, Read};
    use crate::scope::NamespaceScope;
    use crate::watch::Update;
    use portcullis_api::Kind;
    use portcullis_store::Change;
    use serde_json::{Value, json};
    use std::collections::BTreeMap;
    use std::time::Duration;

    fn key(name: &str) -> ObjectKey {
        ObjectKey::new(Kind::HttpRoute, "default", name)
    }

    #[test]
    fn a_deletion_is_remembered_until_its_tombstone_expires() {
        let mut tombstones = Tombstones::default();
        let start = Instant::now();
        tombstones.insert(key("a"), ResourceVersion::new("5"), start);
        for (version, predates_deletion) in [("4", true), ("5", true), ("6", false)] {
            assert_eq!(
                tombstones.predates_deletion(&key("a"), &ResourceVersion::new(version)),
                predates_deletion,
                "{version}"
            );
        }
        assert!(!tombstones.predates_deletion(&key("b"), &ResourceVersion::new("1")));
        tombstones.insert(key("a"), ResourceVersion::new("9"), start + Duration::from_secs(1));
        tombstones.insert(key("b"), ResourceVersion::new("9"), start + TOMBSTONE_TTL);
        assert!(
            tombstones.predates_deletion(&key("a"), &ResourceVersion::new("8")),
            "the second deletion is recent"
        );
        tombstones.insert(key("b"), ResourceVersion::new("10"), start + TOMBSTONE_TTL * 2);
        assert!(!tombstones.predates_deletion(&key("a"), &ResourceVersion::new("8")));
        assert_eq!((tombstones.entries.len(), tombstones.order.len()), (1, 1));
    }

    fn watch_of(kind: Kind) -> WatchKey {
        WatchKey { kind, namespace: None }
    }

    fn raw(object: Value) -> RawObject {
        serde_json::from_value(object).expect("it is an object")
    }

    fn route(version: &str) -> RawObject {
        raw(json!({
            "metadata": {"name": "shop", "namespace": "default", "resourceVersion": version, "uid": "u", "generation": 1},
            "spec": {"rules": [{"backendRefs": [{"name": "shop", "port": 80}]}]},
        }))
    }

    fn service(version: &str) -> RawObject {
        raw(json!({
            "metadata": {"name": "shop", "namespace": "default", "resourceVersion": version, "uid": "v"},
            "spec": {"ports": [{"port": 80}]},
        }))
    }

    /// A cache with a route and its Service, and the task IDs of the watches.
    fn cache(now: Instant) -> (WatchCache, BTreeMap<Kind, u64>) {
        let mut cache = WatchCache::new(NamespaceScope::default(), now);
        let kinds = [Kind::HttpRoute, Kind::Service, Kind::EndpointSlice, Kind::Namespace];
        let availability =
            |kind| if kinds.contains(&kind) { Availability::Served("v1") } else { Availability::Absent };
        let served = Kind::ALL.iter().map(|kind| (*kind, availability(*kind))).collect();
        cache.process(
            now,
            [WatcherMessage::Discovered(served), WatcherMessage::CrdVersions(BundleVersions::new())],
        );
        let watch = |command| match command {
            Command::Watch { key, task_id, .. } => Some((key.kind, task_id)),
            _ => None,
        };
        let task_ids: BTreeMap<Kind, u64> = cache.commands().into_iter().filter_map(watch).collect();
        for (kind, task_id) in &task_ids {
            let existing = match kind {
                Kind::HttpRoute => Some(route("1")),
                Kind::Service => Some(service("2")),
                _ => None,
            };
            let listed = existing.map(Event::Listed);
            let events = [Event::Listing].into_iter().chain(listed).map(Update::Event);
            for update in events.chain([Update::Listed(ResourceVersion::new("2"))]) {
                cache.process(
                    now,
                    [WatcherMessage::Watch { key: watch_of(*kind), task_id: *task_id, update }],
                );
            }
        }
        for command in cache.commands() {
            if let Command::Read(Read { dependency, task_id, .. }) = command {
                cache.process(now, [WatcherMessage::Read { dependency, task_id, found: Vec::new() }]);
            }
        }
        (cache, task_ids)
    }

    /// Deleting the Service triggers a read of the route. The route is deleted before that read's result is
    /// processed.
    #[test]
    fn a_stale_read_does_not_resurrect_a_deleted_object() {
        let now = Instant::now();
        let (mut cache, task_ids) = cache(now);
        assert!(cache.delivered.contains_key(&key("shop")));
        assert!(cache.take_batch().is_some_and(|batch| batch.synced));
        cache.commands();
        let deleted = |kind, object| WatcherMessage::Watch {
            key: watch_of(kind),
            task_id: task_ids[&kind],
            update: Update::Event(Event::Deleted(object)),
        };
        cache.process(now, [deleted(Kind::Service, service("3"))]);
        let read = cache.commands().into_iter().find_map(|command| match command {
            Command::Read(Read { dependency: dependency @ Dependency::Object(_), task_id, .. }) => {
                Some((dependency, task_id))
            }
            _ => None,
        });
        let (dependency, task_id) = read.expect("the route is read again");
        assert_eq!(dependency, Dependency::Object(key("shop")));
        cache.process(now, [deleted(Kind::HttpRoute, route("4"))]);
        cache.process(now, [WatcherMessage::Read { dependency, task_id, found: vec![route("1")] }]);
        assert!(!cache.delivered.contains_key(&key("shop")) && !cache.deferred.contains_key(&key("shop")));
        let removed = |change: &Change| match change {
            Change::Remove(key) => key.to_string(),
            other => panic!("{other:?}"),
        };
        let changes = cache.take_batch().expect("a batch").changes;
        let changes: Vec<String> = changes.iter().map(removed).collect();
        assert_eq!(changes, ["HTTPRoute/default/shop", "Service/default/shop"]);

        let recreated = WatcherMessage::Watch {
            key: watch_of(Kind::HttpRoute),
            task_id: task_ids[&Kind::HttpRoute],
            update: Update::Event(Event::Applied(route("5"))),
        };
        cache.process(now + Duration::from_secs(1), [recreated]);
        assert!(cache.deferred.contains_key(&key("shop")), "a recreated object is accepted");
    }
}
