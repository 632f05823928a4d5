//! Selects and runs scenarios, and writes their results.

use std::path::PathBuf;
use std::time::Instant;

use clap::builder::PossibleValuesParser;
use portcullis_workspace::cargo;
use xtask::process::{self, Failure};
use xtask::tools::{self, H2LOAD, HAPROXY, NGINX, NGINX_STREAM, WRK};

use super::baselines::{self, Baselines, Learning};
use super::builds::{self, NginxBuild};
use super::case::{Case, Proxy, Scenario};
use super::harness::Harness;
use super::outcome::{CaseOutcome, Outcome, Validity};
use super::runner::{self, RUNS_FOR_TARGET, RunLength};
use super::workload::Workload;
use super::{page, record, scenarios};

/// Which scenarios are run, and how.
#[derive(clap::Args)]
pub(super) struct Suite {
    /// The scenarios to run.
    #[arg(value_name = "NAME", required_unless_present_any = ["all", "quick"])]
    #[arg(value_parser = PossibleValuesParser::new(scenarios::all().iter().map(|scenario| scenario.name)))]
    names: Vec<String>,
    /// Run every scenario in full: about 30 minutes.
    #[arg(long, conflicts_with_all = ["names", "quick"])]
    all: bool,
    #[command(flatten)]
    run_length: RunLength,
    /// Run only the cases whose name contains this text.
    #[arg(long, value_name = "TEXT")]
    case: Option<String>,
    /// Measure the binary that `cargo xtask pgo` has built.
    #[arg(long)]
    pgo: bool,
    /// Compare with another Portcullis binary.
    #[arg(long, value_name = "PROGRAM")]
    beside: Option<PathBuf>,
    /// Write the outcomes to this file as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Replace these scenarios in testing/bench/results.json, and write the performance page and the README's table.
    #[arg(long, conflicts_with_all = ["quick", "case", "beside"])]
    record: bool,
    /// Record the peers' figures as the baselines for this machine type. The machine must be idle.
    #[arg(long, conflicts_with = "quick", value_name = "WHICH")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "all")]
    learn: Option<Learning>,
    /// Print every command and keep the configurations, to repeat a case by hand.
    #[arg(long)]
    keep: bool,
}

impl Suite {
    /// Runs every selected case, then fails if any did not meet a target, was invalid or failed.
    pub(super) fn run(&self) -> Result<(), Failure> {
        let mut chosen: Vec<Scenario> =
            scenarios::all().into_iter().filter_map(|it| self.choose(it)).collect();
        if chosen.is_empty() {
            return Err(Failure::other("no case is chosen by these options"));
        }
        if self.record && self.run_length.is_too_short() {
            return Err(Failure::Other(format!("--record needs at least {RUNS_FOR_TARGET} runs")));
        }
        if self.needs_peers(&chosen) {
            tools::need(&[NGINX, NGINX_STREAM, HAPROXY, WRK, H2LOAD])?;
            self.install_mainline(&mut chosen)?;
        }
        let harness = match self.pgo {
            true => Harness::for_program(cargo::profile_guided_binary_path(), self.keep)?,
            false => Harness::new(self.keep)?,
        };
        let mut baselines = Baselines::read()?;
        let mut outcomes = Vec::new();
        for scenario in chosen {
            if self.learn == Some(Learning::Missing) {
                self.check_machine(&harness, &mut baselines)?;
            }
            let outcome = self.measure(&harness, &mut baselines, scenario)?;
            if self.learn.is_some() {
                baselines.write()?;
            }
            if self.record {
                record::replace(&outcome)?;
            }
            outcomes.push(outcome);
            if let Some(path) = &self.json {
                record::write_json(path, &outcomes)?;
            }
        }
        println!("{}", page::targets(&outcomes));
        match outcomes.iter().flat_map(|outcome| &outcome.cases).filter(|case| !case.passes()).count() {
            0 => Ok(()),
            cases => Err(Failure::Other(format!(
                "cases that did not meet a target, were invalid or failed: {cases}"
            ))),
        }
    }

