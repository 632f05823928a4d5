//! Test objects, and which constraints of the CRDs they violate and satisfy according to the referee (the API
//! server's own validation code). This shows which constraints the comparison with our admission leaves untested.

use std::fmt::Write as _;

use serde_json::Value;

use crate::{
    Cause, Verdict,
    crd::{Constraint, Limit, Version},
};

/// An object that both the referee and portcullis-api validate.
#[derive(Clone, Debug)]
pub struct TestCase {
    /// A description of its source.
    pub name: String,
    /// Its API version, as an index into the list of versions.
    pub version: usize,
    /// The object.
    pub object: Value,
    /// The expected result.
    pub expectation: Expectation,
    /// Whether it was written by hand. The expectation of a generated object may turn out to be wrong.
    pub hand_written: bool,
}

/// The expected result for one constraint. `site` is the constraint's index in [`Version::sites`].
#[derive(Clone, Debug)]
pub enum Expectation {
    /// No expectation.
    None,
    /// The object violates only this constraint.
    Violates {
        /// The violated constraint.
        site: usize,
        /// Paths at which other constraints unavoidably fail too.
        besides: Vec<String>,
    },
    /// The object would violate this constraint, but another one rejects it first.
    Shadowed {
        /// The shadowed constraint.
        site: usize,
    },
    /// The object is just within this constraint.
    Satisfies {
        /// The satisfied constraint.
        site: usize,
    },
}

impl Expectation {
    /// The constraint that the expectation is about.
    pub const fn site(&self) -> Option<usize> {
        match self {
            Self::None => None,
            Self::Violates { site, .. } | Self::Shadowed { site } | Self::Satisfies { site } => Some(*site),
        }
    }
}

impl TestCase {
    /// A test case for an object in this version.
    pub fn new(
        name: String,
        number: usize,
        version: &Version,
        mut object: Value,
        expectation: Expectation,
    ) -> Self {
        object["apiVersion"] = Value::from(version.api_version.as_str());
        Self { name, version: number, object, expectation, hand_written: false }
    }

    /// Marks the test case as hand-written, so its expectation must hold.
    #[must_use]
    pub fn hand_written(self) -> Self {
        Self { hand_written: true, ..self }
    }

    /// Whether the verdict confirms the expectation.
    pub fn holds(&self, version: &Version, verdict: &Verdict) -> bool {
        match &self.expectation {
            Expectation::None => true,
            Expectation::Satisfies { .. } => verdict.allowed,
            Expectation::Shadowed { site } => {
                !verdict.allowed && verdict.causes.iter().all(|cause| version.site_of(cause) != Some(*site))
            }
            Expectation::Violates { site, besides } => {
                let is_expected_cause = |cause| version.site_of(cause) == Some(*site);
                // A generated value may violate other constraints of the same field: an empty string also fails the
                // pattern, and a number is also not in the enum.
                let same_field = |cause: &Cause| {
                    let path = version.schema_path(&cause.path).unwrap_or_default();
                    !self.hand_written && path.starts_with(&version.sites[*site].path)
                };
                let excused = |cause: &Cause| besides.contains(&cause.path) || same_field(cause);
                verdict.causes.iter().any(is_expected_cause)
                    && verdict.causes.iter().all(|cause| is_expected_cause(cause) || excused(cause))
            }
        }
    }
}

/// How often each constraint of each version was the only one violated, and how often it was satisfied.
#[derive(Debug)]
pub struct Coverage {
    counts: Vec<Vec<Count>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    violated: usize,
    satisfied: usize,
}

/// Whether a constraint must have cases of its own.
fn needs_cases(kind: &str, site: &Constraint) -> bool {
    // These are one type with the EnvoyProxy's, which have cases, and `schemas.rs` compares each of their constraints.
    let is_shared =
        matches!(kind, "SecurityPolicy" | "EnvoyExtensionPolicy") && site.path.contains(".backendSettings");
    // Every part of this pattern is optional, so nothing violates it.
    let accepts_anything = site.path == "spec.wasm[].code.http.url" && site.limit == Limit::Pattern;
    !is_shared && !accepts_anything
}

impl Coverage {
    /// Counts the expectations that hold.
    pub fn of(versions: &[Version], test_cases: &[TestCase], verdicts: &[Verdict]) -> Self {
        let mut counts: Vec<_> =
            versions.iter().map(|version| vec![Count::default(); version.sites.len()]).collect();
        for (case, verdict) in test_cases.iter().zip(verdicts) {
            if case.holds(&versions[case.version], verdict) {
                match &case.expectation {
                    Expectation::None => {}
                    Expectation::Violates { site, .. } | Expectation::Shadowed { site } => {
                        counts[case.version][*site].violated += 1;
                    }
                    Expectation::Satisfies { site } => counts[case.version][*site].satisfied += 1,
                }
            }
        }
        Self { counts }
    }

    /// Whether this constraint still lacks a violating or a satisfying object.
    pub fn lacks(&self, version: usize, site: usize) -> bool {
        let Count { violated, satisfied } = self.counts[version][site];
        violated == 0 || satisfied == 0
    }

    /// Whether the test case would add coverage.
    pub fn wants(&self, case: &TestCase) -> bool {
        let count = |site: usize| self.counts[case.version][site];
        match &case.expectation {
            Expectation::None => true,
            Expectation::Violates { site, .. } | Expectation::Shadowed { site } => count(*site).violated == 0,
            Expectation::Satisfies { site } => count(*site).satisfied == 0,
        }
    }

    /// One line per constraint with both counts.
    pub fn report(&self, versions: &[Version]) -> String {
        let mut text = String::new();
        for (version, counts) in versions.iter().zip(&self.counts) {
            writeln!(text, "{} {}", version.kind, version.api_version).unwrap();
            for (site, count) in version.sites.iter().zip(counts) {
                writeln!(text, "  {:>3} broken {:>3} kept  {site}", count.violated, count.satisfied).unwrap();
            }
        }
        text
    }

    /// The constraints that lack a violating or a satisfying object.
    pub fn gaps(&self, versions: &[Version]) -> Vec<String> {
        let mut gaps = Vec::new();
        for (version, counts) in versions.iter().zip(&self.counts) {
            for (site, Count { violated, satisfied }) in version.sites.iter().zip(counts) {
                if (*violated == 0 || *satisfied == 0) && needs_cases(&version.kind, site) {
                    let Version { kind, api_version, .. } = version;
                    gaps.push(format!(
                        "{kind} {api_version} {site}: broken {violated} times, kept {satisfied}"
                    ));
                }
            }
        }
        gaps
    }
}
