//! Backoff between connection attempts.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};

/// The upper bound of the first delay.
const FIRST_DELAY: Duration = Duration::from_millis(200);

/// The upper bound of every delay. Controllers rely on this bound: they expect a running proxy that has no stream to
/// try to connect at least every three seconds.
const MAX_DELAY: Duration = Duration::from_secs(3);

/// Exponential backoff with jitter, so that proxies that lost the same controller do not all reconnect at once.
pub(super) struct Backoff {
    delays: ExponentialBackoff,
}

impl Default for Backoff {
    fn default() -> Self {
        // `backon` adds up to 100 % of jitter to a delay, even to the maximum delay. So `backon` is given half of each
        // upper bound, and a delay with its jitter stays within the bound.
        let builder =
            ExponentialBuilder::default().with_min_delay(FIRST_DELAY / 2).with_max_delay(MAX_DELAY / 2);
        Self { delays: builder.without_max_times().with_jitter().build() }
    }
}

impl Backoff {
    /// The next delay: between 50 and 100 % of an upper bound that doubles with each call, up to `MAX_DELAY`.
    pub(super) fn next(&mut self) -> Duration {
        self.delays.next().unwrap_or(MAX_DELAY)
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
