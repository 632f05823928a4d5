//! The recent changes to a process's configuration, so that a view such as the dashboard can show what changed and when.
//!
//! A copy of the whole configuration for each change would be too large. So a change stores only the objects that it
//! edited, each in its version before and after. A view rebuilds an earlier configuration by undoing changes on a copy of
//! the current one.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use portcullis_api::{Object, ObjectKey};
use portcullis_store::{AdmissionError, Change, Report, ReportKey, Store};

/// The most changes that are kept.
const MAX_CHANGES: usize = 100;
/// The most changed objects that are kept, over all changes. The latest change is kept whatever its size.
const MAX_OBJECTS: usize = 2_000;
/// An edit that comes within this time after the start of a change is merged into that change. So the objects of one
/// `kubectl apply`, which arrive one by one, appear as a single change.
const MERGE_WITHIN: Duration = Duration::from_secs(2);

/// The edits of objects that changed together. The objects include Secrets, so this type has no `Debug`.
#[derive(Clone)]
pub struct ConfigurationChange {
    /// The change's sequence number, counted from 1.
    pub number: u64,
    /// When the process applied the change's first edit.
    pub time: Timestamp,
    /// The edit of each object.
    pub edits: BTreeMap<ObjectKey, Edit>,
}

/// The change of one object.
#[derive(Clone)]
pub struct Edit {
    before: Version,
    after: Version,
}

/// The state of one object in a store. The default value means that the object does not exist.
///
/// Admission is the validation of an object before it is stored. If admission rejects an edit, the store holds a report of
/// the rejection, and may still hold the last valid object. So both fields can be set.
#[derive(Clone, Default, PartialEq)]
struct Version {
    object: Option<Object>,
    rejection: Option<Arc<AdmissionError>>,
}

impl Edit {
    /// The object as it was before the edit. `None` if the edit added the object.
    #[doc(hidden)]
    #[must_use]
    pub fn previous(&self) -> Option<&Object> {
        self.before.object.as_ref()
    }

    /// What happened to the object, as one word.
    #[must_use]
    pub fn verb(&self) -> &'static str {
        if self.after.rejection.is_some() {
            "rejected"
        } else if self.after.object.is_none() {
            "removed"
        } else if self.before == Version::default() {
            "added"
        } else {
            "changed"
        }
    }
}

impl Version {
    fn in_store(key: &ObjectKey, store: &Store) -> Version {
        let rejection = match store.report(&ReportKey::Refused(key.clone())) {
            Some(Report::Refused(_, error)) => Some(Arc::clone(error)),
            _ => None,
        };
        Version { object: store.get(key).cloned(), rejection }
    }

    /// The changes that give a store this version: one for the object, and one for the report of its rejection.
    fn store_changes(&self, key: &ObjectKey) -> [Change; 2] {
        let object_change = match &self.object {
            Some(object) => Change::Put(object.clone()),
            None => Change::Remove(key.clone()),
        };
        let report_change = match &self.rejection {
            Some(error) => Change::Report(Report::Refused(key.clone(), Arc::clone(error))),
            None => Change::Retract(ReportKey::Refused(key.clone())),
        };
        [object_change, report_change]
    }
}

impl ConfigurationChange {
    /// Sets each edited object in `store` to its version before this change.
    pub fn undo(&self, store: &mut Store) {
        store.apply(self.edits.iter().flat_map(|(key, edit)| edit.before.store_changes(key)));
    }

    /// Sets each edited object in `store` to its version after this change.
    pub fn redo(&self, store: &mut Store) {
        store.apply(self.edits.iter().flat_map(|(key, edit)| edit.after.store_changes(key)));
    }

    /// Whether edits made at `time` are close enough to this change's start to belong to it.
    fn includes_edits_at(&self, time: Timestamp) -> bool {
        Duration::try_from(time.duration_since(self.time)).is_ok_and(|age| age < MERGE_WITHIN)
    }

    /// A copy of this change with later edits added. An object that both edit keeps its earliest `before`.
    fn merged_with(&self, later_edits: BTreeMap<ObjectKey, Edit>) -> ConfigurationChange {
        let mut merged = self.clone();
        for (key, edit) in later_edits {
            let before = merged.edits.remove(&key).map_or(edit.before, |earlier| earlier.before);
            merged.edits.insert(key, Edit { before, after: edit.after });
        }
        merged
    }
}

/// A shared handle to the recent changes, through which a view such as the dashboard reads them.
#[derive(Clone, Default)]
pub struct ChangeHistory(Arc<Mutex<VecDeque<Arc<ConfigurationChange>>>>);

impl ChangeHistory {
    /// The recent changes, newest first. Every call returns the same `Arc` for a change, until a later edit is merged into it.
    #[must_use]
    pub fn read(&self) -> Vec<Arc<ConfigurationChange>> {
        self.changes().iter().cloned().collect()
    }

