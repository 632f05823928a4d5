//! Per-worker limits on memory and concurrency that requests share.

use std::cell::Cell;
use std::rc::Rc;

/// A number of bytes that a worker's requests may reserve for buffered bodies.
pub(crate) struct Budget {
    remaining: Cell<usize>,
}

/// One request's part of a budget. It is released on drop.
pub(crate) struct Reservation {
    budget: Rc<Budget>,
    reserved: usize,
}

impl Budget {
    /// A budget of this many bytes.
    pub(crate) fn new(bytes: usize) -> Rc<Budget> {
        Rc::new(Budget { remaining: Cell::new(bytes) })
    }
}

impl Reservation {
    /// An empty reservation.
    pub(crate) fn new(budget: &Rc<Budget>) -> Reservation {
        Reservation { budget: Rc::clone(budget), reserved: 0 }
    }

    /// The reserved bytes.
    pub(crate) fn reserved(&self) -> usize {
        self.reserved
    }

    /// The bytes that are left in the budget.
    pub(crate) fn available(&self) -> usize {
        self.budget.remaining.get()
    }

    /// Reserves more. Returns false if the budget has too little left.
    pub(crate) fn grow(&mut self, bytes: usize) -> bool {
        let Some(remaining) = self.budget.remaining.get().checked_sub(bytes) else { return false };
        self.budget.remaining.set(remaining);
        self.reserved += bytes;
        true
    }

    /// Releases part of the reservation.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.reserved);
        self.reserved -= bytes;
        self.budget.remaining.set(self.budget.remaining.get() + bytes);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink(self.reserved);
    }
}

/// A limit on concurrent operations.
pub(crate) struct ConcurrencyLimit(Cell<usize>);

/// One unit of a concurrency limit, released on drop.
pub(crate) struct Permit(Rc<ConcurrencyLimit>);

impl ConcurrencyLimit {
    /// A limit of this many operations.
    pub(crate) fn new(limit: usize) -> Rc<ConcurrencyLimit> {
        Rc::new(ConcurrencyLimit(Cell::new(limit)))
    }

    /// A permit, unless the limit is reached.
    pub(crate) fn try_acquire(self: &Rc<ConcurrencyLimit>) -> Option<Permit> {
        self.0.set(self.0.get().checked_sub(1)?);
        Some(Permit(Rc::clone(self)))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.0.set(self.0.0.get() + 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_bytes_are_unavailable_until_released() {
        let budget = Budget::new(10);
        let (mut one, mut other) = (Reservation::new(&budget), Reservation::new(&budget));
        assert!(one.grow(7) && !other.grow(4) && other.grow(3));
        one.shrink(4);
        assert!(other.grow(4) && !other.grow(1));
        drop(other);
        assert!(one.grow(7));
        assert_eq!(one.reserved(), 10);
    }
}
