//! How long to wait before the next try to connect.

use std::time::Duration;

/// The first pause, and the longest: a controller counts on who comes back at least every three seconds.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(3));

/// Pauses that grow. Each is cut at random, so that those who lost the same controller do not all come at once.
pub(super) struct Pauses {
    next: Duration,
}

impl Default for Pauses {
    fn default() -> Self {
        Self { next: PAUSES.0 }
    }
}

impl Pauses {
    /// The next one: from a half of what it may be to all of it.
    pub(super) fn next(&mut self) -> Duration {
        let most = self.next;
        self.next = (most * 2).min(PAUSES.1);
        most.mul_f64(0.5 + fastrand::f64() / 2.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// They double up to the longest, and are never cut by more than a half.
    #[test]
    fn pauses_grow_and_are_cut_at_random() {
        let mut pauses = Pauses::default();
        for most in [200, 400, 800, 1600, 3000, 3000].map(Duration::from_millis) {
            let pause = pauses.next();
            assert!(pause >= most / 2 && pause <= most, "{pause:?} of {most:?}");
        }
    }
}
