//! `cargo xtask bench propagation|settling|secrets`: Portcullis as the controller of a cluster.

use std::path::PathBuf;
use std::time::Duration;

use portcullis_cluster_testing::bench::{
    Stage,
    propagation::{self, Figures, Subject},
    secrets, settling,
};
use portcullis_cluster_testing::conformance::Engine;
use xtask::process::Failure;
use xtask::tools::{self, CLUSTER_TOOLS};

use crate::cluster::block_on;

/// Limit for the mean time from the API server's acknowledgement to the first correct response.
const MAX_MEAN: Duration = Duration::from_millis(10);

/// Limit for the slowest change.
const MAX_SLOWEST: Duration = Duration::from_millis(100);

/// Limit for writing the statuses of all changed routes.
const MAX_SETTLE_TIME: Duration = Duration::from_secs(20);

/// Limit for the memory used by all unreferenced Secrets, in bytes.
const MAX_SECRETS_BYTES: u64 = 30_000_000;

/// Options of the propagation benchmark.
#[derive(clap::Args)]
pub(crate) struct Propagation {
    /// How many other routes there are, each with a Service and endpoints.
    #[arg(long, default_value_t = 1000)]
    routes: usize,
    /// How many changes of one route, then of the endpoints of one Service.
    #[arg(long, default_value_t = 500)]
    changes: usize,
    #[command(flatten)]
    program: Program,
}

/// Options of the status benchmark.
#[derive(clap::Args)]
pub(crate) struct StatusOptions {
    /// How many routes there are; all are changed.
    #[arg(long, default_value_t = 2000)]
    routes: usize,
    #[command(flatten)]
    program: Program,
}

/// Options of the Secrets benchmark.
#[derive(clap::Args)]
pub(crate) struct Secrets {
    /// The number of unreferenced Secrets, 10 KiB each.
    #[arg(long, default_value_t = 10_000)]
    secrets: usize,
    #[command(flatten)]
    program: Program,
}

#[derive(clap::Args)]
struct Program {
    /// The controller (default: the `dist` build).
    #[arg(long = "program", value_name = "FILE")]
    path: Option<PathBuf>,
}

/// Measures the time from the API server's acknowledgement to the first correct response.
pub(crate) fn propagation(options: &Propagation) -> Result<(), Failure> {
    tools::need(&CLUSTER_TOOLS)?;
    block_on(async {
        let stage = Stage::set("propagation", options.program.path.clone(), Engine::Native, options.routes)
            .await
            .map_err(Failure::other)?;
        println!("{} other routes; from acknowledgement to the first correct response, ms", options.routes);
        println!("{TABLE_HEADER}");
        let mut exceeded = false;
        for (what, subject) in SUBJECTS {
            let figures =
                propagation::measure(&stage, subject, options.changes).await.map_err(Failure::other)?;
            print_row(what, &figures);
            exceeded |= figures.mean() > MAX_MEAN
                || figures.percentile(100) > MAX_SLOWEST
                || !figures.wrong.is_empty();
        }
        require_limit(!exceeded, "a mean of 10 ms, 100 ms at most, and no wrong response")
    })?
}

/// The columns of [`print_row`].
pub(super) const TABLE_HEADER: &str =
    "| what changes | changes | mean | p50 | p99 | max | responses | incorrect |
|---|---:|---:|---:|---:|---:|---:|---:|";

/// The kinds of object that are changed.
pub(super) const SUBJECTS: [(&str, Subject); 2] =
    [("HTTPRoute", Subject::Route), ("EndpointSlice", Subject::Endpoints)];

pub(super) fn print_row(what: &str, figures: &Figures) {
    let [mean, median, p99, longest] =
        [figures.mean(), figures.percentile(50), figures.percentile(99), figures.percentile(100)]
            .map(|time| format!("{:.1}", time.as_secs_f64() * 1e3));
    let (changes, answers, wrong) = (figures.times.len(), figures.answers, figures.wrong.len());
    println!("| {what} | {changes} | {mean} | {median} | {p99} | {longest} | {answers} | {wrong} |");
    figures.wrong.iter().for_each(|wrong| println!("wrong: {wrong}"));
}

/// Measures from the first of many changes to the last status.
pub(crate) fn settling(options: &StatusOptions) -> Result<(), Failure> {
    tools::need(&CLUSTER_TOOLS)?;
    block_on(async {
        let stage = Stage::set("settling", options.program.path.clone(), Engine::Native, options.routes)
            .await
            .map_err(Failure::other)?;
        let figures = settling::measure(&stage, options.routes).await.map_err(Failure::other)?;
        let [changed, settled] = [figures.changed, figures.settled].map(|time| time.as_secs_f64());
        println!(
            "{} routes: changed in {changed:.1} s, all statuses written {settled:.1} s after the first change",
            options.routes
        );
        require_limit(figures.settled <= MAX_SETTLE_TIME, "20 s")
    })?
}

/// Measures the memory cost of unreferenced Secrets.
pub(crate) fn secrets(options: &Secrets) -> Result<(), Failure> {
    tools::need(&CLUSTER_TOOLS)?;
    block_on(async {
        let mut stage = Stage::set("secrets", options.program.path.clone(), Engine::Native, 10)
            .await
            .map_err(Failure::other)?;
        let figures = secrets::measure(&mut stage, options.secrets).await.map_err(Failure::other)?;
        let [before, after, restarted] =
            [figures.before, figures.after, figures.restarted].map(|bytes| bytes as f64 / 1e6);
        println!(
            "{} Secrets of 10 KiB: resident memory {before:.1} MB before, {after:.1} MB after, {restarted:.1} MB \
             in a controller started beside them",
            options.secrets
        );
        require_limit(figures.after.max(figures.restarted) < figures.before + MAX_SECRETS_BYTES, "30 MB more")
    })?
}

pub(super) fn require_limit(is_met: bool, limit: &str) -> Result<(), Failure> {
    if is_met { Ok(()) } else { Err(Failure::Other(format!("beyond the limit: {limit}"))) }
}
