//! Stalls of the test's process, as when a virtual machine is paused or a cgroup is throttled.
//!
//! Prefer an order of events or a manual clock. This is for timeouts that only real time can reach, such as Envoy's.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(5);
/// A longer gap between two heartbeats is a stall.
const MAX_GAP: Duration = Duration::from_millis(25);
const MAX_ATTEMPTS: usize = 5;

/// A stopwatch that stands still while the process does.
pub struct Stopwatch(Arc<Mutex<Times>>);

#[derive(Clone, Copy)]
struct Times {
    last_heartbeat: Instant,
    running: Duration,
    stalled: Duration,
}

impl Times {
    fn heartbeat(&mut self, now: Instant) -> Times {
        let gap = now - self.last_heartbeat;
        if gap > MAX_GAP {
            self.stalled += gap;
        } else {
            self.running += gap;
        }
        self.last_heartbeat = now;
        *self
    }
}

impl Stopwatch {
    /// Starts it, with a thread that ends when it is dropped.
    #[must_use]
    pub fn start() -> Stopwatch {
        let times =
            Times { last_heartbeat: Instant::now(), running: Duration::ZERO, stalled: Duration::ZERO };
        let times = Arc::new(Mutex::new(times));
        let weak = Arc::downgrade(&times);
        std::thread::spawn(move || {
            while let Some(times) = weak.upgrade() {
                Stopwatch(times).read();
                std::thread::sleep(HEARTBEAT_INTERVAL);
            }
        });
        Stopwatch(times)
    }

    /// Asserts that what has happened since the start did not wait for this timeout.
    #[track_caller]
    pub fn assert_sooner_than(&self, timeout: Duration) {
        let running = self.read().running;
        // A wait for the timeout may have begun a little earlier, or may include a short stall.
        assert!(running < timeout * 4 / 5, "it took {running:?}, as if it had waited for {timeout:?}");
    }

    fn read(&self) -> Times {
        self.0.lock().unwrap().heartbeat(Instant::now())
    }
}

/// Runs a test whose peers must act before a timeout expires. If it fails after stalls of half that time, the timeout
/// may have expired rightly, and the test is run again. Any other failure is final.
pub fn repeat_if_stalled(timeout: Duration, test: impl Fn()) {
    for _ in 1..MAX_ATTEMPTS {
        let stopwatch = Stopwatch::start();
        let Err(failure) = catch_unwind(AssertUnwindSafe(&test)) else { return };
        if stopwatch.read().stalled < timeout / 2 {
            resume_unwind(failure);
        }
    }
    test();
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn a_long_gap_between_heartbeats_is_a_stall_and_no_running_time() {
        let start = Instant::now();
        let mut times = Times { last_heartbeat: start, running: Duration::ZERO, stalled: Duration::ZERO };
        for millis in [5, 30, 3030, 3035] {
            times.heartbeat(start + Duration::from_millis(millis));
        }
        assert_eq!((times.running.as_millis(), times.stalled.as_millis()), (35, 3000));
    }

    #[test]
    fn a_failure_is_repeated_only_after_a_stall_and_not_for_ever() {
        for (timeout, expected) in [(Duration::MAX, 1), (Duration::ZERO, MAX_ATTEMPTS)] {
            let attempts = Cell::new(0);
            let failing = || panic!("attempt {}", attempts.replace(attempts.get() + 1));
            let result = catch_unwind(AssertUnwindSafe(|| repeat_if_stalled(timeout, failing)));
            assert_eq!((result.is_err(), attempts.get()), (true, expected));
        }
    }
}
