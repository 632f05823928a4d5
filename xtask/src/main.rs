//! Development tasks: `cargo xtask --help`.
#![forbid(unsafe_code)]

mod advisories;
mod architecture;
mod cluster_tasks;
mod descriptors;
mod dist;
mod docs;
mod fuzz;
mod instructions;
mod links;
mod mutants;
mod public_api;
mod publish;
mod release;
mod runner;
mod screenshot;
mod site;
mod staging;
mod test;

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use clap::{Parser, Subcommand};
use xtask::process::{self, Failure};
use xtask::tools;

/// Development tasks for Portcullis.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Install the required tools and run the lints, the tests that `cargo test` leaves out, and the official conformance suite.
    Test(test::Options),
    /// Regenerate the generated pages in docs/.
    Docs,
    /// Regenerate docs/dashboard.png, the screenshot in the README.
    Screenshot,
    /// Regenerate the protobuf descriptors of Envoy's messages.
    Descriptors,
    /// Make the release archive and its checksum.
    Dist(dist::Options),
    /// Make and check every file of a release, for x86-64 and arm64.
    Release(release::Options),
    /// Build the manual as a searchable site in target/site, and check its links.
    Site,
    /// Check the dependencies against the RustSec database of vulnerabilities.
    Advisories,
    /// Run a step of the release workflow.
    #[command(subcommand)]
    Publish(publish::Step),
    /// Install what the container of a workflow lacks.
    PrepareRunner,
    /// Benchmark the proxy against nginx, HAProxy, Envoy, Traefik and Caddy.
    Bench(cluster_tasks::Arguments),
    /// Run mixed traffic for a long time, while the configuration changes and dependencies fail.
    Soak(cluster_tasks::Arguments),
    /// Build the static binary with profile-guided optimisation, trained on the benchmarks.
    Pgo(cluster_tasks::Arguments),
    /// Build the OCI image as an archive, without a registry or a container engine.
    Image(cluster_tasks::Arguments),
    /// Start, use and remove local Kubernetes clusters.
    Cluster(cluster_tasks::Arguments),
    /// Run the official Gateway API conformance suite, the Inference Extension's, or Envoy Gateway's end-to-end tests, in a fresh cluster.
    Conformance(cluster_tasks::Arguments),
    /// Count the instructions of the hot paths and compare them with the baseline.
    Instructions(instructions::Options),
    /// Compare the crates' public items with those of the last release.
    PublicApi(public_api::Options),
    /// Run the fuzz targets.
    Fuzz(fuzz::Options),
    /// Run mutation tests.
    Mutants(mutants::Options),
}

fn main() -> ExitCode {
    let task = Arguments::parse().task;
    process::exit_code(restart_with_cached_programs().and_then(|()| run(task)))
}

/// Starts this program again, unless the programs in the cache are on its path. A process cannot safely change its own
/// environment.
fn restart_with_cached_programs() -> Result<(), Failure> {
    let Some(path) = tools::search_path() else { return Ok(()) };
    let program = std::env::current_exe().map_err(Failure::other)?;
    let cause = Command::new(program).args(std::env::args_os().skip(1)).env("PATH", path).exec();
    Err(Failure::Start { program: "xtask".to_owned(), cause })
}

fn run(task: Task) -> Result<(), Failure> {
    match task {
        Task::Test(options) => test::run(&options),
        Task::Docs => docs::run(),
        Task::Screenshot => screenshot::run(),
        Task::Descriptors => descriptors::run(),
        Task::Dist(options) => dist::run(&options),
        Task::Site => site::run(),
        Task::Advisories => advisories::run(),
        Task::Publish(step) => publish::run(&step),
        Task::PrepareRunner => runner::prepare(),
        Task::Release(options) => release::run(&options),
        Task::Bench(arguments) => cluster_tasks::exec("bench", &arguments),
        Task::Soak(arguments) => cluster_tasks::exec("soak", &arguments),
        Task::Pgo(arguments) => cluster_tasks::exec("pgo", &arguments),
        Task::Image(arguments) => cluster_tasks::exec("image", &arguments),
        Task::Cluster(arguments) => cluster_tasks::exec("cluster", &arguments),
        Task::Conformance(arguments) => cluster_tasks::exec("conformance", &arguments),
        Task::Instructions(options) => instructions::run(&options),
        Task::PublicApi(options) => public_api::run(&options),
        Task::Fuzz(options) => fuzz::run(&options),
        Task::Mutants(options) => mutants::run(&options),
    }
}
