//! Runs a case. All proxies start and warm up, then run interleaved (A B C A B C), so that noise on the machine
//! affects both sides of a ratio.

use std::time::Duration;

use xtask::process::Failure;

use super::case::{Case, ProxyUnderTest};
use super::harness::{Core, Harness};
use super::metric::Sample;
use super::workload::{self, Workload};

/// The fewest runs whose confidence interval leaves out the lowest and the highest.
pub(super) const RUNS_FOR_TARGET: u32 = 9;

/// The duration and number of runs.
#[derive(Clone, Copy, clap::Args)]
pub(super) struct RunLength {
    /// Run only the main cases, with a third of the runs. For all scenarios this takes about 5 minutes.
    #[arg(long)]
    pub(super) quick: bool,
    /// Seconds of load per run.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Runs per proxy (default: 9 or 12 if a target depends on them, otherwise 3).
    #[arg(long, alias = "turns", value_parser = clap::value_parser!(u32).range(1..))]
    runs: Option<u32>,
}

impl RunLength {
    pub(super) const QUICK: RunLength = RunLength { quick: true, seconds: 1, runs: None };

    pub(super) fn time(self) -> Duration {
        Duration::from_secs(self.seconds)
    }

    pub(super) fn with_default_runs(self) -> RunLength {
        RunLength { runs: None, ..self }
    }

    /// Whether `--runs` asks for too few to publish.
    pub(super) fn is_too_short(self) -> bool {
        self.runs.is_some_and(|runs| runs < RUNS_FOR_TARGET)
    }

    fn runs(self, case: &Case, under_test: &ProxyUnderTest) -> u32 {
        let full: u32 = match under_test.workload {
            // Memory is not affected by other load on the machine, and these runs are long.
            Workload::Idle(_) | Workload::Endurance | Workload::IdleCluster(_) => 1,
            _ if case.has_target_for(under_test) => RUNS_FOR_TARGET,
            _ => 3,
        };
        let full = case.rounds.unwrap_or(full);
        self.runs.unwrap_or(if self.quick { full.div_ceil(3) } else { full })
    }
}

/// Returns the samples of each proxy, in the case's order.
pub(super) fn run(
    harness: &Harness,
    case: &Case,
    run_length: RunLength,
) -> Result<Vec<Vec<Sample>>, Failure> {
    match case.subject.workload {
        // A cluster needs all cores.
        Workload::IdleCluster(_) => run_interleaved(harness, case, run_length),
        _ => Core::Load.run(|| run_interleaved(harness, case, run_length)),
    }
}

fn run_interleaved(
    harness: &Harness,
    case: &Case,
    run_length: RunLength,
) -> Result<Vec<Vec<Sample>>, Failure> {
    let with_label =
        |under_test: &ProxyUnderTest, failure| Failure::Other(format!("{}: {failure}", under_test.label));
    let mut entries = Vec::new();
    for under_test in case.proxies() {
        let ready = workload::prepare(harness, under_test, run_length)
            .map_err(|failure| with_label(under_test, failure))?;
        entries.push((under_test, ready, Vec::new()));
    }
    let slowest = entries.iter().map(|(_, ready, _)| ready.saturation).fold(f64::INFINITY, f64::min);
    let rounds = case.proxies().map(|under_test| run_length.runs(case, under_test)).max().unwrap_or_default();
    for round in 0..rounds {
        for (under_test, ready, samples) in
            entries.iter_mut().filter(|(under_test, ..)| round < run_length.runs(case, under_test))
        {
            samples.push((ready.run_once)(slowest).map_err(|failure| with_label(under_test, failure))?);
        }
    }
    Ok(entries.into_iter().map(|(.., samples)| samples).collect())
}
