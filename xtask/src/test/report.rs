//! The results of steps, and the table that ends a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use xtask::process::Failure;

/// Numbers of tests. Those that a filter leaves out are not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct TestCounts {
    pub(super) passed: usize,
    pub(super) failed: usize,
    /// They lacked a program or a privilege.
    pub(super) skipped: usize,
}

/// What a run of tests found.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct TestRun {
    pub(super) counts: TestCounts,
    /// The number of skipped tests for each reason.
    pub(super) skipped: BTreeMap<String, usize>,
    /// The crates that have a failed or skipped test. `None` if the runner does not name a test's crate.
    pub(super) unfinished_crates: Option<BTreeSet<String>>,
}

impl From<TestCounts> for TestRun {
    fn from(counts: TestCounts) -> Self {
        Self { counts, ..Self::default() }
    }
}

/// What a step found. The strings say why.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Outcome {
    Passed,
    Failed(String),
    Skipped(String),
    Tests(TestRun),
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Verdict {
    Passed,
    PartlySkipped,
    Skipped,
    Failed,
}

/// How much of a step `--resume` has taken from earlier runs.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Resumed {
    No,
    /// It has run only for some crates.
    Partly,
    Wholly,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StepResult {
    pub(super) outcome: Outcome,
    pub(super) seconds: u64,
    pub(super) resumed: Resumed,
}

/// The selected steps by name. Those after a failure may have no result.
#[derive(Default)]
pub(super) struct Report {
    pub(super) steps: Vec<(&'static str, Option<StepResult>)>,
    /// The wall-clock time of the run. Steps overlap, so it can be less than the sum of theirs.
    pub(super) seconds: u64,
}

impl Outcome {
    pub(super) fn verdict(&self) -> Verdict {
        match self {
            Self::Passed => Verdict::Passed,
            Self::Failed(_) => Verdict::Failed,
            Self::Skipped(_) => Verdict::Skipped,
            Self::Tests(run) => match run.counts {
                TestCounts { failed: 1.., .. } => Verdict::Failed,
                TestCounts { skipped: 0, .. } => Verdict::Passed,
                TestCounts { passed: 0, .. } => Verdict::Skipped,
                _ => Verdict::PartlySkipped,
            },
        }
    }

    /// Whether a test runner has found nothing to run.
    pub(super) fn has_no_tests(&self) -> bool {
        self.counts() == Some(TestCounts::default())
    }

    fn counts(&self) -> Option<TestCounts> {
        match self {
            Self::Tests(run) => Some(run.counts),
            _ => None,
        }
    }

    fn details(&self) -> String {
        match self {
            Self::Passed => String::new(),
            Self::Failed(why) | Self::Skipped(why) => why.clone(),
            Self::Tests(run) => run.counts.to_string(),
        }
    }
}

impl StepResult {
    fn label(&self) -> &'static str {
        match self.outcome.verdict() {
            Verdict::Passed if self.resumed == Resumed::Wholly => "passed earlier",
            Verdict::Passed if self.outcome.has_no_tests() => "no tests",
            Verdict::Passed => "passed",
            Verdict::PartlySkipped => "partly skipped",
            Verdict::Skipped => "skipped",
            Verdict::Failed => "FAILED",
        }
    }

    /// The first line of what there is to say besides the verdict.
    fn summary(&self) -> String {
        let details = match &self.outcome {
            // The report ends with the reason.
            Outcome::Skipped(_) => String::new(),
            outcome => outcome.details(),
        };
        let first_line = details.lines().next().unwrap_or_default();
        match self.resumed {
            Resumed::Partly => {
                format!("{first_line} (the other crates passed earlier)").trim_start().to_owned()
            }
            Resumed::No | Resumed::Wholly => first_line.to_owned(),
        }
    }
}

impl Report {
    pub(super) fn failed_steps(&self) -> Vec<&'static str> {
        let failed = self.results().filter(|(_, result)| result.outcome.verdict() == Verdict::Failed);
        failed.map(|(name, _)| name).collect()
    }

    /// Fails if a step has failed, or if tests were selected by these names and none was found.
    pub(super) fn check(&self, names: &[String]) -> Result<(), Failure> {
        let failed = self.failed_steps();
        if !failed.is_empty() {
            return Err(Failure::Other(format!("failed steps: {}", failed.join(","))));
        }
        if !names.is_empty() && self.test_counts() == TestCounts::default() {
            return Err(Failure::Other(format!("no test of these steps matches {}", names.join(" or "))));
        }
        Ok(())
    }

    fn results(&self) -> impl Iterator<Item = (&'static str, &StepResult)> {
        self.steps.iter().filter_map(|(name, result)| Some((*name, result.as_ref()?)))
    }

    fn test_counts(&self) -> TestCounts {
        let counts = self.results().filter_map(|(_, result)| result.outcome.counts());
        counts.fold(TestCounts::default(), |sum, counts| TestCounts {
            passed: sum.passed + counts.passed,
            failed: sum.failed + counts.failed,
            skipped: sum.skipped + counts.skipped,
        })
    }

    /// What was skipped, by its reason.
    fn skipped(&self) -> BTreeMap<&str, Vec<String>> {
        let mut skipped: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (name, result) in self.results() {
            match &result.outcome {
                Outcome::Skipped(reason) => {
                    skipped.entry(reason).or_default().push(format!("the step `{name}`"));
                }
                Outcome::Tests(run) => {
                    for (reason, count) in &run.skipped {
                        skipped.entry(reason).or_default().push(format!("{count} of `{name}`"));
                    }
                }
                Outcome::Passed | Outcome::Failed(_) => {}
            }
        }
        skipped
    }
}

