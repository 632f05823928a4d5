//! Computes when an ACME certificate is renewed, and how long to wait between orders. The current time and the random
//! number are arguments, so that these functions are deterministic.

use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;

use crate::limits::{EXPIRING_RETRY_DELAY, FIRST_RETRY_DELAY, MAX_RETRY_DELAY, MAX_SLEEP};

/// The period in which a certificate is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Validity {
    pub(crate) not_before: Timestamp,
    pub(crate) not_after: Timestamp,
}

impl Validity {
    /// The period between two moments that are given in seconds since the Unix epoch.
    pub(crate) fn from_seconds(not_before: i64, not_after: i64) -> Validity {
        Validity { not_before: timestamp(not_before), not_after: timestamp(not_after) }
    }

    pub(crate) fn lifetime(self) -> Duration {
        until(self.not_before, self.not_after)
    }

    /// When to renew the certificate: at two thirds of its lifetime, or earlier if the CA suggests that.
    ///
    /// The CA suggests a `window`, in which `position`, from 0 to 1, selects a moment (RFC 9773 §4.2). That moment is
    /// ignored if it is later than two thirds of the lifetime. A window may be as late as the expiry, which would leave
    /// no time to retry a failure.
    pub(crate) fn renewal_time(self, window: Option<&Range<Timestamp>>, position: f64) -> Timestamp {
        let two_thirds = after(self.not_before, self.lifetime() * 2 / 3);
        let Some(window) = window.filter(|window| !window.is_empty()) else { return two_thirds };

        let suggested = after(window.start, until(window.start, window.end).mul_f64(position));
        suggested.min(two_thirds)
    }

    /// The minimum time between obtaining this certificate and ordering the next.
    ///
    /// A wrong clock, or the CA's window, can make a new certificate due at once. Without this delay, it would be
    /// ordered again in a tight loop.
    pub(crate) fn reorder_delay(self) -> Duration {
        (self.lifetime() / 3).clamp(FIRST_RETRY_DELAY / 3, MAX_SLEEP)
    }
}

/// The longest delay after a failed order.
///
/// While the `served` certificate is still valid, the delay shrinks, so that several attempts fit before it expires.
pub(crate) fn max_retry_delay(served: Option<Validity>, now: Timestamp) -> Duration {
    let Some(validity) = served else { return MAX_RETRY_DELAY };
    let remaining = until(now, validity.not_after);

    // The certificate has expired already, so there is no deadline left to meet.
    if remaining.is_zero() {
        return MAX_RETRY_DELAY;
    }
    (remaining / 4).clamp(EXPIRING_RETRY_DELAY, MAX_RETRY_DELAY)
}

/// The moment at these seconds since the Unix epoch, saturating.
pub(crate) fn timestamp(seconds: i64) -> Timestamp {
    Timestamp::from_second(seconds).unwrap_or(if seconds < 0 { Timestamp::MIN } else { Timestamp::MAX })
}

/// The time from `start` to `end`; zero if `end` is earlier.
pub(crate) fn until(start: Timestamp, end: Timestamp) -> Duration {
    Duration::try_from(start.duration_until(end)).unwrap_or_default()
}

/// `start + duration`, saturating.
pub(crate) fn after(start: Timestamp, duration: Duration) -> Timestamp {
    start.checked_add(duration).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_is_at_two_thirds_or_in_an_earlier_window() {
        let validity = Validity::from_seconds(1000, 1900);
        for (name, window, position, expected) in [
            ("no renewal information", None, 0.5, 1600),
            ("the window's start", Some(1200..1400), 0.0, 1200),
            ("inside the window", Some(1200..1400), 0.25, 1250),
            ("a revoked certificate", Some(0..10), 0.5, 5),
            ("a window up to the expiry", Some(1000..1900), 0.99, 1600),
            ("an empty window is invalid", Some(1200..1200), 0.5, 1600),
        ] {
            let window = window.map(|window| timestamp(window.start)..timestamp(window.end));
            assert_eq!(validity.renewal_time(window.as_ref(), position), timestamp(expected), "{name}");
        }
    }

    #[test]
    fn retries_back_off_to_a_day_unless_the_certificate_expires_soon() {
        for (hours_left, hours) in [(None, 24), (Some(720), 24), (Some(48), 12), (Some(2), 1), (Some(-1), 24)]
        {
            let served = hours_left.map(|hours: i64| Validity::from_seconds(-9_000_000, hours * 3600));
            assert_eq!(
                max_retry_delay(served, timestamp(0)),
                Duration::from_secs(hours * 3600),
                "{hours_left:?}"
            );
        }
    }

    #[test]
    fn no_validity_leads_to_orders_without_pause() {
        for (not_before, not_after, seconds) in
            [(0, 7_776_000, 3600), (0, 30, 10), (30, 0, 5), (i64::MIN, i64::MAX, 3600)]
        {
            let delay = Validity::from_seconds(not_before, not_after).reorder_delay();
            assert_eq!(delay, Duration::from_secs(seconds));
        }
    }
}
