//! Selects and runs scenarios, and writes their results.

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::builder::PossibleValuesParser;
use portcullis_cluster_testing::controller;
use portcullis_workspace::cargo;
use xtask::process::{self, Failure};
use xtask::tools::{self, H2LOAD, HAPROXY, NGINX, NGINX_STREAM, WRK};

use super::baselines::{self, Baselines, Learning};
use super::case::{Case, Proxy, Scenario};
use super::harness::{Harness, evict_from_page_cache};
use super::headlines::{self, HeadlineRun};
use super::outcome::{CaseOutcome, Outcome, Validity};
use super::provenance::{Binary, Provenance};
use super::runner::{self, RUNS_FOR_TARGET, RunLength};
use super::workload::Workload;
use super::{builds, page, record, scenarios};

/// The peers that only `micromamba` installs.
const CONDA_PEERS: [Proxy; 3] = [Proxy::NginxMainline, Proxy::Traefik, Proxy::Caddy];

/// Which scenarios are run, and how.
#[derive(clap::Args)]
pub(super) struct Suite {
    /// The scenarios to run.
    #[arg(value_name = "NAME", required_unless_present_any = ["all", "quick", "headlines"])]
    #[arg(value_parser = PossibleValuesParser::new(scenarios::all().iter().map(|scenario| scenario.name)))]
    names: Vec<String>,
    /// Run every scenario in full: about an hour.
    #[arg(long, conflicts_with_all = ["names", "quick"])]
    all: bool,
    /// Run the headline cases: about 30 minutes.
    #[arg(long, conflicts_with_all = ["names", "all", "quick"])]
    headlines: bool,
    #[command(flatten)]
    run_length: RunLength,
    /// Run only the cases whose name contains this text.
    #[arg(long, value_name = "TEXT")]
    case: Option<String>,
    /// Measure the binary that `cargo xtask pgo` has built.
    #[arg(long)]
    pgo: bool,
    /// Compare with another Portcullis binary. With --record, it is the build of `cargo install`, and runs only in the
    /// headline cases.
    #[arg(long, value_name = "PROGRAM")]
    beside: Option<PathBuf>,
    /// Write the outcomes to this file as JSON.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Replace these scenarios in testing/bench/results.json, and write the performance page. The headline
    /// cases are then measured and replaced only with --headlines or --all.
    #[arg(long, conflicts_with_all = ["quick", "case"])]
    record: bool,
    /// Record the peers' figures as the baselines for this machine type. The machine must be idle.
    #[arg(long, conflicts_with = "quick", value_name = "WHICH")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "all")]
    learn: Option<Learning>,
    /// Print every command and keep the configurations, to repeat a case by hand.
    #[arg(long)]
    keep: bool,
}

/// The builds of Portcullis in a run that records the headlines.
#[derive(PartialEq)]
struct Binaries {
    release: Binary,
    installed: Option<Binary>,
}

impl Suite {
    /// Runs every selected case, then fails if any did not meet a target, was invalid or failed.
    pub(super) fn run(&self) -> Result<(), Failure> {
        let mut chosen: Vec<Scenario> =
            scenarios::all().into_iter().filter_map(|it| self.choose(it)).collect();
        if chosen.is_empty() && self.record && !self.records_headlines() {
            return Err(Failure::other("only headline cases are chosen: record them with --headlines"));
        }
        if chosen.is_empty() {
            return Err(Failure::other("no case is chosen by these options"));
        }
        self.check_recording()?;
        if self.needs_peers(&chosen) {
            tools::need(&[NGINX, NGINX_STREAM, HAPROXY, WRK, H2LOAD])?;
            self.install_conda_peers(&mut chosen)?;
        }
        let program = if self.pgo {
            cargo::profile_guided_binary_path()
        } else {
            controller::program().map_err(Failure::other)?
        };
        // Checksums come before the eviction, which they would undo.
        let binaries = self.records_headlines().then(|| self.binaries(&program)).transpose()?;
        evict_other_programs(&chosen)?;
        let harness = Harness::for_program(program, self.keep)?;
        let outcomes = self.measure_all(&harness, chosen)?;
        println!("{}", page::targets(&outcomes));
        if let Some(binaries) = binaries {
            if self.binaries(&harness.portcullis)? != binaries {
                return Err(Failure::other(
                    "the headlines are not recorded: a binary changed during the run",
                ));
            }
            let provenance = Provenance::of(&harness.portcullis)?;
            record::replace_headlines(&HeadlineRun::new(provenance, binaries.installed, &outcomes))?;
        }
        match outcomes.iter().flat_map(|outcome| &outcome.cases).filter(|case| !case.passes()).count() {
            0 => Ok(()),
            cases => Err(Failure::Other(format!(
                "cases that did not meet a target, were invalid or failed: {cases}"
            ))),
        }
    }

