//! A hash map that is cheap to clone and then change, as each new version of a routing table does.
//!
//! The values are spread over many small hash tables, the *shards*, which are grouped in *rows*. A clone shares all of
//! them with the original, and a change copies only the shard that it touches.

mod shard;

use std::hash::BuildHasher;
use std::iter::repeat_n;
use std::sync::Arc;

use foldhash::fast::RandomState;

use self::shard::Shard;
use crate::keyed::Keyed;

/// Shards per row. An update copies one shard, its row and the list of rows.
const SHARDS_PER_ROW: usize = 16;
/// The number of shards up to which the rows stay in the CPU cache. With more shards, lookups get slower.
const MAX_CACHED_SHARDS: usize = 256;
/// The mean shard size above which the number of shards is quadrupled, while there are fewer than
/// [`MAX_CACHED_SHARDS`].
const SMALL_SHARD_VALUES: usize = 16;
/// The same threshold for a map with [`MAX_CACHED_SHARDS`] shards or more. It is higher: larger shards make an update
/// copy more, but more shards would slow down lookups, which matter more.
const LARGE_SHARD_VALUES: usize = 64;

/// A map of values by their keys.
pub(crate) struct Shards<V> {
    hasher: RandomState,
    /// The shards, in two copy-on-write levels, so that an update does not copy a pointer to every shard.
    rows: Arc<[Arc<[Shard<V>]>]>,
    /// The number of shards: a power of four.
    count: usize,
    len: usize,
}

/// The place of a key in the map.
struct Location {
    row: usize,
    /// The index of the shard within the row.
    column: usize,
    /// The key's hash within the shard.
    hash: u32,
}

impl<V> Clone for Shards<V> {
    fn clone(&self) -> Self {
        Shards { hasher: self.hasher.clone(), rows: Arc::clone(&self.rows), ..*self }
    }
}

impl<V> Default for Shards<V> {
    fn default() -> Self {
        Shards::empty(1)
    }
}

impl<V: Keyed + Clone> FromIterator<V> for Shards<V> {
    fn from_iter<I: IntoIterator<Item = V>>(values: I) -> Self {
        let mut shards = Shards::default();
        for value in values {
            shards.insert(value);
        }
        shards
    }
}

impl<V> Shards<V> {
    /// An empty map with `count` shards. They all share one empty table until something is inserted.
    fn empty(count: usize) -> Self {
        let row = repeat_n(Shard::default(), count.min(SHARDS_PER_ROW)).collect();
        Shards {
            hasher: RandomState::default(),
            rows: repeat_n(row, count.div_ceil(SHARDS_PER_ROW)).collect(),
            count,
            len: 0,
        }
    }

    fn shards(&self) -> impl Iterator<Item = &Shard<V>> {
        self.rows.iter().flat_map(|row| row.iter())
    }
}

