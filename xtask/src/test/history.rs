//! What earlier runs have checked, for `--resume`.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use xtask::process::{self, Failure};

use super::git;
use super::packages::Workspace;
use super::report::{Outcome, Resumed, StepResult, TestRun, Verdict};
use super::scope::Scope;
use super::steps::Step;

/// Under the target directory. The name has the version of the files' format.
const DIRECTORY: &str = "xtask/passed-v2";

/// A directory with a [`Record`] for each step that has run with one compiler and scope.
pub(super) struct History<'a> {
    directory: PathBuf,
    workspace: &'a Workspace,
    scope: &'a Scope,
    trees: &'a (dyn Trees + Sync),
}

/// States of the working tree.
trait Trees {
    fn current(&self) -> Option<String>;
    fn changed_between(&self, old: &str, new: &str) -> Option<Vec<PathBuf>>;
}

struct Git;

impl Trees for Git {
    fn current(&self) -> Option<String> {
        git::tree_id()
    }

    fn changed_between(&self, old: &str, new: &str) -> Option<Vec<PathBuf>> {
        git::changed_between(old, new)
    }
}

/// The result of a step on this tree.
#[derive(Serialize, Deserialize)]
struct Record {
    tree: String,
    result: StepResult,
}

/// The crates for which a step has not passed. `None` if that is unknown.
fn unfinished_crates(outcome: &Outcome) -> Option<BTreeSet<String>> {
    match outcome {
        Outcome::Tests(TestRun { unfinished_crates: Some(crates), .. }) => Some(crates.clone()),
        outcome => (outcome.verdict() == Verdict::Passed).then(BTreeSet::new),
    }
}

impl<'a> History<'a> {
    pub(super) fn open(workspace: &'a Workspace, scope: &'a Scope) -> Result<Self, Failure> {
        let mut hasher = DefaultHasher::new();
        (process::output(&mut process::command("rustc", &["-vV"]))?, scope).hash(&mut hasher);
        let directory = process::target_directory().join(DIRECTORY).join(format!("{:016x}", hasher.finish()));
        fs::create_dir_all(&directory).map_err(Failure::file(&directory))?;
        Ok(Self { directory, workspace, scope, trees: &Git })
    }

    /// Executes the step, with `resume` only for what is left since its last run. Records the result, unless a file
    /// changes meanwhile.
    pub(super) fn run(
        &self,
        step: &Step,
        resume: bool,
        execute: impl FnOnce(&Scope) -> StepResult,
    ) -> StepResult {
        let Some(tree) = self.trees.current() else { return execute(self.scope) };
        let file = self.directory.join(step.name);
        let record = fs::read(&file).ok().and_then(|bytes| serde_json::from_slice::<Record>(&bytes).ok());
        let resumed = record.filter(|_| resume).and_then(|record| self.resume(record, &tree));

        let scope = match resumed {
            Some((remainder, result)) if !(step.applies)(&remainder) => {
                return StepResult { resumed: Resumed::Wholly, ..result };
            }
            Some((remainder, _)) => remainder,
            None => self.scope.clone(),
        };

        let _ = fs::remove_file(&file); // it need not exist
        let mut result = execute(&scope);
        if scope.is_part_of(self.scope, step) {
            result.resumed = Resumed::Partly;
        }
        let record = Record { tree, result };
        if self.trees.current().as_ref() == Some(&record.tree)
            && let Err(error) = fs::write(&file, serde_json::json!(record).to_string())
        {
            eprintln!("--resume will repeat this step: {}: {error}", file.display());
        }
        record.result
    }

