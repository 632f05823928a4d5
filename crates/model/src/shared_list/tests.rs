//! Compares `SharedList` with `Vec`, and `SharedMap` with `BTreeMap`.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::SharedMap;

/// Operations on a list. The one in between, 1, replaces an item.
const INSERT: i32 = 0;
const REMOVE: i32 = 2;

/// The items of `list` that `other` does not have.
fn only_in_first(list: &[Arc<usize>], other: &[Arc<usize>]) -> Vec<Arc<usize>> {
    let other: BTreeSet<_> = other.iter().collect();
    list.iter().filter(|item| !other.contains(item)).cloned().collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Each batch is a list of `(operation, index, repeat count)`. Long repeats make the tree grow and shrink by
    /// whole levels. Earlier versions of the list must be unaffected.
    #[test]
    fn a_list_is_a_vector(
        len in 0..400_usize,
        batches in vec(vec((0..3, 0..400_usize, prop_oneof![Just(1), 1..400]), 0..4), 1..8),
    ) {
        let mut fresh = (0_usize..).map(Arc::new);
        let mut expected: Vec<_> = fresh.by_ref().take(len).collect();
        let mut list = SharedList::from(expected.clone());
        for batch in batches {
            let (before, expected_before) = (list.clone(), expected.clone());
            for ((operation, at, _), item) in batch.iter().flat_map(|run| (0..run.2).map(|_| *run)).zip(&mut fresh) {
                let at = at % (expected.len() + 1);
                let item = (operation != REMOVE).then_some(item);
                list.set(if operation == INSERT { Err(at) } else { Ok(at) }, item.clone());
                if operation == INSERT || at < expected.len() {
                    expected.splice(at..at + usize::from(operation != INSERT), item);
                }
                prop_assert_eq!((list.get(at), list.first()), (expected.get(at), expected.first()));
            }
            prop_assert!(list.iter().eq(&expected) && before.iter().eq(&expected_before));
            prop_assert_eq!((list.len(), list.is_empty()), (expected.len(), expected.is_empty()));
            let rebuilt = SharedList::from(expected.clone());
            prop_assert_eq!((list == before, list == rebuilt), (expected == expected_before, true));
            for Difference { gone, new } in [list.since(&before), rebuilt.since(&before)] {
                prop_assert_eq!((gone, new), (only_in_first(&expected_before, &expected), only_in_first(&expected, &expected_before)));
            }
        }
    }

    #[test]
    fn a_map_is_an_ordered_map(edits in vec((0..600_u16, prop::option::weighted(0.8, any::<u8>())), 0..1_000)) {
        let (mut map, mut expected) = (SharedMap::default(), BTreeMap::new());
        for (key, value) in edits {
            prop_assert_eq!(map.get(&key), expected.get(&key));
            map.update(key, |_| value);
            expected.remove(&key);
            expected.extend(value.map(|value| (key, value)));
        }
        prop_assert!(map.iter().eq(&expected));
        prop_assert_eq!(map, expected.into_iter().rev().collect());
    }
}

#[test]
fn new_entries_and_new_allocations_count_as_changed() {
    let [a, b, c, d] = ["a", "b", "c", "d"].map(Arc::new);
    let old = SharedMap::from_iter([(1, Arc::clone(&a)), (2, b), (4, Arc::clone(&c))]);
    let new = SharedMap::from_iter([(0, Arc::clone(&a)), (1, a), (2, Arc::new("b")), (3, d), (4, c)]);
    let keys =
        |old, new: &SharedMap<_, _>| new.changed_since(old).iter().map(|entry| entry.0).collect::<Vec<i32>>();
    assert_eq!(keys(&old, &new), [0, 2, 3]);
    assert_eq!(keys(&new, &old), [2]);
    assert_eq!(keys(&new, &new), [0i32; 0]);
}
