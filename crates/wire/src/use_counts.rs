//! Reference counts, which say when a resource gains its first user or loses its last.

use std::collections::HashMap;
use std::hash::Hash;

/// How many users each key has.
pub(crate) struct UseCounts<K>(HashMap<K, usize>);

impl<K> Default for UseCounts<K> {
    fn default() -> Self {
        UseCounts(HashMap::new())
    }
}

impl<K: Clone + Eq + Hash> UseCounts<K> {
    /// Adds a user. Returns whether it is the first.
    pub(crate) fn add(&mut self, key: &K) -> bool {
        let count = self.0.entry(key.clone()).or_default();
        *count += 1;
        *count == 1
    }

    /// Removes a user. Returns whether it was the last.
    pub(crate) fn remove(&mut self, key: &K) -> bool {
        let Some(count) = self.0.get_mut(key) else { return false };
        *count -= 1;
        let was_last = *count == 0;
        if was_last {
            self.0.remove(key);
        }
        was_last
    }

    /// Whether no key has a user.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a key has a user.
    pub(crate) fn contains(&self, key: &K) -> bool {
        self.0.contains_key(key)
    }
}
