//! `cargo xtask bench`: the proxy beside its peers, in one run on one machine; the controller in a cluster.
//!
//! Read in this order: [`scenarios`] (what is measured, as data of the types in [`case`]), [`runner`] (who has a turn when),
//! [`trial`] (what a turn is), [`outcome`] (what comes of it), [`page`] (how that is shown). `docs/internals/benchmarks.md` has the
//! method. [`cluster`] and [`fleet`] have no peers and stand apart.

mod case;
mod certificate;
mod cluster;
mod fleet;
mod known;
mod manifests;
mod metric;
mod outcome;
mod page;
mod peers;
mod record;
mod rig;
mod runner;
mod scenarios;
mod server;
mod site;
mod statistics;
mod suite;
mod table;
mod template;
mod trial;

pub(crate) use record::write_page;

use crate::process::Failure;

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
    /// How soon traffic follows a change in a cluster.
    Propagation(cluster::Propagation),
    /// How soon many changed routes have their statuses.
    Settling(cluster::Settling),
    /// What clients of three proxies notice of changes, how soon traffic follows, and what is sent for it.
    Fleet(fleet::Options),
    /// How much memory Secrets cost that nothing names.
    Secrets(cluster::Secrets),
}

/// Measures.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    match &options.in_cluster {
        None => options.suite.run(),
        Some(InCluster::Propagation(options)) => cluster::propagation(options),
        Some(InCluster::Settling(options)) => cluster::settling(options),
        Some(InCluster::Fleet(options)) => fleet::run(options),
        Some(InCluster::Secrets(options)) => cluster::secrets(options),
    }
}
