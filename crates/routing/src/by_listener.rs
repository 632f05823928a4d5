//! A map keyed by listener. A port may have thousands.

use std::sync::Arc;

use portcullis_model::ListenerId;

use crate::keyed::Keyed;
use crate::sharded::Shards;

/// Values by listener, found with one hash. Cloning is cheap, and clones share their unchanged parts.
pub struct ByListener<V>(Shards<Arc<(ListenerId, V)>>);

impl<V> Keyed for Arc<(ListenerId, V)> {
    type Key = ListenerId;

    fn key(&self) -> &ListenerId {
        &self.0
    }
}

impl<V> ByListener<V> {
    /// Whether no listener has a value.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.len() == 0
    }

    /// The value of a listener.
    #[must_use]
    pub fn get(&self, id: &ListenerId) -> Option<&V> {
        // The check for an empty map saves hashing the ID.
        if self.is_empty() { None } else { self.0.get(id).map(|entry| &entry.1) }
    }

    /// Sets or removes a listener's value.
    pub fn set(&mut self, id: &ListenerId, value: Option<V>) {
        let Some(value) = value else {
            // Look first, so that removing an absent value does not copy a part that is shared with clones.
            if self.get(id).is_some() {
                self.0.remove(id);
            }
            return;
        };

        let entry = Arc::new((id.clone(), value));
        match self.0.get_mut(id) {
            Some(existing) => *existing = entry,
            None => self.0.insert(entry),
        }
    }
}

impl<V> Default for ByListener<V> {
    fn default() -> Self {
        ByListener(Shards::default())
    }
}

impl<V> Clone for ByListener<V> {
    fn clone(&self) -> Self {
        ByListener(self.0.clone())
    }
}
