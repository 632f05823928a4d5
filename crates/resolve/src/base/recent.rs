//! Saves memory by sharing equal results that are computed close together.
//!
//! The routes of one Gateway are mostly resolved one after another, and many of their results are equal. Remembering the
//! last few values catches those, without the cost of a table of all values.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;

/// How many distinct values are remembered.
const CAPACITY: usize = 8;

/// The last few distinct values, newest first.
pub(crate) struct Recent<T: ?Sized>(RefCell<VecDeque<Arc<T>>>);

impl<T: PartialEq + ?Sized> Recent<T> {
    pub(crate) const fn new() -> Self {
        Recent(RefCell::new(VecDeque::new()))
    }

    /// A recent value that is equal to `value`, or else `value`.
    pub(crate) fn intern(&self, value: Arc<T>) -> Arc<T> {
        let mut recent = self.0.borrow_mut();
        if let Some(equal) = recent.iter().find(|earlier| **earlier == value) {
            return Arc::clone(equal);
        }
        recent.truncate(CAPACITY - 1);
        recent.push_front(Arc::clone(&value));
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_shared_until_newer_ones_displace_it() {
        let recent = Recent::new();
        let first = recent.intern(Arc::new(0));
        for number in 1..=CAPACITY {
            assert!(Arc::ptr_eq(&recent.intern(Arc::new(0)), &first));
            assert_eq!(*recent.intern(Arc::new(number)), number);
        }
        assert_eq!(Arc::strong_count(&first), 1);
    }
}
