//! `cargo xtask test`: the checks that must pass before a change lands, besides plain `cargo test`.
//!
//! Read in this order: [`steps`] (the table of all checks), [`scope`] and [`packages`] (what a change can affect),
//! [`lanes`] (what runs at the same time), [`suites`] (running tests), [`history`] (`--resume`), [`report`] (the closing
//! table).
//!
//! The workspace is compiled once, almost unoptimised, and every test runs against that build. Only `--all` adds an optimised
//! build. `.config/nextest.toml` says which tests belong to which step.

mod applications;
mod cargo_test;
mod git;
mod go;
mod history;
mod javascript;
mod junit;
mod lanes;
mod libtest;
mod packages;
mod portability;
mod python;
mod releases;
mod report;
mod rust;
mod scope;
mod shell;
mod steps;
mod subprocess;
mod suites;
mod systemd;
mod workflows;

use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Instant;

use clap::builder::{PossibleValue, PossibleValuesParser};
use portcullis_golang::{BackgroundBuilds, conformance_suite, control_plane, echo_basic};
use xtask::process::{self, Failure};
use xtask::tools::{self, GIT};

use history::History;
use packages::Workspace;
use report::{Outcome, Resumed, StepResult};
use scope::Scope;
use steps::{CONFORMANCE, EDITED_CRATES, Level, Part, STEPS, Step};
use subprocess::Invocation;

/// Which checks to run. Without options: all that must pass besides plain `cargo test`.
#[derive(clap::Parser)]
pub(crate) struct Options {
    /// Run only the tests whose names contain one of these, and no lints.
    #[arg(value_name = "TEST")]
    names: Vec<String>,
    /// Check only what the changes since BASE can affect, starting with the edited crates' own tests. Without BASE,
    /// these are the uncommitted changes.
    #[arg(long, value_name = "BASE", num_args = 0..=1, default_missing_value = "HEAD")]
    changed: Option<String>,
    /// Check only these crates, such as `filters` or `portcullis-e2e`.
    #[arg(short, long = "package", value_name = "CRATE", value_delimiter = ',')]
    packages: Vec<String>,
    /// Run only Rust's lints and the crates' own tests.
    #[arg(long)]
    quick: bool,
    /// Also run the steps from `random` on, and continue after a step fails.
    #[arg(long, conflicts_with = "quick")]
    all: bool,
    /// Run only this part of `--all`, and continue after a step fails.
    #[arg(long, value_enum, conflicts_with_all = ["quick", "all", "only"])]
    part: Option<Part>,
    /// Run only these steps. Each builds what it needs.
    #[arg(long, value_name = "STEP", value_delimiter = ',', value_parser = step_names())]
    only: Vec<String>,
    /// Repeat only what has not passed, and what the changes since can affect.
    #[arg(long)]
    resume: bool,
    /// Run only this step, for the process that has started this one.
    #[arg(long, hide = true)]
    subprocess: Option<String>,
}

fn step_names() -> PossibleValuesParser {
    PossibleValuesParser::new(STEPS.iter().map(|step| PossibleValue::new(step.name).help(step.about)))
}

impl Options {
    /// Whether the run is the rest of `.ci/run`, after `cargo test`. Any option that selects includes that command's tests.
    fn follows_cargo_test(&self) -> bool {
        let selects_tests = self.changed.is_some() || !self.packages.is_empty() || !self.names.is_empty();
        let selects_steps = self.quick || self.all || self.part.is_some() || !self.only.is_empty();
        !selects_tests && !selects_steps
    }

    fn chooses(&self, step: &Step) -> bool {
        if !self.only.is_empty() {
            return self.only.iter().any(|name| name == step.name);
        }
        match (self.part, step.level) {
            (Some(Part::Default), level) => level != Level::All,
            (Some(part), _) => part == step.part,
            (None, Level::Quick) => true,
            (None, Level::Default) => !self.quick,
            (None, Level::All) => self.all,
        }
    }

    fn steps(&self, scope: &Scope) -> Result<Vec<&'static Step>, Failure> {
        let steps: Vec<&Step> =
            STEPS.iter().filter(|step| self.chooses(step) && (step.applies)(scope)).collect();
        // Only `--changed` may leave a requested step with nothing to check.
        let dropped = self.only.iter().find(|name| steps.iter().all(|step| step.name != *name));
        match dropped.filter(|_| self.changed.is_none()) {
            None => Ok(steps),
            Some(name) if name == EDITED_CRATES => {
                Err(Failure::Other(format!("the step `{name}` needs --changed")))
            }
            Some(name) => {
                Err(Failure::Other(format!("the step `{name}` cannot be limited to these crates or tests")))
            }
        }
    }
}

