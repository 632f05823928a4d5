//! [`Backoff`]: delays between retries.

use crate::limits::{MAX_BACKOFF, MAX_BACKOFF_UNREACHABLE};
use crate::message::ReadError;
use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use std::time::Duration;

/// Exponential backoff, with jitter so that clients that fail together do not retry together.
pub(crate) struct Backoff {
    initial_delay: Duration,
    /// The delays while the API server responds, but with errors.
    after_response: ExponentialBackoff,
    /// The delays while the API server does not respond at all.
    while_unreachable: ExponentialBackoff,
}

impl Backoff {
    pub(crate) fn new(initial_delay: Duration) -> Self {
        Self {
            initial_delay,
            after_response: exponential(initial_delay, MAX_BACKOFF),
            while_unreachable: exponential(initial_delay, MAX_BACKOFF_UNREACHABLE),
        }
    }

    /// Waits for the next of the delays that apply while the API server responds with errors.
    pub(crate) async fn wait(&mut self) {
        tokio::time::sleep(self.after_response.next().unwrap_or(MAX_BACKOFF)).await;
    }

    /// Waits after a failed request. If the API server has throttled us, the delay that it asked for comes first.
    pub(crate) async fn wait_after(&mut self, failure: &ReadError) {
        if let Some(retry_after) = failure.throttled_for {
            tokio::time::sleep(retry_after).await;
        }

        let has_responded = failure.code.is_some();
        if has_responded {
            return self.wait().await;
        }

        // The API server is unreachable, and may be restarting. When it is back, it may respond with errors for a moment, but
        // will be ready soon. So the delays after error responses start from the shortest again.
        self.after_response = exponential(self.initial_delay, MAX_BACKOFF);
        tokio::time::sleep(self.while_unreachable.next().unwrap_or(MAX_BACKOFF_UNREACHABLE)).await;
    }

    /// Resets the delays after a success.
    pub(crate) fn reset(&mut self) {
        *self = Self::new(self.initial_delay);
    }
}

/// Delays that double each time, with up to 100 % jitter added.
pub(crate) fn exponential(initial_delay: Duration, max_delay: Duration) -> ExponentialBackoff {
    let builder = ExponentialBuilder::default().with_min_delay(initial_delay).with_max_delay(max_delay);
    builder.without_max_times().with_jitter().build()
}
