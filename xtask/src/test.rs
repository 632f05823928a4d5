//! `cargo xtask test`: the checks that must pass before a change lands.
//!
//! Read in this order: [`steps`] (the table of all checks), [`scope`] and [`packages`] (what a change can affect),
//! [`suites`] (running tests), [`history`] (`--resume`), [`report`] (the closing table).
//!
//! The workspace is compiled once, unoptimised, and every test runs against that build. Only `--all` adds an optimised
//! build. `.config/nextest.toml` says which tests belong to which step.

mod git;
mod go;
mod history;
mod javascript;
mod libtest;
mod packages;
mod portability;
mod python;
mod report;
mod rust;
mod scope;
mod steps;
mod suites;

use std::time::Instant;

use clap::builder::{PossibleValue, PossibleValuesParser};
use xtask::process::Failure;

use history::History;
use packages::Workspace;
use report::{Outcome, Report, StepResult};
use scope::Scope;
use steps::{CONFORMANCE, EDITED_CRATES, Level, STEPS, Step};

/// Which checks to run.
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
    /// Run only Rust's lints and the tests that need no built binary.
    #[arg(long)]
    quick: bool,
    /// Also run the steps from `dist` on, and continue after a step fails.
    #[arg(long, conflicts_with = "quick")]
    all: bool,
    /// Run only these steps. Each builds what it needs.
    #[arg(long, value_name = "STEP", value_delimiter = ',', value_parser = step_names())]
    only: Vec<String>,
    /// Skip the steps that have passed with the same files, compiler and filters.
    #[arg(long)]
    resume: bool,
}

fn step_names() -> PossibleValuesParser {
    PossibleValuesParser::new(STEPS.iter().map(|step| PossibleValue::new(step.name).help(step.about)))
}

impl Options {
    fn steps(&self, scope: &Scope) -> Result<Vec<&'static Step>, Failure> {
        let is_chosen = |step: &Step| match step.level {
            _ if !self.only.is_empty() => self.only.iter().any(|name| name == step.name),
            Level::Quick => true,
            Level::Default => !self.quick,
            Level::All => self.all,
        };
        let steps: Vec<&Step> =
            STEPS.iter().filter(|step| is_chosen(step) && (step.applies)(scope)).collect();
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
    let changed_files = options.changed.as_deref().map(git::changed_files).transpose()?;
    let scope = Scope::new(options, &Workspace::read()?, changed_files)?;
    let steps = options.steps(&scope)?;
    if steps.is_empty() {
        let base = options
            .changed
            .as_ref()
            .ok_or_else(|| Failure::other("--quick leaves out these crates' tests"))?;
        println!("nothing to check: no change since {base} affects the selected crates and steps");
        return Ok(());
    }
    let history = History::open(&scope)?;
    // The earlier steps leave a core idle while they download, link or wait.
    let starts_cluster = steps.iter().any(|step| step.name == CONFORMANCE);
    let mut control_plane =
        starts_cluster.then(|| portcullis_golang::control_plane().compile_in_background());
    let report = run_steps(&steps, options.all, |step| {
        if step.name == CONFORMANCE {
            drop(control_plane.take());
        }
        let execute = || execute(step, &scope);
        history.run(step.name, options.resume, git::tree_id, execute)
    });
    print!("\n{report}");
    report.check(&options.names)
}

fn run_steps(steps: &[&Step], keep_going: bool, mut run: impl FnMut(&Step) -> StepResult) -> Report {
    let mut report = Report::default();
    for step in steps {
        let should_run = keep_going || report.failed_steps().is_empty();
        report.steps.push((step.name, should_run.then(|| run(step))));
    }
    report
}

fn execute(step: &Step, scope: &Scope) -> StepResult {
    println!("── {}", step.name);
    let start = Instant::now();
    let outcome = (step.run)(scope).unwrap_or_else(|failure| Outcome::Failed(failure.to_string()));
    let result =
        StepResult { outcome, seconds: start.elapsed().as_secs_f64().round() as u64, is_resumed: false };
    println!("── {}: {result}", step.name);
    result
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    fn selected(arguments: &str, changed: &[&str]) -> Result<String, Failure> {
        let options = Options::parse_from(["test"].into_iter().chain(arguments.split_whitespace()));
        let changed = options.changed.as_ref().map(|_| changed.iter().map(Into::into).collect());
        let scope = Scope::new(&options, &Workspace::read()?, changed)?;
        Ok(options.steps(&scope)?.iter().map(|step| step.name).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn options_and_changed_files_select_the_steps() {
        let default = "format clippy rustdoc go javascript python dependencies build tests conformance";
        let proxy: &[&str] = &["crates/proxy/src/lib.rs"];
        let cases: [(&str, &[&str], &str); 15] = [
            ("", &[], default),
            ("--quick", &[], "format clippy rustdoc build tests"),
            ("--only macos,format", &[], "format macos"),
            ("-p filters", &[], "format clippy rustdoc build tests"),
            ("-p portcullis-filters csrf", &[], "build tests"),
            ("--all -p e2e h2spec", &[], "build tests extended portable"),
            ("--changed", &[], ""),
            ("--changed", proxy, "format edited-crates clippy rustdoc build tests conformance"),
            ("--changed -p proxy", proxy, "format edited-crates clippy rustdoc"),
            ("--changed -p api", proxy, ""),
            ("--changed --only tests -p proxy", proxy, "tests"),
            ("--changed", &["crates/proxy/tests/a.rs"], "format edited-crates clippy rustdoc build tests"),
            ("--changed", &["CHANGELOG.md"], "build tests"),
            ("--changed", &["testing/http3/client.py"], "python build tests"),
            ("--changed", &["Cargo.lock"], "format clippy rustdoc dependencies build tests conformance"),
        ];
        for (arguments, changed, expected) in cases {
            assert_eq!(selected(arguments, changed).unwrap(), expected, "{arguments} {changed:?}");
        }
        assert_eq!(selected("--all", &[]).unwrap().split(' ').count(), STEPS.len() - 1);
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

    #[test]
    fn only_all_continues_after_a_failure_and_reports_every_failure() {
        let steps: Vec<&Step> = STEPS.iter().take(3).collect();
        let run = |step: &Step| {
            let passes = step.name == "edited-crates";
            let outcome = if passes { Outcome::Passed } else { Outcome::Failed("broken".into()) };
            StepResult { outcome, seconds: 0, is_resumed: false }
        };
        assert_eq!(run_steps(&steps, false, run).failed_steps(), ["format"]);
        assert_eq!(run_steps(&steps, true, run).failed_steps(), ["format", "clippy"]);
    }
}
