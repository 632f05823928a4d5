//! Lists and maps against those of the standard library.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::SharedMap;

fn only(list: &[Arc<usize>], other: &[Arc<usize>]) -> Vec<Arc<usize>> {
    let other: BTreeSet<_> = other.iter().collect();
    list.iter().filter(|item| !other.contains(item)).cloned().collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Runs of edits make the tree grow and shrink by whole levels. Earlier versions are unaffected.
    #[test]
    fn a_list_is_a_vector(
        len in 0..400_usize,
        batches in vec(vec((0..3, 0..400_usize, prop_oneof![Just(1), 1..400]), 0..4), 1..8),
    ) {
        let mut fresh = (0_usize..).map(Arc::new);
        let mut plain: Vec<_> = fresh.by_ref().take(len).collect();
        let mut list = SharedList::from(plain.clone());
        for batch in batches {
            let (before, plain_before) = (list.clone(), plain.clone());
            for ((what, at, _), item) in batch.iter().flat_map(|run| (0..run.2).map(|_| *run)).zip(&mut fresh) {
                let at = at % (plain.len() + 1);
                let item = (what < 2).then_some(item);
                list.set(if what == 0 { Err(at) } else { Ok(at) }, item.clone());
                if what == 0 || at < plain.len() {
                    plain.splice(at..at + usize::from(what > 0), item);
                }
                prop_assert_eq!((list.get(at), list.first()), (plain.get(at), plain.first()));
            }
            prop_assert!(list.iter().eq(&plain) && before.iter().eq(&plain_before));
            prop_assert_eq!((list.len(), list.is_empty()), (plain.len(), plain.is_empty()));
            let rebuilt = SharedList::from(plain.clone());
            prop_assert_eq!((list == before, list == rebuilt), (plain == plain_before, true));
            for Difference { gone, new } in [list.since(&before), rebuilt.since(&before)] {
                prop_assert_eq!((gone, new), (only(&plain_before, &plain), only(&plain, &plain_before)));
            }
        }
    }

    #[test]
    fn a_map_is_an_ordered_map(edits in vec((0..600_u16, prop::option::weighted(0.8, any::<u8>())), 0..1_000)) {
        let (mut map, mut plain) = (SharedMap::default(), BTreeMap::new());
        for (key, value) in edits {
            prop_assert_eq!(map.get(&key), plain.get(&key));
            map.update(key, |_| value);
            plain.remove(&key);
            plain.extend(value.map(|value| (key, value)));
        }
        prop_assert!(map.iter().eq(&plain));
        prop_assert_eq!(map, plain.into_iter().rev().collect());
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