/// Runs the selected steps and prints their results.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    tools::need(&[GIT])?;
    let changed_files = options.changed.as_deref().map(git::changed_files).transpose()?;
    let workspace = Workspace::read()?;
    let scope = Scope::new(options, &workspace, changed_files)?;
    let steps = options.steps(&scope)?;
    if steps.is_empty() {
        let base = options
            .changed
            .as_ref()
            .ok_or_else(|| Failure::other("--quick leaves out these crates' tests"))?;
        println!("nothing to check: no change since {base} affects the selected crates and steps");
        return Ok(());
    }
    let history = History::open(&workspace, &scope)?;
    let run_here = |step: &Step| history.run(step, options.resume, |scope| execute(step, scope));
    if let Some(step) = steps.iter().find(|step| Some(step.name) == options.subprocess.as_deref()) {
        return subprocess::report(step, &run_here(step));
    }

    let invocation = Invocation::current()?;
    let start = Instant::now();
    // The earlier steps leave a core idle while they download, link or wait.
    let starts_cluster = steps.iter().any(|step| step.name == CONFORMANCE) && process::is_root()?;
    let mut programs = vec![conformance_suite(), echo_basic()];
    if !tools::has_micromamba() {
        programs.push(control_plane());
    }
    let go_build = Mutex::new(starts_cluster.then(|| BackgroundBuilds::start(programs)));
    let keep_going = options.all || options.part.is_some();
    let mut report = lanes::run_steps(&steps, keep_going, |step, is_concurrent| {
        if step.name == CONFORMANCE {
            drop(go_build.lock().map(|mut build| build.take()));
        }
        println!("── {}", step.name);
        let result = if is_concurrent { invocation.run(step) } else { run_here(step) };
        println!("── {}: {result}", step.name);
        result
    });
    report.seconds = seconds_since(start);
    print!("\n{report}");
    report.check(&options.names)
}

/// Lints the documentation of the product's libraries. Returns the files in which rustdoc has described their items.
pub(crate) fn document_libraries() -> Result<Vec<PathBuf>, Failure> {
    let packages = Workspace::read()?.product_libraries();
    rust::rustdoc(&packages)?;

    let directory = process::target_directory().join("doc");
    let libraries = packages.iter().flat_map(|package| package.targets("lib"));
    let mut files: Vec<PathBuf> = libraries.map(|name| directory.join(name).with_extension("json")).collect();
    files.sort();
    Ok(files)
}

fn execute(step: &Step, scope: &Scope) -> StepResult {
    let start = Instant::now();
    let mut outcome = outcome((step.run)(scope));
    // A filter that has stopped matching must not pass. Only the user's own selection may be empty.
    if outcome.has_no_tests() && !scope.is_selection() {
        outcome = Outcome::Failed("no test matches the step's filter".to_owned());
    }
    StepResult { outcome, seconds: seconds_since(start), resumed: Resumed::No }
}

fn outcome(result: Result<Outcome, Failure>) -> Outcome {
    match result {
        Ok(outcome) => outcome,
        Err(Failure::Missing(what)) if !process::is_ci() => Outcome::Skipped(what),
        Err(failure) => Outcome::Failed(failure.to_string()),
    }
}

