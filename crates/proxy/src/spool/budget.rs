//! How namespaces share the disk space for spooled uploads. A namespace may use the limit minus half of what the others
//! use, so one namespace cannot lock out the rest. `SharedBudget` applies the same rule within one worker, whereas this
//! budget is shared by all threads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The spooled bytes of each namespace that has any.
pub(super) struct DiskBudget(Mutex<BTreeMap<Arc<str>, u64>>);

/// The disk space that one request has reserved. It is released on drop.
pub(super) struct DiskReservation<'b> {
    budget: &'b DiskBudget,
    namespace: Arc<str>,
    bytes: u64,
}

impl DiskBudget {
    pub(super) const fn new() -> DiskBudget {
        DiskBudget(Mutex::new(BTreeMap::new()))
    }

    pub(super) fn reservation(&self, namespace: &Arc<str>) -> DiskReservation<'_> {
        DiskReservation { budget: self, namespace: Arc::clone(namespace), bytes: 0 }
    }

    /// The spooled bytes of all namespaces together.
    pub(super) fn used(&self) -> u64 {
        self.lock().values().sum()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Arc<str>, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DiskReservation<'_> {
    /// Reserves more bytes, and returns whether that succeeded. Afterwards the namespace may hold at most `limit` minus half
    /// of what the other namespaces hold.
    pub(super) fn grow(&mut self, bytes: u64, limit: u64) -> bool {
        let mut used = self.budget.lock();
        let used_by_namespace = used.get(&self.namespace).copied().unwrap_or(0);
        let used_by_others = used.values().sum::<u64>() - used_by_namespace;
        let fits = used_by_namespace + bytes + used_by_others / 2 <= limit;
        if fits {
            used.insert(Arc::clone(&self.namespace), used_by_namespace + bytes);
            self.bytes += bytes;
        }
        fits
    }
}

impl Drop for DiskReservation<'_> {
    fn drop(&mut self) {
        let mut used = self.budget.lock();
        let left = used.remove(&self.namespace).unwrap_or(0) - self.bytes;
        if left > 0 {
            used.insert(Arc::clone(&self.namespace), left);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_gets_the_limit_less_half_of_what_the_others_use() {
        let budget = DiskBudget::new();
        let mut held = Vec::new();
        for (namespace, share) in [("a", 100), ("a", 0), ("b", 50), ("c", 25)] {
            let mut reservation = budget.reservation(&namespace.into());
            assert!(!reservation.grow(share + 1, 100), "{namespace}");
            assert!(reservation.grow(share, 100), "{namespace}");
            held.push(reservation);
        }
        assert_eq!(budget.used(), 175);
        held.clear();
        assert_eq!(budget.lock().len(), 0);
    }
}
