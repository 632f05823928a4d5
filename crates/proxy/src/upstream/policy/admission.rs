//! Admission control: gives a failing backend room to recover, by rejecting some requests before they reach it. The
//! probability of a rejection rises as the backend's success rate falls.
//!
//! Source: Envoy's admission control filter, and "Handling Overload" in Google's SRE book.

use std::sync::{Mutex, MutexGuard, PoisonError};

use portcullis_model::AdmissionControl;

use super::window::SlidingCount;

/// The gRPC statuses that are failures by default: DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, ABORTED, INTERNAL, UNAVAILABLE
/// and DATA_LOSS.
const GRPC_FAILURES: [u8; 6] = [4, 8, 10, 13, 14, 15];

/// The results of a cluster's recent requests. Rejected requests are not counted.
#[derive(Debug, Default)]
pub(super) struct AdmissionWindow(Mutex<RecentResults>);

#[derive(Debug, Default)]
struct RecentResults {
    successes: SlidingCount,
    failures: SlidingCount,
}

impl AdmissionWindow {
    fn recent(&self) -> MutexGuard<'_, RecentResults> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the result of a request.
    pub(super) fn record(&self, control: &AdmissionControl, is_success: bool, now: u64) {
        let recent = &mut *self.recent();
        let count = if is_success { &mut recent.successes } else { &mut recent.failures };
        count.add(now, control.window);
    }

    /// The probability with which a request is rejected now, by Envoy's formula.
    pub(super) fn rejection_probability(&self, control: &AdmissionControl, now: u64) -> f64 {
        let mut recent = self.recent();
        let successes = recent.successes.get(now, control.window) as f64;
        let requests = successes + recent.failures.get(now, control.window) as f64;
        drop(recent);

        // With little traffic, the success rate says too little.
        let is_quiet = requests < f64::from(control.min_request_rate) * control.window.as_secs_f64();
        if is_quiet || control.min_success_percent == 0 {
            return 0.0;
        }

        // `tolerated` is the number of requests at which our successes would be exactly the minimum success rate. The
        // share of requests beyond that is rejected. An `aggression` above 1 raises that share.
        let tolerated = successes * 100.0 / f64::from(control.min_success_percent);
        let linear = ((requests - tolerated) / (requests + 1.0)).max(0.0);
        let probability = linear.powf(1.0 / f64::from(control.aggression.max(1)));
        probability.min(f64::from(control.max_rejection_percent) / 100.0)
    }
}

/// Whether a response is a success. A gRPC status takes precedence over the HTTP status.
pub(super) fn is_success(control: &AdmissionControl, status: u16, grpc_status: Option<u8>) -> bool {
    match grpc_status {
        Some(code) if control.grpc_successes.is_empty() => !GRPC_FAILURES.contains(&code),
        Some(code) => control.grpc_successes.contains(&code),
        None if control.http_successes.is_empty() => status < 500,
        None => control.http_successes.contains(&status),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn control() -> AdmissionControl {
        AdmissionControl {
            window: Duration::from_secs(10),
            min_success_percent: 50,
            aggression: 1,
            min_request_rate: 0,
            max_rejection_percent: 100,
            http_successes: Vec::new(),
            grpc_successes: Vec::new(),
        }
    }

    /// Of 99 requests, 37 succeeded. At a threshold of 50 % that tolerates 74, so 25 of 100 are in excess.
    #[test]
    fn the_probability_follows_envoys_formula() {
        for (control, now, expected) in [
            (control(), 0, 0.25),
            (control(), 10_000, 0.0),
            (AdmissionControl { aggression: 2, ..control() }, 0, 0.5),
            (AdmissionControl { max_rejection_percent: 10, ..control() }, 0, 0.1),
            (AdmissionControl { min_request_rate: 10, ..control() }, 0, 0.0),
            (AdmissionControl { min_success_percent: 37, ..control() }, 0, 0.0),
        ] {
            let window = AdmissionWindow::default();
            (0..99).for_each(|number| window.record(&control, number < 37, 0));
            assert_eq!(window.rejection_probability(&control, now), expected, "{control:?}");
        }
    }

    #[test]
    fn listed_statuses_replace_the_default_successes() {
        let listed = AdmissionControl { http_successes: vec![500], grpc_successes: vec![14], ..control() };
        let responses = [(404, None), (500, None), (200, Some(5)), (200, Some(14))];
        let verdicts =
            |control: &AdmissionControl| responses.map(|(status, code)| is_success(control, status, code));
        assert_eq!(verdicts(&control()), [true, false, true, false]);
        assert_eq!(verdicts(&listed), [false, true, false, true]);
    }
}
