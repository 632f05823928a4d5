//! Reads the deadline of a gRPC call. The proxy does not enforce the deadline. But an endpoint resets a call whose deadline
//! has passed, and the proxy must not take that reset for a failure of the endpoint.

use std::time::Duration;

use portcullis_http1::{Known, RequestHead};
use portcullis_routing::is_grpc;

/// A timeout counts as expired this fraction (1/100) early. The endpoint's timer may fire a little before ours would,
/// because it rounds and uses another clock.
const TOLERANCE_DIVISOR: u32 = 100;
/// The most digits of a timeout.
const MAX_DIGITS: usize = 8;

/// Whether the request is a gRPC call whose `grpc-timeout` has expired after this time.
pub(super) fn has_expired(request: &RequestHead, elapsed: Duration) -> bool {
    let is_call = request.fields.known_value(Known::ContentType).is_some_and(is_grpc);
    let timeout = request.fields.get(b"grpc-timeout").and_then(parse);
    is_call && timeout.is_some_and(|timeout| elapsed >= timeout.saturating_sub(timeout / TOLERANCE_DIVISOR))
}

/// Parses a `grpc-timeout`: up to eight digits and a unit, such as `100m`.
///
/// Source: "gRPC over HTTP2", `Timeout`.
fn parse(value: &[u8]) -> Option<Duration> {
    let (unit, digits) = value.split_last()?;
    if digits.len() > MAX_DIGITS || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }

    let count: u64 = std::str::from_utf8(digits).ok()?.parse().ok()?;
    Some(match unit {
        b'H' => Duration::from_hours(count),
        b'M' => Duration::from_mins(count),
        b'S' => Duration::from_secs(count),
        b'm' => Duration::from_millis(count),
        b'u' => Duration::from_micros(count),
        b'n' => Duration::from_nanos(count),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_timeout_is_up_to_eight_digits_and_a_unit() {
        for (value, expected) in [
            ("99999999H", Some(Duration::from_hours(99_999_999))),
            ("2M", Some(Duration::from_secs(120))),
            ("5S", Some(Duration::from_secs(5))),
            ("250m", Some(Duration::from_millis(250))),
            ("199873u", Some(Duration::from_micros(199_873))),
            ("0n", Some(Duration::ZERO)),
            ("100000000n", None),
            ("+5S", None),
            ("5s", None),
            ("S", None),
            ("", None),
        ] {
            assert_eq!(parse(value.as_bytes()), expected, "{value}");
        }
    }

    proptest! {
        #[test]
        fn a_count_is_multiplied_by_its_unit(count in 0..100_000_000u64, unit in 0..6usize) {
            let units = [
                ('n', 1),
                ('u', 1_000),
                ('m', 1_000_000),
                ('S', 1_000_000_000),
                ('M', 60_000_000_000),
                ('H', 3_600_000_000_000),
            ];
            let (letter, nanos) = units[unit];
            let parsed = parse(format!("{count}{letter}").as_bytes());
            prop_assert_eq!(parsed.map(|timeout| timeout.as_nanos()), Some(u128::from(count) * nanos));
        }

        #[test]
        fn other_bytes_are_no_timeout(
            value in proptest::string::bytes_regex("(?s-u)[0-9]{0,24}.{0,2}[HMSmun]?").unwrap()
        ) {
            let digits = value.iter().take_while(|byte| byte.is_ascii_digit()).count();
            let has_unit = matches!(&value[digits..], [b'H' | b'M' | b'S' | b'm' | b'u' | b'n']);
            prop_assert_eq!(parse(&value).is_some(), (1..=8).contains(&digits) && has_unit);
        }
    }
}
