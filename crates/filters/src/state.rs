//! State that outlives requests and configurations, such as token buckets.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::fmt;
use std::hash::Hash;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Identifies a piece of state. A key holds exactly those settings whose change must reset the state.
pub trait StateKey: Clone + Eq + Hash + fmt::Debug + Send + Sync + 'static {
    /// The state. All workers share it.
    type State: Send + Sync;
}

/// Finds the state of a key, for as long as anything holds it.
///
/// The next configuration is compiled while the current one is in use, so it gets the same state for the same key. The
/// registry itself keeps nothing alive: state is freed with the last configuration or request that holds it.
#[derive(Debug, Default)]
pub struct StateRegistry {
    /// A [`Table`] for each type of key.
    tables: Mutex<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>,
}

/// The state of each key of one type. Keys can take hundreds of bytes, so the table and the state share one copy.
type Table<K> = Mutex<HashMap<Arc<K>, Weak<SharedState<K>>>>;

/// The state of a key. Dropping it removes the key from its registry.
pub struct SharedState<K: StateKey> {
    key: Arc<K>,
    state: K::State,
    table: Arc<Table<K>>,
}

impl StateRegistry {
    /// The state of a key. `create` is called if the key has no state that is still in use. It runs while the keys of this
    /// type are locked, so it must not look up or drop the state of such a key.
    pub fn get_or_insert<K: StateKey>(
        &self,
        key: K,
        create: impl FnOnce() -> K::State,
    ) -> Arc<SharedState<K>> {
        let table = self.table::<K>();
        let mut entries = lock(&table);
        if let Some(existing) = entries.get(&key).and_then(Weak::upgrade) {
            return existing;
        }

        let key = Arc::new(key);
        let shared =
            Arc::new(SharedState { key: Arc::clone(&key), state: create(), table: Arc::clone(&table) });
        entries.insert(key, Arc::downgrade(&shared));
        shared
    }

    /// All state with this type of key, in no particular order.
    #[must_use]
    pub fn all<K: StateKey>(&self) -> Vec<Arc<SharedState<K>>> {
        lock(&self.table::<K>()).values().filter_map(Weak::upgrade).collect()
    }

    fn table<K: StateKey>(&self) -> Arc<Table<K>> {
        let mut tables = lock(&self.tables);
        let table = tables.entry(TypeId::of::<K>()).or_insert_with(|| Arc::new(Table::<K>::default()));
        Arc::clone(table).downcast().unwrap_or_default() // cannot fail: the entry was chosen by this type
    }
}

impl<K: StateKey> SharedState<K> {
    /// The key that the state belongs to.
    pub fn key(&self) -> &K {
        &self.key
    }
}

impl<K: StateKey> Deref for SharedState<K> {
    type Target = K::State;

    fn deref(&self) -> &K::State {
        &self.state
    }
}

impl<K: StateKey> Drop for SharedState<K> {
    fn drop(&mut self) {
        let mut entries = lock(&self.table);
        // Between the last reference going away and this lock, another thread may have created new state for the same
        // key. The entry then belongs to that state, and must stay.
        if entries.get(&self.key).is_some_and(|entry| entry.strong_count() == 0) {
            entries.remove(&self.key);
        }
    }
}

/// Shows only the key, because state may hold secrets or clients' data.
impl<K: StateKey> fmt::Debug for SharedState<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.key.fmt(f)
    }
}

/// Locks a mutex whose value is valid after every single change, so that poisoning can be ignored.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    struct Name(&'static str);

    impl StateKey for Name {
        type State = u32;
    }

    #[test]
    fn state_is_shared_by_key_and_freed_with_its_last_holder() {
        let registry = StateRegistry::default();
        let first = registry.get_or_insert(Name("a"), || 1);
        let second = registry.get_or_insert(Name("a"), || 2);
        let other = registry.get_or_insert(Name("b"), || 3);
        assert_eq!([**first, **second, **other], [1, 1, 3]);

        drop((first, other));
        assert_eq!(lock(&registry.table::<Name>()).keys().collect::<Vec<_>>(), [&Arc::new(Name("a"))]);
        drop(second);
        assert!(lock(&registry.table::<Name>()).is_empty());
        assert_eq!(**registry.get_or_insert(Name("a"), || 4), 4);
    }
}
