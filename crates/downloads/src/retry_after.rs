//! The `Retry-After` header (RFC 9110 §10.2.3).

use std::time::{Duration, SystemTime};

use http::HeaderMap;
use http::header::{DATE, RETRY_AFTER};

use crate::limits::MAX_RETRY_AFTER;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// How long a response asks its client to wait, up to [`MAX_RETRY_AFTER`]. A date is measured from the response's own
/// `Date`, if it has one, since the clocks may differ.
#[must_use]
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let header = |name| headers.get(name)?.to_str().ok().map(str::trim);
    let value = header(RETRY_AFTER)?;
    let delay = value.parse().ok().map(Duration::from_secs).or_else(|| {
        let now = header(DATE).and_then(parse_date).or_else(|| SystemTime::UNIX_EPOCH.elapsed().ok())?;
        Some(parse_date(value)?.saturating_sub(now))
    })?;
    Some(delay.min(MAX_RETRY_AFTER))
}

/// The time from the Unix epoch to an IMF-fixdate, such as `Sun, 06 Nov 1994 08:49:37 GMT`.
fn parse_date(text: &str) -> Option<Duration> {
    let fields: Vec<&str> = text.split([' ', ':']).collect();
    let [_, day, month, year, hour, minute, second, "GMT"] = fields[..] else { return None };
    let number = |text: &str| text.parse::<u16>().ok().map(i64::from);
    let (month, _) = (1..).zip(MONTHS).find(|(_, name)| *name == month)?;
    // Years are counted from March, so that a leap day is the last of its year.
    let (year, month) = if month < 3 { (number(year)? - 1, month + 9) } else { (number(year)?, month - 3) };
    let days =
        year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + number(day)? - 719_469;
    let seconds = ((days * 24 + number(hour)?) * 60 + number(minute)?) * 60 + number(second)?;
    u64::try_from(seconds).ok().map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_and_dates_are_read_and_capped_at_a_day() {
        assert_eq!(parse_date("Sun, 06 Nov 1994 08:49:37 GMT"), Some(Duration::from_secs(784_111_777)));
        for (value, seconds) in [
            ("120", Some(120)),
            ("18446744073709551615", Some(86_400)),
            ("Wed, 01 Mar 2028 01:00:30 GMT", Some(7_230)),
            ("Sat, 01 Jan 2028 00:00:00 GMT", Some(0)),
            ("Fri, 31 Dec 9999 23:59:59 GMT", Some(86_400)),
            ("soon", None),
        ] {
            let headers = [(RETRY_AFTER, value), (DATE, "Tue, 29 Feb 2028 23:00:00 GMT")];
            let headers = headers.into_iter().map(|(name, value)| (name, value.parse().unwrap())).collect();
            assert_eq!(retry_after(&headers), seconds.map(Duration::from_secs), "{value}");
        }
    }
}
