//! Compares a run's results with the expected failures, in both directions.

use std::fmt;

use super::{
    exceptions::{ExpectedFailure, is_within, top_level},
    results::{Results, Status},
};

/// A result that differs from `exceptions.yaml`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    /// A test or subtest failed and is not listed.
    #[error("{0} failed")]
    UnexpectedFailure(String),
    /// A test or subtest is listed and did not fail.
    #[error("{test} did not fail, but exceptions.yaml says: {reason}")]
    UnexpectedSuccess {
        /// The test or subtest.
        test: String,
        /// The listed reason.
        reason: String,
    },
    /// A test skipped itself, or the driver exited first.
    #[error("{0} did not run")]
    NotRun(String),
    /// The driver failed outside any test.
    #[error("the driver failed outside any test; see the suite's log")]
    DriverFailed,
}

/// The outcome of a run. The counts are of top-level tests.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Tests that passed, as expected.
    pub passed: usize,
    /// Tests that failed exactly where expected.
    pub expected_failures: usize,
    /// Tests with a mismatch.
    pub unexpected: usize,
    /// Tests that `exceptions.yaml` skips. Zero if tests were requested by name.
    pub skipped: usize,
    /// The run succeeded if this is empty.
    pub mismatches: Vec<Mismatch>,
}

impl Summary {
    pub(super) fn new(selected: &[&str], results: &Results, expected: &[ExpectedFailure<'_>]) -> Self {
        let mut summary = Self::default();
        for test in selected {
            let mismatches = mismatches(test, results, expected);
            if !mismatches.is_empty() {
                summary.unexpected += 1;
            } else if results.status(test) == Some(Status::Failed) {
                summary.expected_failures += 1;
            } else {
                summary.passed += 1;
            }
            summary.mismatches.extend(mismatches);
        }
        summary
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { passed, expected_failures, unexpected, skipped, mismatches } = self;
        for mismatch in mismatches {
            writeln!(formatter, "unexpected: {mismatch}")?;
        }
        write!(
            formatter,
            "{passed} passed, {expected_failures} failed as expected, {unexpected} unexpected, {skipped} skipped"
        )
    }
}

fn mismatches(test: &str, results: &Results, expected: &[ExpectedFailure<'_>]) -> Vec<Mismatch> {
    if matches!(results.status(test), None | Some(Status::Skipped)) {
        return vec![Mismatch::NotRun(test.to_owned())];
    }
    let failures = results
        .innermost_failures(test)
        .filter(|failure| !expected.iter().any(|listed| is_within(failure, listed.test)))
        .map(|failure| Mismatch::UnexpectedFailure(failure.to_owned()));
    let successes = expected
        .iter()
        .filter(|listed| {
            top_level(listed.test) == test && results.status(listed.test) != Some(Status::Failed)
        })
        .map(|listed| Mismatch::UnexpectedSuccess {
            test: listed.test.to_owned(),
            reason: listed.reason.to_owned(),
        });
    failures.chain(successes).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The summary of a run of the test `A`, with results such as `FAIL: A/x`.
    fn summary(lines: &[&str], failing: &[&str]) -> String {
        let mut results = Results::default();
        for line in lines {
            results.read_line(&format!("\u{16}--- {} (0s)", line.replace(": ", ": TestEnvoyGateway/")));
        }
        let expected: Vec<_> = failing.iter().map(|test| ExpectedFailure { test, reason: "why" }).collect();
        Summary::new(&["A"], &results, &expected).to_string()
    }

    #[test]
    fn expected_results_are_counted() {
        assert_eq!(summary(&["PASS: A"], &["AB"]), "1 passed, 0 failed as expected, 0 unexpected, 0 skipped");
        for listed in ["A", "A/x"] {
            assert_eq!(
                summary(&["FAIL: A/x/1", "FAIL: A/x", "PASS: A/y", "FAIL: A"], &[listed]),
                "0 passed, 1 failed as expected, 0 unexpected, 0 skipped"
            );
        }
    }

    #[test]
    fn every_difference_from_the_list_is_a_mismatch() {
        let cases: [(&[&str], &[&str], &str); 6] = [
            (&["FAIL: A"], &[], "A failed"),
            (&["FAIL: A/x", "FAIL: A/xy", "FAIL: A"], &["A/x"], "A/xy failed"),
            (&["PASS: A"], &["A"], "A did not fail, but exceptions.yaml says: why"),
            (&["PASS: A"], &["A/misspelt"], "A/misspelt did not fail, but exceptions.yaml says: why"),
            (&["SKIP: A"], &[], "A did not run"),
            (&[], &["A"], "A did not run"),
        ];
        for (lines, failing, mismatch) in cases {
            assert_eq!(
                summary(lines, failing),
                format!("unexpected: {mismatch}\n0 passed, 0 failed as expected, 1 unexpected, 0 skipped")
            );
        }
    }
}