fn seconds_since(start: Instant) -> u64 {
    start.elapsed().as_secs_f64().round() as u64
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    fn options(arguments: &str) -> Options {
        Options::parse_from(["test"].into_iter().chain(arguments.split_whitespace()))
    }

    fn selected(arguments: &str, changed: &[&str]) -> Result<String, Failure> {
        let options = options(arguments);
        let changed = options.changed.as_ref().map(|_| changed.iter().map(Into::into).collect());
        let scope = Scope::new(&options, &Workspace::read()?, changed)?;
        Ok(options.steps(&scope)?.iter().map(|step| step.name).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn options_and_changed_files_select_the_steps() {
        let default = "format clippy rustdoc public-api go javascript python shell dependencies workflows site build tests conformance";
        let proxy: &[&str] = &["crates/proxy/src/lib.rs"];
        let cases: [(&str, &[&str], &str); 19] = [
            ("", &[], default),
            ("--part default", &[], default),
            ("--part tests", &[], "build tests"),
            ("--part conformance", &[], "conformance"),
            ("--part random", &[], "random"),
            ("--quick", &[], "format clippy rustdoc build tests"),
            ("--only macos,format", &[], "format macos"),
            ("-p filters", &[], "format clippy rustdoc build tests"),
            ("-p portcullis-filters csrf", &[], "build tests"),
            ("--all -p e2e h2spec", &[], "build tests random extended portable arm64 upgrade"),
            ("--changed", &[], ""),
            ("--changed", proxy, "format edited-crates clippy rustdoc public-api build tests conformance"),
            ("--changed -p proxy", proxy, "format edited-crates clippy rustdoc"),
            ("--changed -p api", proxy, ""),
            ("--changed --only tests -p proxy", proxy, "tests"),
            (
                "--changed",
                &["crates/proxy/tests/a.rs"],
                "format edited-crates clippy rustdoc public-api build tests",
            ),
            ("--changed", &["CHANGELOG.md"], "site build tests"),
            ("--changed", &["testing/http3/client.py"], "python build tests"),
            (
                "--changed",
                &["Cargo.lock"],
                "format clippy rustdoc public-api dependencies build tests conformance",
            ),
        ];
        for (arguments, changed, expected) in cases {
            assert_eq!(selected(arguments, changed).unwrap(), expected, "{arguments} {changed:?}");
        }
        assert_eq!(selected("--all", &[]).unwrap().split(' ').count(), STEPS.len() - 1);
    }

    #[test]
    fn the_workflow_runs_the_default_steps_for_a_change_and_all_steps_weekly() {
        let workflow = std::fs::read_to_string(process::root().join(".github/workflows/test.yaml")).unwrap();
        let lists = workflow.split("'[\"").skip(1).map(|rest| rest.split_once("\"]'").unwrap().0);
        let steps_of_jobs = lists.map(|list| {
            let parts = list.split("\", \"").map(|part| selected(&format!("--part {part}"), &[]).unwrap());
            sorted(&parts.collect::<Vec<_>>().join(" "))
        });

        let expected = ["--all", ""].map(|arguments| sorted(&selected(arguments, &[]).unwrap()));
        assert_eq!(steps_of_jobs.collect::<Vec<_>>(), expected);
    }

    fn sorted(steps: &str) -> Vec<String> {
        let mut steps: Vec<String> = steps.split(' ').map(str::to_owned).collect();
        steps.sort_unstable();
        steps
    }

    #[test]
    fn only_a_run_without_a_selection_leaves_out_the_tests_of_cargo_test() {
        for (arguments, expected) in [
            ("", true),
            ("--resume", true),
            ("--all", false),
            ("--quick", false),
            ("--changed", false),
            ("--part tests", false),
            ("--only tests", false),
            ("-p api", false),
            ("csrf", false),
        ] {
            assert_eq!(options(arguments).follows_cargo_test(), expected, "{arguments}");
        }
    }

    #[test]
    fn a_step_without_tests_fails_unless_the_user_has_selected_them() {
        let empty = Step { run: |_| Ok(Outcome::Tests(report::TestRun::default())), ..STEPS[0] };
        for (arguments, changed, fails) in [
            ("", None, true),
            ("--all", None, true),
            ("--quick", None, true),
            ("--only upgrade", None, true),
            ("-p api", None, false),
            ("csrf", None, false),
            ("--changed", Some(vec!["CHANGELOG.md".into()]), false),
        ] {
            let scope = Scope::new(&options(arguments), &Workspace::read().unwrap(), changed).unwrap();
            let verdict = execute(&empty, &scope).outcome.verdict();
            assert_eq!(verdict == report::Verdict::Failed, fails, "{arguments}");
        }
    }

    #[test]
    fn an_unknown_crate_or_a_requested_step_that_cannot_run_is_an_error() {
        for (arguments, expected) in [
            ("-p filter", "the workspace has no crate `filter`"),
            ("--only edited-crates", "the step `edited-crates` needs --changed"),
            ("-p api --only format,python", "the step `python` cannot be limited to these crates or tests"),
        ] {
            assert_eq!(selected(arguments, &[]).unwrap_err().to_string(), expected);
        }
    }
}
