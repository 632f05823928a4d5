//! Parses durations, for command-line options and the echo backend's query parameters.

use std::time::Duration;

/// Parses a duration such as `500ms`, `10s` or `1m30s`. The error says what was expected.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    const EXPECTED: &str = "expected a duration such as 500ms, 10s or 1m30s";
    if text.is_empty() {
        return Err(EXPECTED.to_owned());
    }

    let mut rest = text;
    let mut total = Duration::ZERO;
    while !rest.is_empty() {
        // Each part is a number followed by a unit.
        let number_length = rest.find(|c: char| !c.is_ascii_digit()).ok_or(EXPECTED)?;
        let (number, after_number) = rest.split_at_checked(number_length).ok_or(EXPECTED)?;
        let unit_length = after_number.find(|c: char| c.is_ascii_digit()).unwrap_or(after_number.len());
        let (unit, after_unit) = after_number.split_at_checked(unit_length).ok_or(EXPECTED)?;

        let millis_per_unit = match unit {
            "ms" => 1,
            "s" => 1_000,
            "m" => 60_000,
            "h" => 3_600_000,
            _ => return Err(EXPECTED.to_owned()),
        };
        let count: u64 = number.parse().map_err(|_| EXPECTED)?;
        let millis = count.checked_mul(millis_per_unit).ok_or(EXPECTED)?;
        total = total.checked_add(Duration::from_millis(millis)).ok_or(EXPECTED)?;
        rest = after_unit;
    }
    Ok(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_needs_a_unit() {
        assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse_duration("1m30s"), Ok(Duration::from_secs(90)));
        assert_eq!(parse_duration("0s"), Ok(Duration::ZERO));
        for wrong in ["", "10", "s", "10 s", "-1s", "1d", "99999999999999999999s"] {
            assert!(parse_duration(wrong).is_err(), "{wrong}");
        }
    }
}
