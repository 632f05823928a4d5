//! Frees what a worker keeps for reuse: gradually after a burst, and at once when memory is short.

use super::Worker;

/// `trim_spare_buffers` does not shrink a pool below this many spare items.
const MIN_SPARE: usize = 8;

impl Worker {
    /// Frees half of the spare buffers, and the idle compression encoders. A busy worker soon allocates them again.
    pub(crate) fn trim_spare_buffers(&self) {
        self.trim(|spare| (spare / 2).max(MIN_SPARE));
    }

    /// Reacts to how much memory the process has left. While memory is short, no flow-control window grows. If the overload
    /// manager asks for it, all spare buffers are freed too.
    pub(crate) fn adapt_buffers(&self) {
        self.window_budget.is_short_of_memory.set(self.overload.is_short_of_memory());
        if self.overload.needs_spare_memory() {
            self.free_spare_memory();
        }
    }

    /// Frees all spare buffers. Even a few are worth freeing: after a burst, each may be the last live object in a page of
    /// the allocator, and keep that page of up to 512 KiB in memory.
    pub(crate) fn free_spare_memory(&self) {
        self.trim(|_| 0);
        // The allocator has a heap per thread, so only this thread can return its empty pages to the system.
        let force = true;
        mimalloc::collect(force);
    }

    /// Shrinks each pool of spare items. `how_many_to_keep` is called with their number.
    fn trim(&self, how_many_to_keep: fn(usize) -> usize) {
        self.scratches.trim(how_many_to_keep);
        self.buffers.trim(how_many_to_keep);
        portcullis_http2::trim_pools(how_many_to_keep);
        portcullis_filters::free_idle_state();
    }
}
