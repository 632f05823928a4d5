//! A cache for consistent hashing, which remembers the endpoints of recent keys.
//!
//! We use rendezvous hashing, which computes a score for every endpoint, and so is slow for large clusters. A lookup table
//! such as Maglev's would be fast for new keys too. But it would map keys to other endpoints than earlier releases do.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::upstream::hash;

/// With fewer endpoints, scoring them all costs no more than a cache miss.
const MIN_ENDPOINTS: usize = 64;
const SLOTS_PER_ENDPOINT: usize = 8;
/// A slot is one `u64`. These low bits hold the endpoint's position plus one, so that zero means an empty slot. The other
/// bits are the same bits of the key, and tell which key the slot is for.
const POSITION_MASK: u64 = (1 << 20) - 1;

/// A direct-mapped cache for one list of endpoints. Its first use allocates it.
#[derive(Debug, Default)]
pub(super) struct HashCache(OnceLock<Box<[AtomicU64]>>);

impl HashCache {
    /// The position in `endpoints` of a key's endpoint, whatever its health. `endpoints` has the hashes of the endpoints'
    /// addresses, and must be the same in every call.
    pub(super) fn best(&self, key: u64, endpoints: &[u64]) -> Option<usize> {
        let any_endpoint = |_| true;
        let score_all = || hash::pick(key, endpoints, any_endpoint);

        // The cache is not used for few endpoints, or for so many that a position would not fit into a slot.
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
