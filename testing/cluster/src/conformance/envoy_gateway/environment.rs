//! The cluster that the tests expect: Envoy Gateway's CRDs and GatewayClasses, programs in place of the tests' images,
//! a rate limit service, and the controller.

use std::{
    env, fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use portcullis_golang::{Module, Output, Program, rate_limit_service};
use portcullis_testkit::workspace;
use serde_json::json;
use tempfile::TempDir;

use super::{DRIVER, suite_folder};
use crate::{
    Cluster, Error, Networking, Options,
    cluster::start::Additions,
    conformance::{CONTROLLER, Engine, NATIVE_CONTROLLER_NAME, echo_basic},
    controller, programs,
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

/// Shell functions in place of the programs with which a Job creates a user and a client. The stand-in has both already.
const KEYCLOAK_TOOLS: &str = "/opt/keycloak/bin/kcadm.sh() { :; }\n/opt/keycloak/bin/kcreg.sh() { :; }\n";

/// A cluster in which the controller has accepted the suite's GatewayClass.
pub(super) struct Environment {
    pub(super) cluster: Cluster,
    /// Holds a copy of the `backends` binary. The DNS pods mount a volume at `/root`, which hides the build cache.
    _programs: TempDir,
}

impl Environment {
    pub(super) async fn start(engine: Engine) -> Result<Self, Error> {
        let controller = controller::program()?;
        let programs = TempDir::new().map_err(Error::file(env::temp_dir()))?;
        let additions =
            Additions { images: images(programs.path())?, apiserver_arguments: &[SERVE_BETA_TRUST_BUNDLES] };
        let options = Options { name: format!("envoy-gateway-{}", std::process::id()), ..Options::default() };
        let networking = Networking { addons: true, ..Networking::default() };
        let mut cluster = Cluster::start_with_additions(options, networking, additions).await?;
        install_crds(&cluster)?;
        let controller_name = engine.fleets().map_or(NATIVE_CONTROLLER_NAME, |(name, _)| name);
        cluster.apply(&PREREQUISITES.replace("$CONTROLLER_NAME", controller_name))?;
        start_controller(&mut cluster, engine, &controller).await?;
        start_rate_limit_service(&cluster)?;
        Ok(Self { cluster, _programs: programs })
    }
}

/// The programs that run in place of images, by image name.
fn images(folder: &Path) -> Result<Vec<(&'static str, serde_json::Value)>, Error> {
    let backends = folder.join("backends");
    fs::copy(build_backends()?, &backends).map_err(Error::file(&backends))?;
    // The tests pin the static file server's module by its digest, which is that of the module for the OCI test.
    let module = suite_folder()?.join("test/e2e/testdata/wasm/plugin.wasm");
    fs::copy(&module, folder.join("plugin.wasm")).map_err(Error::file(&module))?;
    // The tests' tokens are signed for the key set of Envoy Gateway's example.
    let jwks = suite_folder()?.join("examples/kubernetes/jwt/jwks.json");
    fs::copy(&jwks, folder.join("jwks.json")).map_err(Error::file(&jwks))?;
    let keycloak_tools = folder.join("keycloak-tools.sh");
    fs::write(&keycloak_tools, KEYCLOAK_TOOLS).map_err(Error::file(&keycloak_tools))?;
    Ok(vec![
        ("*/echoserver:*", json!({"command": [echo_basic()?]})),
        ("coredns/coredns", json!({"command": [backends, "dns"]})),
        ("envoyproxy/gateway-grpc-ext-proc*", json!({"command": [backends, "ext-proc"]})),
        ("envoyproxy/gateway-envoy-ext-auth*", json!({"files": {"/envoy-ext-auth": backends}})),
        ("envoyproxy/gateway-preserve-case-backend", json!({"command": [backends, "preserve-case"]})),
        ("envoyproxy/gateway-static-file-server", json!({"command": [backends, "static-files"]})),
        (
            "quay.io/keycloak/keycloak:*",
            json!({"command": [backends, "keycloak"], "env": {"BASH_ENV": keycloak_tools}}),
        ),
        ("curlimages/curl:*", json!({"command": ["curl"]})),
        ("envoyproxy/ratelimit", json!({"command": [rate_limit_service()?]})),
        ("redis", json!({"command": ["redis-server"]})),
    ])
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
