//! A published snapshot, and the difference between two.

use std::sync::Arc;

use super::event::Generation;
use crate::resource::{Resource, ResourceMap, ResourceType, Snapshot};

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
        let (old, new) = (self.snapshot.all(kind), later.snapshot.all(kind));
        match (old, new) {
            (None, None) => Vec::new(),
            (Some(only), None) | (None, Some(only)) => only.keys().cloned().collect(),
            (Some(old), Some(new)) if Arc::ptr_eq(old, new) => Vec::new(),
            (Some(old), Some(new)) => differences(old, new),
        }
    }
}

/// Merges both maps in name order.
fn differences(old: &ResourceMap, new: &ResourceMap) -> Vec<Arc<str>> {
    let mut names = Vec::new();
    let mut old = old.iter().peekable();
    for (name, resource) in new {
        while let Some((removed, _)) = old.next_if(|(previous, _)| *previous < name) {
            names.push(Arc::clone(removed));
        }
        let same = old.next_if(|(previous, _)| *previous == name).is_some_and(|(_, previous)| {
            Arc::ptr_eq(previous, resource) || previous.version == resource.version
        });
        if !same {
            names.push(Arc::clone(name));
        }
    }
    names.extend(old.map(|(removed, _)| Arc::clone(removed)));
    names
}

#[cfg(test)]
mod tests {
    use envoy_types::pb::envoy::config::cluster::v3::Cluster;

    use super::*;

    fn map(entries: &[(&str, u32)]) -> ResourceMap {
        let resource = |&(name, variant): &(&str, u32)| {
            let name: Arc<str> = name.into();
            let cluster = Cluster { alt_stat_name: variant.to_string(), ..Cluster::default() };
            (Arc::clone(&name), Arc::new(Resource::new(name, &cluster, Vec::new())))
        };
        entries.iter().map(resource).collect()
    }

    /// Equal content in another allocation is not a difference.
    #[test]
    fn differences_are_the_added_changed_and_removed_names_in_order() {
        let old = map(&[("a", 1), ("c", 1), ("d", 1), ("y", 1), ("z", 1)]);
        let new = map(&[("b", 1), ("c", 1), ("d", 2), ("x", 1)]);
        let names = differences(&old, &new);
        assert_eq!(names.iter().map(AsRef::as_ref).collect::<Vec<&str>>(), ["a", "b", "d", "x", "y", "z"]);
    }
}
