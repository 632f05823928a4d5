//! Per-worker limits on memory and concurrency that requests share.

mod throttle;

use std::cell::Cell;
use std::rc::Rc;

pub(crate) use portcullis_filters::budget::{Budget, Reservation, SharedBudget};

pub(crate) use self::throttle::Throttle;

/// A limit on concurrent operations.
pub(crate) struct ConcurrencyLimit {
    available: Cell<usize>,
}

/// One unit of a concurrency limit, released on drop.
pub(crate) struct Permit {
    limit: Rc<ConcurrencyLimit>,
}

impl ConcurrencyLimit {
    /// A limit of this many operations.
    pub(crate) fn new(limit: usize) -> Rc<ConcurrencyLimit> {
        Rc::new(ConcurrencyLimit { available: Cell::new(limit) })
    }

    /// A permit, unless the limit is reached.
    pub(crate) fn try_acquire(self: &Rc<ConcurrencyLimit>) -> Option<Permit> {
        let remaining = self.available.get().checked_sub(1)?;
        self.available.set(remaining);
        Some(Permit { limit: Rc::clone(self) })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let available = &self.limit.available;
        available.set(available.get() + 1);
    }
}
