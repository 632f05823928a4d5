//! Tracks periods in which accepting fails for lack of file descriptors or memory, so that each is logged once at
//! its start and once at its end.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A period ends after this many pause intervals without a failure.
const QUIET_INTERVALS: u32 = 20;

/// The current period of exhaustion, if any. All workers and ports share it.
#[derive(Default)]
pub(crate) struct FdExhaustion(Mutex<Option<ExhaustionPeriod>>);

/// One period of exhaustion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExhaustionPeriod {
    began: Instant,
    /// When accepting last paused.
    last: Instant,
    /// How often accepting has paused.
    pub(crate) pauses: u64,
}

impl ExhaustionPeriod {
    pub(crate) fn lasted(&self) -> Duration {
        self.last.duration_since(self.began)
    }
}

impl FdExhaustion {
    fn period(&self) -> MutexGuard<'_, Option<ExhaustionPeriod>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a pause. Returns true if it starts a period, whose end the caller must then watch for.
    pub(crate) fn record_pause(&self, now: Instant) -> bool {
        let mut period = self.period();
        let is_first = period.is_none();
        let current = period.get_or_insert(ExhaustionPeriod { began: now, last: now, pauses: 0 });
        current.last = now;
        current.pauses += 1;
        is_first
    }

    /// Takes the period if it has ended. `pause` is the length of one pause in accepting. While the period lasts, the
    /// error is the time to check again.
    pub(crate) fn take_if_ended(
        &self,
        now: Instant,
        pause: Duration,
    ) -> Result<Option<ExhaustionPeriod>, Instant> {
        let mut period = self.period();
        if let Some(current) = *period {
            let ends_at = current.last + pause * QUIET_INTERVALS;
            if now < ends_at {
                return Err(ends_at);
            }
        }
        Ok(period.take())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_ends_after_twenty_intervals_without_a_pause() {
        let (exhaustion, pause, start) =
            (FdExhaustion::default(), Duration::from_millis(100), Instant::now());
        assert!(exhaustion.record_pause(start));
        for number in 1..=30 {
            assert!(!exhaustion.record_pause(start + pause * number));
        }
        let last = start + pause * 30;
        assert_eq!(exhaustion.take_if_ended(last, pause), Err(last + pause * 20));
        assert_eq!(exhaustion.take_if_ended(last + pause * 19, pause), Err(last + pause * 20));
        let period = exhaustion.take_if_ended(last + pause * 20, pause).unwrap().unwrap();
        assert_eq!((period.pauses, period.lasted()), (31, pause * 30));
        assert!(exhaustion.record_pause(last + pause * 21), "the next pause starts a new period");
    }
}
