//! Success and failure thresholds.

/// Counts consecutive equal probe results.
#[derive(Debug)]
pub(crate) struct Streak {
    success_threshold: u32,
    failure_threshold: u32,
    last: Option<bool>,
    length: u32,
}

impl Streak {
    /// Takes `Probe.successThreshold` and `Probe.failureThreshold`.
    pub(crate) fn new(success_threshold: u32, failure_threshold: u32) -> Self {
        Self {
            success_threshold: success_threshold.max(1),
            failure_threshold: failure_threshold.max(1),
            last: None,
            length: 0,
        }
    }

    /// Records a result. Returns true exactly when it reaches the threshold.
    pub(crate) fn record(&mut self, success: bool) -> bool {
        self.length = if self.last == Some(success) { self.length.saturating_add(1) } else { 1 };
        self.last = Some(success);
        self.length == if success { self.success_threshold } else { self.failure_threshold }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_threshold_is_reported_once_after_enough_consecutive_results() {
        let mut streak = Streak::new(1, 3);
        let responses = [false, false, true, true, false, false, false, false, true];
        let verdicts = responses.map(|response| streak.record(response));
        assert_eq!(verdicts, [false, false, true, false, false, false, true, false, true]);
        let mut slow = Streak::new(2, 1);
        assert_eq!(
            [true, false, true, true].map(|response| slow.record(response)),
            [false, true, false, true]
        );
    }
}
