//! The limit on frames and streams that carry no request. They cost us work, but no limit on requests applies to them,
//! so a client could otherwise flood a connection with them.

use std::cell::{Cell, RefCell};
use std::time::Instant;

use portcullis_http2::FloodCounter;

/// How many frames are exempt from the limit for each response. Browsers send a PRIORITY_UPDATE or a reserved frame
/// with a request, so without an exemption a busy but legitimate client could reach the limit.
const EXEMPT_PER_RESPONSE: u64 = 2;

/// Counts a connection's frames and streams that carry no request.
pub(super) struct FloodLimit {
    counter: RefCell<FloodCounter>,
    /// How many of the next frames are exempt from the limit.
    exempt: Cell<u64>,
}

impl FloodLimit {
    /// Allows `limit` such frames and streams in ten seconds.
    pub(super) fn new(limit: usize) -> FloodLimit {
        FloodLimit { counter: RefCell::new(FloodCounter::new(limit)), exempt: Cell::new(0) }
    }

    /// Notes that a response was sent, which exempts `EXEMPT_PER_RESPONSE` more frames.
    pub(super) fn note_response(&self) {
        self.exempt.set(self.exempt.get() + EXEMPT_PER_RESPONSE);
    }

    /// Counts one frame or stream. Returns false if the limit is exceeded.
    pub(super) fn count(&self) -> bool {
        match self.exempt.get().checked_sub(1) {
            Some(left) => self.exempt.set(left),
            None => self.counter.borrow_mut().count(Instant::now()),
        }
        !self.is_exceeded()
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.counter.borrow().is_exceeded()
    }
}
