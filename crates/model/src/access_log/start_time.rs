//! The time format of an access log's `%START_TIME(PATTERN)%` operator.

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;

/// The format in which a log writes the time when a request began. Times are in UTC.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StartTime {
    /// A validated strftime pattern. Empty means RFC 3339 with milliseconds.
    pattern: Arc<str>,
}

impl StartTime {
    /// Accepts strftime conversions, plus `%3f`, `%6f`, `%9f` and `%E3S` for fractional seconds. `None` if the
    /// pattern has a conversion that only Envoy implements.
    #[must_use]
    pub fn new(pattern: &str) -> Option<StartTime> {
        let mut jiff_pattern = String::new();
        let mut rest = pattern;
        while let Some((before, after)) = rest.split_once('%') {
            jiff_pattern.push_str(before);
            let (conversion, after) = translate_conversion(after)?;
            jiff_pattern.push_str(&conversion);
            rest = after;
        }
        jiff_pattern.push_str(rest);

        // Format one time now. A pattern that jiff cannot format is then rejected here, and not while a request is logged.
        let format = StartTime { pattern: jiff_pattern.into() };
        let mut discarded = String::new();
        format.write(Timestamp::UNIX_EPOCH, &mut discarded).ok()?;
        Some(format)
    }

    /// Writes a time in this format.
    ///
    /// # Errors
    /// When writing to `into` fails.
    pub fn write(&self, time: Timestamp, into: &mut impl fmt::Write) -> fmt::Result {
        if self.pattern.is_empty() {
            return write!(into, "{time:.3}");
        }
        write!(into, "{}", time.strftime(&*self.pattern))
    }
}

/// Translates the conversion after a `%` from Envoy's syntax to jiff's. Also returns the remaining text. `None` if
/// the conversion is not supported.
fn translate_conversion(text: &str) -> Option<(String, &str)> {
    // Envoy's `%E3S` is the seconds with three decimals.
    if let Some(rest) = text.strip_prefix("E3S") {
        return Some(("%S.%3f".to_owned(), rest));
    }

    let mut chars = text.chars();
    match chars.next()? {
        // `%1f` to `%9f` are the fraction of the second, with that many digits.
        digit @ '1'..='9' => {
            let rest = chars.as_str().strip_prefix('f')?;
            Some((format!("%{digit}f"), rest))
        }

        // Envoy's plain `%f` has nine digits.
        'f' => Some(("%9f".to_owned(), chars.as_str())),
        // These strftime conversions are written the same way in Envoy and in jiff.
        plain if "aAbBdDeFhHIjklmMnpRsStTuUVwWyYzZ%".contains(plain) => {
            Some((format!("%{plain}"), chars.as_str()))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(pattern: &str) -> Option<String> {
        let mut text = String::new();
        let time: Timestamp = "2026-01-02T03:04:05.678Z".parse().unwrap();
        StartTime::new(pattern)?.write(time, &mut text).unwrap();
        Some(text)
    }

    #[test]
    fn times_are_written_as_envoy_does() {
        let cases = [
            ("", Some("2026-01-02T03:04:05.678Z")),
            ("%Y/%m/%dT%H:%M:%S%z", Some("2026/01/02T03:04:05+0000")),
            ("%s.%3f", Some("1767323045.678")),
            ("%H:%M:%E3S", Some("03:04:05.678")),
            ("100%%", Some("100%")),
            ("%Q", None),
            ("%", None),
        ];
        for (pattern, expected) in cases {
            assert_eq!(written(pattern).as_deref(), expected, "{pattern}");
        }
    }
}
