//! Development tasks: `cargo xtask --help`.
#![forbid(unsafe_code)]

mod bench;
mod cluster;
mod conformance;
mod descriptors;
mod dist;
mod fuzz;
mod image;
mod instructions;
mod measure;
mod mutants;
mod process;
mod screenshot;
mod test;
mod tools;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Development tasks for Portcullis.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Install the required tools and run format, lints, tests and the official conformance suite.
    Test(test::Options),
    /// Regenerate the generated pages in docs/.
    Docs,
    /// Regenerate docs/dashboard.png, the screenshot in the README.
    Screenshot,
    /// Regenerate the protobuf descriptors of Envoy's messages.
    Descriptors,
    /// Make the release archive and its checksum.
    Dist(dist::Options),
    /// Benchmark the proxy against nginx, HAProxy and Envoy.
    Bench(bench::Options),
    /// Build the OCI image as an archive, without a registry or a container engine.
    Image(image::Options),
    /// Start, use and remove local Kubernetes clusters.
    Cluster(cluster::Options),
    /// Run the official Gateway API conformance suite, or Envoy Gateway's end-to-end tests, in a fresh cluster.
    Conformance(conformance::Options),
    /// Count the instructions of the hot paths and compare them with the baseline.
    Instructions(instructions::Options),
    /// Run the fuzz targets.
    Fuzz(fuzz::Options),
    /// Run mutation tests.
    Mutants(mutants::Options),
}

fn main() -> ExitCode {
    let done = match Arguments::parse().task {
        Task::Test(options) => test::run(&options),
        Task::Docs => bench::write_page().and_then(|()| test::write_docs()),
        Task::Screenshot => screenshot::run(),
        Task::Descriptors => descriptors::run(),
        Task::Dist(options) => dist::run(&options),
        Task::Bench(options) => bench::run(&options),
        Task::Image(options) => image::run(&options),
        Task::Cluster(options) => cluster::run(&options),
        Task::Conformance(options) => conformance::run(&options),
        Task::Instructions(options) => instructions::run(&options),
        Task::Fuzz(options) => fuzz::run(&options),
        Task::Mutants(options) => mutants::run(&options),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("xtask: {failure}");
            ExitCode::FAILURE
        }
    }
}
