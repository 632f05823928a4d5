//! Backoff between connection attempts.

use std::time::Duration;

/// The first and the longest delay. Controllers rely on proxies reconnecting at least every three seconds.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(3));

/// Exponential backoff with jitter, so that proxies that lost the same controller do not all reconnect at once.
pub(super) struct Pauses {
    next: Duration,
}

impl Default for Pauses {
    fn default() -> Self {
        Self { next: PAUSES.0 }
    }
}

impl Pauses {
    /// The next delay: between 50 and 100 % of the current maximum.
    pub(super) fn next(&mut self) -> Duration {
        let most = self.next;
        self.next = (most * 2).min(PAUSES.1);
        most.mul_f64(0.5 + fastrand::f64() / 2.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum_with_at_most_half_jitter() {
        let mut pauses = Pauses::default();
        for most in [200, 400, 800, 1600, 3000, 3000].map(Duration::from_millis) {
            let pause = pauses.next();
            assert!(pause >= most / 2 && pause <= most, "{pause:?} of {most:?}");
        }
    }
}
