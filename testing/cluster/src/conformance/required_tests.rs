//! Counts the tests that pass, because a Go test binary also succeeds if it skips some.

use std::{path::Path, process::Command};

use super::output;
use crate::Error;

/// The tests of a suite that must all pass.
pub(super) struct RequiredTests {
    /// The start of their full names.
    pub(super) prefix: &'static str,
    /// How many of them the suite has.
    pub(super) count: usize,
}

impl RequiredTests {
    /// Runs a command that selects all tests, or only `test`. Returns whether it succeeded and each of them passed.
    pub(super) fn run(&self, suite: &mut Command, log: &Path, test: Option<&str>) -> Result<bool, Error> {
        let mut passed = 0;
        let succeeded = output::tee_with(suite, log, |line| {
            let Some(verdict) = self.verdict(line) else { return };
            passed += usize::from(verdict == "PASS");
            if test.is_none() || verdict != "SKIP" {
                print!("{line}");
            }
        })?;

        let expected = if test.is_some() { 1 } else { self.count };
        println!("{passed} of {expected} tests passed");
        Ok(succeeded && passed == expected)
    }

    /// `PASS`, `FAIL` or `SKIP`, if the line gives the result of a required test.
    fn verdict<'a>(&self, line: &'a str) -> Option<&'a str> {
        let (verdict, test) = line.strip_prefix("    --- ")?.split_once(": ")?;
        test.starts_with(self.prefix).then_some(verdict)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESH: RequiredTests = RequiredTests { prefix: "TestConformance/Mesh", count: 2 };

    #[test]
    fn only_whole_required_tests_have_a_verdict() {
        assert_eq!(MESH.verdict("    --- PASS: TestConformance/MeshBasic (1.0s)\n"), Some("PASS"));
        assert_eq!(MESH.verdict("    --- SKIP: TestConformance/MeshPorts (0.0s)\n"), Some("SKIP"));
        assert_eq!(MESH.verdict("        --- PASS: TestConformance/MeshBasic/part (1.0s)\n"), None);
        assert_eq!(MESH.verdict("    --- SKIP: TestConformance/HTTPRouteWeight (0.0s)\n"), None);
    }

    #[test]
    fn a_skipped_test_fails_a_run_unless_another_test_was_selected() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut suite = Command::new("echo");
        suite.arg(
            "    --- PASS: TestConformance/MeshBasic (1.0s)\n    --- SKIP: TestConformance/MeshPorts (0.0s)",
        );
        assert!(!MESH.run(&mut suite, log.path(), None).unwrap());
        assert!(MESH.run(&mut suite, log.path(), Some("MeshBasic")).unwrap());
    }
}
