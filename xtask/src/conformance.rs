//! `cargo xtask conformance`: the official suite against the controller, in a fresh cluster.

use portcullis_cluster_testing::conformance;

use crate::cluster::block_on;
use crate::process::Failure;
use crate::tools::{self, CURL, GO, IP};

/// What to run.
#[derive(clap::Args, Default)]
pub(crate) struct Options {
    /// Run a single test, such as `HTTPRouteWeight`, and write no report.
    #[arg(long, value_name = "TEST")]
    run: Option<String>,
    /// The engine: the native proxy, or Envoy in fleets of pods.
    #[arg(long, value_name = "ENGINE", value_enum, default_value = "native")]
    engine: EngineName,
    /// Where the native proxy runs: embedded in the controller, or in fleets of pods.
    #[arg(long, value_name = "WHERE", value_enum, default_value = "embedded")]
    data_plane: DataPlane,
}

/// Where the native proxy runs.
#[derive(clap::ValueEnum, Clone, Copy, Default)]
enum DataPlane {
    #[default]
    Embedded,
    Fleet,
}

/// The engine.
#[derive(clap::ValueEnum, Clone, Copy, Default)]
enum EngineName {
    #[default]
    Native,
    Envoy,
}

impl Options {
    fn engine(&self) -> conformance::Engine {
        match (self.engine, self.data_plane) {
            (EngineName::Native, DataPlane::Embedded) => conformance::Engine::Native,
            (EngineName::Native, DataPlane::Fleet) => conformance::Engine::NativeFleet,
            (EngineName::Envoy, _) => conformance::Engine::Envoy, // Envoy only runs in fleets
        }
    }
}

/// Runs the suite and fails unless it passed.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    tools::need(&[CURL, GO, IP])?;
    if options.engine() != conformance::Engine::Native {
        tools::need(&[tools::RUNC, tools::BUILDAH])?;
    }
    let outcome = block_on(conformance::run(options.run.as_deref(), options.engine()))??;
    println!("suite log: {}", outcome.log.display());
    println!("controller log: {}", outcome.controller_log.display());
    if let Some(report) = &outcome.report {
        println!("report: {}", report.display());
    }
    if !outcome.passed {
        return Err(Failure::Other("the conformance suite failed".to_owned()));
    }
    if outcome.unused.is_empty() {
        return Ok(());
    }
    let unused: Vec<String> = outcome.unused.iter().map(ToString::to_string).collect();
    Err(Failure::Other(format!(
        "deploy/rbac.yaml grants permissions that were not used: {}",
        unused.join(", ")
    )))
}
