//! Numbers and times as text.

pub(crate) use portcullis_api::diagnostic::{counter_with_separators as counter, with_separators as count};

/// A count and its noun, such as `1 route` or `5,000 routes`.
pub(crate) fn plural(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

/// A number of seconds from now, in its largest whole unit: `in 3 days`, `2 hours ago`.
pub(crate) fn relative_time(seconds: i64) -> String {
    const UNITS: [(usize, &str); 4] =
        [(365 * 86_400, "year"), (86_400, "day"), (3_600, "hour"), (60, "minute")];
    let distance = usize::try_from(seconds.unsigned_abs()).unwrap_or(usize::MAX);
    // A unit is used only if the distance is at least two of that unit, so that 400 days are not shown as "1 year".
    let (size, unit) = UNITS.into_iter().find(|(size, _)| distance >= 2 * size).unwrap_or((1, "second"));
    let amount = plural(distance / size, unit);
    if seconds > 0 { format!("in {amount}") } else { format!("{amount} ago") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_shown_in_its_largest_unit() {
        let cases = [
            (1, "in 1 second"),
            (-7_200, "2 hours ago"),
            (400 * 86_400, "in 400 days"),
            (-800 * 86_400, "2 years ago"),
        ];
        for (seconds, expected) in cases {
            assert_eq!(relative_time(seconds), expected);
        }
    }
}
