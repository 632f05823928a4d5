//! The `Retry-After` header (RFC 9110 §10.2.3).

use std::time::{Duration, SystemTime};

use http::header::{DATE, RETRY_AFTER};
use http::{HeaderMap, HeaderName};

use crate::limits::MAX_RETRY_AFTER;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// How long a response asks its client to wait, up to [`MAX_RETRY_AFTER`].
///
/// If the header is a date, it is compared with the response's own `Date` where possible, since our clock may differ
/// from the server's.
#[must_use]
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let value = header_text(headers, &RETRY_AFTER)?;
    let delay = if let Ok(seconds) = value.parse() {
        Duration::from_secs(seconds)
    } else {
        let response_date = header_text(headers, &DATE).and_then(parse_date);
        let now = response_date.or_else(|| SystemTime::UNIX_EPOCH.elapsed().ok())?;
        parse_date(value)?.saturating_sub(now)
    };
    Some(delay.min(MAX_RETRY_AFTER))
}

fn header_text<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<&'h str> {
    headers.get(name)?.to_str().ok().map(str::trim)
}

/// The time from the Unix epoch to an IMF-fixdate, such as `Sun, 06 Nov 1994 08:49:37 GMT`.
fn parse_date(text: &str) -> Option<Duration> {
    let fields: Vec<&str> = text.split([' ', ':']).collect();
    let [_, day, month_name, year, hour, minute, second, "GMT"] = fields[..] else { return None };
    let number = |text: &str| text.parse::<u16>().ok().map(i64::from);
    let (month, _) = (1..).zip(MONTHS).find(|(_, name)| *name == month_name)?;

    let days = days_since_epoch(number(year)?, month, number(day)?);
    let seconds = ((days * 24 + number(hour)?) * 60 + number(minute)?) * 60 + number(second)?;
    u64::try_from(seconds).ok().map(Duration::from_secs)
}

/// The days from 1 January 1970 to a date of the Gregorian calendar. Months and days count from 1.
fn days_since_epoch(year: i64, month: i64, day: i64) -> i64 {
    /// What the sum below gives for 1 January 1970.
    const EPOCH: i64 = 719_469;

    // Years are counted from March, so that a leap day is the last of its year.
    let (year, months_since_march) = if month < 3 { (year - 1, month + 9) } else { (year, month - 3) };
    let leap_days = year / 4 - year / 100 + year / 400;
    // From March on, the lengths of the months repeat every five months, which have 153 days.
    let days_before_month = (153 * months_since_march + 2) / 5;
    year * 365 + leap_days + days_before_month + day - EPOCH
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