impl<V: Keyed + Clone> Shards<V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, key: &V::Key) -> Option<&V> {
        let Location { row, column, hash } = self.locate(key);
        self.rows.get(row)?.get(column)?.get(hash, key)
    }

    pub(crate) fn get_mut(&mut self, key: &V::Key) -> Option<&mut V> {
        let (shard, hash) = self.shard_mut(key)?;
        shard.get_mut(hash, key)
    }

    /// Inserts a value whose key is not in the map yet.
    pub(crate) fn insert(&mut self, value: V) {
        self.reshard_for(self.len + 1);
        self.place(value);
    }

    pub(crate) fn remove(&mut self, key: &V::Key) {
        let Some((shard, hash)) = self.shard_mut(key) else { return };
        if shard.remove(hash, key).is_some() {
            self.len -= 1;
            self.reshard_for(self.len);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &V> {
        self.shards().flat_map(Shard::iter)
    }

    /// Where a key belongs. The high half of its hash selects the shard, and the low half is used within the shard.
    fn locate(&self, key: &V::Key) -> Location {
        let hash = self.hasher.hash_one(key);

        // `count` is a power of two, so the mask is the remainder of dividing by it.
        let shard = (hash >> 32) as usize & (self.count - 1);
        Location {
            row: shard / SHARDS_PER_ROW,
            column: shard % SHARDS_PER_ROW,
            hash: (hash & 0xffff_ffff) as u32,
        }
    }

    /// A key's shard and its hash within it. Copies the row and the list of rows if another version shares them.
    fn shard_mut(&mut self, key: &V::Key) -> Option<(&mut Shard<V>, u32)> {
        let Location { row, column, hash } = self.locate(key);
        let rows = Arc::make_mut(&mut self.rows);
        let shards = Arc::make_mut(rows.get_mut(row)?);
        Some((shards.get_mut(column)?, hash))
    }

    /// Inserts a value without changing the number of shards.
    fn place(&mut self, value: V) {
        if let Some((shard, hash)) = self.shard_mut(value.key()) {
            shard.insert(hash, value);
            self.len += 1;
        }
    }

    /// Rebuilds the map with four times or a quarter as many shards, if `len` values call for it. Shrinking waits
    /// until the smaller map would be under a quarter full, so that it does not grow again at once.
    fn reshard_for(&mut self, len: usize) {
        let new_count = if len > capacity(self.count) {
            self.count * 4
        } else if len < capacity(self.count / 4) / 4 {
            self.count / 4
        } else {
            return;
        };

        let old = std::mem::replace(self, Shards::empty(new_count));
        for value in old.iter() {
            self.place(value.clone());
        }
    }
}

/// The number of values that a map with this many shards holds before it grows.
fn capacity(shard_count: usize) -> usize {
    let per_shard = if shard_count < MAX_CACHED_SHARDS { SMALL_SHARD_VALUES } else { LARGE_SHARD_VALUES };
    shard_count * per_shard
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shards(count: usize) -> Shards<(String, usize)> {
        (0..count).map(|number| (number.to_string(), number)).collect()
    }

    #[test]
    fn the_shard_count_tracks_the_number_of_values() {
        let mut shards = shards(5_000);
        assert_eq!(shards.count, 256);
        (0..4_900).for_each(|number| shards.remove(number.to_string().as_bytes()));
        assert_eq!((shards.len(), shards.count), (100, 64));
    }

    /// The map grows fourfold above a threshold and shrinks below a quarter of it, so adding and removing one value
    /// never reshards.
    #[test]
    fn resharding_happens_at_the_thresholds() {
        let mut map = shards(0);
        let mut grown = Vec::new();
        for number in 0..17_000 {
            let before = map.count;
            map.insert((number.to_string(), number));
            if map.count != before {
                grown.push((map.len(), map.count));
            }
        }
        assert_eq!(grown, [(17, 4), (65, 16), (257, 64), (1_025, 256), (16_385, 1_024)]);
        let mut shrunk = Vec::new();
        for number in 0..17_000 {
            let before = map.count;
            map.remove(number.to_string().as_bytes());
            if map.count != before {
                shrunk.push((map.len(), map.count));
            }
        }
        assert_eq!(shrunk, [(4_095, 256), (255, 64), (63, 16), (15, 4), (3, 1)]);
        assert_eq!(map.iter().count(), 0);
    }

    /// The hash spreads values over shards: a copy of one is cheap.
    #[test]
    fn shards_are_evenly_filled() {
        let shards = shards(10_000);
        let max_len = shards.shards().map(|shard| shard.iter().count()).max();
        assert!(
            max_len.is_some_and(|max_len| (40..3 * LARGE_SHARD_VALUES).contains(&max_len)),
            "{max_len:?}"
        );
    }

    #[test]
    fn a_change_copies_one_shard() {
        let map = shards(5_000);
        let mut changed = map.clone();
        changed.get_mut(b"17").unwrap().1 = 1;
        let shared = map
            .shards()
            .zip(changed.shards())
            .filter(|(one, two)| one.iter().zip(two.iter()).all(|(a, b)| std::ptr::eq(a, b)));
        assert_eq!(shared.count(), map.count - 1);
    }
}
