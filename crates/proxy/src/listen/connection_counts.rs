//! Counts the open connections of each Gateway listener that has a connection limit, in order to enforce that limit.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hashbrown::HashMap;
use portcullis_model::ListenerId;

type Counts = HashMap<ListenerId, u64, foldhash::fast::RandomState>;

/// Counts the connections of each listener across workers, addresses and configurations. Only connections of listeners
/// with a limit take the lock.
#[derive(Clone, Default)]
pub(crate) struct ConnectionCounts(Arc<Mutex<Counts>>);

/// One connection's share of a listener's limit.
pub(crate) struct ListenerSlot {
    counts: ConnectionCounts,
    listener: ListenerId,
}

impl ConnectionCounts {
    /// Reserves a slot for a connection, unless the listener already has `limit` connections.
    pub(crate) fn admit(&self, listener: &ListenerId, limit: u64) -> Option<ListenerSlot> {
        let mut counts = self.lock();
        let open = counts.get(listener).copied().unwrap_or(0);
        if open >= limit {
            return None;
        }
        counts.insert(listener.clone(), open + 1);
        Some(ListenerSlot { counts: self.clone(), listener: listener.clone() })
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ListenerSlot {
    fn drop(&mut self) {
        let mut counts = self.counts.lock();
        match counts.get_mut(&self.listener) {
            Some(open) if *open > 1 => *open -= 1,
            _ => {
                counts.remove(&self.listener);
            }
        }
    }
}
