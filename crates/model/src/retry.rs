//! Retry policies.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Which requests are retried, and how often.
///
/// Source: HTTPRouteRetry, GEP-1731. Connection failures and requests that a backend refuses to process are always
/// retried.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Retry {
    /// The response statuses to retry, 400 to 599, for any method.
    pub codes: Vec<u16>,
    /// The maximum number of retries after the first attempt.
    pub attempts: u32,
    /// The base interval of the exponential backoff.
    #[serde(with = "crate::serial::time")]
    pub backoff: Duration,
}

impl Retry {
    /// The default base interval: longer than most reconnections take, and short enough to go unnoticed.
    pub const DEFAULT_BACKOFF: Duration = Duration::from_millis(25);
    /// The maximum backoff, as a multiple of the base interval.
    const MAX_BACKOFF_FACTOR: u32 = 10;

    /// The backoff before retry `number`, counted from 0. `random` adds up to 50 % of jitter, so that requests that
    /// failed together are not retried together.
    #[must_use]
    pub fn pause(&self, number: u32, random: u64) -> Duration {
        let max_backoff = self.backoff.saturating_mul(Retry::MAX_BACKOFF_FACTOR);
        let doubled = self.backoff.saturating_mul(2u32.saturating_pow(number)).min(max_backoff);
        let thousandths = u32::try_from(random % 501).unwrap_or(0);
        doubled.saturating_add(doubled / 1000 * thousandths).min(max_backoff)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pauses(backoff: u64, random: u64) -> Vec<u128> {
        let retry = Retry { codes: vec![], attempts: 9, backoff: Duration::from_millis(backoff) };
        (0..6).map(|number| retry.pause(number, random).as_millis()).collect()
    }

    /// HTTPRouteRetry.backoff: the base interval of an exponential strategy, with jitter and a maximum.
    #[test]
    fn the_backoff_doubles_up_to_ten_times_the_base() {
        assert_eq!(pauses(1000, 0), [1000, 2000, 4000, 8000, 10_000, 10_000]);
        assert_eq!(pauses(1000, 500), [1500, 3000, 6000, 10_000, 10_000, 10_000]);
        assert_eq!(pauses(0, 500), [0; 6]);
        let retry = Retry { codes: vec![], attempts: 9, backoff: Duration::MAX };
        assert_eq!(retry.pause(u32::MAX, 3), Duration::MAX);
    }
}
