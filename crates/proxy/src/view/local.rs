//! Cheap references to parts of the shared configuration.
//!
//! If each request cloned an `Arc`, all workers would keep writing to the same reference count, and so to one cache line.
//! Instead each worker clones the `Arc` once and wraps it in an `Rc`, and its requests clone only that `Rc`.

use std::cell::RefCell;
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

use portcullis_model::Listener;
use portcullis_routing::Entry;

use crate::tables::{ClientSettings, CompiledRule, ServedPort};
use crate::upstream::Cluster;

/// The number of slots of a [`LocalCache`]. Few are enough, because only the values that are used most often suffer from a
/// shared count. It is a prime because the slot is the address modulo this number. Addresses are multiples of a power of
/// two, so with a power of two here, most slots would never be used.
const SLOTS: usize = 61;

/// One worker's reference to a shared value.
#[expect(clippy::redundant_allocation, reason = "the outer count is not atomic")]
pub(crate) struct Local<T>(Rc<Arc<T>>);

impl<T> Local<T> {
    /// Whether both refer to one allocation.
    pub(crate) fn ptr_eq(&self, other: &Local<T>) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl<T> Clone for Local<T> {
    #[inline]
    fn clone(&self) -> Self {
        Local(Rc::clone(&self.0))
    }
}

impl<T> Deref for Local<T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        &self.0
    }
}

/// A worker's most recently used references. The address of the shared value selects the slot.
pub(crate) struct LocalCache<T>(RefCell<Vec<Option<Local<T>>>>);

impl<T> Default for LocalCache<T> {
    fn default() -> Self {
        LocalCache(RefCell::default())
    }
}

impl<T> LocalCache<T> {
    /// This worker's reference to a shared value. If it is not cached, it is created and replaces whatever its slot held.
    #[inline]
    pub(crate) fn get(&self, shared: &Arc<T>) -> Local<T> {
        let index = Arc::as_ptr(shared).addr() % SLOTS;
        if let Some(Some(local)) = self.0.borrow().get(index)
            && Arc::ptr_eq(&local.0, shared)
        {
            return local.clone();
        }
        self.insert(index, shared)
    }

    #[cold]
    fn insert(&self, index: usize, shared: &Arc<T>) -> Local<T> {
        let local = Local(Rc::new(Arc::clone(shared)));
        let mut slots = self.0.borrow_mut();

        // The slots are allocated on first use, and again after `clear`.
        slots.resize(SLOTS, None);
        if let Some(slot) = slots.get_mut(index) {
            *slot = Some(local.clone());
        }
        local
    }

    fn clear(&self) {
        self.0.take();
    }
}

/// A cache for each part of the configuration that requests keep.
#[derive(Default)]
pub(crate) struct LocalCaches {
    pub(crate) ports: LocalCache<ServedPort>,
    pub(crate) client_settings: LocalCache<ClientSettings>,
    pub(crate) listeners: LocalCache<Listener>,
    pub(crate) rules: LocalCache<Entry<CompiledRule>>,
    pub(crate) clusters: LocalCache<Cluster>,
}

impl LocalCaches {
    /// Empties all caches, so that they keep no part of an old configuration alive.
    pub(crate) fn clear(&self) {
        self.ports.clear();
        self.client_settings.clear();
        self.listeners.clear();
        self.rules.clear();
        self.clusters.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_to_one_value_share_one_count_until_the_cache_is_cleared() {
        let cache = LocalCache::default();
        let values: Vec<_> = (0..3 * SLOTS).map(Arc::new).collect();
        for value in &values {
            let references = [cache.get(value), cache.get(value)];
            assert_eq!(Arc::strong_count(value), 2);
            assert_eq!(references.map(|reference| *reference), [**value; 2]);
        }
        cache.clear();
        assert!(values.iter().all(|value| Arc::strong_count(value) == 1));
    }
}
