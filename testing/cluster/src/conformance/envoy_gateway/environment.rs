//! The cluster that the tests expect: Envoy Gateway's CRDs and GatewayClasses, programs in place of the tests' images,
//! a rate limit service, Prometheus, and the controller.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use portcullis_golang::{Module, Output, Program, rate_limit_service};
use portcullis_testkit::workspace;

use super::{DRIVER, suite_folder};
use crate::{
    Additions, Cluster, Error, Networking, Options,
    conformance::{CONTROLLER, Engine, NATIVE_CONTROLLER_NAME, echo_basic},
    controller, programs,
    registry::{Images, Programs},
};

/// The plural names of Envoy Gateway's CRDs.
const CRDS: [&str; 8] = [
    "backends",
    "backendtrafficpolicies",
    "clienttrafficpolicies",
    "envoyextensionpolicies",
    "envoypatchpolicies",
    "envoyproxies",
    "httproutefilters",
    "securitypolicies",
];

/// The namespace of Envoy Gateway's own pods, which the tests require.
const NAMESPACE: &str = "envoy-gateway-system";

/// The namespace, the GatewayClasses and Redis, with the placeholder `$CONTROLLER_NAME`.
const PREREQUISITES: &str = include_str!("prerequisites.yaml");

/// The rate limit service, with the placeholder `$XDS_ADDRESS`.
const RATE_LIMIT_SERVICE: &str = include_str!("rate-limit-service.yaml");

/// The port on which the controller serves the rate limit service's configuration.
const RATE_LIMIT_XDS_PORT: u16 = 18_001;

/// The manifests use the beta version of ClusterTrustBundle, which is not served by default.
const SERVE_BETA_TRUST_BUNDLES: &str =
    "--runtime-config=certificates.k8s.io/v1beta1/clustertrustbundles=true";

/// Starts a cluster, and waits until the controller has accepted the suite's GatewayClass.
pub(super) async fn start(engine: Engine) -> Result<Cluster, Error> {
    let controller = controller::program()?;
    let additions = Additions {
        images: images()?,
        apiserver_arguments: &[SERVE_BETA_TRUST_BUNDLES],
        ..Additions::default()
    };
    let options = Options { name: format!("envoy-gateway-{}", std::process::id()), ..Options::default() };
    let networking = Networking { dns: true, ..Networking::default() };
    let mut cluster = Cluster::start_with_additions(options, networking, additions).await?;
    install_crds(&cluster)?;
    let controller_name = engine.fleets().map_or(NATIVE_CONTROLLER_NAME, |(name, _)| name);
    cluster.apply(&PREREQUISITES.replace("$CONTROLLER_NAME", controller_name))?;
    start_controller(&mut cluster, engine, &controller).await?;
    start_rate_limit_service(&cluster)?;
    start_prometheus(&cluster)?;
    Ok(cluster)
}

/// The substitutes for the tests' images.
fn images() -> Result<Images, Error> {
    let backends = build_backends()?;
    let backend = |server| Programs::run("/backends", &backends).argument(server);
    let suite = suite_folder()?;
    let static_files = backend("static-files")
        // The tests pin this module by its digest, which is that of the module for the OCI test.
        .file("/plugin.wasm", &suite.join("test/e2e/testdata/wasm/plugin.wasm"))
        // The tests' tokens are signed for the key set of Envoy Gateway's example.
        .file("/jwks.json", &suite.join("examples/kubernetes/jwt/jwks.json"));
    // A Job creates a user and a client with these two programs. The substitute has both already.
    let keycloak = backend("keycloak")
        .tools(&["bash"])
        .file("/opt/keycloak/bin/kcadm.sh", Path::new("/usr/bin/true"))
        .file("/opt/keycloak/bin/kcreg.sh", Path::new("/usr/bin/true"));
    let images = [
        ("coredns", backend("dns")),
        ("echoserver", Programs::run("/echo-basic", &echo_basic()?)),
        ("gateway-envoy-ext-auth", Programs::run("/envoy-ext-auth", &backends)),
        ("gateway-grpc-ext-proc", backend("ext-proc")),
        ("gateway-preserve-case-backend", backend("preserve-case")),
        ("gateway-static-file-server", static_files),
        ("keycloak", keycloak),
        ("prometheus", Programs::run("/prometheus", Path::new("/usr/bin/prometheus"))),
        ("ratelimit", Programs::run("/ratelimit", &rate_limit_service()?)),
        ("redis", Programs::run("/redis-server", Path::new("/usr/bin/redis-server"))),
    ];
    Ok(images.into_iter().map(|(name, image)| (name.to_owned(), image.into())).collect())
}

fn build_backends() -> Result<PathBuf, Error> {
    let program = Program {
        sources: workspace::root().join(DRIVER).join("backends"),
        name: "envoy-gateway-backends",
        toolchain: "auto",
        linker_flags: "-s -w",
        output: Output::Package("."),
    };
    Ok(program.build()?)
}

fn install_crds(cluster: &Cluster) -> Result<(), Error> {
    let mut command = cluster.kubectl();
    command.args(["apply", "--server-side"]);
    for plural in CRDS {
        command.arg("--filename").arg(Module::envoy_gateway_crd(plural)?);
    }
    programs::output(&mut command)?;
    cluster.wait_for_crds()
}

async fn start_controller(cluster: &mut Cluster, engine: Engine, program: &Path) -> Result<(), Error> {
    let kubeconfig = cluster.install_controller()?;
    let mut command = match engine.fleets() {
        None => cluster.controller_command(CONTROLLER, program, &kubeconfig),
        Some((_, engine_name)) => {
            cluster.install_fleets()?;
            cluster.fleet_controller_command(CONTROLLER, engine_name, program, &kubeconfig)
        }
    };
    command.arg(format!("--rate-limit-service=ratelimit.{NAMESPACE}.svc.cluster.local:8081"));
    command.arg(format!("--rate-limit-xds-listen={}", rate_limit_xds_address(cluster)));
    // A call that times out is not counted, and a busy test machine exceeds the default.
    command.arg("--rate-limit-timeout=5s");
    command.arg("--enable-envoy-patch-policy");
    cluster.run(CONTROLLER, &mut command)?;
    cluster.await_class(CONTROLLER, "envoy-gateway").await
}

fn rate_limit_xds_address(cluster: &Cluster) -> SocketAddr {
    SocketAddr::new(cluster.network().address_for_pods(), RATE_LIMIT_XDS_PORT)
}

/// Starts the service once Redis is ready, because it exits if it cannot connect.
fn start_rate_limit_service(cluster: &Cluster) -> Result<(), Error> {
    let wait_for = |deployment| cluster.wait(&["--namespace", NAMESPACE, deployment], "condition=Available");
    wait_for("deployment/redis")?;
    let xds_address = rate_limit_xds_address(cluster);
    cluster.apply(&RATE_LIMIT_SERVICE.replace("$XDS_ADDRESS", &xds_address.to_string()))?;
    wait_for("deployment/ratelimit")
}

/// Starts Prometheus, and waits for its address, because the tests read that only once.
fn start_prometheus(cluster: &Cluster) -> Result<(), Error> {
    let manifest = workspace::root().join(DRIVER).join("prometheus.yaml");
    cluster.apply(&fs::read_to_string(&manifest).map_err(Error::file(&manifest))?)?;
    let wait_for = |object, state| cluster.wait(&["--namespace", "monitoring", object], state);
    wait_for("deployment/prometheus", "condition=Available")?;
    wait_for("service/prometheus", "jsonpath={.status.loadBalancer.ingress[0].ip}")
}
