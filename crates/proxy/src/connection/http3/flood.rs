//! The limit on frames and streams that carry no request.

use std::cell::RefCell;
use std::time::Instant;

use portcullis_http2::FloodCounter;

/// Counts a connection's frames and streams that carry no request.
pub(super) struct FloodLimit(RefCell<FloodCounter>);

impl FloodLimit {
    /// `limit` is the number allowed in ten seconds.
    pub(super) fn new(limit: usize) -> FloodLimit {
        FloodLimit(RefCell::new(FloodCounter::new(limit)))
    }

    /// Counts one frame or stream. Returns false if the limit is exceeded.
    pub(super) fn count(&self) -> bool {
        let mut counted = self.0.borrow_mut();
        counted.count(Instant::now());
        !counted.is_exceeded()
    }
}
