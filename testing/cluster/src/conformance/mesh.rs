//! Runs the mesh tests of the official suite against the chart's release in a new cluster.

use std::{collections::BTreeSet, fs, path::Path};

use tokio::signal::unix::{SignalKind, signal};

use super::{Judgement, builds, report_flags, required_tests::RequiredTests};
use crate::{
    Additions, Cluster, Error, IpFamilies, Options,
    mesh::{self, ECHO_IMAGE, ENROLMENT_LABEL},
};

/// The suite's mesh tests. Seven belong to no profile, so its report does not count them.
const TESTS: RequiredTests = RequiredTests { prefix: "TestConformance/Mesh", count: 23 };

/// Runs all mesh tests, or one. A full run fails if a test is skipped, which the suite does when the XMesh does not list
/// one of its features. The files of the [`Judgement`] are written to `target/conformance`; the controller's log also
/// has those of the agent and the proxy.
///
/// # Errors
/// If the suite could not be run. A failing test is not an error.
pub async fn run(test: Option<&str>) -> Result<Judgement, Error> {
    let folder = builds::folder()?;
    let (log, controller_log) = (folder.join("mesh-suite.log"), folder.join("mesh-pods.log"));
    let report = test.is_none().then(|| folder.join("mesh-report.yaml"));
    let suite = builds::suite()?;
    // Ignore SIGINT here, so that it stops the suite and the cluster is then removed normally.
    let _interrupts = signal(SignalKind::interrupt()).map_err(Error::file("SIGINT"))?;
    let options = Options { name: format!("conformance-mesh-{}", std::process::id()), ..Options::default() };
    let cluster = Cluster::start_for_mesh(options, IpFamilies::Ipv4, Additions::default()).await?;
    let mut command = cluster.command(suite);
    command.current_dir(&folder).args(flags()).args(test.map(|test| format!("-run-test={test}")));
    command.args(report.iter().flat_map(|report| report_flags(report)));
    let passed = cluster.install_mesh().and_then(|()| TESTS.run(&mut command, &log, test));
    fs::write(&controller_log, cluster.mesh_logs()?).map_err(Error::file(&controller_log))?;
    let passed = passed.inspect_err(|_| eprintln!("logs of the pods: {}", controller_log.display()))?;
    let report = report.filter(|report| report.exists());
    report.as_deref().map(name_substituted_image).transpose()?;
    Ok(Judgement { passed, log, controller_log, report, unused: BTreeSet::new() })
}

fn flags() -> [String; 6] {
    [
        "-test.v".to_owned(),
        "-test.timeout=30m".to_owned(),
        // Without a class, the features come from the XMesh alone, so no test of Gateways runs.
        "-gateway-class=".to_owned(),
        format!("-mesh-name={}", mesh::NAME),
        format!("-namespace-labels={ENROLMENT_LABEL}"),
        "-conformance-profiles=MESH-HTTP,MESH-GRPC".to_owned(),
    ]
}

/// The report's schema has no field for this, so it is a comment.
fn name_substituted_image(report: &Path) -> Result<(), Error> {
    let text = fs::read_to_string(report).map_err(Error::file(report))?;
    let note = format!(
        "# In place of the image {ECHO_IMAGE} (Istio's app 1.30.3),\n\
         # the tests ran pkg/test/echo/cmd/client and server of {}, built from source.\n",
        mesh::istio()?
    );
    fs::write(report, note + &text).map_err(Error::file(report))
}
