//! Remembers the endpoints of recent keys, because rendezvous hashing scores every endpoint. A lookup table such as
//! Maglev's would be as fast for new keys too, but would place them differently from earlier releases.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::upstream::hash;

/// With fewer endpoints, scoring them all costs no more than a cache miss.
const MIN_ENDPOINTS: usize = 64;
const SLOTS_PER_ENDPOINT: usize = 8;
/// The bits of a slot that hold the endpoint's position plus one. The others are those of the key.
const POSITION_MASK: u64 = (1 << 20) - 1;

/// A direct-mapped cache for one list of endpoints. Its first use allocates it.
#[derive(Debug, Default)]
pub(super) struct HashCache(OnceLock<Box<[AtomicU64]>>);

impl HashCache {
    /// The position of a key's endpoint, whatever its health. `endpoints` must be the same each time.
    pub(super) fn best(&self, key: u64, endpoints: &[u64]) -> Option<usize> {
        let score_all = || hash::pick(key, endpoints, |_| true);
        if !(MIN_ENDPOINTS..POSITION_MASK as usize).contains(&endpoints.len()) {
            return score_all();
        }

        let slot_count = endpoints.len() * SLOTS_PER_ENDPOINT;
        let slots = self.0.get_or_init(|| (0..slot_count).map(|_| AtomicU64::new(0)).collect());
        let slot = slots.get((key % slots.len() as u64) as usize)?;

        // The slot is a hit if it has this key's upper bits, and is not empty.
        let tag = key & !POSITION_MASK;
        let cached = slot.load(Ordering::Relaxed);
        if cached & !POSITION_MASK == tag
            && let Some(position) = (cached & POSITION_MASK).checked_sub(1)
        {
            return Some(position as usize);
        }

        let position = score_all()?;
        slot.store(tag | (position as u64 + 1), Ordering::Relaxed);
        Some(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_the_same_endpoint_with_and_without_the_cache() {
        let endpoints: Vec<u64> = (10_000..10_100).map(hash::mix).collect();
        let cache = HashCache::default();
        // More keys than slots, each several times.
        for key in (0..6_000).map(|number| hash::mix(number / 2 % 1_500)) {
            assert_eq!(cache.best(key, &endpoints), hash::pick(key, &endpoints, |_| true), "{key}");
        }
    }
}
