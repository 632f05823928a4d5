//! Runs the official conformance suite against the controller in a new cluster. [`envoy_gateway`] does the same for
//! Envoy Gateway's end-to-end tests, [`mesh`] for the official suite's mesh tests, and [`inference_extension`] for the
//! Inference Extension's suite.

mod builds;
pub mod envoy_gateway;
pub mod inference_extension;
pub mod mesh;
mod output;
mod required_tests;

use std::{
    collections::BTreeSet,
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

use portcullis_golang::Module;
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    Additions, Cluster, Error, Options,
    control_plane::Kubernetes,
    controller::{self, CLASS, ENVOY_CLASS},
    network::Networking,
    rights::{self, Permission},
};

pub(crate) use builds::echo_basic;

/// The controller's process name in the cluster.
const CONTROLLER: &str = "portcullis";

/// The `controllerName` of the native engine's classes.
const NATIVE_CONTROLLER_NAME: &str = "portcullis.dev/gateway-controller";

/// The conformance profiles to run.
const PROFILES: &str = "GATEWAY-HTTP,GATEWAY-GRPC,GATEWAY-TLS,GATEWAY-TCP,GATEWAY-UDP";

/// The maximum number of parallel tests.
const PARALLEL: u8 = 8;

/// A documentation address (RFC 5737), which no Gateway can be assigned.
const UNUSABLE_ADDRESS: &str = "198.51.100.1";

/// Unlike the pinned release of Kubernetes, conda-forge's serves ClusterTrustBundles only with these arguments.
const BETA_TRUST_BUNDLES: [&str; 2] = [
    "--feature-gates=ClusterTrustBundle=true",
    "--runtime-config=certificates.k8s.io/v1beta1/clustertrustbundles=true",
];

/// The data plane under test.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Engine {
    /// The proxy embedded in the controller.
    #[default]
    Native,
    /// Native proxies in pods.
    NativeFleet,
    /// Envoys in pods.
    Envoy,
}

impl Engine {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Native | Self::NativeFleet => CLASS,
            Self::Envoy => ENVOY_CLASS,
        }
    }

    /// For proxies in pods (a fleet): the class's `controllerName` and the `--engine` value. `None` in embedded mode.
    pub(crate) fn fleets(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::Native => None,
            Self::NativeFleet => Some((NATIVE_CONTROLLER_NAME, "native")),
            Self::Envoy => Some(("portcullis.dev/envoy-gateway-controller", "envoy")),
        }
    }

    /// Prefixes a file name with the engine, so that runs do not overwrite each other's files.
    fn file(self, name: &str) -> String {
        match self {
            Self::Native => format!("native-{name}"),
            Self::NativeFleet => format!("native-fleet-{name}"),
            Self::Envoy => format!("envoy-{name}"),
        }
    }
}

/// The result of a run.
#[derive(Debug)]
pub struct Judgement {
    /// Whether every test passed.
    pub passed: bool,
    /// The suite's output.
    pub log: PathBuf,
    /// The controller's log.
    pub controller_log: PathBuf,
    /// The conformance report; `None` if only one test was run.
    pub report: Option<PathBuf>,
    /// The controller's RBAC permissions that a full run should have used but did not.
    pub unused: BTreeSet<Permission>,
}

/// Starts a cluster and the controller, and runs the suite or one of its tests. The files of the [`Judgement`] are
/// written to `target/conformance`, with the controller's API requests in `<engine>-audit.log`.
///
/// # Errors
/// If the suite could not be run. A failing test is not an error.
pub async fn run(test: Option<&str>, engine: Engine) -> Result<Judgement, Error> {
    let folder = builds::folder()?;
    let suite = builds::suite()?;
    let controller = controller::program()?;
    // Ignore SIGINT here, so that it stops the suite and the cluster is then removed normally.
    let _interrupts = signal(SignalKind::interrupt()).map_err(Error::file("SIGINT"))?;
    let name = format!("conformance-{}", std::process::id());
    let mut cluster = start_cluster(name).await?;
    start_controller(&mut cluster, engine, &controller).await?;
    let log = folder.join(engine.file("suite.log"));
    let report = test.is_none().then(|| folder.join(engine.file("report.yaml")));
    let mut command = cluster.command(suite);
    command.current_dir(&folder).args(common_flags(&cluster, engine));
    match (test, &report) {
        (Some(test), _) => command.arg(format!("-run-test={test}")),
        (None, Some(report)) => command.args(report_flags(report)),
        (None, None) => &mut command,
    };
    let passed = output::tee(&mut command, &log)?;
    let controller_log = folder.join(engine.file("controller.log"));
    copy_log(&cluster, CONTROLLER, &controller_log)?;
    let audit = folder.join(engine.file("audit.log"));
    copy_log(&cluster, "audit", &audit)?;
    let mut unused = if test.is_none() && engine == Engine::Native {
        rights::unused(rights::CONTROLLER, &audit)?
    } else {
        BTreeSet::new()
    };
    unused.retain(|permission| !may_be_unused(permission));
    Ok(Judgement { passed, log, controller_log, report, unused })
}

async fn start_cluster(name: String) -> Result<Cluster, Error> {
    let mut additions = Additions::default();
    if let Kubernetes::Installed(_) = Kubernetes::default_release()? {
        additions.apiserver_arguments = &BETA_TRUST_BUNDLES;
    }
    Cluster::start_with_additions(Options { name, ..Options::default() }, Networking::default(), additions)
        .await
}

