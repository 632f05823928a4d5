//! Runs the conformance suite of the Gateway API Inference Extension against fleets in a new cluster.

use std::collections::BTreeSet;

use tokio::signal::unix::{SignalKind, signal};

use super::{
    CONTROLLER, Engine, Judgement, builds, copy_log, report_flags, required_tests::RequiredTests,
    start_controller,
};
use crate::{Cluster, Error, Options, controller, inference};

const TESTS: RequiredTests = RequiredTests { prefix: "TestConformance/", count: 14 };

/// Runs all tests, or one. A full run fails if a test is skipped. The engine must run in fleets, because the suite waits
/// for pods in its Gateways' namespace. The files of the [`Judgement`] are written to `target/conformance`.
///
/// # Errors
/// If the suite could not be run. A failing test is not an error.
pub async fn run(test: Option<&str>, engine: Engine) -> Result<Judgement, Error> {
    let folder = builds::folder()?;
    let log = folder.join(engine.file("inference-extension-suite.log"));
    let controller_log = folder.join(engine.file("inference-extension-controller.log"));
    let report = test.is_none().then(|| folder.join(engine.file("inference-extension-report.yaml")));
    let suite = inference::conformance_suite()?;
    let controller = controller::program()?;

    // Ignore SIGINT here, so that it stops the suite and the cluster is then removed normally.
    let _interrupts = signal(SignalKind::interrupt()).map_err(Error::file("SIGINT"))?;
    let name = format!("conformance-inference-{}", std::process::id());
    let mut cluster = Cluster::start_for_inference(Options { name, ..Options::default() }).await?;
    cluster.install_inference_pool_crd()?;
    start_controller(&mut cluster, engine, &controller).await?;

    let mut command = cluster.command(suite);
    command.current_dir(&folder).args(flags(engine));
    if let Some(test) = test {
        command.arg(format!("-run-test={test}"));
    }
    if let Some(report) = &report {
        command.args(report_flags(report));
    }
    let passed = TESTS.run(&mut command, &log, test)?;

    copy_log(&cluster, CONTROLLER, &controller_log)?;
    let report = report.filter(|report| report.exists());
    Ok(Judgement { passed, log, controller_log, report, unused: BTreeSet::new() })
}

fn flags(engine: Engine) -> [String; 5] {
    [
        "-test.v".to_owned(),
        "-test.timeout=30m".to_owned(),
        format!("-gateway-class={}", engine.class()),
        // The suite expects the CRDs of Gateway API v1.6.1.
        "-allow-crds-mismatch".to_owned(),
        // The cluster is removed anyway.
        "-cleanup-base-resources=false".to_owned(),
    ]
}
