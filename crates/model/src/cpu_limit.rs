//! A limit on the CPU time of a request's synchronous work, such as matching regular expressions.
//!
//! Such work cannot yield, so it holds up all other requests on its thread. Its cost depends on both the configuration
//! and the request, so it cannot be bounded when the configuration is loaded.
//!
//! Work is counted in *steps* of about 10 ns. Before each operation, the work *charges* the steps that the operation
//! would take at worst. The count is thread-local, so that one limit covers all the regular expressions that a
//! request is matched against.

mod search;

use std::cell::Cell;
use std::time::{Duration, Instant};

thread_local! {
    /// The steps that the running work may still take. `usize::MAX` while no limit is in force.
    static STEPS_LEFT: Cell<usize> = const { Cell::new(usize::MAX) };
    /// The state of the running work's grace period.
    static GRACE: Cell<Grace> = const { Cell::new(Grace::Denied) };
}

/// The state of the grace period: the time for which work may continue once its steps are used up.
#[derive(Clone, Copy)]
enum Grace {
    /// The work gets no grace period.
    Denied,
    /// The grace period has not begun.
    Unused,
    /// The grace period has begun, and ends at this time.
    Until(Instant),
    /// The work has exceeded its limit.
    Exceeded,
}

/// How much work one stage of a request may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CpuLimit {
    /// A low limit of [`QUICK_STEPS`](Self::QUICK_STEPS) for a first attempt, with no grace period. Work this small
    /// can run at once, because it does not hold up other requests. If the attempt exceeds the limit, the caller waits
    /// for its turn and tries again with `Full`.
    Quick,
    /// At most [`STEPS`](Self::STEPS), and then a grace period of [`GRACE_TIME`](Self::GRACE_TIME).
    ///
    /// Work is stopped when it has used up both, or when a single operation needs more than `STEPS`. A limit on steps
    /// alone would stop cheap work, because steps are a worst-case estimate. A limit on time alone would stop ordinary
    /// work whenever the kernel preempts the thread.
    Full,
}

impl CpuLimit {
    /// The steps of [`CpuLimit::Quick`].
    pub const QUICK_STEPS: usize = 25_000;
    /// The steps of [`CpuLimit::Full`], and the most that may be charged at once.
    pub const STEPS: usize = 1_000_000;
    /// How long work under the full limit may continue after its steps are used up.
    pub const GRACE_TIME: Duration = Duration::from_millis(10);

    /// Runs `work` under this limit, and returns its result. Calls must not be nested.
    ///
    /// `None` if the work exceeded the limit. Once the limit is exceeded, every pattern reports "no match" without
    /// searching, so whatever `work` returned cannot be trusted.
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
        let is_exceeded = matches!(GRACE.get(), Grace::Exceeded);
        if is_exceeded { None } else { Some(output) }
    }

    /// Counts `steps` against the thread's limit. Returns `false` if the work has to stop. Outside
    /// [`run`](Self::run) there is no limit.
    #[inline]
    #[must_use]
    pub fn charge(steps: usize) -> bool {
        let left = STEPS_LEFT.get();
        if left == usize::MAX {
            return true;
        }
        STEPS_LEFT.set(left.saturating_sub(steps));
        steps < left || use_grace_period(steps)
    }
}

/// Lifts the thread's limit when it is dropped, so that a panic lifts it too.
struct ResetGuard;

impl Drop for ResetGuard {
    #[inline]
    fn drop(&mut self) {
        STEPS_LEFT.set(usize::MAX);
    }
}

/// Whether work whose steps are used up may take `steps` more. The first call starts the grace period.
#[cold]
fn use_grace_period(steps: usize) -> bool {
    let grace = match GRACE.get() {
        // An operation cannot be interrupted once it is charged. One this large could run far past the end of the grace
        // period, so it is refused outright.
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
