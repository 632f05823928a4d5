//! Decides how long to wait before a failed download is tried again. That depends on how likely a retry is to succeed,
//! and on what it costs.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use http::StatusCode;
use portcullis_store::DownloadSource;

use crate::error::DownloadError;
use crate::limits::{
    FIRST_INVALID_RETRY_DELAY, FIRST_RETRY_DELAY, INVALID_RETRY_FACTOR, MAX_PERMANENT_RETRY_DELAY,
    MAX_RETRY_DELAY,
};

/// The delays after one download's consecutive failures. Each class of error has its own.
pub(crate) struct RetryDelays {
    /// Whether the download is a module or a library. A document is always retried as after a transient error.
    is_module: bool,
    /// The delays while the server or the network is down.
    transient: ExponentialBackoff,
    /// The delays while the server refuses the request. They start short, because a refusal is cheap and may end soon,
    /// as when the image is about to be pushed.
    refused: ExponentialBackoff,
    /// The delays while the content is unusable. They start long, because each attempt is a whole pull, which
    /// registries count against a quota.
    invalid: ExponentialBackoff,
}

impl RetryDelays {
    pub(crate) fn new(source: &DownloadSource) -> RetryDelays {
        let delays = |first, factor, longest| {
            let builder = ExponentialBuilder::new().with_min_delay(first).with_max_delay(longest);
            builder.with_factor(factor).with_jitter().without_max_times().build()
        };
        RetryDelays {
            is_module: !matches!(source, DownloadSource::Document(_)),
            transient: delays(FIRST_RETRY_DELAY, 2.0, MAX_RETRY_DELAY),
            refused: delays(FIRST_RETRY_DELAY, 2.0, MAX_PERMANENT_RETRY_DELAY),
            invalid: delays(FIRST_INVALID_RETRY_DELAY, INVALID_RETRY_FACTOR, MAX_PERMANENT_RETRY_DELAY),
        }
    }

    /// The delay after this failure, which is at least the server's `Retry-After`.
    pub(crate) fn after(&mut self, error: &DownloadError) -> Duration {
        use DownloadError::{
            DigestMismatch, Downgrade, InvalidUrl, Malformed, OverQuota, RetryAfter, Status, TooLarge,
            TooManyRedirects,
        };
        let delays = match error {
            // This is an OIDC provider's document. A provider that is down may respond with 404 or an error page.
            // Logins must work again soon after it is back, so every error counts as transient.
            _ if !self.is_module => &mut self.transient,
            Status(status) | RetryAfter(status, _) if is_refusal(*status) => &mut self.refused,
            InvalidUrl | Downgrade | TooManyRedirects | OverQuota => &mut self.refused,
            DigestMismatch { .. } | Malformed(_) | TooLarge(_) => &mut self.invalid,
            _ => &mut self.transient,
        };

        let delay = delays.next().unwrap_or(MAX_RETRY_DELAY);
        match error {
            RetryAfter(_, requested) => delay.max(*requested),
            _ => delay,
        }
    }
}

/// Whether a status means that the server declines the request, as opposed to being in trouble (5xx and 408).
fn is_refusal(status: StatusCode) -> bool {
    !status.is_server_error() && status != StatusCode::REQUEST_TIMEOUT
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_modules_permanent_errors_back_off_for_hours() {
        let (module, document) = (DownloadSource::WasmFile("".into()), DownloadSource::Document("".into()));
        let mismatch = || DownloadError::DigestMismatch { expected: "a".into(), actual: "b".into() };
        let status = |code| DownloadError::Status(StatusCode::from_u16(code).unwrap());
        // The first and the thirtieth delay in seconds, before jitter.
        for (source, error, first, last) in [
            (&module, mismatch(), 300.0, 14_400.0),
            (&module, status(404), 0.5, 14_400.0),
            (&module, status(429), 0.5, 14_400.0),
            (&module, status(503), 0.5, 30.0),
            (&module, DownloadError::TimedOut(Duration::ZERO), 0.5, 30.0),
            (&document, status(404), 0.5, 30.0),
            (&document, DownloadError::Malformed("an error page"), 0.5, 30.0),
        ] {
            let mut delays = RetryDelays::new(source);
            let all: Vec<f64> = (0..30).map(|_| delays.after(&error).as_secs_f64()).collect();
            for (delay, least) in [(all[0], first), (all[29], last)] {
                assert!((least..=2.0 * least).contains(&delay), "{error}: {all:?}");
            }
        }
    }
}