    /// The headline table is of the build that a release ships, which is not the profile-guided one.
    fn records_headlines(&self) -> bool {
        self.record && (self.headlines || self.all) && !self.pgo
    }

    fn check_recording(&self) -> Result<(), Failure> {
        if self.record && self.run_length.is_too_short() {
            return Err(Failure::Other(format!("--record needs at least {RUNS_FOR_TARGET} runs")));
        }
        if self.record && (self.headlines || self.beside.is_some()) && !self.records_headlines() {
            return Err(Failure::other(
                "the headline table is recorded with --headlines or --all, and without --pgo",
            ));
        }
        Ok(())
    }

    fn binaries(&self, program: &Path) -> Result<Binaries, Failure> {
        let release = Binary::of(program)?;
        let installed = self.beside.as_deref().map(Binary::of).transpose()?;
        if installed.as_ref().is_some_and(|it| it.version != release.version || it.sha256 == release.sha256) {
            return Err(Failure::Other(format!(
                "--beside must be another build of version {}",
                release.version
            )));
        }
        Ok(Binaries { release, installed })
    }

    fn measure_all(&self, harness: &Harness, chosen: Vec<Scenario>) -> Result<Vec<Outcome>, Failure> {
        let mut baselines = Baselines::read()?;
        let mut outcomes = Vec::new();
        for scenario in chosen {
            if self.learn == Some(Learning::Missing) {
                self.check_machine(harness, &mut baselines)?;
            }
            let outcome = self.measure(harness, &mut baselines, scenario)?;
            if self.learn.is_some() {
                baselines.write()?;
            }
            if self.record && !self.headlines {
                record::replace(&outcome)?;
            }
            outcomes.push(outcome);
            if let Some(path) = &self.json {
                record::write_json(path, &outcomes)?;
            }
        }
        Ok(outcomes)
    }

    /// Tenants need only the project's own client and backends.
    fn needs_peers(&self, chosen: &[Scenario]) -> bool {
        let mut cases = chosen.iter().flat_map(|scenario| &scenario.cases);
        self.learn.is_some() || cases.any(|case| !matches!(case.subject.workload, Workload::Beside(_)))
    }

    /// Leaves out those that cannot be installed, unless the results are to be kept.
    fn install_conda_peers(&self, chosen: &mut [Scenario]) -> Result<(), Failure> {
        let needed = proxies(chosen);
        for peer in CONDA_PEERS.iter().filter(|peer| needed.contains(peer)) {
            let Err(failure) = builds::program(peer) else { continue };
            if self.record || self.learn.is_some() {
                return Err(failure);
            }
            println!("{failure}; leaving it out\n");
            for case in chosen.iter_mut().flat_map(|scenario| &mut scenario.cases) {
                case.others.retain(|other| other.proxy != *peer);
            }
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
        if self.headlines {
            scenario.cases.retain(|case| headlines::includes(scenario.name, &case.name));
        } else if self.record && !self.records_headlines() {
            // The headline cases take longest, and this run would not record them.
            scenario.cases.retain(|case| !headlines::includes(scenario.name, &case.name));
        }
        scenario.cases =
            scenario.cases.into_iter().map(|case| self.with_beside(scenario.name, case)).collect();
        (named && !scenario.cases.is_empty()).then_some(scenario)
    }

    /// Only the headlines' record has a place for the other build.
    fn with_beside(&self, scenario: &str, case: Case) -> Case {
        match &self.beside {
            Some(program) if !self.record || headlines::includes(scenario, &case.name) => {
                case.with_build(program)
            }
            _ => case,
        }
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

/// Each proxy that the cases compare with, once.
fn proxies(chosen: &[Scenario]) -> Vec<Proxy> {
    let mut proxies = Vec::new();
    for other in chosen.iter().flat_map(|scenario| &scenario.cases).flat_map(|case| &case.others) {
        if !proxies.contains(&other.proxy) {
            proxies.push(other.proxy.clone());
        }
    }
    proxies
}

/// The harness evicts the measured binary. Without the same for the others, their RSS would read too high.
fn evict_other_programs(chosen: &[Scenario]) -> Result<(), Failure> {
    for proxy in proxies(chosen) {
        let program = match proxy {
            Proxy::OtherBuild(program) => Some(program),
            peer => builds::program(&peer)?,
        };
        program.as_deref().map(evict_from_page_cache).transpose()?;
    }
    Ok(())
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
