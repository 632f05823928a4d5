//! `cargo xtask bench`: benchmarks of the proxy against nginx, HAProxy and Envoy, and of the controller in a
//! cluster.
//!
//! Read in this order: [`scenarios`] (what is measured, described with the types in [`case`]), [`runner`] (the
//! order of runs), [`workload`] (the workloads), [`outcome`] (the results), [`page`], [`report`] and
//! [`headlines`] (the output).
//!
//! `docs/internals/benchmarks.md` describes the method. [`cluster`], [`fleet`] and [`mesh`] are separate benchmarks
//! in a cluster, [`soak`] is a long run with the same harness, and [`pgo`] trains the compiler on them.

mod baselines;
mod builds;
mod case;
mod certificate;
mod chart;
mod cluster;
mod fleet;
mod guards;
mod harness;
mod headlines;
mod manifests;
mod mesh;
mod metric;
mod outcome;
mod page;
mod peer_wins;
mod peers;
pub(crate) mod pgo;
mod record;
mod report;
mod runner;
mod scenarios;
mod server;
mod site;
pub(crate) mod soak;
mod statistics;
mod suite;
mod table;
mod template;
mod workload;

pub(crate) use record::write_page;

use xtask::process::Failure;

/// What to measure.
#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    in_cluster: Option<InCluster>,
    #[command(flatten)]
    suite: suite::Suite,
}

#[derive(clap::Subcommand)]
enum InCluster {
    /// Measure how long a change takes to reach traffic in a cluster.
    Propagation(cluster::Propagation),
    /// Measure how long it takes to write the statuses of many changed routes.
    Settling(cluster::StatusOptions),
    /// Measure errors, propagation time and xDS bytes while a fleet of three proxies is reconfigured.
    Fleet(fleet::Options),
    /// Measure the mesh's CPU time per request and its memory per pod.
    Mesh(mesh::Options),
    /// Measure the memory cost of unreferenced Secrets.
    Secrets(cluster::Secrets),
}

/// Runs the selected benchmark.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    match &options.in_cluster {
        None => options.suite.run(),
        Some(InCluster::Propagation(options)) => cluster::propagation(options),
        Some(InCluster::Settling(options)) => cluster::settling(options),
        Some(InCluster::Fleet(options)) => fleet::run(options),
        Some(InCluster::Mesh(options)) => mesh::run(options),
        Some(InCluster::Secrets(options)) => cluster::secrets(options),
    }
}
