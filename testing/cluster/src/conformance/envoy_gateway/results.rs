//! The results of tests and subtests, read from the output of `-test.v=test2json`.

use std::collections::BTreeMap;

use super::{ROOT_TEST, exceptions::is_within};

/// Precedes the lines that Go's test framework writes, so that a test's own output cannot be mistaken for them.
const FRAMING_BYTE: char = '\u{16}';

/// How a test or subtest ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Passed,
    Failed,
    Skipped,
}

/// The status of each test and subtest that has ended, by its name below [`ROOT_TEST`].
#[derive(Debug, Default)]
pub(super) struct Results(BTreeMap<String, Status>);

impl Results {
    /// Records the result in a line, if it has one. Returns a line of progress if a top-level test has ended.
    pub(super) fn read_line(&mut self, line: &str) -> Option<String> {
        let (_, framed) = line.split_once(FRAMING_BYTE)?;
        let (word, rest) = framed.trim().strip_prefix("--- ")?.split_once(": ")?;
        let status = match word {
            "PASS" => Status::Passed,
            "FAIL" => Status::Failed,
            "SKIP" => Status::Skipped,
            _ => return None,
        };
        let (test, duration) = rest.strip_prefix(ROOT_TEST)?.strip_prefix('/')?.split_once(' ')?;
        self.0.insert(test.to_owned(), status);
        (!test.contains('/')).then(|| format!("{word} {test} {duration}"))
    }

    pub(super) fn status(&self, test: &str) -> Option<Status> {
        self.0.get(test).copied()
    }

    pub(super) fn has_failures(&self) -> bool {
        self.failures().next().is_some()
    }

    /// The failures within a test, except those of parents, which fail whenever a subtest does.
    pub(super) fn innermost_failures<'a>(&'a self, test: &'a str) -> impl Iterator<Item = &'a str> {
        let is_parent =
            |parent: &str| self.failures().any(|other| other != parent && is_within(other, parent));
        self.failures().filter(move |failure| is_within(failure, test) && !is_parent(failure))
    }

    fn failures(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|(_, status)| **status == Status::Failed).map(|(test, _)| test.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_framed_result_lines_are_read() {
        let mut results = Results::default();
        let cases = [
            ("\u{16}=== RUN   TestEnvoyGateway/Fault\n", None),
            ("    --- FAIL: TestEnvoyGateway/Logged (0.00s)\n", None),
            ("\u{16}--- SKIP: TestEnvoyGateway/Fault/delay (0.00s)\n", None),
            ("\u{16}--- PASS: TestEnvoyGateway/Fault (1.20s)\n", Some("PASS Fault (1.20s)")),
            ("\u{16}--- FAIL: TestEnvoyGateway (9.00s)\n", None),
        ];
        for (line, progress) in cases {
            assert_eq!(results.read_line(line).as_deref(), progress, "{line:?}");
        }
        let expected = [("Fault".to_owned(), Status::Passed), ("Fault/delay".to_owned(), Status::Skipped)];
        assert_eq!(results.0, BTreeMap::from(expected));
    }
}
