//! A persistent ordered map: changing it makes a new version, which shares most of its memory with the old one. The
//! changes between two versions can be found without visiting the entries that they share.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::{Difference, SharedList};

/// An ordered map, stored as a [`SharedList`] of entries that is sorted by key. It has the same costs as that list.
#[derive(Clone, PartialEq, Eq)]
pub struct SharedMap<K, V>(SharedList<(K, V)>);

impl<K, V> SharedMap<K, V> {
    /// How many entries there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the map has no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The entries in the order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.0.iter().map(|entry| (&entry.0, &entry.1))
    }

    /// The keys in order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.iter().map(|entry| &entry.0)
    }

    /// The values in the order of their keys.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.0.iter().map(|entry| &entry.1)
    }

    /// The entries for whose keys `order` returns `Equal`. `order` must be consistent with the order of the keys.
    pub fn equal_range(&self, order: impl Fn(&K) -> Ordering) -> impl Iterator<Item = (&K, &V)> {
        // We need the first of the equal keys, but a binary search stops at any of them. Treating `Equal` as `Greater`
        // makes the search fail, and return the position just before all equal keys, which is the index of the first.
        let (Ok(start) | Err(start)) = self.0.search(|(key, _)| order(key).then(Ordering::Greater));
        let entries_from_start = (start..).map_while(|index| self.0.get(index));
        entries_from_start.map(|entry| (&entry.0, &entry.1)).take_while(move |(key, _)| order(key).is_eq())
    }

    /// The entries removed and added since an earlier map, at the cost of [`SharedList::since`].
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Difference<(K, V)> {
        self.0.since(&earlier.0)
    }
}

impl<K: Ord, V> SharedMap<K, V> {
    /// The index of a key's entry or, as an error, the index at which it would be inserted.
    fn position(&self, key: &K) -> Result<usize, usize> {
        self.0.search(|(other, _)| other.cmp(key))
    }

    fn value_at(&self, position: Result<usize, usize>) -> Option<&V> {
        self.0.get(position.ok()?).map(|entry| &entry.1)
    }

    /// The value of a key.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.value_at(self.position(key))
    }

    /// Whether a key has a value.
    pub fn contains_key(&self, key: &K) -> bool {
        self.position(key).is_ok()
    }

    /// Inserts or replaces a value.
    pub fn insert(&mut self, key: K, value: V) {
        self.update(key, |_| Some(value));
    }

    /// Computes a key's new value from its current one. `None` removes the key.
    pub fn update(&mut self, key: K, compute_value: impl FnOnce(Option<&V>) -> Option<V>) {
        let position = self.position(&key);
        let entry = compute_value(self.value_at(position)).map(|value| Arc::new((key, value)));
        self.0.set(position, entry);
    }
}

impl<K: Ord, V> SharedMap<K, Arc<V>> {
    /// The entries that are new or changed since an earlier map. Values are compared by pointer.
    #[must_use]
    pub fn changed_since(&self, earlier: &Self) -> Vec<Arc<(K, Arc<V>)>> {
        let Difference { gone, new: mut changed } = self.0.since(&earlier.0);

        // Setting a key always allocates a new entry, even if the value is the same. Such an entry is in both `gone` and
        // `changed`, although nothing has changed, so it is dropped here. Both lists are sorted by key, so one pass
        // over both finds these entries.
        let mut gone = gone.iter().peekable();
        changed.retain(|entry| {
            while let Some(old) = gone.peek() {
                if is_same_entry(old, entry) {
                    gone.next();
                    return false;
                }
                let (old_key, new_key) = (&old.0, &entry.0);
                if old_key >= new_key {
                    break;
                }
                gone.next();
            }
            true
        });
        changed
    }
}

/// Whether two entries have equal keys and the same allocation as their value.
fn is_same_entry<K: Eq, V>(one: &(K, Arc<V>), other: &(K, Arc<V>)) -> bool {
    Arc::ptr_eq(&one.1, &other.1) && one.0 == other.0
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        SharedMap(SharedList::new())
    }
}

impl<K, V> From<BTreeMap<K, V>> for SharedMap<K, V> {
    fn from(entries: BTreeMap<K, V>) -> Self {
        SharedMap(entries.into_iter().map(Arc::new).collect())
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SharedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        BTreeMap::from_iter(entries).into()
    }
}

impl<K: Ord, V> Extend<(K, V)> for SharedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
