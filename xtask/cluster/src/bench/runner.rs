//! Runs a case. All proxies start and warm up, then run interleaved (A B C A B C), so that noise on the machine
//! affects both sides of a ratio.

use std::time::Duration;

use xtask::process::Failure;

use super::case::{Case, ProxyUnderTest};
use super::harness::{Core, Harness};
use super::metric::Sample;
use super::workload::{self, Testbed, Workload};

/// The fewest runs whose confidence interval leaves out the lowest and the highest.
pub(super) const RUNS_FOR_TARGET: u32 = 9;
/// Keeps the cases with many rounds from dominating `--quick`.
const MAX_QUICK_RUNS: u32 = 10;

/// The duration and number of runs.
#[derive(Clone, Copy, clap::Args)]
pub(super) struct RunLength {
    /// Run only the main cases, with a third of the runs. For all scenarios this takes about 5 minutes.
    #[arg(long)]
    pub(super) quick: bool,
    /// Seconds of load per run (default: 1, or 0.4 in most headline cases).
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// Runs per proxy (default: up to 60 in a headline case, 9 or 12 if a target depends on them, otherwise 3).
    #[arg(long, alias = "turns", value_parser = clap::value_parser!(u32).range(1..))]
    runs: Option<u32>,
    /// Alternate the proxies every 50 ms within each run, in the cases that wrk loads. Narrows the intervals on a noisy
    /// machine. For small bodies and proxies of similar speed.
    #[arg(long)]
    time_slices: bool,
}

impl RunLength {
    pub(super) const QUICK: RunLength =
        RunLength { quick: true, seconds: None, runs: None, time_slices: false };

    fn time(self, case: &Case) -> Duration {
        self.seconds.map_or(case.run_time, Duration::from_secs)
    }

    pub(super) fn with_default_runs(self) -> RunLength {
        RunLength { runs: None, ..self }
    }

    /// Whether `--runs` asks for too few to publish.
    pub(super) fn is_too_short(self) -> bool {
        self.runs.is_some_and(|runs| runs < RUNS_FOR_TARGET)
    }

    fn rounds(self, case: &Case) -> u32 {
        case.proxies().map(|under_test| self.runs(case, under_test)).max().unwrap_or_default()
    }

    fn runs(self, case: &Case, under_test: &ProxyUnderTest) -> u32 {
        let full: u32 = match under_test.workload {
            // Memory is not affected by other load on the machine, and these runs are long.
            Workload::Idle(_) | Workload::Endurance | Workload::IdleCluster(_) => 1,
            _ if case.has_target_for(under_test) => RUNS_FOR_TARGET,
            _ => 3,
        };
        let full = case.rounds.unwrap_or(full);
        self.runs.unwrap_or(if self.quick { full.div_ceil(3).min(MAX_QUICK_RUNS) } else { full })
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
        _ if run_length.time_slices && case.proxies().all(|it| matches!(it.workload, Workload::Wrk)) => {
            Core::Load.run(|| run_in_time_slices(harness, case, run_length))
        }
        _ => Core::Load.run(|| run_interleaved(harness, case, run_length)),
    }
}

fn run_interleaved(
    harness: &Harness,
    case: &Case,
    run_length: RunLength,
) -> Result<Vec<Vec<Sample>>, Failure> {
    let ready =
        prepare_all(case, |under_test| workload::prepare(harness, under_test, run_length.time(case)))?;
    let slowest = ready.iter().map(|ready| ready.saturation).fold(f64::INFINITY, f64::min);
    run_rounds(case, run_length, ready, |due| {
        Ok(due.into_iter().map(move |ready| (ready.run_once)(slowest)).collect())
    })
}

/// Like [`run_interleaved`], but the proxies also alternate within each round.
fn run_in_time_slices(
    harness: &Harness,
    case: &Case,
    run_length: RunLength,
) -> Result<Vec<Vec<Sample>>, Failure> {
    let testbeds = prepare_all(case, |under_test| Testbed::warm(harness, under_test))?;
    run_rounds(case, run_length, testbeds, |due| {
        workload::run_wrk_round(
            &due.into_iter().map(|testbed| &*testbed).collect::<Vec<_>>(),
            run_length.time(case),
        )
    })
}

fn prepare_all<'c, T>(
    case: &'c Case,
    prepare: impl Fn(&'c ProxyUnderTest) -> Result<T, Failure>,
) -> Result<Vec<T>, Failure> {
    case.proxies()
        .map(|under_test| prepare(under_test).map_err(|failure| with_label(under_test, &failure)))
        .collect()
}

/// `run_round` takes one sample of each proxy that needs another.
fn run_rounds<T>(
    case: &Case,
    run_length: RunLength,
    mut prepared: Vec<T>,
    run_round: impl Fn(Vec<&mut T>) -> Result<Vec<Result<Sample, Failure>>, Failure>,
) -> Result<Vec<Vec<Sample>>, Failure> {
    let mut samples: Vec<_> = case.proxies().map(|under_test| (under_test, Vec::new())).collect();
    for round in 0..run_length.rounds(case) {
        let all = samples.iter_mut().zip(&mut prepared);
        let (outputs, due): (Vec<_>, Vec<_>) =
            all.filter(|((under_test, _), _)| round < run_length.runs(case, under_test)).unzip();
        for ((under_test, samples), result) in outputs.into_iter().zip(run_round(due)?) {
            samples.push(result.map_err(|failure| with_label(under_test, &failure))?);
        }
    }
    Ok(samples.into_iter().map(|(_, samples)| samples).collect())
}

fn with_label(under_test: &ProxyUnderTest, failure: &Failure) -> Failure {
    Failure::Other(format!("{}: {failure}", under_test.label))
}