impl fmt::Display for TestCounts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} passed, {} failed, {} skipped", self.passed, self.failed, self.skipped)
    }
}

impl fmt::Display for StepResult {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let details = self.outcome.details();
        let separator = if details.is_empty() { "" } else { ": " };
        write!(formatter, "{} in {}{separator}{details}", self.label(), minutes(self.seconds))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.steps.iter().map(|(name, _)| name.len()).fold("total".len(), usize::max);
        let mut row = |name: &str, verdict: &str, time: &str, details: &str| {
            writeln!(formatter, "{}", format!("{name:width$}  {verdict:14}  {time:>6}  {details}").trim_end())
        };
        row("step", "verdict", "min:s", "")?;
        for (name, result) in &self.steps {
            match result {
                Some(result) => {
                    row(name, result.label(), &minutes(result.seconds), &result.summary())?;
                }
                None => row(name, "not run", "", "")?,
            }
        }
        row("total", "", &minutes(self.seconds), "")?;
        let counts = self.test_counts();
        if counts != TestCounts::default() {
            writeln!(formatter, "\ntests: {counts}")?;
        }
        for (reason, checks) in self.skipped() {
            writeln!(formatter, "\nskipped {}\n  {reason}", checks.join(", "))?;
        }
        Ok(())
    }
}

fn minutes(seconds: u64) -> String {
    format!("{}:{:02}", seconds / 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tests(passed: usize, failed: usize, skipped: usize) -> Option<StepResult> {
        let mut run = TestRun::from(TestCounts { passed, failed, skipped });
        if skipped > 0 {
            run.skipped.insert("needs root".to_owned(), skipped);
        }
        Some(StepResult { outcome: Outcome::Tests(run), seconds: 65, resumed: Resumed::No })
    }

    #[test]
    fn the_table_has_every_step_and_never_calls_a_skipped_test_passed() {
        let without_program = Outcome::Skipped("needs ShellCheck".to_owned());
        let steps = vec![
            ("format", Some(StepResult { outcome: Outcome::Passed, seconds: 4, resumed: Resumed::Wholly })),
            ("clippy", Some(StepResult { outcome: Outcome::Passed, seconds: 9, resumed: Resumed::Partly })),
            ("shell", Some(StepResult { outcome: without_program, seconds: 0, resumed: Resumed::No })),
            ("tests", tests(7, 0, 2)),
            ("cluster", tests(0, 0, 3)),
            ("extended", tests(1, 1, 1)),
            ("macos", None),
        ];
        let report = Report { steps, seconds: 130 };
        let expected = "\
step      verdict          min:s
format    passed earlier    0:04
clippy    passed            0:09  (the other crates passed earlier)
shell     skipped           0:00
tests     partly skipped    1:05  7 passed, 0 failed, 2 skipped
cluster   skipped           1:05  0 passed, 0 failed, 3 skipped
extended  FAILED            1:05  1 passed, 1 failed, 1 skipped
macos     not run
total                       2:10

tests: 8 passed, 1 failed, 6 skipped

skipped the step `shell`
  needs ShellCheck

skipped 2 of `tests`, 3 of `cluster`, 1 of `extended`
  needs root
";
        assert_eq!(report.to_string(), expected);
        assert_eq!(report.check(&[]).unwrap_err().to_string(), "failed steps: extended");
    }

    #[test]
    fn a_name_must_match_a_test_of_some_step() {
        let names = ["crsf".to_owned()];
        let mut report = Report { steps: vec![("tests", tests(0, 0, 0))], seconds: 0 };
        assert_eq!(report.check(&names).unwrap_err().to_string(), "no test of these steps matches crsf");
        assert_eq!(tests(0, 0, 0).unwrap().label(), "no tests");
        report.steps.push(("extended", tests(1, 0, 0)));
        assert!(report.check(&names).is_ok());
    }
}
