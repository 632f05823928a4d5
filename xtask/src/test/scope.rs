//! What a run checks, after `--changed`, `--quick` and the filters by crate and test name.

use std::collections::BTreeSet;
use std::path::PathBuf;

use xtask::process::Failure;

use super::Options;
use super::packages::{Impact, Package, Workspace};
use super::steps::{EDITED_CRATES, Step};

/// A change of these can change what any step does.
const DEFINE_STEPS: [&str; 3] = ["xtask/src", "xtask/cluster/src", "xtask/public-api"];

/// The crates, tests and files to check.
#[derive(Clone, Hash)]
pub(super) struct Scope {
    pub(super) linted: Vec<Package>,
    /// The edited crates, whose tests are the likeliest to fail and the quickest to build.
    pub(super) tested_first: Vec<Package>,
    /// The other crates to test.
    pub(super) tested: Vec<Package>,
    /// Parts of the names of the tests to run. Empty for all.
    pub(super) names: Vec<String>,
    /// Whether to leave out the tests that plain `cargo test` runs.
    pub(super) follows_cargo_test: bool,
    /// `None` without `--changed`.
    changed_files: Option<Vec<PathBuf>>,
    /// A filter by crate or test name leaves out the steps that cannot apply it.
    is_filtered: bool,
}

impl Scope {
    pub(super) fn new(
        options: &Options,
        workspace: &Workspace,
        changed_files: Option<Vec<PathBuf>>,
    ) -> Result<Self, Failure> {
        let chosen: Vec<&Package> =
            options.packages.iter().map(|name| workspace.find(name)).collect::<Result<_, _>>()?;
        let mut affected = workspace.affected_by(changed_files.as_deref());
        affected.retain(|(package, _)| chosen.is_empty() || chosen.contains(package));
        let has_first_step = options.only.is_empty() || options.only.iter().any(|step| step == EDITED_CRATES);

        let (mut linted, mut tested_first, mut tested) = (Vec::new(), Vec::new(), Vec::new());
        for (package, impact) in affected {
            if impact >= Impact::Recompiled && options.names.is_empty() {
                linted.push(package.clone());
            }
            if !(options.quick && package.runs_binaries()) {
                let is_first = impact == Impact::Edited && has_first_step;
                if is_first { &mut tested_first } else { &mut tested }.push(package.clone());
            }
        }
        let is_filtered = !chosen.is_empty() || !options.names.is_empty();
        Ok(Self {
            linted,
            tested_first,
            tested,
            names: options.names.clone(),
            follows_cargo_test: options.follows_cargo_test(),
            changed_files,
            is_filtered,
        })
    }

    /// Whether the user has limited the run to some crates, tests or changes.
    pub(super) fn is_selection(&self) -> bool {
        self.is_filtered || self.changed_files.is_some()
    }

    /// What is left to check after an earlier run: what the files changed since can affect, and the tests of the crates
    /// that were unfinished.
    pub(super) fn remainder(
        &self,
        workspace: &Workspace,
        changed_files: Vec<PathBuf>,
        unfinished_crates: &BTreeSet<String>,
    ) -> Self {
        let mut remainder = self.clone();
        if changed_files.iter().any(|file| DEFINE_STEPS.iter().any(|path| file.starts_with(path))) {
            return remainder;
        }

        let affected = workspace.affected_by(Some(&changed_files));
        let impact =
            |package: &Package| affected.iter().find(|(one, _)| *one == package).map(|(_, impact)| *impact);
        let is_left =
            |package: &Package| impact(package).is_some() || unfinished_crates.contains(&package.name);
        remainder.linted.retain(|package| impact(package) >= Some(Impact::Recompiled));
        remainder.tested_first.retain(is_left);
        remainder.tested.retain(is_left);
        remainder.changed_files = Some(changed_files);
        remainder
    }

    /// Whether a step checks fewer crates here than in `whole`.
    pub(super) fn is_part_of(&self, whole: &Self, step: &Step) -> bool {
        let takes_filters = (step.applies)(&Self { is_filtered: true, ..whole.clone() });
        let has_same_crates = self.linted == whole.linted
            && self.tested_first == whole.tested_first
            && self.tested == whole.tested;
        takes_filters && !has_same_crates
    }

    /// The crates to test, in whichever step.
    pub(super) fn all_tested(&self) -> Vec<Package> {
        [self.tested_first.as_slice(), &self.tested].concat()
    }

    /// Those of the named crates that are to be tested.
    pub(super) fn tested_among(&self, names: &[&str]) -> Vec<Package> {
        let mut tested = self.all_tested();
        tested.retain(|package| names.contains(&package.name.as_str()));
        tested
    }

    /// Whether to run a step that takes no filters and depends on this crate.
    pub(super) fn affects(&self, package: &str) -> bool {
        !self.is_filtered && !self.tested_among(&[package]).is_empty()
    }

    /// Whether to run a step that takes no filters and reads files with these endings.
    pub(super) fn has_files(&self, endings: &[&str]) -> bool {
        let is_read = |file: &PathBuf| endings.iter().any(|ending| file.to_string_lossy().ends_with(ending));
        !self.is_filtered && self.changed_files.as_ref().is_none_or(|files| files.iter().any(is_read))
    }
}
