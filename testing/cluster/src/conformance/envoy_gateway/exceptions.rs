//! `exceptions.yaml`: the tests that are skipped, and those that are expected to fail.

use std::{fs, path::Path};

use serde::Deserialize;

use super::ROOT_TEST;
use crate::{Error, conformance::Engine};

/// Why the tests to run cannot be selected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectionError {
    /// `exceptions.yaml` is malformed.
    #[error("exceptions.yaml: {0}")]
    Syntax(String),
    /// `exceptions.yaml` or the caller names a test that the suite does not have.
    #[error("Envoy Gateway's suite has no test {0}")]
    Unknown(String),
    /// A skipped test was requested, or is also expected to fail.
    #[error("exceptions.yaml skips {test}: {reason}")]
    Skipped {
        /// The test.
        test: String,
        /// Why it is skipped.
        reason: String,
    },
}

/// The contents of the file. A test is named `Test` or `Test/Subtest`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Exceptions {
    skipped: Vec<SkippedTests>,
    failing: Vec<FailingTests>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SkippedTests {
    reason: String,
    /// All, if absent.
    engines: Option<Vec<EngineName>>,
    tests: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct FailingTests {
    reason: String,
    engines: Vec<EngineName>,
    tests: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum EngineName {
    /// The native proxy, wherever it runs.
    Native,
    /// The native proxy in the controller.
    Embedded,
    /// The native proxy in pods.
    Fleet,
    Envoy,
}

impl EngineName {
    fn includes(self, engine: Engine) -> bool {
        match self {
            Self::Native => engine != Engine::Envoy,
            Self::Embedded => engine == Engine::Native,
            Self::Fleet => engine == Engine::NativeFleet,
            Self::Envoy => engine == Engine::Envoy,
        }
    }
}

/// A test or subtest that must fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ExpectedFailure<'a> {
    pub(super) test: &'a str,
    pub(super) reason: &'a str,
}

impl Exceptions {
    pub(super) fn read(file: &Path) -> Result<Self, Error> {
        let text = fs::read_to_string(file).map_err(Error::file(file))?;
        Ok(serde_saphyr::from_str(&text).map_err(|error| SelectionError::Syntax(error.to_string()))?)
    }

    /// Drops the exceptions that are for other engines.
    pub(super) fn on(mut self, engine: Engine) -> Self {
        let applies = |names: &[EngineName]| names.iter().any(|name| name.includes(engine));
        self.skipped.retain(|group| group.engines.as_deref().is_none_or(applies));
        self.failing.retain(|group| applies(&group.engines));
        self
    }

    /// The tests to run: those requested, or if there are none, all that are not skipped.
    pub(super) fn select<'a>(
        &self,
        all_tests: &'a [String],
        requested: &[String],
    ) -> Result<Vec<&'a str>, SelectionError> {
        let failing = || self.failing.iter().flat_map(|group| &group.tests).map(String::as_str);
        let requested = || requested.iter().map(String::as_str);
        let mut names = self.skipped_tests().chain(failing()).map(top_level).chain(requested());
        if let Some(unknown) = names.find(|name| !all_tests.iter().any(|test| test == name)) {
            return Err(SelectionError::Unknown(unknown.to_owned()));
        }
        for test in failing().chain(requested()) {
            if let Some(reason) = self.skip_reason(test) {
                return Err(SelectionError::Skipped { test: test.to_owned(), reason: reason.to_owned() });
            }
        }
        let is_requested = |test: &str| requested().len() == 0 || requested().any(|name| name == test);
        let tests = all_tests.iter().map(String::as_str);
        Ok(tests.filter(|test| is_requested(test) && self.skip_reason(test).is_none()).collect())
    }

    /// The value of `-test.skip` that skips exactly the listed subtests.
    pub(super) fn skip_pattern(&self) -> String {
        let pattern = |test: &str| format!(r"^{ROOT_TEST}$/^\Q{}\E$", test.replace('/', r"\E$/^\Q"));
        self.skipped_tests().filter(|test| test.contains('/')).map(pattern).collect::<Vec<_>>().join("|")
    }

    pub(super) fn expected_failures(&self) -> Vec<ExpectedFailure<'_>> {
        self.failing
            .iter()
            .flat_map(|group| group.tests.iter().map(|test| ExpectedFailure { test, reason: &group.reason }))
            .collect()
    }

    fn skipped_tests(&self) -> impl Iterator<Item = &str> {
        self.skipped.iter().flat_map(|group| &group.tests).map(String::as_str)
    }

    fn skip_reason(&self, test: &str) -> Option<&str> {
        let skips = |group: &&SkippedTests| group.tests.iter().any(|skipped| is_within(test, skipped));
        self.skipped.iter().find(skips).map(|group| group.reason.as_str())
    }
}

