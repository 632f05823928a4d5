//! Test objects, and which constraints of the CRDs they violate and satisfy.

use std::fmt::Write as _;

use serde_json::Value;

use crate::{Cause, Verdict, crd::Version};

/// An object that both the referee and portcullis-api validate.
#[derive(Clone, Debug)]
pub struct Trial {
    /// A description of its source.
    pub name: String,
    /// Its API version, as an index into the list of versions.
    pub version: usize,
    /// The object.
    pub object: Value,
    /// The expected result.
    pub claim: Claim,
    /// Whether it was written by hand. The claim of a generated object may turn out to be wrong.
    pub by_hand: bool,
}

/// The expected result for one constraint. `site` is an index into the version's sites.
#[derive(Clone, Debug)]
pub enum Claim {
    /// No expectation.
    Nothing,
    /// The object violates only this constraint.
    Breaks {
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
    Keeps {
        /// The satisfied constraint.
        site: usize,
    },
}

impl Claim {
    /// The constraint that the claim is about.
    pub const fn site(&self) -> Option<usize> {
        match self {
            Self::Nothing => None,
            Self::Breaks { site, .. } | Self::Shadowed { site } | Self::Keeps { site } => Some(*site),
        }
    }
}

impl Trial {
    /// A test case for an object in this version.
    pub fn new(name: String, number: usize, version: &Version, mut object: Value, claim: Claim) -> Self {
        object["apiVersion"] = Value::from(version.api_version.as_str());
        Self { name, version: number, object, claim, by_hand: false }
    }

    /// Marks the trial as hand-written, so its claim must hold.
    #[must_use]
    pub fn by_hand(self) -> Self {
        Self { by_hand: true, ..self }
    }

    /// Whether the verdict confirms the claim.
    pub fn holds(&self, version: &Version, verdict: &Verdict) -> bool {
        match &self.claim {
            Claim::Nothing => true,
            Claim::Keeps { .. } => verdict.allowed,
            Claim::Shadowed { site } => {
                !verdict.allowed && verdict.causes.iter().all(|cause| version.site_of(cause) != Some(*site))
            }
            Claim::Breaks { site, besides } => {
                let breaks = |cause| version.site_of(cause) == Some(*site);
                // A generated value may violate other constraints of the same field: an empty string also fails the
                // pattern, and a number is also not in the enum.
                let same_field = |cause: &Cause| {
                    let path = version.schema_path(&cause.path).unwrap_or_default();
                    !self.by_hand && path.starts_with(&version.sites[*site].path)
                };
                let excused = |cause: &Cause| besides.contains(&cause.path) || same_field(cause);
                verdict.causes.iter().any(breaks)
                    && verdict.causes.iter().all(|cause| breaks(cause) || excused(cause))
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
    broken: usize,
    kept: usize,
}

impl Coverage {
    /// Counts the claims that hold.
    pub fn of(versions: &[Version], trials: &[Trial], verdicts: &[Verdict]) -> Self {
        let mut counts: Vec<_> =
            versions.iter().map(|version| vec![Count::default(); version.sites.len()]).collect();
        for (trial, verdict) in trials.iter().zip(verdicts) {
            if trial.holds(&versions[trial.version], verdict) {
                match &trial.claim {
                    Claim::Nothing => {}
                    Claim::Breaks { site, .. } | Claim::Shadowed { site } => {
                        counts[trial.version][*site].broken += 1;
                    }
                    Claim::Keeps { site } => counts[trial.version][*site].kept += 1,
                }
            }
        }
        Self { counts }
    }

    /// Whether this constraint still lacks a violating or a satisfying object.
    pub fn lacks(&self, version: usize, site: usize) -> bool {
        let Count { broken, kept } = self.counts[version][site];
        broken == 0 || kept == 0
    }

    /// Whether the trial would add coverage.
    pub fn wants(&self, trial: &Trial) -> bool {
        let count = |site: usize| self.counts[trial.version][site];
        match &trial.claim {
            Claim::Nothing => true,
            Claim::Breaks { site, .. } | Claim::Shadowed { site } => count(*site).broken == 0,
            Claim::Keeps { site } => count(*site).kept == 0,
        }
    }

    /// One line per constraint with both counts.
    pub fn report(&self, versions: &[Version]) -> String {
        let mut text = String::new();
        for (version, counts) in versions.iter().zip(&self.counts) {
            writeln!(text, "{} {}", version.kind, version.api_version).unwrap();
            for (site, count) in version.sites.iter().zip(counts) {
                writeln!(text, "  {:>3} broken {:>3} kept  {site}", count.broken, count.kept).unwrap();
            }
        }
        text
    }

    /// The constraints that lack a violating or a satisfying object.
    pub fn gaps(&self, versions: &[Version]) -> Vec<String> {
        let mut gaps = Vec::new();
        for (version, counts) in versions.iter().zip(&self.counts) {
            for (site, Count { broken, kept }) in version.sites.iter().zip(counts) {
                if *broken == 0 || *kept == 0 {
                    let Version { kind, api_version, .. } = version;
                    gaps.push(format!("{kind} {api_version} {site}: broken {broken} times, kept {kept}"));
                }
            }
        }
        gaps
    }
}
