//! The limit on frames and streams that carry no request.

use std::cell::RefCell;

use crate::connection::resets::Resets;

/// Counts a connection's frames and streams that carry no request.
pub(super) struct Load(RefCell<Resets>);

impl Load {
    /// `limit` is the number allowed in ten seconds.
    pub(super) fn new(limit: usize) -> Load {
        Load(RefCell::new(Resets::new(limit)))
    }

    /// Counts one; false if there are too many.
    pub(super) fn count(&self) -> bool {
        let mut counted = self.0.borrow_mut();
        counted.count();
        !counted.exceeded()
    }
}
