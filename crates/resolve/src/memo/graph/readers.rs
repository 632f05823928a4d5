//! The readers of a node. Nearly all nodes have a handful, and a few have thousands.

use foldhash::fast::FixedState;
use hashbrown::HashSet;

use super::NodeId;

/// The number of readers that fit inline in the space of a pointer.
const INLINE_CAPACITY: usize = 3;

/// A set of nodes.
pub(super) enum Readers {
    /// A length and an inline array.
    Inline(u8, [NodeId; INLINE_CAPACITY]),
    Heap(Box<HashSet<NodeId, FixedState>>),
}

impl Readers {
    pub(super) const NONE: Readers = Readers::Inline(0, [NodeId(0); INLINE_CAPACITY]);

    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Readers::Inline(0, _))
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        match self {
            Readers::Inline(len, array) => array.iter().take((*len).into()).any(|reader| *reader == id),
            Readers::Heap(set) => set.contains(&id),
        }
    }

    pub(super) fn to_vec(&self) -> Vec<NodeId> {
        match self {
            Readers::Inline(len, array) => array.iter().take((*len).into()).copied().collect(),
            Readers::Heap(set) => set.iter().copied().collect(),
        }
    }

    /// Returns whether `id` was new.
    pub(super) fn insert(&mut self, id: NodeId) -> bool {
        if self.contains(id) {
            return false;
        }
        match self {
            Readers::Inline(len, array) => match array.get_mut(usize::from(*len)) {
                Some(free) => (*free, *len) = (id, *len + 1),
                None => *self = Readers::Heap(Box::new(array.iter().copied().chain([id]).collect())),
            },
            Readers::Heap(set) => drop(set.insert(id)),
        }
        true
    }

    pub(super) fn remove(&mut self, id: NodeId) {
        match self {
            Readers::Inline(len, array) => {
                if let Some(place) = array.iter().take((*len).into()).position(|reader| *reader == id) {
                    *len -= 1;
                    array.swap(place, (*len).into());
                }
            }
            Readers::Heap(set) => {
                if set.remove(&id) && set.is_empty() {
                    *self = Readers::NONE;
                }
            }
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
        fn readers_are_a_set(edits in prop::collection::vec((any::<bool>(), (0..8_u32).prop_map(NodeId)), 0..200)) {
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
