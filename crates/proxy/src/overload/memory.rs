//! Samples the memory in use, often enough to act before it runs out.

use std::time::{Duration, Instant};

use portcullis_io::MemoryMeter;

use super::pressure::{MEMORY, share};

/// How fast one worker can fill memory, in bytes per millisecond.
const GROWTH_PER_MILLISECOND: usize = 2 << 20;

/// The shortest and the longest time between two samples.
const MIN_SAMPLE_INTERVAL: Duration = Duration::from_millis(5);
pub(super) const MAX_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// A measurement, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemorySample {
    pub(super) used: usize,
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
}

impl MemoryMonitor {
    pub(super) fn new(configured_limit: Option<usize>, workers: usize) -> MemoryMonitor {
        MemoryMonitor { configured_limit, workers: workers.max(1), meter: None, last: None }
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
        let used = meter.read().ok()?;
        let interval = sample_interval(used, meter.limit(), self.workers);
        self.last = Some(MemorySample { used, limit: meter.limit(), valid_until: now + interval });
        self.last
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
}
