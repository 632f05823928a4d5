//! The steps that have passed, for `--resume`.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;

use xtask::process::{self, Failure};

use super::report::{StepResult, Verdict};
use super::scope::Scope;

/// Under the target directory. The name has the version of the files' format.
const DIRECTORY: &str = "xtask/passed-v1";

/// A directory with a file for each step that has passed with one compiler and scope. The file has the tree's hash and
/// the result.
pub(super) struct History {
    directory: PathBuf,
}

impl History {
    pub(super) fn open(scope: &Scope) -> Result<Self, Failure> {
        let mut hasher = DefaultHasher::new();
        (process::output(&mut process::command("rustc", &["-vV"]))?, scope).hash(&mut hasher);
        let directory = process::target_directory().join(DIRECTORY).join(format!("{:016x}", hasher.finish()));
        fs::create_dir_all(&directory).map_err(Failure::file(&directory))?;
        Ok(Self { directory })
    }

    /// With `resume`, the step's result on the same tree if it has passed there. Otherwise executes the step, and records
    /// it if it passes with nothing skipped and no file changes meanwhile.
    pub(super) fn run(
        &self,
        step: &str,
        resume: bool,
        tree_id: impl Fn() -> Option<String>,
        execute: impl FnOnce() -> StepResult,
    ) -> StepResult {
        let Some(tree) = tree_id() else { return execute() };
        let file = self.directory.join(step);
        let recorded: Option<(String, StepResult)> =
            fs::read(&file).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        if let Some((_, result)) = recorded.filter(|(recorded_tree, _)| resume && *recorded_tree == tree) {
            return StepResult { is_resumed: true, ..result };
        }
        let _ = fs::remove_file(&file); // it need not exist
        let result = execute();
        if result.outcome.verdict() == Verdict::Passed
            && tree_id().as_ref() == Some(&tree)
            && let Err(error) = fs::write(&file, serde_json::json!([tree, result]).to_string())
        {
            eprintln!("--resume will repeat this step: {}: {error}", file.display());
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::super::report::{Outcome, TestCounts};
    use super::*;

    #[test]
    fn a_step_is_resumed_only_if_its_last_run_passed_whole_on_the_same_tree() {
        let partly_skipped = Outcome::Tests(TestCounts { passed: 1, failed: 0, skipped: 1 });
        // The last run's outcome; the tree before it, after it and now; whether the step is resumed.
        for (outcome, [before, after, now], expected) in [
            (Outcome::Passed, ["a", "a", "a"], true),
            (Outcome::Passed, ["a", "a", "b"], false),
            (Outcome::Passed, ["a", "b", "a"], false),
            (Outcome::Passed, ["a", "b", "b"], false),
            (Outcome::Failed("broken".into()), ["a", "a", "a"], false),
            (partly_skipped, ["a", "a", "a"], false),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let history = History { directory: directory.path().to_owned() };
            let is_resumed = |resume, outcome, [before, after]: [&str; 2]| {
                let tree = Cell::new(before);
                let execute = || {
                    tree.set(after);
                    StepResult { outcome, seconds: 7, is_resumed: false }
                };
                history.run("step", resume, || Some(tree.get().to_owned()), execute).is_resumed
            };
            assert!(!is_resumed(true, Outcome::Passed, [before, before]));
            assert!(!is_resumed(false, outcome, [before, after]));
            assert_eq!(is_resumed(true, Outcome::Passed, [now, now]), expected, "{before} {after} {now}");
        }
    }
}
