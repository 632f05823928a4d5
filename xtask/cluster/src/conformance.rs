//! `cargo xtask conformance`: the official suite, Envoy Gateway's or the Inference Extension's against the controller,
//! in a fresh cluster.

use portcullis_cluster_testing::conformance::{self, Judgement, envoy_gateway, inference_extension, mesh};
use xtask::process::Failure;
use xtask::tools::{self, CLUSTER_TOOLS};

use crate::cluster::block_on;

/// What to run.
#[derive(clap::Args, Default)]
pub(crate) struct Options {
    /// The suite to run.
    #[arg(long, value_name = "SUITE", value_enum, default_value = "gateway-api")]
    suite: Suite,
    /// The tests of the official suite to run: those of Gateways, or those of the mesh.
    #[arg(long, value_name = "PROFILE", value_enum, default_value = "gateway")]
    profile: Profile,
    /// Run only this test, such as `HTTPRouteWeight`, and write no report. Envoy Gateway's suite takes several,
    /// separated by commas.
    #[arg(long, value_name = "TEST", value_delimiter = ',')]
    run: Vec<String>,
    /// The engine: the native proxy, or Envoy in fleets of pods.
    #[arg(long, value_name = "ENGINE", value_enum, default_value = "native")]
    engine: EngineName,
    /// Where the native proxy runs: embedded in the controller, or in fleets of pods. The default is `embedded`, except
    /// for the Inference Extension's suite, which needs fleets.
    #[arg(long, value_name = "WHERE", value_enum)]
    data_plane: Option<DataPlane>,
}

/// A test suite.
#[derive(clap::ValueEnum, Clone, Copy, Default)]
enum Suite {
    /// The official Gateway API conformance suite.
    #[default]
    GatewayApi,
    /// Envoy Gateway's end-to-end tests.
    EnvoyGateway,
    /// The conformance suite of the Gateway API Inference Extension.
    InferenceExtension,
}

/// A group of the official suite's tests.
#[derive(clap::ValueEnum, Clone, Copy, Default, PartialEq)]
enum Profile {
    /// The five GATEWAY profiles.
    #[default]
    Gateway,
    /// MESH-HTTP, MESH-GRPC and the mesh tests of no profile, always on native proxies in pods.
    Mesh,
}

/// Where the native proxy runs.
#[derive(clap::ValueEnum, Clone, Copy)]
enum DataPlane {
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
        let default = match self.suite {
            Suite::GatewayApi | Suite::EnvoyGateway => DataPlane::Embedded,
            Suite::InferenceExtension => DataPlane::Fleet,
        };
        match (self.engine, self.data_plane.unwrap_or(default)) {
            (EngineName::Native, DataPlane::Embedded) => conformance::Engine::Native,
            (EngineName::Native, DataPlane::Fleet) => conformance::Engine::NativeFleet,
            (EngineName::Envoy, _) => conformance::Engine::Envoy, // Envoy only runs in fleets
        }
    }

    /// The test that `--run` names, for the suites that take only one.
    fn single_test(&self) -> Result<Option<&str>, Failure> {
        if self.run.len() > 1 {
            return Err(Failure::Other("--run takes a single test of this suite".to_owned()));
        }
        Ok(self.run.first().map(String::as_str))
    }
}

/// Runs the suite and fails unless it passed.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    if portcullis_workspace::skip::is_allowed() && !portcullis_cluster_testing::is_possible() {
        return Ok(());
    }
    tools::need(&CLUSTER_TOOLS)?;
    let is_mesh = options.profile == Profile::Mesh;
    if is_mesh && !matches!((options.suite, options.engine), (Suite::GatewayApi, EngineName::Native)) {
        return Err(Failure::Other(
            "--profile mesh needs the official suite and the native engine".to_owned(),
        ));
    }
    match options.suite {
        Suite::GatewayApi => run_official_suite(options),
        Suite::EnvoyGateway => run_envoy_gateway_suite(options),
        Suite::InferenceExtension => run_inference_extension_suite(options),
    }
}

fn run_envoy_gateway_suite(options: &Options) -> Result<(), Failure> {
    tools::need(&[tools::REDIS, tools::PROMETHEUS])?;
    let report = block_on(envoy_gateway::run(&options.run, options.engine()))?.map_err(Failure::other)?;
    println!("suite log: {}", report.log.display());
    println!("controller log: {}", report.controller_log.display());
    println!("{}", report.summary);
    if report.summary.mismatches.is_empty() {
        return Ok(());
    }
    Err(Failure::Other("the results differ from testing/envoy-gateway-suite/exceptions.yaml".to_owned()))
}

fn run_inference_extension_suite(options: &Options) -> Result<(), Failure> {
    let engine = options.engine();
    if engine == conformance::Engine::Native {
        return Err(Failure::Other(
            "this suite cannot test embedded mode: it waits for proxy pods in the Gateway's namespace"
                .to_owned(),
        ));
    }
    let outcome = block_on(inference_extension::run(options.single_test()?, engine))?;
    check(&outcome.map_err(Failure::other)?)
}

fn run_official_suite(options: &Options) -> Result<(), Failure> {
    let test = options.single_test()?;
    let outcome = match options.profile {
        Profile::Gateway => block_on(conformance::run(test, options.engine())),
        Profile::Mesh => block_on(mesh::run(test)),
    };
    check(&outcome?.map_err(Failure::other)?)
}

/// Prints the paths of a run's files, and fails unless the run passed.
fn check(outcome: &Judgement) -> Result<(), Failure> {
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
