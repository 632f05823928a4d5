//! The official conformance suite against the controller, in a cluster of its own.

mod builds;
mod output;

use std::{
    collections::BTreeSet,
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

use portcullis_golang::Module;
use tokio::signal::unix::{SignalKind, signal};

use crate::{
    Cluster, Error, Options,
    controller::{self, CLASS, ENVOY_CLASS},
    rights::{self, Right},
};

pub(crate) use builds::echo_basic;

/// The program that is judged.
const CONTROLLER: &str = "portcullis";

/// What is judged.
const PROFILES: &str = "GATEWAY-HTTP,GATEWAY-GRPC,GATEWAY-TLS,GATEWAY-TCP,GATEWAY-UDP";

/// How many tests run at once, of those that may.
const PARALLEL: u8 = 8;

/// Documentation addresses (RFC 5737) are nobody's: no Gateway can have this one.
const UNUSABLE_ADDRESS: &str = "198.51.100.1";

/// What serves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Engine {
    /// The controller itself.
    #[default]
    Native,
    /// Proxies of our own in pods.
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

    /// The `controllerName` of its class, and the name of the proxies that its fleets are made of.
    pub(crate) fn fleets(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::Native => None,
            Self::NativeFleet => Some(("portcullis.dev/gateway-controller", "native")),
            Self::Envoy => Some(("portcullis.dev/envoy-gateway-controller", "envoy")),
        }
    }

    /// The name of a file of its run, which runs of other engines leave alone.
    fn file(self, name: &str) -> String {
        match self {
            Self::Native => format!("native-{name}"),
            Self::NativeFleet => format!("native-fleet-{name}"),
            Self::Envoy => format!("envoy-{name}"),
        }
    }
}

/// How a run ended.
#[derive(Debug)]
pub struct Judgement {
    /// Whether every test passed.
    pub passed: bool,
    /// What the suite printed, test by test.
    pub log: PathBuf,
    /// What the controller printed.
    pub controller_log: PathBuf,
    /// The report; none of a run of one test.
    pub report: Option<PathBuf>,
    /// Rights of the controller that it did not use, though a run of the whole suite gives occasion to.
    pub unused: BTreeSet<Right>,
}

/// Starts a cluster, the controller in it, and the suite or one test of it; waits for
/// the end. The files are in `target/conformance`; beside those of the
/// [`Judgement`] `<engine>-audit.log`, what the controller asked of the API server.
///
/// # Errors
/// When the suite could not be run. That a test failed is no error.
pub async fn run(test: Option<&str>, engine: Engine) -> Result<Judgement, Error> {
    let folder = builds::folder()?;
    let suite = builds::suite()?;
    let controller = controller::program()?;
    // An interrupt ends the suite and then, in order, what was started for it; not us before it.
    let _interrupts = signal(SignalKind::interrupt()).map_err(Error::file("SIGINT"))?;
    let name = format!("conformance-{}", std::process::id());
    let mut cluster = Cluster::start(Options { name, ..Options::default() }).await?;
    let kubeconfig = cluster.install_controller()?;
    match engine.fleets() {
        None => cluster.start_controller(CONTROLLER, &controller, &kubeconfig)?,
        Some((_, proxies)) => {
            install_brief_fleets(&cluster, engine, BRIEF)?;
            let mut command = cluster.fleet_controller_command(CONTROLLER, proxies, &controller, &kubeconfig);
            cluster.run(CONTROLLER, &mut command)?;
        }
    }
    // The suite reads the features that the class claims before it waits for anything.
    cluster.await_class(CONTROLLER, engine.class()).await?;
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
    keep(&cluster, CONTROLLER, &controller_log)?;
    let audit = folder.join(engine.file("audit.log"));
    keep(&cluster, "audit", &audit)?;
    let mut unused = if test.is_none() && engine == Engine::Native {
        rights::unused(rights::CONTROLLER, &audit)?
    } else {
        BTreeSet::new()
    };
    unused.retain(|right| !is_beyond_the_suite(right));
    Ok(Judgement { passed, log, controller_log, report, unused })
}

/// Installs what fleets of an engine need, whose class refers to `settings`, an EnvoyProxy; nothing where there are none.
pub(crate) fn install_brief_fleets(cluster: &Cluster, engine: Engine, settings: &str) -> Result<(), Error> {
    let Some((name, _)) = engine.fleets() else { return Ok(()) };
    cluster.install_fleets()?;
    cluster.apply(&brief_fleets(engine.class(), name)?)?;
    cluster.wait(&["crd", "--all"], "condition=Established")?;
    cluster.apply(settings)
}

/// Fleets of little pods that end soon: the suite waits ten seconds for a namespace to go, and no load balancer has to
/// notice here.
fn brief_fleets(class: &str, controller: &str) -> Result<String, Error> {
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

/// What the class refers to.
const BRIEF: &str = "
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {namespace: portcullis, name: brief}
spec:
  concurrency: 1
  shutdown: {drainTimeout: 1s, minDrainDuration: 0s}
";

/// Whether the suite gives no certain occasion to use a right. `tests/controller/verbs.rs` uses every one.
fn is_beyond_the_suite(right: &Right) -> bool {
    let Right { verb, group, resource } = right;
    match &**verb {
        // API servers without streamed lists, and what is read because a watch may be late.
        "list" | "get" => true,
        // Its kinds are not installed.
        "watch" | "update" if group == "gateway.envoyproxy.io" => true,
        // What the profiles have no objects of.
        "update" => BEYOND_PROFILES.contains(&&**resource),
        _ => false,
    }
}

const BEYOND_PROFILES: [&str; 5] = [
    "backendtlspolicies/status",
    "grpcroutes/status",
    "tcproutes/status",
    "tlsroutes/status",
    "udproutes/status",
];

/// Copies what goes with the cluster.
fn keep(cluster: &Cluster, log: &str, path: &Path) -> Result<(), Error> {
    let Some(kept) = cluster.log(log) else { return Ok(()) };
    fs::copy(kept, path).map(drop).map_err(Error::file(path))
}

fn common_flags(cluster: &Cluster, engine: Engine) -> Vec<String> {
    let addresses = cluster.network().gateway_addresses();
    // Far from where allotting begins.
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