/// Starts the controller with the RBAC of `deploy/`, and waits until it has accepted the engine's class.
async fn start_controller(cluster: &mut Cluster, engine: Engine, program: &Path) -> Result<(), Error> {
    let kubeconfig = cluster.install_controller()?;
    match engine.fleets() {
        None => cluster.start_controller(CONTROLLER, program, &kubeconfig)?,
        Some((_, engine_name)) => {
            install_fleet_prerequisites(cluster, engine, FAST_SHUTDOWN_ENVOY_PROXY)?;
            let mut command = cluster.fleet_controller_command(CONTROLLER, engine_name, program, &kubeconfig);
            cluster.run(CONTROLLER, &mut command)?;
        }
    }

    // The official suite reads the class's supported features without waiting for them.
    cluster.await_class(CONTROLLER, engine.class()).await
}

/// Installs the prerequisites of the engine's fleets, with `settings` as the class's EnvoyProxy. Does nothing in
/// embedded mode.
pub(crate) fn install_fleet_prerequisites(
    cluster: &Cluster,
    engine: Engine,
    settings: &str,
) -> Result<(), Error> {
    let Some((name, _)) = engine.fleets() else { return Ok(()) };
    cluster.install_fleets()?;
    cluster.apply(&fleet_class_manifests(engine.class(), name)?)?;
    cluster.wait_for_crds()?;
    cluster.apply(settings)
}

/// The EnvoyProxy CRD and a class for small pods that shut down quickly. The suite waits only ten seconds for a
/// namespace to be deleted, and no external load balancer needs time to drain.
fn fleet_class_manifests(class: &str, controller: &str) -> Result<String, Error> {
    let definition = Module::envoy_gateway_crd("envoyproxies")?;
    let definition = fs::read_to_string(&definition).map_err(Error::file(&definition))?;
    Ok(format!(
        "{definition}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {{name: {class}}}
spec:
  controllerName: {controller}
  parametersRef: {{group: gateway.envoyproxy.io, kind: EnvoyProxy, namespace: portcullis, name: brief}}
"
    ))
}

/// The EnvoyProxy that the class refers to. With the default requests, a small node has no room for all of the suite's fleets.
const FAST_SHUTDOWN_ENVOY_PROXY: &str = "
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {namespace: portcullis, name: brief}
spec:
  concurrency: 1
  shutdown: {drainTimeout: 1s, minDrainDuration: 0s}
  provider:
    type: Kubernetes
    kubernetes: {envoyDeployment: {container: {resources: {requests: {cpu: 10m, memory: 64Mi}}}}}
";

/// Whether the suite may leave a permission unused. `tests/cluster/controller/verbs.rs` uses them all.
fn may_be_unused(permission: &Permission) -> bool {
    let Permission { verb, group, resource } = permission;
    match &**verb {
        // Only used without streaming lists, or to confirm what a lagging watch reports.
        "list" | "get" => true,
        // The suite only deletes whole Gateways, whose objects the garbage collector removes.
        "delete" if resource == "services" || resource == "endpointslices" => true,
        // Only OIDC needs it. `tests/cluster/controller/oidc_key.rs` uses it.
        "create" if resource == "secrets" => true,
        // Only Ingresses get Events. `tests/cluster/controller/ingresses.rs` uses it.
        "create" if resource == "events" => true,
        // These CRDs are not installed.
        "watch" | "update" if group == "gateway.envoyproxy.io" || resource == "xlistenersets" => true,
        "watch" | "update" if group == "inference.networking.k8s.io" => true,
        // Only watched for InferencePools.
        "watch" if resource == "pods" => true,
        // The profiles create no objects of these kinds.
        "update" if group == "gateway.networking.x-k8s.io" || resource == "ingresses/status" => true,
        "update" => UNTESTED_STATUS_RESOURCES.contains(&&**resource),
        _ => false,
    }
}

/// Status resources that a full run need not update.
const UNTESTED_STATUS_RESOURCES: [&str; 5] = [
    "backendtlspolicies/status",
    "grpcroutes/status",
    "tcproutes/status",
    "tlsroutes/status",
    "udproutes/status",
];

/// Copies a log out of the cluster's directory, which is removed with the cluster.
fn copy_log(cluster: &Cluster, log: &str, path: &Path) -> Result<(), Error> {
    let Some(source) = cluster.log(log) else { return Ok(()) };
    fs::copy(source, path).map(drop).map_err(Error::file(path))
}

fn common_flags(cluster: &Cluster, engine: Engine) -> Vec<String> {
    let addresses = cluster.network().gateway_addresses();
    // Far from the addresses that are allocated first.
    let usable = Ipv4Addr::from_bits(addresses.broadcast().to_bits() - 55);
    vec![
        "-test.v".to_owned(),
        "-test.timeout=90m".to_owned(),
        format!("-test.parallel={PARALLEL}"),
        format!("-gateway-class={}", engine.class()),
        format!("-conformance-profiles={PROFILES}"),
        format!("-usable-address={usable}"),
        format!("-unusable-address={UNUSABLE_ADDRESS}"),
    ]
}

fn report_flags(report: &Path) -> Vec<String> {
    vec![
        format!("-report-output={}", report.display()),
        "-organization=portcullis".to_owned(),
        "-project=portcullis".to_owned(),
        // The suite requires a URL and a contact, and the project has neither. `.invalid` never resolves (RFC 2606).
        "-url=https://portcullis.invalid".to_owned(),
        concat!("-version=v", env!("CARGO_PKG_VERSION")).to_owned(),
        "-contact=none".to_owned(),
    ]
}
