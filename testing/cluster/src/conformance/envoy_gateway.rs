//! Runs Envoy Gateway's end-to-end tests against the controller in a new cluster.
//!
//! Read in this order: [`exceptions`] (which tests are skipped or expected to fail), [`environment`] (the cluster that
//! the tests expect), [`results`] (reading the driver's output), [`summary`] (results against exceptions).
//!
//! The driver is the Go test binary built from `testing/envoy-gateway-suite`, which runs those tests unchanged. It
//! only renews the certificates in their manifests that have expired, and lets a few tests wait for their endpoints.

mod environment;
mod exceptions;
mod results;
mod summary;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use portcullis_golang::{ENVOY_GATEWAY, ENVOY_GATEWAY_TAGS, Output, Program};
use portcullis_testkit::workspace;
use tokio::signal::unix::{SignalKind, signal};

use self::{exceptions::Exceptions, results::Results};
pub use self::{
    exceptions::SelectionError,
    summary::{Mismatch, Summary},
};
use super::{CONTROLLER, Engine, builds, copy_log, output};
use crate::{Error, programs};

/// The Go module of the driver, relative to the workspace.
const DRIVER: &str = "testing/envoy-gateway-suite";

/// The Go test that runs the suite's tests as its subtests.
const ROOT_TEST: &str = "TestEnvoyGateway";

/// The request rate while `BackendUpgrade` replaces pods. The default of 5,000 saturates a small machine.
const UPGRADE_REQUESTS_PER_SECOND: &str = "500";

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    /// The counts, and the results that differ from `exceptions.yaml`.
    pub summary: Summary,
    /// The suite's output.
    pub log: PathBuf,
    /// The controller's log.
    pub controller_log: PathBuf,
}

/// Starts a cluster and the controller, and runs the named tests, or all that are not skipped if none is named. The
/// logs are written to `target/conformance`.
///
/// # Errors
/// If a name is unknown or the suite could not be run. A failing test is not an error.
pub async fn run(names: &[String], engine: Engine) -> Result<Report, Error> {
    let folder = builds::folder()?;
    let driver = build_driver()?;
    let all_tests = list_tests(&driver)?;
    let exceptions = Exceptions::read(&workspace::root().join(DRIVER).join("exceptions.yaml"))?.on(engine);
    let selected = exceptions.select(&all_tests, names)?;
    // Ignore SIGINT here, so that it stops the suite and the cluster is then removed normally.
    let _interrupts = signal(SignalKind::interrupt()).map_err(Error::file("SIGINT"))?;
    let cluster = environment::start(engine).await?;

    let mut command = cluster.command(driver);
    // The tests read their expected responses from `testdata/expect`.
    let tests = suite_folder()?.join("test/e2e");
    configure_driver(command.current_dir(tests), &selected, &exceptions);
    let log = folder.join(engine.file("envoy-gateway-suite.log"));
    let mut results = Results::default();
    let succeeded = output::tee_with(&mut command, &log, |line| {
        if let Some(progress) = results.read_line(line) {
            println!("{progress}");
        }
    })?;
    let controller_log = folder.join(engine.file("envoy-gateway-controller.log"));
    copy_log(&cluster, CONTROLLER, &controller_log)?;

    let mut summary = Summary::new(&selected, &results, &exceptions.expected_failures());
    if names.is_empty() {
        summary.skipped = all_tests.len() - selected.len();
    }
    if !succeeded && !results.has_failures() {
        summary.mismatches.push(Mismatch::DriverFailed);
    }
    Ok(Report { summary, log, controller_log })
}

/// Envoy Gateway's sources, at the version that the driver is built with.
fn suite_folder() -> Result<PathBuf, Error> {
    let path = workspace::root().join(DRIVER).join("go.mod");
    let go_mod = fs::read_to_string(&path).map_err(Error::file(&path))?;
    Ok(ENVOY_GATEWAY.as_required_by(&go_mod).folder()?)
}

fn build_driver() -> Result<PathBuf, Error> {
    let program = Program {
        sources: workspace::root().join(DRIVER),
        name: "envoy-gateway-suite",
        toolchain: "auto",
        linker_flags: "-s -w",
        output: Output::TaggedTests(ENVOY_GATEWAY_TAGS),
    };
    Ok(program.build()?)
}

fn list_tests(driver: &Path) -> Result<Vec<String>, Error> {
    let names = programs::output(Command::new(driver).arg("-list-tests"))?;
    Ok(names.lines().map(str::to_owned).collect())
}

fn configure_driver(command: &mut Command, selected: &[&str], exceptions: &Exceptions) {
    // `test2json` prints each result as soon as it is known, with the subtest's full name.
    command.args(["-test.v=test2json", "-test.timeout=60m", "-test.parallel=8"]);
    command.arg(format!("-tests={}", selected.join(",")));
    command.arg(format!("-test.skip={}", exceptions.skip_pattern()));
    // A fleet's pods are in their Gateway's namespace.
    command.env("KUBE_DEPLOY_PROFILE", "gateway-namespace-mode");
    command.env("IP_FAMILY", "ipv4").env("ENABLE_CLUSTER_TRUST_BUNDLE", "true");
    command.env("E2E_BACKEND_UPGRADE_QPS", UPGRADE_REQUESTS_PER_SECOND);
}
