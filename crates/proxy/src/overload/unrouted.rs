//! Limits the memory of HTTP/2 requests that have been read, but whose tasks have not yet found their routes.
//!
//! Memory is normally charged to a request's route, but these requests have none yet, and one read can bring megabytes of
//! heads. So while a worker has too many of them, its connections stop reading. The pause is short: the requests' tasks are
//! already in the run queue, so one pass through that queue routes them all.

use std::cell::Cell;

use super::costs;

/// When a worker's unrouted requests take this many bytes, its connections stop reading.
const MAX_UNROUTED_BYTES: usize = 4 << 20;

thread_local! {
    static UNROUTED_BYTES: Cell<usize> = const { Cell::new(0) };
}

/// Counts a request as unrouted until this is dropped.
pub(crate) struct UnroutedRequest {
    bytes: usize,
}

impl UnroutedRequest {
    #[inline]
    pub(crate) fn new(head_bytes: usize) -> UnroutedRequest {
        let bytes = costs::request_bytes(0) + head_bytes;
        UNROUTED_BYTES.set(UNROUTED_BYTES.get() + bytes);
        UnroutedRequest { bytes }
    }

    /// Whether this worker's connections must let other tasks run before they read more.
    #[inline]
    pub(crate) fn are_too_many() -> bool {
        UNROUTED_BYTES.get() >= MAX_UNROUTED_BYTES
    }
}

impl Drop for UnroutedRequest {
    #[inline]
    fn drop(&mut self) {
        UNROUTED_BYTES.set(UNROUTED_BYTES.get() - self.bytes);
    }
}
