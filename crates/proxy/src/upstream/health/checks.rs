//! How the results of active health checks change an endpoint's health.

use portcullis_model::HealthCheck;

/// A failed check.
#[derive(Clone, Copy)]
pub(in crate::upstream) struct CheckFailure<'e> {
    pub(in crate::upstream) cause: &'e dyn std::error::Error,
    /// This one failure makes the endpoint unhealthy, whatever the threshold, because the endpoint itself has reported that
    /// it is unhealthy.
    pub(in crate::upstream) is_decisive: bool,
}

/// An endpoint's health after a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::upstream) struct CheckOutcome {
    pub(in crate::upstream) is_healthy: bool,
    /// This check changed the endpoint's health, or was its first.
    pub(in crate::upstream) is_transition: bool,
    /// The consecutive checks with this result, this one included.
    pub(in crate::upstream) streak: u32,
}

/// The results of an endpoint's checks so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CheckHistory {
    /// `None` before the first check.
    is_healthy: Option<bool>,
    last_passed: bool,
    streak: u32,
}

impl CheckHistory {
    pub(super) fn is_empty(&self) -> bool {
        self.is_healthy.is_none()
    }

    /// Records the result of a check: `failure` is `None` if it has passed. The health changes once enough consecutive checks
    /// agree. As in Envoy, an endpoint's very first check decides its health alone.
    pub(super) fn record(&mut self, config: &HealthCheck, failure: Option<CheckFailure<'_>>) -> CheckOutcome {
        let passed = failure.is_none();
        self.streak = if passed == self.last_passed { self.streak.saturating_add(1) } else { 1 };
        self.last_passed = passed;

        let threshold = match failure {
            None => config.healthy_threshold,
            Some(failure) if failure.is_decisive => 1,
            Some(_) => config.unhealthy_threshold,
        };
        let is_healthy = match self.is_healthy {
            Some(was_healthy) if self.streak < threshold => was_healthy,
            _ => passed,
        };

        let is_transition = self.is_healthy != Some(is_healthy);
        self.is_healthy = Some(is_healthy);
        CheckOutcome { is_healthy, is_transition, streak: self.streak }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use portcullis_model::Probe;

    use super::*;

    /// Results: `+` passed, `-` failed, `!` failed decisively. Health after each: `H` healthy, `u` unhealthy.
    #[test]
    fn health_changes_after_consecutive_results() {
        let config = HealthCheck {
            probe: Probe::Grpc { authority: None, service: "".into() },
            interval: Duration::ZERO,
            timeout: Duration::ZERO,
            initial_jitter: None,
            healthy_threshold: 2,
            unhealthy_threshold: 3,
            port: None,
            log: None,
            closes_connections: false,
        };
        for (results, expected) in [("+--+---", "HHHHHHu"), ("-+-++", "uuuuH"), ("+!++", "HuuH")] {
            let mut history = CheckHistory::default();
            let health = results.chars().map(|result| {
                let failure = CheckFailure { cause: &std::fmt::Error, is_decisive: result == '!' };
                if history.record(&config, (result != '+').then_some(failure)).is_healthy { 'H' } else { 'u' }
            });
            assert_eq!(health.collect::<String>(), expected, "{results}");
        }
    }
}
