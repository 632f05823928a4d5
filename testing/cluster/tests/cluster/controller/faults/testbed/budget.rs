//! Invariant 5: the controllers' requests stay within the budget of `docs/reference/api-server.md`.

use std::time::{Duration, Instant};

use super::{CONTROLLERS, Testbed};
use crate::controller::faults::judge::Invariant;

const WINDOW: Duration = Duration::from_secs(60);

/// The budget of a controller that watches all namespaces, during faults and restarts.
const MAX_REQUESTS_PER_SECOND: usize = 25;

impl Testbed {
    /// Checks the requests since the last check.
    pub(super) fn check_request_rates(&self) {
        for (relay, controller) in self.api_relays.iter().zip(CONTROLLERS) {
            let peak = busiest_window(&relay.take_request_times());
            let what = format!("{peak} requests within a minute");
            eprintln!("{controller} sent at most {what}");
            if peak > MAX_REQUESTS_PER_SECOND * usize::try_from(WINDOW.as_secs()).unwrap() {
                self.judge().violate(Invariant::RequestsAreWithinBudget, controller, &what);
            }
        }
    }
}

/// The most of these sorted times that one window holds.
fn busiest_window(times: &[Instant]) -> usize {
    let count_from =
        |(index, start): (usize, &Instant)| times.partition_point(|time| *time < *start + WINDOW) - index;
    times.iter().enumerate().map(count_from).max().unwrap_or_default()
}

#[test]
fn the_busiest_minute_may_begin_at_any_request() {
    let start = Instant::now();
    let times = [0, 50, 60, 100, 109, 110].map(|seconds| start + Duration::from_secs(seconds));
    assert_eq!(busiest_window(&times), 4);
}
