//! Backoff between connection attempts.

use std::time::Duration;

/// The first and the longest delay. Controllers rely on proxies reconnecting at least every three seconds.
const DELAYS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(3));

/// Exponential backoff with jitter, so that proxies that lost the same controller do not all reconnect at once.
pub(super) struct Backoff {
    next: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { next: DELAYS.0 }
    }
}

impl Backoff {
    /// The next delay: between 50 and 100 % of the current maximum.
    pub(super) fn next(&mut self) -> Duration {
        let max = self.next;
        self.next = (max * 2).min(DELAYS.1);
        max.mul_f64(0.5 + fastrand::f64() / 2.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_with_at_most_half_jitter() {
        let mut backoff = Backoff::default();
        for max in [200, 400, 800, 1600, 3000, 3000].map(Duration::from_millis) {
            let delay = backoff.next();
            assert!(delay >= max / 2 && delay <= max, "{delay:?} of {max:?}");
        }
    }
}
