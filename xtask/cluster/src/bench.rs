//! `cargo xtask bench`: benchmarks of the proxy against nginx, HAProxy, Envoy, Traefik and Caddy, and of the
//! controller in a cluster.
//!
//! Read in this order: [`scenarios`] (what is measured, described with the types in [`case`]), [`runner`] (the
//! order of runs), [`workload`] (the workloads), [`outcome`] (the results), [`page`], [`report`] and
//! [`headlines`] (the output).
//!
//! `docs/internals/benchmarks.md` describes the method. [`control_plane`], [`cluster`], [`fleet`], [`mesh`] and
//! [`inference`] are separate benchmarks in a cluster, [`overload`] is one in a cgroup, [`cgroup_v2`] one in a virtual machine,
//! [`edge`] one at the size of production, [`turns`] one of fairness on a worker, and [`distant`] one of a browser on a bad link.
//! [`soak`] is a long run with the same harness, and [`pgo`] trains the compiler on the scenarios.

mod baselines;
mod builds;
mod case;
mod certificate;
mod cgroup_v2;
mod chart;
mod cluster;
mod control_plane;
mod distant;
mod edge;
mod fleet;
mod guards;
mod harness;
mod headlines;
mod inference;
mod manifests;
mod mesh;
mod metric;
mod outcome;
mod overload;
mod page;
mod peer_wins;
mod peers;
pub(crate) mod pgo;
mod provenance;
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
mod turns;
mod workload;

pub(crate) use record::write_page;

use xtask::process::Failure;

/// What to measure.
#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    separate: Option<Separate>,
    #[command(flatten)]
    suite: suite::Suite,
}

#[derive(clap::Subcommand)]
enum Separate {
    /// Check that a quiet tenant is served while another overloads a proxy with little memory and few descriptors.
    Overload(overload::Options),
    /// Check under qemu that socket buffers and encoders do not get a proxy killed in a cgroup of version 2.
    CgroupV2,
    /// Compare with nginx, HAProxy and Envoy at 16 workers, 1,000 TLS hosts and 5,000 routes: about 9 minutes.
    Edge(edge::Options),
    /// Measure how long a small request waits for a worker that is busy with downloads or TLS handshakes: about 2 minutes.
    Turns(turns::Options),
    /// Compare with Caddy, nginx and Envoy in Chromium on distant and lossy links, over HTTP/2 and HTTP/3: about 6 minutes.
    Distant(distant::Options),
    /// Measure the controller and a fleet by the method of gateway-api-bench: about 10 minutes.
    ControlPlane(control_plane::Options),
    /// Measure how long a change takes to reach traffic in a cluster.
    Propagation(cluster::Propagation),
    /// Measure how long it takes to write the statuses of many changed routes.
    Settling(cluster::StatusOptions),
    /// Measure errors, propagation time and xDS bytes while a fleet of three proxies is reconfigured.
    Fleet(fleet::Options),
    /// Measure the mesh's CPU time per request and its memory per pod.
    Mesh(mesh::Options),
    /// Measure both engines' CPU time and time to first token with an InferencePool.
    Inference(inference::Options),
    /// Measure the memory cost of unreferenced Secrets.
    Secrets(cluster::Secrets),
}

/// Runs the selected benchmark.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    match &options.separate {
        None => options.suite.run(),
        Some(Separate::Overload(options)) => overload::run(options),
        Some(Separate::CgroupV2) => cgroup_v2::run(),
        Some(Separate::Edge(options)) => edge::run(options),
        Some(Separate::Turns(options)) => turns::run(options),
        Some(Separate::Distant(options)) => distant::run(options),
        Some(Separate::ControlPlane(options)) => control_plane::run(options),
        Some(Separate::Propagation(options)) => cluster::propagation(options),
        Some(Separate::Settling(options)) => cluster::settling(options),
        Some(Separate::Fleet(options)) => fleet::run(options),
        Some(Separate::Mesh(options)) => mesh::run(options),
        Some(Separate::Inference(options)) => inference::run(options),
        Some(Separate::Secrets(options)) => cluster::secrets(options),
    }
}
