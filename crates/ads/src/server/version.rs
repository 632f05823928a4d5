//! A published snapshot with its generation (sequence number), and the difference between two snapshots.

use std::sync::Arc;

use super::event::Generation;
use crate::resource::{Resource, ResourceType, Snapshot};

/// A published snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct VersionedSnapshot {
    /// 0 before anything was published.
    pub(crate) generation: Generation,
    pub(crate) snapshot: Arc<Snapshot>,
}

impl VersionedSnapshot {
    pub(crate) fn get(&self, kind: ResourceType, name: &str) -> Option<Arc<Resource>> {
        self.snapshot.get(kind, name).cloned()
    }

    /// The names of a type that were added, changed or removed in `later`.
    pub(crate) fn changes(&self, later: &VersionedSnapshot, kind: ResourceType) -> Vec<Arc<str>> {
        match (self.snapshot.all(kind), later.snapshot.all(kind)) {
            (None, None) => Vec::new(),
            (Some(only), None) | (None, Some(only)) => only.keys().cloned().collect(),
            (Some(old), Some(new)) if Arc::ptr_eq(old, new) => Vec::new(),
            (Some(old), Some(new)) => new.changes_since(old),
        }
    }
}
