//! A persistent ordered map: its versions share unchanged nodes.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::{Difference, SharedList};

/// An ordered map with the costs of a [`SharedList`].
#[derive(Clone, PartialEq, Eq)]
pub struct SharedMap<K, V>(SharedList<(K, V)>);

impl<K, V> SharedMap<K, V> {
    /// How many entries there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are none.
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

    /// The entries for whose keys `order` returns `Equal`. It must be consistent with the order of the keys.
    pub fn equal_range(&self, order: impl Fn(&K) -> Ordering) -> impl Iterator<Item = (&K, &V)> {
        let (Ok(first) | Err(first)) = self.0.search(|(key, _)| order(key).then(Ordering::Greater));
        let entries = (first..).map_while(|index| self.0.get(index));
        entries.map(|entry| (&entry.0, &entry.1)).take_while(move |(key, _)| order(key).is_eq())
    }

    /// The entries removed and added since an earlier map, at the cost of [`SharedList::since`].
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Difference<(K, V)> {
        self.0.since(&earlier.0)
    }
}

impl<K: Ord, V> SharedMap<K, V> {
    fn position(&self, key: &K) -> Result<usize, usize> {
        self.0.search(|(other, _)| other.cmp(key))
    }

    fn at(&self, position: Result<usize, usize>) -> Option<&V> {
        self.0.get(position.ok()?).map(|entry| &entry.1)
    }

    /// The value of a key.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.at(self.position(key))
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
    pub fn update(&mut self, key: K, make: impl FnOnce(Option<&V>) -> Option<V>) {
        let position = self.position(&key);
        let entry = make(self.at(position)).map(|value| Arc::new((key, value)));
        self.0.set(position, entry);
    }
}

impl<K: Ord, V> SharedMap<K, Arc<V>> {
    /// The entries that an earlier map does not have, or has with another allocation.
    #[must_use]
    pub fn changed_since(&self, earlier: &Self) -> Vec<Arc<(K, Arc<V>)>> {
        let Difference { gone, mut new } = self.0.since(&earlier.0);
        // Both lists are sorted by key, so walk them together. Drop entries that were put back with the same value.
        let mut gone = gone.iter().peekable();
        new.retain(|entry| {
            let same = |old: &&Arc<(K, Arc<V>)>| Arc::ptr_eq(&old.1, &entry.1) && old.0 == entry.0;
            while gone.next_if(|old| !same(old) && old.0 < entry.0).is_some() {}
            gone.next_if(same).is_none()
        });
        new
    }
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
        entries.into_iter().for_each(|(key, value)| self.insert(key, value));
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
