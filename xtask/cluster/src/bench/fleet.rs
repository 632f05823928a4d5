//! `cargo xtask bench fleet`: a fleet of three proxies under configuration changes.

use std::time::Duration;

use portcullis_cluster_testing::bench::{Stage, load, propagation};
use portcullis_cluster_testing::conformance::Engine;
use xtask::process::Failure;
use xtask::tools::{self, CLUSTER_TOOLS};

use super::cluster::{SUBJECTS, TABLE_HEADER, print_row, require_limit};
use crate::cluster::block_on;

/// Limit for the mean time from the API server's acknowledgement to the first correct response.
const MAX_MEAN: Duration = Duration::from_millis(50);

/// Limit for the bytes sent to a native proxy per change: one rule and its new backend.
const MAX_NATIVE_BYTES: u64 = 4096;

/// Options of the fleet benchmark.
#[derive(clap::Args)]
pub(crate) struct Options {
    /// The engine of the proxies.
    #[arg(long, value_enum, default_value_t)]
    engine: Proxies,
    /// How many other routes there are, each with a Service and endpoints.
    #[arg(long, default_value_t = 1000)]
    routes: usize,
    /// The number of changes in each phase: mixed changes under load, changes of one route, changes of one
    /// Service's endpoints.
    #[arg(long, default_value_t = 500)]
    changes: usize,
}

#[derive(Clone, Copy, Default, clap::ValueEnum)]
enum Proxies {
    #[default]
    Envoy,
    Native,
}

impl Options {
    fn engine(&self) -> Engine {
        match self.engine {
            Proxies::Envoy => Engine::Envoy,
            Proxies::Native => Engine::NativeFleet,
        }
    }
}

/// Measures propagation time, bytes sent, and errors that clients see during changes.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    tools::need(&CLUSTER_TOOLS)?;
    block_on(async {
        // Pods run the same build as the controller: PORTCULLIS_PROGRAM names another for both.
        let mut stage =
            Stage::set("fleet", None, options.engine(), options.routes).await.map_err(Failure::other)?;
        println!(
            "{} other routes, three proxies; from acknowledgement to the first correct response, ms",
            options.routes
        );
        let limits_met = measure_propagation(&stage, options).await?;
        let load = load::measure(&mut stage, options.changes).await.map_err(Failure::other)?;
        println!(
            "{} changes under load, the controller killed half way, a certificate that Envoy refuses: {} requests \
             right, {} wrong; the last change was served by all after {:.1?}",
            options.changes,
            load.right,
            load.wrong.len(),
            load.settled
        );
        load.wrong.iter().for_each(|wrong| println!("wrong: {wrong}"));
        println!("with all routes also attached to an HTTPS listener, as under load:");
        let limits_met_with_tls = measure_propagation(&stage, options).await?;
        require_limit(
            load.wrong.is_empty() && limits_met.all() && limits_met_with_tls.all_correct,
            "no incorrect response, a mean of 50 ms with one listener, and 4 KiB per change for native proxies",
        )
    })?
}

/// Which limits were met.
struct LimitsMet {
    all_correct: bool,
    mean: bool,
    bytes: bool,
}

impl LimitsMet {
    fn all(&self) -> bool {
        self.all_correct && self.mean && self.bytes
    }
}

/// Measures propagation time and the bytes that each proxy receives per change.
async fn measure_propagation(stage: &Stage, options: &Options) -> Result<LimitsMet, Failure> {
    println!("{TABLE_HEADER}");
    let mut limits_met = LimitsMet { all_correct: true, mean: true, bytes: true };
    let mut received = Vec::new();
    for (what, subject) in SUBJECTS {
        let before = stage.received().await.map_err(Failure::other)?;
        let figures = propagation::measure(stage, subject, options.changes).await.map_err(Failure::other)?;
        let after = stage.received().await.map_err(Failure::other)?;
        print_row(what, &figures);
        let most = before.iter().zip(&after).map(|(before, after)| after - before).max();
        let per_change = most.unwrap_or_default() / options.changes.max(1) as u64;
        received.push(format!("{per_change} for each change of an {what}"));
        limits_met.all_correct &= figures.wrong.is_empty();
        limits_met.mean &= figures.mean() <= MAX_MEAN;
        limits_met.bytes &= options.engine() == Engine::Envoy || per_change <= MAX_NATIVE_BYTES;
    }
    println!("bytes that a proxy received: {}", received.join(", "));
    Ok(limits_met)
}
