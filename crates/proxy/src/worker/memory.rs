//! Frees what a worker keeps for reuse: gradually after a burst, and at once when memory is short.

use super::Worker;

/// How many spare items of each kind a worker keeps while memory is not short.
const MIN_SPARE: usize = 8;

impl Worker {
    /// Frees half of the spare buffers, and the idle encoders. A busy worker soon has them again.
    pub(crate) fn trim_spare_buffers(&self) {
        self.trim(|spare| (spare / 2).max(MIN_SPARE));
    }

    /// Follows the overload manager's view of memory: stops windows from growing, and frees spare buffers if needed.
    pub(crate) fn adapt_buffers(&self) {
        self.window_budget.is_short_of_memory.set(self.overload.is_short_of_memory());
        if self.overload.needs_spare_memory() {
            self.free_spare_memory();
        }
    }

    /// Frees all spare buffers. After a burst, each of them may keep a whole page of the allocator resident, which is up
    /// to 512 KiB.
    pub(crate) fn free_spare_memory(&self) {
        self.trim(|_| 0);
        // No other thread can release this one's empty pages.
        mimalloc::collect(true);
    }

    /// Shrinks each pool of spare items. `kept` is given their number, and returns how many to keep.
    fn trim(&self, kept: fn(usize) -> usize) {
        self.scratches.trim(kept);
        self.buffers.trim(kept);
        portcullis_http2::trim_pools(kept);
        portcullis_filters::free_idle_state();
    }
}
