//! `cargo xtask soak`: mixed traffic for a long time, while the configuration changes and dependencies fail.
//!
//! Read in this order: [`probes`] (the traffic), [`changes`] and [`outages`] (what happens meanwhile), [`mod@run`] (the
//! processes), [`verdict`] and [`trend`] (what must hold), [`plot`]. The loads of [`super::overload`] come last.

mod changes;
mod isolation;
mod journal;
mod outages;
mod plot;
mod probes;
mod run;
mod trend;
mod verdict;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use clap::value_parser;
use xtask::process::{self, Failure};

use super::harness::{Harness, write};
use super::overload::cgroup::OwnedCgroup;
use super::overload::limits::Limits;
use super::overload::loads::{self, Load};
use super::overload::tenants::Timing;
use super::provenance::Provenance;
use super::record::{self, SOAK_BLOCK};

/// The recorded plot, beside the page that shows it.
const RECORDED_PLOT: &str = "docs/internals/soak.svg";

/// What to run, and for how long.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// The data plane.
    #[arg(long, default_value = "native")]
    engine: Engine,
    /// The length of the run before the overloads. Its first quarter is the warm-up.
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u32).range(1..))]
    minutes: u32,
    /// The worker threads of the proxy.
    #[arg(long, default_value_t = 16, value_parser = value_parser!(u32).range(1..))]
    workers: u32,
    /// Requests per second, over all protocols.
    #[arg(long, default_value_t = 50, value_parser = value_parser!(u32).range(30..))]
    rate: u32,
    /// Changes of the configuration per second (with Envoy, where they cost more, the default is 1).
    #[arg(long, default_value_t = 5, default_value_if("engine", "envoy", "1"))]
    #[arg(value_parser = value_parser!(u32).range(1..=100))]
    changes: u32,
    /// How often each case of `bench overload` runs at the end (with Envoy, the default is 0). They need a cgroup.
    /// Memory is judged from the second round on.
    #[arg(long, value_name = "ROUNDS", default_value_t = 2, default_value_if("engine", "envoy", "0"))]
    overloads: usize,
    /// Run only the overloads whose name contains this text (repeatable).
    #[arg(long, value_name = "TEXT")]
    case: Vec<String>,
    #[command(flatten)]
    timing: Timing,
    /// The folder for the plot, the report and the logs (default: target/soak/ENGINE).
    #[arg(long, value_name = "FOLDER")]
    output: Option<PathBuf>,
    /// Replace the summary and the plot in docs/internals/measurements.md, whatever the verdict.
    #[arg(long)]
    record: bool,
}

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
enum Engine {
    Native,
    Envoy,
}

impl Engine {
    fn name(self) -> &'static str {
        match self {
            Engine::Native => "native",
            Engine::Envoy => "envoy",
        }
    }
}

impl Options {
    fn duration(&self) -> Duration {
        Duration::from_secs(60) * self.minutes
    }

    /// The loads of one round.
    fn loads(&self) -> Result<Vec<&'static Load>, Failure> {
        let loads = loads::select_for(Limits::SMALL, &self.case)?;
        Ok(if self.overloads == 0 { Vec::new() } else { loads })
    }
}

/// Runs the soak test, and fails unless its verdict is a pass.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    // Both may download, which they cannot in the namespaces.
    let harness = Harness::new(false)?;
    let envoy = (options.engine == Engine::Envoy).then(portcullis_envoy::program);
    let envoy = envoy.transpose().map_err(Failure::other)?;
    if !isolation::is_inside() {
        // Created outside, because the namespaces may end without cleaning up.
        let cgroup =
            if options.loads()?.is_empty() { None } else { Some(OwnedCgroup::create(Limits::SMALL)?) };
        return isolation::rerun(&harness.portcullis, cgroup.as_deref());
    }
    let default = || process::target_directory().join("soak").join(options.engine.name());
    let output = options.output.clone().unwrap_or_else(default);
    fs::create_dir_all(&output).map_err(Failure::file(&output))?;
    let provenance = Provenance::of(&harness.portcullis)?;
    let recording = run::record(&harness, options, envoy.as_deref(), &output)?;
    let probes = probes::all(options.engine);
    let verdict = verdict::Verdict::of(&recording, &probes);
    let Options { minutes, workers, rate, changes, .. } = options;
    let title = format!(
        "Soak, {}: {minutes} min, {workers} workers, {rate} requests/s, {changes} changes/s",
        options.engine.name()
    );
    let report = format!("# {title}\n\n{}", verdict.report());
    write(output.join("report.md"), &report)?;
    let plot = write(output.join("soak.svg"), plot::render(&title, &recording.series, recording.seconds))?;
    println!("\n{report}\nThe plot is {}.", plot.display());
    if options.record {
        fs::copy(&plot, process::root().join(RECORDED_PLOT)).map_err(Failure::file(RECORDED_PLOT))?;
        let summary = format!("{provenance}\n\n{}\n![{title}](soak.svg)\n", verdict.summary());
        record::replace_measurement(SOAK_BLOCK, &summary)?;
    }
    if verdict.passes() { Ok(()) } else { Err(Failure::other("the soak test failed")) }
}
