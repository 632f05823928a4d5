//! Samples the memory in use, often enough to act before it runs out.

use std::time::{Duration, Instant};

use portcullis_io::{MemoryMeter, Operation, Retry};

use super::pressure::{EXHAUSTED_MEMORY, MEMORY, share};
use super::socket_buffers;

/// How fast one worker can fill memory, in bytes per millisecond.
const GROWTH_PER_MILLISECOND: usize = 2 << 20;

/// The shortest and the longest time between two samples.
const MIN_SAMPLE_INTERVAL: Duration = Duration::from_millis(5);
pub(super) const MAX_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// Having passed the limit stays a problem for this long, so that a scrape sees a short peak.
const EXCESS_REPORT_TIME: Duration = Duration::from_secs(60);

/// A measurement, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemorySample {
    pub(super) used: usize,
    /// What would be used if the reserved socket buffers were full.
    pub(super) committed: usize,
    pub(super) limit: usize,
    /// Until then the use cannot have become critical.
    pub(super) valid_until: Instant,
}

/// Takes samples, more often the nearer the limit is.
pub(super) struct MemoryMonitor {
    /// `memory-bytes`, if it is set.
    pub(super) configured_limit: Option<usize>,
    workers: usize,
    meter: Option<MemoryMeter>,
    last: Option<MemorySample>,
    /// Fails while the limit is passed.
    within_limit: Retry,
    last_excess: Option<Instant>,
}

impl MemoryMonitor {
    pub(super) fn new(configured_limit: Option<usize>, workers: usize) -> MemoryMonitor {
        MemoryMonitor {
            configured_limit,
            workers: workers.max(1),
            meter: None,
            last: None,
            within_limit: Retry::new(Operation::LimitMemory, ""),
            last_excess: None,
        }
    }

    pub(super) fn set_meter(&mut self, meter: MemoryMeter) {
        self.meter = Some(meter);
    }

    /// A sample that is valid at this time. `None` if there is no limit, or the use cannot be read.
    pub(super) fn sample(&mut self, now: Instant) -> Option<MemorySample> {
        if self.last.is_some_and(|last| now < last.valid_until) {
            return self.last;
        }
        let meter = self.meter.as_ref()?;
        let limit = meter.limit();
        let measured = meter.measure().ok()?;
        socket_buffers::set_limit(measured.socket_buffers.map(|_| limit));

        let used = measured.total;
        let unfilled =
            measured.socket_buffers.map(|filled| socket_buffers::reserved_bytes().saturating_sub(filled));
        let committed = used + unfilled.unwrap_or(0);
        let valid_until = now + sample_interval(committed, limit, self.workers);
        self.report_excess(used, limit, now);
        self.last = Some(MemorySample { used, committed, limit, valid_until });
        self.last
    }

    /// Logs that the limit is passed, and makes that a problem of the process.
    fn report_excess(&mut self, used: usize, limit: usize, now: Instant) {
        if used >= share(limit, EXHAUSTED_MEMORY) {
            if self.last_excess.replace(now).is_none() {
                self.within_limit.failed(format_args!(
                    "it has used {} of {} MiB, so raise the limit",
                    used >> 20,
                    limit >> 20
                ));
            }
        } else if self.last_excess.take_if(|at| now.duration_since(*at) >= EXCESS_REPORT_TIME).is_some() {
            self.within_limit.succeeded();
        }
    }
}

/// The time in which the workers could make this use critical.
fn sample_interval(used: usize, limit: usize, workers: usize) -> Duration {
    let headroom = share(limit, MEMORY.critical).saturating_sub(used);
    let milliseconds = headroom / GROWTH_PER_MILLISECOND / workers;
    Duration::from_millis(milliseconds as u64).clamp(MIN_SAMPLE_INTERVAL, MAX_SAMPLE_INTERVAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_taken_before_the_workers_could_fill_the_headroom() {
        for (used, limit, workers, milliseconds) in
            [(50, 1000, 1, 400), (50, 1000, 4, 100), (900, 1000, 1, 5), (50, 1 << 20, 1, 1000)]
        {
            let interval = sample_interval(used << 20, limit << 20, workers);
            assert_eq!(interval, Duration::from_millis(milliseconds), "{used} of {limit} MiB");
        }
    }

    #[test]
    fn passing_the_limit_is_a_problem_until_a_minute_after_the_last_time() {
        let mut monitor = MemoryMonitor::new(None, 1);
        let start = Instant::now();
        for (second, used, is_problem) in
            [(0, 94, false), (1, 95, true), (30, 120, true), (89, 10, true), (90, 10, false)]
        {
            monitor.report_excess(used << 20, 100 << 20, start + Duration::from_secs(second));
            assert_eq!(monitor.within_limit.due().is_some(), is_problem, "{second}");
        }
    }
}
