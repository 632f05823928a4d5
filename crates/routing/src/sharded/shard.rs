//! One shard of a sharded map: a small hash table that several versions of the map share until one of them changes it.

use std::sync::Arc;

use hashbrown::HashTable;

use crate::keyed::Keyed;

/// Values with their hashes, which are stored so that growing the table hashes no key again.
pub(super) struct Shard<V>(Arc<HashTable<(u32, V)>>);

impl<V> Clone for Shard<V> {
    fn clone(&self) -> Self {
        Shard(Arc::clone(&self.0))
    }
}

impl<V> Default for Shard<V> {
    fn default() -> Self {
        Shard(Arc::default())
    }
}

impl<V: Keyed + Clone> Shard<V> {
    pub(super) fn get(&self, hash: u32, key: &V::Key) -> Option<&V> {
        self.0.find(widen(hash), |(_, value)| value.key() == key).map(|(_, value)| value)
    }

    pub(super) fn get_mut(&mut self, hash: u32, key: &V::Key) -> Option<&mut V> {
        self.get(hash, key)?; // a missing key must not copy the table
        let entry = Arc::make_mut(&mut self.0).find_mut(widen(hash), |(_, value)| value.key() == key);
        entry.map(|(_, value)| value)
    }

    /// Inserts a value whose key is not present.
    pub(super) fn insert(&mut self, hash: u32, value: V) {
        Arc::make_mut(&mut self.0).insert_unique(widen(hash), (hash, value), |(hash, _)| widen(*hash));
    }

    pub(super) fn remove(&mut self, hash: u32, key: &V::Key) -> Option<V> {
        self.get(hash, key)?; // a missing key must not copy the table
        let entry = Arc::make_mut(&mut self.0).find_entry(widen(hash), |(_, value)| value.key() == key);
        let ((_, removed), _) = entry.ok()?.remove();
        Some(removed)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &V> {
        self.0.iter().map(|(_, value)| value)
    }
}

/// Makes the 64-bit hash that hashbrown needs from a stored 32-bit hash, by repeating it in both halves. hashbrown uses
/// the low bits for the position and the top seven as a tag, so both halves must vary.
#[inline]
fn widen(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    impl Keyed for usize {
        type Key = usize;

        fn key(&self) -> &usize {
            self
        }
    }

    proptest! {
        #[test]
        fn behaves_like_a_set_when_hashes_collide_and_wrap_around(hashes in vec(28..36_u32, 30), toggled in vec(0..30_usize, 100)) {
            let (mut shard, mut set) = (Shard::default(), BTreeSet::new());
            for key in toggled {
                let removed = shard.remove(hashes[key], &key);
                prop_assert_eq!(removed, set.take(&key));
                if removed.is_none() {
                    shard.insert(hashes[key], key);
                    set.insert(key);
                }
                prop_assert!((0..30).all(|key| shard.get(hashes[key], &key) == set.get(&key)));
                prop_assert_eq!(shard.iter().count(), set.len());
            }
        }
    }
}
