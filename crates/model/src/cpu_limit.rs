//! Limits work that cannot yield, and whose cost depends on both the configuration and the request.
//!
//! Work is counted in *steps*, which estimate its worst case at about 10 ns each. The count belongs to the thread, so that
//! it covers all the regular expressions of a route table together.

mod search;

use std::cell::Cell;
use std::time::{Duration, Instant};

thread_local! {
    static STEPS_LEFT: Cell<usize> = const { Cell::new(usize::MAX) };
    static GRACE: Cell<Grace> = const { Cell::new(Grace::Denied) };
}

/// What happens once the steps are used up.
#[derive(Clone, Copy)]
enum Grace {
    Denied,
    Unused,
    Until(Instant),
    Exceeded,
}

/// How much work one stage of a request may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CpuLimit {
    /// [`QUICK_STEPS`](Self::QUICK_STEPS): a first attempt, too short to be worth scheduling.
    Quick,
    /// [`STEPS`](Self::STEPS), and then [`GRACE_TIME`](Self::GRACE_TIME). Steps alone would reject work that is far from
    /// its worst case, and time alone would reject ordinary work on a thread that was preempted.
    Full,
}

impl CpuLimit {
    /// The steps of [`CpuLimit::Quick`].
    pub const QUICK_STEPS: usize = 25_000;
    /// The steps of [`CpuLimit::Full`], and the most that may be charged at once.
    pub const STEPS: usize = 1_000_000;
    /// How long work may continue after those steps.
    pub const GRACE_TIME: Duration = Duration::from_millis(10);

    /// Does work. `None` if it exceeded the limit: patterns then stopped matching, so its result is wrong.
    /// Calls must not be nested.
    #[inline]
    pub fn run<T>(self, work: impl FnOnce() -> T) -> Option<T> {
        let (steps, grace) = match self {
            CpuLimit::Quick => (CpuLimit::QUICK_STEPS, Grace::Denied),
            CpuLimit::Full => (CpuLimit::STEPS, Grace::Unused),
        };
        STEPS_LEFT.set(steps);
        GRACE.set(grace);
        let _reset = ResetGuard;
        let output = work();
        (!matches!(GRACE.get(), Grace::Exceeded)).then_some(output)
    }

    /// Counts steps. False if the work has to stop, which it never has outside [`run`](Self::run).
    #[inline]
    #[must_use]
    pub fn charge(steps: usize) -> bool {
        let left = STEPS_LEFT.get();
        if left == usize::MAX {
            return true;
        }
        STEPS_LEFT.set(left.saturating_sub(steps));
        steps < left || has_grace(steps)
    }
}

/// Lifts the limit, also after a panic.
struct ResetGuard;

impl Drop for ResetGuard {
    #[inline]
    fn drop(&mut self) {
        STEPS_LEFT.set(usize::MAX);
    }
}

#[cold]
fn has_grace(steps: usize) -> bool {
    let grace = match GRACE.get() {
        _ if steps > CpuLimit::STEPS => Grace::Exceeded,
        Grace::Unused => Grace::Until(Instant::now() + CpuLimit::GRACE_TIME),
        Grace::Until(end) if Instant::now() < end => Grace::Until(end),
        _ => Grace::Exceeded,
    };
    GRACE.set(grace);
    !matches!(grace, Grace::Exceeded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_beyond_its_limit_has_no_result_and_does_not_affect_later_work() {
        let run = |limit: CpuLimit, steps: [usize; 2]| limit.run(|| steps.map(CpuLimit::charge));
        assert_eq!(run(CpuLimit::Quick, [24_998, 1]), Some([true, true]));
        assert_eq!(run(CpuLimit::Quick, [24_999, 1]), None);
        assert_eq!(run(CpuLimit::Full, [999_999, 1_000_000]), Some([true, true]));
        assert_eq!(run(CpuLimit::Full, [1_000_001, 0]), None);
        assert_eq!(CpuLimit::Full.run(|| while CpuLimit::charge(1000) {}), None);
        assert!(CpuLimit::charge(usize::MAX));
    }
}