/// The test that a subtest belongs to.
pub(super) fn top_level(test: &str) -> &str {
    test.split_once('/').map_or(test, |(parent, _)| parent)
}

/// Whether `test` is `parent` or one of its subtests.
pub(super) fn is_within(test: &str, parent: &str) -> bool {
    test.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "
skipped: [{reason: no zones, tests: [Zones, Tls/public_host, Tls/v1.1]}]
failing: [{reason: old TLS, engines: [native], tests: [Mtls/settings]}]";

    fn select(file: &str, requested: &[&str]) -> Result<String, SelectionError> {
        let exceptions: Exceptions = serde_saphyr::from_str(file).unwrap();
        let all_tests = ["Mtls", "Tls", "Zones", "ZonesOff"].map(str::to_owned);
        let requested: Vec<String> = requested.iter().map(|&name| name.to_owned()).collect();
        exceptions.select(&all_tests, &requested).map(|tests| tests.join(","))
    }

    #[test]
    fn the_requested_tests_are_selected_or_else_all_that_are_not_skipped() {
        assert_eq!(select(FILE, &[]).unwrap(), "Mtls,Tls,ZonesOff");
        assert_eq!(select(FILE, &["ZonesOff", "Tls"]).unwrap(), "Tls,ZonesOff");
    }

    #[test]
    fn an_unknown_test_is_an_error() {
        let unknown = Err(SelectionError::Unknown("Other".to_owned()));
        assert_eq!(select(FILE, &["Other"]), unknown);
        assert_eq!(select(&FILE.replace("Zones", "Other"), &[]), unknown);
        assert_eq!(select(&FILE.replace("Mtls", "Other"), &[]), unknown);
    }

    #[test]
    fn a_skipped_test_can_be_neither_requested_nor_expected_to_fail() {
        let skipped = |test: &str| {
            Err(SelectionError::Skipped { test: test.to_owned(), reason: "no zones".to_owned() })
        };
        assert_eq!(select(FILE, &["Zones"]), skipped("Zones"));
        assert_eq!(select(&FILE.replace("Mtls", "Zones"), &[]), skipped("Zones/settings"));
    }

    #[test]
    fn subtests_are_skipped_by_their_exact_names() {
        let exceptions: Exceptions = serde_saphyr::from_str(FILE).unwrap();
        assert_eq!(
            exceptions.skip_pattern(),
            r"^TestEnvoyGateway$/^\QTls\E$/^\Qpublic_host\E$|^TestEnvoyGateway$/^\QTls\E$/^\Qv1.1\E$"
        );
    }

    #[test]
    fn a_skip_applies_to_the_listed_engines_or_else_to_all() {
        let file =
            "{skipped: [{reason: a, tests: [A]}, {reason: b, engines: [envoy], tests: [B]}], failing: []}";
        for (engine, expected) in [(Engine::Native, "A"), (Engine::Envoy, "AB")] {
            let exceptions = serde_saphyr::from_str::<Exceptions>(file).unwrap().on(engine);
            assert_eq!(exceptions.skipped_tests().collect::<String>(), expected);
        }
    }

    #[test]
    fn a_failure_is_expected_only_of_the_listed_engines() {
        let failure = ExpectedFailure { test: "Mtls/settings", reason: "old TLS" };
        let cases: [(&str, Engine, &[ExpectedFailure<'_>]); 5] = [
            ("native", Engine::Native, &[failure]),
            ("native", Engine::NativeFleet, &[failure]),
            ("native", Engine::Envoy, &[]),
            ("embedded", Engine::Native, &[failure]),
            ("embedded", Engine::NativeFleet, &[]),
        ];
        for (listed, engine, expected) in cases {
            let exceptions: Exceptions = serde_saphyr::from_str(&FILE.replace("native", listed)).unwrap();
            assert_eq!(exceptions.on(engine).expected_failures(), expected);
        }
    }

    #[test]
    fn a_test_may_be_skipped_on_one_engine_and_fail_on_another() {
        let file = "
skipped: [{reason: a, engines: [native], tests: [A]}]
failing: [{reason: b, engines: [envoy], tests: [A]}]";
        let all_tests = ["A".to_owned()];
        for (engine, expected) in [(Engine::Native, ""), (Engine::Envoy, "A")] {
            let exceptions = serde_saphyr::from_str::<Exceptions>(file).unwrap().on(engine);
            assert_eq!(exceptions.select(&all_tests, &[]).unwrap().concat(), expected);
        }
    }
}
