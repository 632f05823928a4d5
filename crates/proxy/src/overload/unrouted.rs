//! Bounds the HTTP/2 requests that have been read, and whose tasks have not yet found their routes.
//!
//! No route can be charged for them, and one read can bring megabytes of heads. So while a worker has too many, its
//! connections read no more. The tasks are already in the run queue, so that takes no longer than one pass through it.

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
