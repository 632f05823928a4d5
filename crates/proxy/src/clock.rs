//! The clock of outlier detection and slow start.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

/// When the process first read this clock.
static START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The clock of outlier detection and slow start, which tests can control. Everything else uses the system clock.
///
/// A manual clock holds its current time in milliseconds. The default clock holds `None`, and follows the system clock.
#[derive(Clone, Debug, Default)]
pub struct Clock(Option<Arc<AtomicU64>>);

impl Clock {
    /// A clock for tests that moves only when it is [advanced](Clock::advance).
    #[must_use]
    pub fn manual() -> Clock {
        Clock(Some(Arc::default()))
    }

    /// Advances a [manual](Clock::manual) clock. It has no effect on the system clock.
    pub fn advance(&self, by: Duration) {
        if let Some(millis) = &self.0 {
            millis.fetch_add(self::millis(by), Ordering::SeqCst);
        }
    }

    /// Milliseconds since an arbitrary origin.
    pub(crate) fn now(&self) -> u64 {
        match &self.0 {
            None => millis(START.elapsed()),
            Some(millis) => millis.load(Ordering::SeqCst),
        }
    }
}

/// A duration in milliseconds.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