    /// Tenants need only the project's own client and backends.
    fn needs_peers(&self, chosen: &[Scenario]) -> bool {
        let mut cases = chosen.iter().flat_map(|scenario| &scenario.cases);
        self.learn.is_some() || cases.any(|case| !matches!(case.subject.workload, Workload::Beside(_)))
    }

    /// Leaves out nginx's current release if it cannot be installed, unless the results are to be kept.
    fn install_mainline(&self, chosen: &mut [Scenario]) -> Result<(), Failure> {
        let Err(failure) = NginxBuild::mainline() else { return Ok(()) };
        if self.record || self.learn.is_some() {
            return Err(failure);
        }
        println!("{failure}; comparing with Debian's build alone\n");
        for case in chosen.iter_mut().flat_map(|scenario| &mut scenario.cases) {
            case.others.retain(|other| other.proxy != Proxy::NginxMainline);
        }
        Ok(())
    }

    /// A new case has no baseline that could show a disturbed machine, so one that has a baseline is run first.
    fn check_machine(&self, harness: &Harness, baselines: &mut Baselines) -> Result<(), Failure> {
        let (scenario, case) = scenarios::reference();
        let run =
            Outcome { scenario: scenario.to_owned(), machine: baselines::machine(), ..Outcome::default() };
        let mut measured = measure_case(harness, &case, self.run_length.with_default_runs());
        baselines.review(&run, &mut measured, None);
        match measured.validity {
            Validity::Valid | Validity::Unchecked => Ok(()),
            Validity::Invalid(cause) | Validity::Failed(cause) => Err(Failure::Other(format!(
                "cannot learn baselines now: in {scenario}, {}, {cause}",
                case.name
            ))),
        }
    }

    /// The scenario with only the cases that the options select, or `None` if none is selected.
    fn choose(&self, mut scenario: Scenario) -> Option<Scenario> {
        let named = self.names.is_empty() || self.names.iter().any(|name| name == scenario.name);
        scenario.cases.retain(|case| match &self.case {
            Some(text) => case.name.contains(text),
            None => case.quick || !self.run_length.quick,
        });
        (named && !scenario.cases.is_empty()).then_some(scenario)
    }

    fn measure(
        &self,
        harness: &Harness,
        baselines: &mut Baselines,
        scenario: Scenario,
    ) -> Result<Outcome, Failure> {
        let start = Instant::now();
        let mut outcome = Outcome {
            scenario: scenario.name.to_owned(),
            date: today()?,
            machine: baselines::machine(),
            command: command_line(),
            cases: Vec::new(),
        };
        println!("{}", page::heading(&outcome));
        for case in scenario.cases {
            let case = match &self.beside {
                Some(program) => case.with_build(program),
                None => case,
            };
            let mut attempt = || {
                let mut measured = measure_case(harness, &case, self.run_length);
                baselines.review(&outcome, &mut measured, self.learn);
                println!("{}", page::case(&measured));
                measured
            };
            let mut measured = attempt();
            if self.record && matches!(measured.validity, Validity::Invalid(_)) {
                println!("Repeating the invalid case once.\n");
                measured = attempt();
            }
            outcome.cases.push(measured);
        }
        println!("{} took {} s.\n", scenario.name, start.elapsed().as_secs());
        Ok(outcome)
    }
}

pub(super) fn today() -> Result<String, Failure> {
    Ok(process::output(&mut process::command("date", &["-u", "+%F"]))?.trim().to_owned())
}

pub(super) fn command_line() -> String {
    format!("cargo xtask {}", std::env::args().skip(1).collect::<Vec<_>>().join(" "))
}

fn measure_case(harness: &Harness, case: &Case, run_length: RunLength) -> CaseOutcome {
    let measure = || {
        let mut outcome = CaseOutcome::new(case, &runner::run(harness, case, run_length)?);
        for (row, under_test) in outcome.rows.iter_mut().zip(case.proxies()) {
            row.version = builds::version(&under_test.proxy)?;
        }
        Ok(outcome)
    };
    measure().unwrap_or_else(|failure| CaseOutcome::failed(case, &failure))
}
