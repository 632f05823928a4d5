//! Maps of values that contain their own keys. A clone shares its storage with the original, so making an updated copy
//! of a large map costs only as much as what changed.

use std::hash::Hash;

use smallvec::SmallVec;

use crate::sharded::Shards;

/// The size up to which a linear scan is faster than hashing.
const MAX_LINEAR_LEN: usize = 8;

/// A value that holds its own key.
pub(crate) trait Keyed {
    type Key: Hash + Eq + ?Sized;

    fn key(&self) -> &Self::Key;
}

/// A map of values by their keys. Most hosts have a handful of rules, and some have ten thousand. So a small map is a
/// plain list, and a large map is a hash table.
pub(crate) enum KeyedMap<V> {
    Few(SmallVec<V, 1>),
    Many(Shards<V>),
}

impl<V> Default for KeyedMap<V> {
    fn default() -> Self {
        KeyedMap::Few(SmallVec::new())
    }
}

impl<V: Clone> Clone for KeyedMap<V> {
    fn clone(&self) -> Self {
        match self {
            KeyedMap::Few(values) => KeyedMap::Few(values.clone()),
            KeyedMap::Many(shards) => KeyedMap::Many(shards.clone()),
        }
    }
}

impl<V: Keyed<Key = [u8]> + Clone> KeyedMap<V> {
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            KeyedMap::Few(values) => values.is_empty(),
            // `remove` turns the map back into a list before it becomes empty.
            KeyedMap::Many(_) => false,
        }
    }

    pub(crate) fn get(&self, key: &(impl AsRef<[u8]> + ?Sized)) -> Option<&V> {
        let key = key.as_ref();
        match self {
            KeyedMap::Few(values) => values.iter().find(|value| value.key() == key),
            KeyedMap::Many(shards) => shards.get(key),
        }
    }

    pub(crate) fn get_mut(&mut self, key: &(impl AsRef<[u8]> + ?Sized)) -> Option<&mut V> {
        let key = key.as_ref();
        match self {
            KeyedMap::Few(values) => values.iter_mut().find(|value| value.key() == key),
            KeyedMap::Many(shards) => shards.get_mut(key),
        }
    }

    /// The value of a key, inserted first if it is missing. Always `Some` if `make` returns a value with this key.
    pub(crate) fn get_or_insert_with(
        &mut self,
        key: &(impl AsRef<[u8]> + ?Sized),
        make: impl FnOnce() -> V,
    ) -> Option<&mut V> {
        let key = key.as_ref();
        if self.get(key).is_none() {
            self.insert(make());
        }
        self.get_mut(key)
    }

    /// Inserts a value whose key is not in the map yet.
    pub(crate) fn insert(&mut self, value: V) {
        match self {
            KeyedMap::Few(values) if values.len() < MAX_LINEAR_LEN => values.push(value),
            KeyedMap::Few(values) => {
                let all = std::mem::take(values).into_iter().chain([value]);
                *self = KeyedMap::Many(all.collect());
            }
            KeyedMap::Many(shards) => shards.insert(value),
        }
    }

    pub(crate) fn remove(&mut self, key: &(impl AsRef<[u8]> + ?Sized)) {
        let key = key.as_ref();
        match self {
            KeyedMap::Few(values) => values.retain(|value| value.key() != key),
            KeyedMap::Many(shards) => {
                shards.remove(key);
                // Half of the threshold, so that adding and removing one value does not convert the map each time.
                if shards.len() <= MAX_LINEAR_LEN / 2 {
                    *self = KeyedMap::Few(shards.iter().cloned().collect());
                }
            }
        }
    }

    /// All values, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &V> {
        // The two variants have different iterator types, so the result chains both, and one is empty.
        let (few, many) = match self {
            KeyedMap::Few(values) => (Some(values), None),
            KeyedMap::Many(shards) => (None, Some(shards)),
        };
        few.into_iter().flatten().chain(many.into_iter().flat_map(Shards::iter))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Keyed for (String, usize) {
        type Key = [u8];

        fn key(&self) -> &[u8] {
            self.0.as_bytes()
        }
    }

    /// Growing and shrinking through every representation neither loses nor retains values, and leaves a clone
    /// unchanged.
    #[test]
    fn every_key_is_found_until_it_is_removed() {
        let mut map = KeyedMap::default();
        let key = |number: usize| format!("k{number}");
        for number in 0..5_000 {
            map.get_or_insert_with(&key(number), || (key(number), 0)).unwrap().1 = number;
            assert_eq!(map.iter().count(), number + 1);
            assert_eq!(matches!(map, KeyedMap::Few(_)), number < MAX_LINEAR_LEN);
        }
        let copy = map.clone();
        map.remove("absent");
        for removed in 0..5_000 {
            map.remove(&key(removed));
            assert_eq!(map.get(&key(removed)), None);
            assert_eq!(map.get("k4999").is_some(), removed < 4_999);
            assert_eq!(matches!(map, KeyedMap::Few(_)), removed >= 4_999 - MAX_LINEAR_LEN / 2);
        }
        assert!(map.is_empty() && !copy.is_empty());
        for number in 0..5_000 {
            assert_eq!(copy.get(&key(number)).map(|value| value.1), Some(number));
        }
        assert_eq!((map.iter().count(), copy.iter().count()), (0, 5_000));
    }
}
