//! Suspends a script that keeps exceeding a limit, since each such call takes as much CPU time as the limits allow.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use portcullis_lua::Phase;

use crate::limits::{MAX_SCRIPT_SUSPENSION, SCRIPT_SUSPENSION, SCRIPT_VIOLATIONS};
use crate::state::lock;

/// Counts the violations of one script on all workers. A violation is a run that exceeds a limit.
///
/// Violations are counted separately for each *part* of the script: each function, and the top level (`None`). A success resets the
/// count, so with a single count, a request function that succeeds would hide a response function that never does.
#[derive(Default)]
pub(super) struct Suspension {
    /// For each part, the runs in a row that exceeded a limit.
    violations: [AtomicU32; 3],
    /// The end of the latest suspension.
    until: Mutex<Option<Instant>>,
}

impl Suspension {
    /// Whether the script is suspended. For a script that is within its limits, this takes no lock and does not call `now`.
    pub(super) fn is_active(&self, now: impl FnOnce() -> Instant) -> bool {
        self.violations.iter().any(|count| count.load(Ordering::Relaxed) >= SCRIPT_VIOLATIONS)
            && lock(&self.until).is_some_and(|until| now() < until)
    }

    pub(super) fn on_success(&self, part: Option<Phase>) {
        // Write only if needed. A write on every request would make the workers fight over this cache line.
        if self.count(part).load(Ordering::Relaxed) > 0 {
            self.count(part).store(0, Ordering::Relaxed);
        }
    }

    /// Counts a violation. Returns the length of the suspension that this starts, if any.
    pub(super) fn on_violation(&self, part: Option<Phase>, now: Instant) -> Option<Duration> {
        if self.is_active(|| now) {
            return None; // another worker was faster
        }

        let count = self.count(part).fetch_add(1, Ordering::Relaxed) + 1;

        // Below `SCRIPT_VIOLATIONS` there is no suspension. Each violation beyond that doubles its length.
        let doublings = count.checked_sub(SCRIPT_VIOLATIONS)?;
        let factor = 2u32.saturating_pow(doublings);
        let length = SCRIPT_SUSPENSION.saturating_mul(factor).min(MAX_SCRIPT_SUSPENSION);
        *lock(&self.until) = Some(now + length);
        Some(length)
    }

    fn count(&self, part: Option<Phase>) -> &AtomicU32 {
        let [top_level, request, response] = &self.violations;
        match part {
            None => top_level,
            Some(Phase::Request) => request,
            Some(Phase::Response) => response,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suspension_doubles_until_the_same_function_succeeds() {
        let (suspension, mut now) = (Suspension::default(), Instant::now());
        let mut violate = || {
            suspension.on_success(Some(Phase::Request));
            let length = suspension.on_violation(Some(Phase::Response), now).unwrap_or_default();
            assert_eq!(suspension.is_active(|| now + length / 2), !length.is_zero());
            now += length;
            assert!(!suspension.is_active(|| now));
            length.as_secs()
        };
        assert_eq!([(); 9].map(|()| violate()), [0, 0, 10, 20, 40, 80, 160, 300, 300]);
        suspension.on_success(Some(Phase::Response));
        assert_eq!([(); 3].map(|()| violate()), [0, 0, 10]);
    }
}
