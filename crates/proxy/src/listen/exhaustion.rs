//! Tracks periods in which accepting fails for lack of file descriptors or memory, so that each is logged once at
//! its start and once at its end.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A period has ended when accepting has not failed for this many times the length of one pause.
const QUIET_PAUSES: u32 = 20;

/// The current period of exhaustion, if any. All workers and ports share it.
#[derive(Default)]
pub(crate) struct FdExhaustion(Mutex<Option<ExhaustionPeriod>>);

/// One period of exhaustion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExhaustionPeriod {
    began: Instant,
    /// When accepting last paused.
    last_pause: Instant,
    /// How often accepting has paused.
    pub(crate) pauses: u64,
}

impl ExhaustionPeriod {
    pub(crate) fn lasted(&self) -> Duration {
        self.last_pause.duration_since(self.began)
    }
}

impl FdExhaustion {
    fn period(&self) -> MutexGuard<'_, Option<ExhaustionPeriod>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records one pause of accepting, after a failure. Returns true if that starts a period. The caller must then watch for
    /// the period's end with `take_if_ended`.
    pub(crate) fn record_pause(&self, now: Instant) -> bool {
        let mut period = self.period();
        let is_first = period.is_none();
        let current = period.get_or_insert(ExhaustionPeriod { began: now, last_pause: now, pauses: 0 });
        current.last_pause = now;
        current.pauses += 1;
        is_first
    }

    /// Removes and returns the period if it has ended. If the period still lasts, returns `Err` with the time at which to
    /// check again. `pause` is the length of one pause in accepting.
    pub(crate) fn take_if_ended(
        &self,
        now: Instant,
        pause: Duration,
    ) -> Result<Option<ExhaustionPeriod>, Instant> {
        let mut period = self.period();
        if let Some(current) = *period {
            let ends_at = current.last_pause + pause * QUIET_PAUSES;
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
