//! Lists of route matches in order of precedence, and `Buckets`, a map of such lists. The indexes by header value and by
//! regular expression are built from them.

use std::sync::Arc;

use portcullis_model::Route;

use crate::key::Key;
use crate::keyed::{Keyed, KeyedMap};
use crate::precedence::Rank;

/// The number of matches up to which a linear scan is cheaper than an index.
pub(crate) const MAX_LINEAR_SCAN: usize = 8;

/// An item of such a list: a route match, possibly with data that was precomputed for it.
pub(crate) trait Ranked: Clone {
    /// The match's precedence. The smaller rank wins.
    fn rank(&self) -> Rank<'_>;

    /// Whether the match belongs to exactly this version of a route.
    fn belongs_to(&self, route: &Arc<Route>) -> bool;
}

/// Inserts a match in order of precedence.
pub(crate) fn insert<V: Ranked>(list: &mut Vec<V>, new: V) {
    let position = list.partition_point(|other| other.rank() < new.rank());
    list.insert(position, new);
}

/// Continues a search over several lists. `best` is the best match from the lists searched so far. Returns the first
/// entry of `list` that satisfies `is_match` and has a higher precedence than `best`, or else `best`.
pub(crate) fn best_match<'t, V: Ranked>(
    best: Option<&'t V>,
    list: &'t [V],
    is_match: impl Fn(&V) -> bool,
) -> Option<&'t V> {
    let mut higher_ranked =
        list.iter().take_while(|entry| best.is_none_or(|best| entry.rank() < best.rank()));
    higher_ranked.find(|entry| is_match(entry)).or(best)
}

/// Non-empty lists of matches by key.
#[derive(Clone)]
pub(crate) struct Buckets<V>(KeyedMap<Bucket<V>>);

#[derive(Clone)]
struct Bucket<V> {
    key: Key,
    /// Behind an `Arc` to make cloning a bucket cheap. Changing one bucket clones all its neighbours in the same shard of
    /// the map.
    list: Arc<Vec<V>>,
}

impl<V> Keyed for Bucket<V> {
    type Key = [u8];

    fn key(&self) -> &[u8] {
        &self.key
    }
}

impl<V> Default for Buckets<V> {
    fn default() -> Self {
        Buckets(KeyedMap::default())
    }
}

impl<V: Ranked> Buckets<V> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The matches of a key in order of precedence. Empty if the key is unknown.
    pub(crate) fn get(&self, key: &[u8]) -> &[V] {
        self.0.get(key).map_or(&[], |bucket| &bucket.list)
    }

    /// All lists, in no particular order.
    pub(crate) fn lists(&self) -> impl Iterator<Item = &[V]> {
        self.0.iter().map(|bucket| bucket.list.as_slice())
    }

    pub(crate) fn insert(&mut self, key: &[u8], new: V) {
        let create = || Bucket { key: key.into(), list: Arc::new(Vec::with_capacity(1)) };
        if let Some(bucket) = self.0.get_or_insert_with(key, create) {
            insert(Arc::make_mut(&mut bucket.list), new);
        }
    }

    /// Removes a route's matches from those of a key.
    pub(crate) fn remove(&mut self, key: &[u8], route: &Arc<Route>) {
        // Look before calling `get_mut`, which copies the part of the map that is shared with older versions.
        if !self.get(key).iter().any(|entry| entry.belongs_to(route)) {
            return;
        }
        let Some(bucket) = self.0.get_mut(key) else { return };
        Arc::make_mut(&mut bucket.list).retain(|entry| !entry.belongs_to(route));
        if bucket.list.is_empty() {
            self.0.remove(key);
        }
    }
}
