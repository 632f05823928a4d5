//! Measures the memory that is really in use, and sizes the pool of memory permits from it.
//!
//! Requests take *permits* from that pool before they use memory. But permits are only estimates, and some memory has no
//! permit at all. So whatever is in use beyond the granted permits is subtracted from the pool. A *sample* is one measurement.

use std::time::{Duration, Instant};

use portcullis_io::{MemoryMeter, MemoryUse, Operation, Retry};
use portcullis_telemetry::Resource;

use super::pools::SharedPools;
use super::pressure::{
    EXHAUSTED_MEMORY_PERCENT, MEMORY, MIN_MEMORY_POOL_PERCENT, USABLE_MEMORY_PERCENT, percent_of,
};

/// How fast one worker can fill memory, in bytes per millisecond.
const GROWTH_PER_MILLISECOND: usize = 2 << 20;

/// The shortest and the longest time for which a sample is valid.
const MIN_SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
const MAX_SAMPLE_INTERVAL: Duration = Duration::from_millis(500);

/// Exceeding the limit is reported as a problem for this long after it last happened. Otherwise a metrics scrape could miss a
/// short peak.
const EXCESS_REPORT_TIME: Duration = Duration::from_secs(60);

/// A measurement, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemorySample {
    pub(super) used: usize,
    /// The memory that permits cover and that is not in use. Zero unless socket buffers count against the limit.
    pub(super) reserved: usize,
    pub(super) limit: usize,
    /// Until this time, the use cannot have become critical.
    valid_until: Instant,
}

/// Takes samples when it is asked to, more often the nearer the limit is.
pub(super) struct MemoryMonitor {
    /// The memory limit that the operator has set (`memory-bytes`), if any.
    pub(super) configured_limit: Option<usize>,
    meter: Option<MemoryMeter>,
    last: Option<MemorySample>,
    /// The bytes in use without a permit, as measured the last time that hardly any permits were granted.
    baseline: usize,
    /// Reports a problem of the process while the limit is exceeded. Nothing is retried: `Retry` is used only because it
    /// reports a failure until the next success.
    excess_reporter: Retry,
    last_excess: Option<Instant>,
}

impl MemoryMonitor {
    pub(super) fn new(configured_limit: Option<usize>) -> MemoryMonitor {
        MemoryMonitor {
            configured_limit,
            meter: None,
            last: None,
            baseline: 0,
            excess_reporter: Retry::new(Operation::LimitMemory, ""),
            last_excess: None,
        }
    }

    pub(super) fn set_meter(&mut self, meter: MemoryMeter) {
        self.meter = Some(meter);
    }

    /// The last sample if it is still valid, or else a new one. Taking a new sample also resizes the pool. `None` if the
    /// memory use cannot be read.
    pub(super) fn sample(&mut self, pools: &SharedPools, now: Instant) -> Option<MemorySample> {
        if self.last.is_some_and(|last| now < last.valid_until) {
            return self.last;
        }

        let meter = self.meter.as_ref()?;
        let limit = meter.limit();
        let MemoryUse { total: used, socket_buffers, .. } = meter.measure().ok()?;

        // The pool gets the usable memory that nothing else takes, and never less than its minimum.
        let granted = pools.lock().granted().bytes;
        let without_permit = self.bytes_without_permit(used, granted, limit);
        let capacity = percent_of(limit, USABLE_MEMORY_PERCENT).saturating_sub(without_permit);
        let min_pool = percent_of(limit, MIN_MEMORY_POOL_PERCENT);
        pools.resize(Resource::Memory, capacity.max(min_pool), min_pool / 2);
        pools.set_reserves_socket_buffers(socket_buffers.is_some());

        self.report_excess(used, limit, now);
        let reserved =
            if socket_buffers.is_some() { (granted + without_permit).saturating_sub(used) } else { 0 };
        let valid_until = now + sample_interval(used, limit, pools.workers());
        self.last = Some(MemorySample { used, reserved, limit, valid_until });
        self.last
    }

    /// The memory that is in use without a permit: that of the configuration, idle connections, the allocator and the
    /// cgroup's other processes.
    ///
    /// `used - granted` underestimates this, because a permit may be granted for memory that is not in use yet. So the result
    /// is at least the baseline, which is measured while there are too few permits to distort it.
    fn bytes_without_permit(&mut self, used: usize, granted: usize, limit: usize) -> usize {
        let unexplained = used.saturating_sub(granted);
        if granted <= percent_of(limit, MIN_MEMORY_POOL_PERCENT) {
            self.baseline = unexplained;
        }
        self.baseline = self.baseline.min(used);
        unexplained.max(self.baseline)
    }

    /// Reports a problem of the process once the use reaches `EXHAUSTED_MEMORY_PERCENT` of the limit.
    /// Withdraws the problem once the use has stayed below that for `EXCESS_REPORT_TIME`.
    fn report_excess(&mut self, used: usize, limit: usize, now: Instant) {
        if used >= percent_of(limit, EXHAUSTED_MEMORY_PERCENT) {
            if self.last_excess.is_none() {
                self.excess_reporter.failed(format_args!(
                    "it has used {} of {} MiB, so raise the limit",
                    used >> 20,
                    limit >> 20
                ));
            }
            self.last_excess = Some(now);
        } else if self
            .last_excess
            .is_some_and(|last_excess| now.duration_since(last_excess) >= EXCESS_REPORT_TIME)
        {
            self.last_excess = None;
            self.excess_reporter.succeeded();
        }
    }
}

/// How long a sample stays valid: the time that the workers would need, at their fastest, to raise the memory use from
/// `used` to the critical level.
fn sample_interval(used: usize, limit: usize, workers: usize) -> Duration {
    let headroom = percent_of(limit, MEMORY.critical).saturating_sub(used);
    let milliseconds = headroom / GROWTH_PER_MILLISECOND / workers;
    Duration::from_millis(milliseconds as u64).clamp(MIN_SAMPLE_INTERVAL, MAX_SAMPLE_INTERVAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_expires_before_the_workers_could_fill_the_headroom() {
        for (used, limit, workers, milliseconds) in
            [(80, 1000, 1, 400), (80, 1000, 4, 100), (900, 1000, 1, 10), (50, 1 << 20, 1, 500)]
        {
            let interval = sample_interval(used << 20, limit << 20, workers);
            assert_eq!(interval, Duration::from_millis(milliseconds), "{used} of {limit} MiB");
        }
    }

    #[test]
    fn permits_that_are_not_used_yet_hide_no_other_memory() {
        let mut monitor = MemoryMonitor::new(None);
        // What is used, what is granted, and the result, for a limit of 1000.
        let samples = [(200, 0, 200), (300, 500, 200), (800, 500, 300), (650, 500, 200), (150, 10, 140)];
        for (used, granted, expected) in samples {
            assert_eq!(monitor.bytes_without_permit(used, granted, 1000), expected, "{used}, {granted}");
        }
    }

    #[test]
    fn passing_the_limit_is_a_problem_until_a_minute_after_the_last_time() {
        let mut monitor = MemoryMonitor::new(None);
        let start = Instant::now();
        for (second, used, is_problem) in
            [(0, 94, false), (1, 95, true), (30, 120, true), (89, 10, true), (90, 10, false)]
        {
            monitor.report_excess(used << 20, 100 << 20, start + Duration::from_secs(second));
            assert_eq!(monitor.excess_reporter.due().is_some(), is_problem, "{second}");
        }
    }
}
