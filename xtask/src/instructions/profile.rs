//! Reading a profile of callgrind. Source: Valgrind's manual, "Callgrind Format Specification".

use std::collections::BTreeSet;

/// Name prefixes of functions with a non-deterministic cost. The allocator's depends on thread timing, and memcmp's
/// on the distance to a page boundary. Together they move a count by up to 2 %.
const NONDETERMINISTIC: [&str; 3] = ["mi_", "_mi_", "__memcmp"];

/// The instructions outside those functions, or `None` if the lines do not add up to the profile's total.
pub(super) fn steady_total(profile: &str) -> Option<u64> {
    let (mut excluded, mut is_counted) = (BTreeSet::new(), true);
    let (mut all, mut steady) = (0, 0);
    let mut lines = profile.lines();
    while let Some(line) = lines.next() {
        if let Some((key @ ("fn" | "cfn"), function)) = line.split_once('=') {
            // A name follows its number only on first use.
            let (number, name) = function.split_once(' ').unwrap_or((function, ""));
            excluded.extend(NONDETERMINISTIC.iter().any(|start| name.starts_with(start)).then_some(number));
            if key == "fn" {
                is_counted = !excluded.contains(number);
            }
        } else if line.starts_with("calls=") {
            lines.next(); // the inclusive cost of the call, which is also counted in the callee
        } else if let Some(total) = line.strip_prefix("totals: ") {
            return (total.parse() == Ok(all)).then_some(steady);
        } else if line.starts_with(|first: char| first.is_ascii_digit() || "+-*".contains(first)) {
            let cost: u64 = line.split_whitespace().nth(1).unwrap_or("0").parse().ok()?;
            all += cost;
            steady += if is_counted { cost } else { 0 };
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_allocator_is_left_out_and_nothing_counts_twice() {
        let lines = "fn=(1) work\n7 10\ncfn=(2) mi_free\ncalls=1 3\n* 30\n+1 5\n\nfn=(2)\n3 30\n";
        assert_eq!(steady_total(&format!("{lines}totals: 45\n")), Some(15));
        assert_eq!(steady_total(&format!("{lines}totals: 46\n")), None);
    }
}
