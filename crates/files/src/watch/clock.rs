//! The clock for the watcher's timers, which tests can replace in order to control time.

use std::time::Instant;

/// The source of the current time.
#[derive(Clone, Copy)]
pub(super) enum Clock {
    System,
    /// A clock that stands at this time until it is replaced.
    Manual(Instant),
}

impl Clock {
    pub(super) fn now(self) -> Instant {
        match self {
            Clock::System => Instant::now(),
            Clock::Manual(now) => now,
        }
    }
}
