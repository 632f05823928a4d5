//! [`Backoff`]: delays between retries.

use crate::limits::{MAX_BACKOFF, MAX_BACKOFF_UNREACHABLE};
use crate::message::ReadError;
use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use std::time::Duration;

/// Exponential backoff, with jitter so that clients that fail together do not retry together.
pub(crate) struct Backoff {
    first: Duration,
    after_response: ExponentialBackoff,
    while_unreachable: ExponentialBackoff,
}

impl Backoff {
    pub(crate) fn new(first: Duration) -> Self {
        Self {
            first,
            after_response: exponential(first, MAX_BACKOFF),
            while_unreachable: exponential(first, MAX_BACKOFF_UNREACHABLE),
        }
    }

    /// Waits after an incomplete attempt.
    pub(crate) async fn wait(&mut self) {
        tokio::time::sleep(self.after_response.next().unwrap_or(MAX_BACKOFF)).await;
    }

    /// Waits after a failure. The first error response after an outage starts from the shortest delay again,
    /// because a freshly started API server will be ready soon.
    pub(crate) async fn wait_after(&mut self, failure: &ReadError) {
        if failure.code.is_some() {
            return self.wait().await;
        }
        self.after_response = exponential(self.first, MAX_BACKOFF);
        tokio::time::sleep(self.while_unreachable.next().unwrap_or(MAX_BACKOFF_UNREACHABLE)).await;
    }

    /// Resets the delays after a success.
    pub(crate) fn reset(&mut self) {
        *self = Self::new(self.first);
    }
}

/// Delays that double each time, with up to 100 % jitter added.
pub(crate) fn exponential(first: Duration, longest: Duration) -> ExponentialBackoff {
    let builder = ExponentialBuilder::default().with_min_delay(first).with_max_delay(longest);
    builder.without_max_times().with_jitter().build()
}
