//! The resources of one type, as a persistent map: a modified copy shares its unchanged parts with the original.
//!
//! The server compares successive snapshots to find what to send. The sharing lets it skip the unchanged parts.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use portcullis_model::{Difference, SharedList};

use crate::resource::Resource;

/// A name and its resource.
type Entry = (Arc<str>, Arc<Resource>);

/// The resources of one type, by name. Cloning is O(1). A change is O(log n), and so is finding that change with
/// `changes_since`.
#[derive(Clone, Default, PartialEq)]
pub struct ResourceMap(SharedList<Entry>);

impl ResourceMap {
    /// An empty map.
    #[must_use]
    pub const fn new() -> ResourceMap {
        ResourceMap(SharedList::new())
    }

    /// How many resources there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the map has no resources.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The names and resources, in name order.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<Resource>)> {
        self.0.iter().map(|entry| (&entry.0, &entry.1))
    }

    /// The names in order.
    pub fn keys(&self) -> impl Iterator<Item = &Arc<str>> {
        self.iter().map(|(name, _)| name)
    }

    /// The resources in name order.
    pub fn values(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.iter().map(|(_, resource)| resource)
    }

    /// A resource by its name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Arc<Resource>> {
        self.0.get(self.position(name).ok()?).map(|entry| &entry.1)
    }

    /// Inserts or replaces a resource.
    pub fn insert(&mut self, name: Arc<str>, resource: Arc<Resource>) {
        let position = self.position(&name);
        self.0.set(position, Some(Arc::new((name, resource))));
    }

    /// Removes a resource, if there is one.
    pub fn remove(&mut self, name: &str) {
        let position = self.position(name);
        self.0.set(position, None);
    }

    /// The index of the entry with this name, or as `Err` the index at which it would be inserted.
    fn position(&self, name: &str) -> Result<usize, usize> {
        self.0.search(|(other, _)| (**other).cmp(name))
    }

    /// The names that were added, removed or given another version since an earlier map, in order. If one map was
    /// derived from the other, the cost is proportional to the changes.
    pub(crate) fn changes_since(&self, earlier: &ResourceMap) -> Vec<Arc<str>> {
        let Difference { gone, new } = self.0.since(&earlier.0);
        let mut old_entries = gone.iter().map(|entry| &**entry).peekable();
        let mut names = Vec::new();

        // Merges the lists `gone` and `new`, which are both in name order. A name only in `gone` was removed, and a name
        // only in `new` was added. A name in both was replaced, which counts as a change only if the version differs.
        for (name, resource) in new.iter().map(|entry| &**entry) {
            while let Some((removed, _)) = old_entries.next_if(|(old_name, _)| old_name < name) {
                names.push(Arc::clone(removed));
            }
            let replaced = old_entries.next_if(|(old_name, _)| old_name == name);
            if replaced.is_none_or(|(_, previous)| previous.version != resource.version) {
                names.push(Arc::clone(name));
            }
        }

        names.extend(old_entries.map(|(removed, _)| Arc::clone(removed)));
        names
    }
}

impl From<BTreeMap<Arc<str>, Arc<Resource>>> for ResourceMap {
    fn from(entries: BTreeMap<Arc<str>, Arc<Resource>>) -> ResourceMap {
        ResourceMap(entries.into_iter().map(Arc::new).collect())
    }
}

impl<const N: usize> From<[Entry; N]> for ResourceMap {
    fn from(entries: [Entry; N]) -> ResourceMap {
        BTreeMap::from(entries).into()
    }
}

impl FromIterator<Entry> for ResourceMap {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> ResourceMap {
        BTreeMap::from_iter(entries).into()
    }
}

impl fmt::Debug for ResourceMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.values()).finish()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ResourceType;

    fn entry(name: &str, content: u8) -> Entry {
        let resource = Resource::encoded(ResourceType::NativeRule, name.into(), vec![content], Vec::new());
        (name.into(), Arc::new(resource))
    }

    /// Equal content in another allocation is not a difference.
    #[test]
    fn differences_are_the_added_changed_and_removed_names_in_order() {
        let old = ResourceMap::from(["a", "c", "d", "y", "z"].map(|name| entry(name, 1)));
        let new = ResourceMap::from([entry("b", 1), entry("c", 1), entry("d", 2), entry("x", 1)]);
        let names = new.changes_since(&old);
        assert_eq!(names.iter().map(AsRef::as_ref).collect::<Vec<&str>>(), ["a", "b", "d", "x", "y", "z"]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        /// The maps are three levels deep, and share the nodes that the edits leave alone.
        #[test]
        fn the_changes_of_an_edited_map_are_those_of_a_full_comparison(
            edits in prop::collection::vec((0..600_u32, prop::option::of(0..2_u8)), 0..60),
        ) {
            let name = |number: u32| format!("{number:03}");
            let old: ResourceMap = (0..600).step_by(2).map(|number| entry(&name(number), 0)).collect();
            let mut new = old.clone();
            for (number, content) in edits {
                let edited = content.map(|content| entry(&name(number), content));
                match edited.clone() {
                    Some((name, resource)) => new.insert(name, resource),
                    None => new.remove(&name(number)),
                }
                prop_assert_eq!(new.get(&name(number)), edited.as_ref().map(|(_, resource)| resource));
            }
            let differing = (0..600).map(name).filter(|name| old.get(name) != new.get(name));
            prop_assert_eq!(new.changes_since(&old), differing.map(Arc::from).collect::<Vec<Arc<str>>>());
        }
    }
}
