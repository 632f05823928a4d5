//! The tasks that link the test cluster, and so kube and Envoy's types. `cargo xtask` builds this binary only when one of
//! them is called.
#![forbid(unsafe_code)]

mod bench;
mod cluster;
mod conformance;
mod image;
mod measure;

use std::process::ExitCode;

use clap::Parser;
use xtask::process;

#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Task {
    /// Benchmark the proxy against nginx, HAProxy, Envoy, Traefik and Caddy.
    Bench(bench::Options),
    /// Regenerate the performance page from the recorded results.
    BenchPage,
    /// Run mixed traffic for a long time, while the configuration changes and dependencies fail.
    Soak(bench::soak::Options),
    /// Build the static binary with profile-guided optimisation, trained on the benchmarks.
    Pgo(bench::pgo::Options),
    /// Build the OCI image as an archive, without a registry or a container engine.
    Image(image::Options),
    /// Start, use and remove local Kubernetes clusters.
    Cluster(cluster::Options),
    /// Run the official Gateway API conformance suite, the Inference Extension's, or Envoy Gateway's end-to-end tests, in a fresh cluster.
    Conformance(conformance::Options),
}

fn main() -> ExitCode {
    process::exit_code(match Task::parse() {
        Task::Bench(options) => bench::run(&options),
        Task::BenchPage => bench::write_page(),
        Task::Soak(options) => bench::soak::run(&options),
        Task::Pgo(options) => bench::pgo::run(&options),
        Task::Image(options) => image::run(&options),
        Task::Cluster(options) => cluster::run(&options),
        Task::Conformance(options) => conformance::run(&options),
    })
}
