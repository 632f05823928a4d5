//! The limit on frames and streams that carry no request.

use std::cell::RefCell;

use crate::connection::resets::ResetCounter;

/// Counts a connection's frames and streams that carry no request.
pub(super) struct FloodLimit(RefCell<ResetCounter>);

impl FloodLimit {
    /// `limit` is the number allowed in ten seconds.
    pub(super) fn new(limit: usize) -> FloodLimit {
        FloodLimit(RefCell::new(ResetCounter::new(limit)))
    }

    /// Counts one frame or stream. Returns false if the limit is exceeded.
    pub(super) fn count(&self) -> bool {
        let mut counted = self.0.borrow_mut();
        counted.count();
        !counted.exceeded()
    }
}
