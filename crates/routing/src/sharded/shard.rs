//! A small hash table in one allocation, by linear probing.
//!
//! Between two requests, the kernel's work evicts large tables from the CPU cache. A lookup here has one cache
//! miss. A general-purpose table behind an `Arc` has three: the header, the control bytes and the value.

use std::iter::repeat_n;
use std::sync::Arc;

use crate::keyed::Keyed;

/// Values with their hashes. The number of slots is a power of two, and at least a quarter are free. There is no
/// free slot between a value and its home slot.
pub(super) struct Shard<V> {
    slots: Arc<[Option<(u32, V)>]>,
    len: usize,
}

impl<V> Clone for Shard<V> {
    fn clone(&self) -> Self {
        Shard { slots: Arc::clone(&self.slots), len: self.len }
    }
}

impl<V> Default for Shard<V> {
    fn default() -> Self {
        Shard { slots: Arc::new([None, None, None, None]), len: 0 }
    }
}

impl<V: Keyed + Clone> Shard<V> {
    pub(super) fn get(&self, hash: u32, key: &V::Key) -> Option<&V> {
        self.find(hash, key).map(|(_, value)| value)
    }

    pub(super) fn get_mut(&mut self, hash: u32, key: &V::Key) -> Option<&mut V> {
        let (at, _) = self.find(hash, key)?;
        Arc::make_mut(&mut self.slots).get_mut(at)?.as_mut().map(|(_, value)| value)
    }

    /// Inserts a value whose key is not there.
    pub(super) fn insert(&mut self, hash: u32, value: V) {
        self.len += 1;
        if self.len * 4 > self.slots.len() * 3 {
            let mut larger: Arc<[_]> = repeat_n(None, self.slots.len() * 2).collect();
            let slots = Arc::make_mut(&mut larger);
            self.slots.iter().flatten().for_each(|held| place(slots, held.clone()));
            self.slots = larger;
        }
        place(Arc::make_mut(&mut self.slots), (hash, value));
    }

    pub(super) fn remove(&mut self, hash: u32, key: &V::Key) -> Option<V> {
        let (at, _) = self.find(hash, key)?;
        let slots = Arc::make_mut(&mut self.slots);
        let (_, removed) = slots.get_mut(at)?.take()?;
        self.len -= 1;
        // Backward-shift deletion: move up each following value whose probe sequence passes the gap.
        let (mut gap, mask) = (at, slots.len() - 1);
        for behind in probes(at + 1, slots.len()) {
            let Some(Some((hash, _))) = slots.get(behind) else { break };
            if behind.wrapping_sub(*hash as usize) & mask >= behind.wrapping_sub(gap) & mask {
                slots.swap(gap, behind);
                gap = behind;
            }
        }
        Some(removed)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &V> {
        self.slots.iter().flatten().map(|(_, value)| value)
    }

    fn find(&self, hash: u32, key: &V::Key) -> Option<(usize, &V)> {
        for at in probes(hash as usize, self.slots.len()) {
            let (its_hash, value) = self.slots.get(at)?.as_ref()?;
            if *its_hash == hash && value.key() == key {
                return Some((at, value));
            }
        }
        None
    }
}

/// The probe sequence: every slot once, starting at `from`.
fn probes(from: usize, slots: usize) -> impl Iterator<Item = usize> {
    (0..slots).map(move |step| from.wrapping_add(step) & (slots - 1))
}

fn place<V>(slots: &mut [Option<(u32, V)>], held: (u32, V)) {
    let free = probes(held.0 as usize, slots.len()).find(|at| matches!(slots.get(*at), Some(None)));
    if let Some(slot) = free.and_then(|at| slots.get_mut(at)) {
        *slot = Some(held);
    }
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
        fn it_is_a_set_also_where_hashes_collide_and_wrap_around(hashes in vec(28..36_u32, 30), toggled in vec(0..30_usize, 100)) {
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