    fn changes(&self) -> MutexGuard<'_, VecDeque<Arc<ConfigurationChange>>> {
        // A poisoned lock is safe to use, because each single operation leaves the list valid.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds edits to the latest change if that is recent, or else as a new change. Drops changes beyond the limits.
    fn add(&self, edits: BTreeMap<ObjectKey, Edit>, time: Timestamp) {
        let mut changes = self.changes();

        if let Some(latest) = changes.front_mut()
            && latest.includes_edits_at(time)
        {
            *latest = Arc::new(latest.merged_with(edits));
        } else {
            let number = changes.front().map_or(1, |latest| latest.number + 1);
            changes.push_front(Arc::new(ConfigurationChange { number, time, edits }));
        }

        // The latest change is kept even if it alone has more than `MAX_OBJECTS` objects.
        let kept = count_within_limits(&changes).max(1);
        changes.truncate(kept);
    }
}

/// How many of the newest changes fit within `MAX_CHANGES` and `MAX_OBJECTS`.
fn count_within_limits(changes: &VecDeque<Arc<ConfigurationChange>>) -> usize {
    let mut count = 0;
    let mut objects = 0;
    for change in changes.iter().take(MAX_CHANGES) {
        objects += change.edits.len();
        if objects > MAX_OBJECTS {
            break;
        }
        count += 1;
    }
    count
}

/// The writer of a `ChangeHistory`, which the control loop owns.
#[derive(Default)]
pub struct ChangeRecorder {
    /// The version of every object as it was last seen.
    versions: HashMap<ObjectKey, Version>,
    history: ChangeHistory,
}

impl ChangeRecorder {
    /// The handle for views.
    #[must_use]
    pub fn history(&self) -> ChangeHistory {
        self.history.clone()
    }

    /// Records the versions that `store` has of these objects as a change.
    pub fn record<'k>(&mut self, keys: impl Iterator<Item = &'k ObjectKey>, store: &Store, time: Timestamp) {
        let mut edits = BTreeMap::new();
        for key in keys {
            if let Some(edit) = self.update(key, store) {
                edits.insert(key.clone(), edit);
            }
        }

        if !edits.is_empty() {
            self.history.add(edits, time);
        }
    }

    /// Notes the versions of these objects without recording a change, as for the first configuration.
    pub fn skip<'k>(&mut self, keys: impl Iterator<Item = &'k ObjectKey>, store: &Store) {
        for key in keys {
            self.update(key, store);
        }
    }

    /// Notes the version that `store` has of an object. Returns the edit since the last version, if they differ.
    fn update(&mut self, key: &ObjectKey, store: &Store) -> Option<Edit> {
        let after = Version::in_store(key, store);
        let is_gone = after == Version::default();
        let last_seen = if is_gone {
            self.versions.remove(key)
        } else {
            self.versions.insert(key.clone(), after.clone())
        };

        let before = last_seen.unwrap_or_default();
        (before != after).then_some(Edit { before, after })
    }
}

#[cfg(test)]
mod tests {
    use portcullis_api::admission::admit;
    use serde_json::json;

    use super::*;

    fn config_map(name: &str, value: &str) -> Object {
        let metadata = json!({"name": name, "namespace": "default"});
        let manifest =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": value}});
        admit(manifest).object.unwrap()
    }

    #[derive(Default)]
    struct Process {
        store: Store,
        recorder: ChangeRecorder,
    }

    impl Process {
        fn apply(&mut self, second: i64, changes: impl IntoIterator<Item = Change>) {
            let set = self.store.apply(changes);
            self.recorder.record(set.objects.iter(), &self.store, Timestamp::from_second(second).unwrap());
        }

        fn history(&self) -> Vec<String> {
            let edits = |change: &ConfigurationChange| {
                Vec::from_iter(change.edits.iter().map(|(key, edit)| format!("{} {}", key.name, edit.verb())))
            };
            let changes = self.recorder.history().read();
            changes.iter().map(|change| format!("{}: {}", change.number, edits(change).join(", "))).collect()
        }
    }

    #[test]
    fn edits_that_come_together_are_one_change_which_can_be_undone() {
        let mut process = Process::default();
        process.apply(0, [Change::Put(config_map("a", "1"))]);
        process.apply(10, [Change::Put(config_map("a", "2"))]);
        process.apply(11, [Change::Put(config_map("a", "3")), Change::Put(config_map("b", "1"))]);
        process.apply(12, [Change::Remove(config_map("b", "").key())]);
        assert_eq!(process.history(), ["3: b removed", "2: a changed, b added", "1: a added"]);

        for change in process.recorder.history().read().iter().take(2) {
            change.undo(&mut process.store);
        }
        assert_eq!(Vec::from_iter(process.store.objects().cloned()), [config_map("a", "1")]);
    }

    #[test]
    fn the_oldest_changes_go_beyond_either_limit_but_never_the_latest() {
        let mut process = Process::default();
        for second in 0..150 {
            process.apply(10 * second, [Change::Put(config_map("a", &second.to_string()))]);
        }
        assert_eq!(process.history().len(), MAX_CHANGES);
        let many = |count: usize, value| {
            (0..count).map(move |name| Change::Put(config_map(&name.to_string(), value)))
        };
        process.apply(2_000, many(MAX_OBJECTS - 3, "1"));
        assert_eq!(process.history().len(), 4);
        process.apply(3_000, many(MAX_OBJECTS + 1, "2"));
        assert_eq!(process.history().len(), 1);
    }
}