    /// What is left to check, and the earlier result.
    fn resume(&self, record: Record, tree: &str) -> Option<(Scope, StepResult)> {
        let changed_files = self.trees.changed_between(&record.tree, tree)?;
        let unfinished_crates = unfinished_crates(&record.result.outcome)?;
        let remainder = self.scope.remainder(self.workspace, changed_files, &unfinished_crates);
        Some((remainder, record.result))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use clap::Parser;

    use super::super::Options;
    use super::super::report::TestCounts;
    use super::super::steps::STEPS;
    use super::*;

    /// A tree's name is the list of the files that differ from an initial one.
    struct Edits(Mutex<&'static str>);

    impl Trees for Edits {
        fn current(&self) -> Option<String> {
            Some((*self.0.lock().unwrap()).to_owned())
        }

        fn changed_between(&self, old: &str, new: &str) -> Option<Vec<PathBuf>> {
            let [old, new] = [old, new].map(|files| files.split_whitespace().collect::<BTreeSet<_>>());
            Some(old.symmetric_difference(&new).map(PathBuf::from).collect())
        }
    }

    /// What `--resume` repeats after a run with this outcome. The trees are those before that run, after it, and now.
    fn repeated(step: &str, outcome: Outcome, [before, after, now]: [&'static str; 3]) -> String {
        let workspace = Workspace::read().unwrap();
        let scope = Scope::new(&Options::parse_from(["test"]), &workspace, None).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let trees = Edits(Mutex::new(before));
        let history = History {
            directory: directory.path().to_owned(),
            workspace: &workspace,
            scope: &scope,
            trees: &trees,
        };
        let step = STEPS.iter().find(|one| one.name == step).unwrap();
        let result = |outcome| StepResult { outcome, seconds: 7, resumed: Resumed::No };

        history.run(step, true, |_| result(Outcome::Passed));
        history.run(step, false, |_| {
            *trees.0.lock().unwrap() = after;
            result(outcome)
        });

        *trees.0.lock().unwrap() = now;
        let mut crates = Vec::new();
        let last = history.run(step, true, |remainder| {
            crates.extend(remainder.tested.iter().map(|package| package.name.clone()));
            result(Outcome::Passed)
        });
        match last.resumed {
            Resumed::No => "all".to_owned(),
            Resumed::Partly => crates.join(" "),
            Resumed::Wholly => "nothing".to_owned(),
        }
    }

    fn failed_in(crates: Option<&str>) -> Outcome {
        let unfinished_crates = crates.map(|name| [name.to_owned()].into());
        Outcome::Tests(TestRun {
            unfinished_crates,
            ..TestCounts { passed: 1, failed: 1, skipped: 0 }.into()
        })
    }

    #[test]
    fn only_what_has_not_passed_or_has_changed_is_repeated() {
        let expectation = "crates/proxy/tests/proxy/main.rs";
        for (step, outcome, trees, expected) in [
            ("tests", Outcome::Passed, ["", "", ""], "nothing"),
            ("tests", Outcome::Passed, ["", "", "Cargo.lock"], "all"),
            ("tests", Outcome::Passed, ["", expectation, ""], "all"),
            ("tests", Outcome::Passed, ["", expectation, expectation], "all"),
            ("tests", Outcome::Failed("broken".into()), ["", "", ""], "all"),
            ("tests", Outcome::Skipped("needs root".into()), ["", "", ""], "all"),
            ("tests", failed_in(None), ["", "", ""], "all"),
            ("tests", failed_in(Some("portcullis-cel")), ["", "", ""], "portcullis-cel"),
            ("tests", failed_in(Some("portcullis-proxy")), ["", "", expectation], "portcullis-proxy xtask"),
            ("conformance", Outcome::Passed, ["", "", expectation], "nothing"),
            ("conformance", Outcome::Passed, ["", "", "crates/proxy/src/lib.rs"], "all"),
            ("python", Outcome::Passed, ["", "", "crates/proxy/src/lib.rs"], "nothing"),
            ("python", Outcome::Passed, ["", "", "testing/http3/client.py"], "all"),
            ("python", Outcome::Passed, ["", "", "xtask/src/test/python.rs"], "all"),
        ] {
            assert_eq!(repeated(step, outcome, trees), expected, "{step} {trees:?}");
        }
    }
}
