//! The set of a node's *readers*: the queries that depend on it. Nearly all nodes have a handful, and a few have thousands.
//! To save memory, the set has three representations.

use foldhash::fast::FixedState;
use hashbrown::HashSet;

use super::NodeId;

/// The number of readers that fit inline. With more, `Readers` would be larger than its boxed variants require.
const INLINE_CAPACITY: usize = 3;
/// The number of readers that fit in an allocation of 32 bytes. A hash set with four readers would already take 112 bytes.
const BOXED_CAPACITY: usize = 8;

/// A set of nodes. It moves to a larger representation when it is full, and moves back only when it becomes empty.
pub(super) enum Readers {
    Inline(ArraySet<INLINE_CAPACITY>),
    Boxed(Box<ArraySet<BOXED_CAPACITY>>),
    Hashed(Box<HashSet<NodeId, FixedState>>),
}

impl Readers {
    pub(super) const NONE: Readers = Readers::Inline(ArraySet::EMPTY);

    pub(super) fn is_empty(&self) -> bool {
        match self {
            Readers::Inline(set) => set.ids().is_empty(),
            Readers::Boxed(set) => set.ids().is_empty(),
            Readers::Hashed(set) => set.is_empty(),
        }
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        match self {
            Readers::Inline(set) => set.ids().contains(&id),
            Readers::Boxed(set) => set.ids().contains(&id),
            Readers::Hashed(set) => set.contains(&id),
        }
    }

    pub(super) fn to_vec(&self) -> Vec<NodeId> {
        match self {
            Readers::Inline(set) => set.ids().to_vec(),
            Readers::Boxed(set) => set.ids().to_vec(),
            Readers::Hashed(set) => set.iter().copied().collect(),
        }
    }

    /// Adds a node to the set. Returns whether it was new.
    pub(super) fn insert(&mut self, id: NodeId) -> bool {
        if self.contains(id) {
            return false;
        }
        while !self.try_push(id) {
            self.grow();
        }
        true
    }

    /// Removes a node from the set. A set that becomes empty frees its allocation.
    pub(super) fn remove(&mut self, id: NodeId) {
        match self {
            Readers::Inline(set) => set.remove(id),
            Readers::Boxed(set) => set.remove(id),
            Readers::Hashed(set) => {
                set.remove(&id);
            }
        }
        if self.is_empty() {
            *self = Readers::NONE;
        }
    }

    /// Adds a node that is not in the set. Returns whether there was room.
    fn try_push(&mut self, id: NodeId) -> bool {
        match self {
            Readers::Inline(set) => set.try_push(id),
            Readers::Boxed(set) => set.try_push(id),
            Readers::Hashed(set) => set.insert(id),
        }
    }

    /// Moves to the next larger representation.
    fn grow(&mut self) {
        let larger = match self {
            Readers::Inline(_) => Readers::Boxed(Box::new(ArraySet::EMPTY)),
            Readers::Boxed(_) | Readers::Hashed(_) => Readers::Hashed(Box::default()),
        };
        for id in std::mem::replace(self, larger).to_vec() {
            self.try_push(id);
        }
    }
}

/// Up to `N` nodes in no particular order, followed by [`VACANT`] slots. There is no room for a field with the length.
pub(super) struct ArraySet<const N: usize>([NodeId; N]);

/// Marks an unused slot. No graph has this many nodes.
const VACANT: NodeId = NodeId(u32::MAX);

impl<const N: usize> ArraySet<N> {
    const EMPTY: Self = ArraySet([VACANT; N]);

    /// The nodes in the set: the slots before the first vacant one.
    fn ids(&self) -> &[NodeId] {
        self.0.split(|id| *id == VACANT).next().unwrap_or_default()
    }

    /// Adds a node that is not in the set. Returns whether there was room.
    fn try_push(&mut self, id: NodeId) -> bool {
        let Some(slot) = self.0.iter_mut().find(|slot| **slot == VACANT) else { return false };
        *slot = id;
        true
    }

    /// Removes a node, and moves the later ones up so that the vacant slots stay at the end.
    fn remove(&mut self, id: NodeId) {
        let mut kept = self.0.into_iter().filter(|reader| *reader != id);
        for slot in &mut self.0 {
            *slot = kept.next().unwrap_or(VACANT);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn readers_are_a_set(edits in prop::collection::vec((any::<bool>(), (0..24_u32).prop_map(NodeId)), 0..200)) {
            let (mut readers, mut oracle) = (Readers::NONE, BTreeSet::new());
            for (is_insert, id) in edits {
                if is_insert {
                    prop_assert_eq!(readers.insert(id), oracle.insert(id));
                } else {
                    readers.remove(id);
                    oracle.remove(&id);
                }
                prop_assert_eq!(readers.is_empty(), oracle.is_empty());
                prop_assert_eq!(&BTreeSet::from_iter(readers.to_vec()), &oracle);
            }
        }
    }
}
