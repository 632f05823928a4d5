//! The backoff for failed writes.

use std::time::Duration;

use backon::ExponentialBackoff;

use crate::backoff::exponential;

/// Delays that start at 0.2 s and double up to 60 s, with up to 100 % jitter added.
pub(crate) fn delays() -> ExponentialBackoff {
    exponential(Duration::from_millis(200), Duration::from_secs(60))
}
