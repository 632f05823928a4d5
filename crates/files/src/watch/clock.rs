//! The time by which events are debounced and files settle.

use std::time::Instant;

#[derive(Clone, Copy)]
pub(super) enum Clock {
    System,
    /// Stands at this time until it is replaced.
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
