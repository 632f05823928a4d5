//! The restart back-off.

use std::time::Duration;

use crate::node::{
    limits::{BACK_OFF_RESET, FIRST_BACK_OFF, LONGEST_BACK_OFF},
    state::Termination,
};

/// Doubles with each restart, and resets after a long run.
#[derive(Debug, Default)]
pub(crate) struct BackOff(Option<Duration>);

impl BackOff {
    /// The delay after a run. Zero after the first run and after a long one.
    pub(crate) fn next(&mut self, ended: &Termination) -> Duration {
        let ran = ended.finished.duration_since(ended.started).unsigned_abs();
        let wait = if ran >= BACK_OFF_RESET { Duration::ZERO } else { self.0.unwrap_or_default() };
        self.0 = Some(if wait.is_zero() { FIRST_BACK_OFF } else { (wait * 2).min(LONGEST_BACK_OFF) });
        wait
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    fn ended(seconds: i64) -> Termination {
        Termination {
            code: 1,
            signal: None,
            reason: "Error",
            message: String::new(),
            started: Timestamp::UNIX_EPOCH,
            finished: Timestamp::from_second(seconds).unwrap(),
            id: String::new(),
        }
    }

    #[test]
    fn back_off_doubles_to_its_limit_and_resets_after_a_long_run() {
        let mut back_off = BackOff::default();
        let waits: Vec<u64> = (0..9).map(|_| back_off.next(&ended(3)).as_secs()).collect();
        assert_eq!(waits, [0, 1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(back_off.next(&ended(600)).as_secs(), 0);
        assert_eq!(back_off.next(&ended(1)).as_secs(), 1);
    }
}
