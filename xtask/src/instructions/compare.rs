//! Checks instruction counts for two kinds of regression: exceeding the recorded baseline, and growing with the
//! size of the configuration (the number of objects).

use std::collections::BTreeMap;

use xtask::process::Failure;

use super::Counts;

/// By how much a count may exceed the recorded one, in percent.
pub(super) const TOLERANCE: f64 = 3.0;
/// The maximum cost of an operation at the largest size, as a multiple of its cost at the smallest.
const MAX_GROWTH: f64 = 2.0;

/// The count at the greatest size over that at the least, where there are two.
pub(super) fn growth(by_size: &BTreeMap<u64, u64>) -> Option<f64> {
    let mut counts = by_size.values();
    Some(*counts.next_back()? as f64 / *counts.next()? as f64)
}

/// Prints the counts, and fails with a list of all violations.
pub(super) fn check(counts: &Counts, recorded: Option<&Counts>) -> Result<(), Failure> {
    let missing = recorded.into_iter().flat_map(Counts::keys).filter(|name| !counts.contains_key(*name));
    let mut violations: Vec<String> = missing.map(|name| format!("{name} is no longer counted")).collect();
    for (name, by_size) in counts {
        for (size, count) in by_size {
            let before = recorded.and_then(|recorded| recorded.get(name)?.get(size));
            let change = before.map(|before| (*count as f64 / *before as f64 - 1.0) * 100.0);
            let shown = change.map_or_default(|change| format!("{change:+.2} %"));
            println!("{name:<48} {size:>6} {count:>9} {shown:>9}");
            match change {
                Some(change) if change > TOLERANCE => {
                    violations.push(format!("{name}, among {size}: {shown}"));
                }
                Some(change) if change < -TOLERANCE => println!("  a gain: keep it with --record"),
                None if recorded.is_some() => {
                    violations.push(format!("{name}, among {size}, is not recorded"));
                }
                _ => {}
            }
        }
        if let Some(growth) = growth(by_size).filter(|growth| *growth > MAX_GROWTH) {
            violations.push(format!("{name} costs {growth:.2} times as much among many as among few"));
        }
    }
    if violations.is_empty() {
        return Ok(());
    }
    Err(Failure::Other(format!("{}\ndocs/internals/instructions.md says what to do", violations.join("\n"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(few: u64, many: u64) -> Counts {
        [("change".to_owned(), [(10, few), (10_000, many)].into())].into()
    }

    #[test]
    fn a_count_may_fall_freely_but_rise_only_within_the_tolerance() {
        let passes = |many| check(&counts(1_000, many), Some(&counts(1_000, 1_000))).is_ok();
        assert_eq!([500, 1_029, 1_031].map(passes), [true, true, false]);
    }

    #[test]
    fn growth_is_checked_without_a_record() {
        assert_eq!([2_000, 2_001].map(|many| check(&counts(1_000, many), None).is_ok()), [true, false]);
    }

    #[test]
    fn the_same_things_are_counted_and_recorded() {
        assert!(check(&Counts::new(), Some(&counts(1, 1))).is_err());
        assert!(check(&counts(1, 1), Some(&Counts::new())).is_err());
    }
}
