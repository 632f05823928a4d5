//! InferencePools in a cluster, with the Inference Extension's reference endpoint picker and model servers that stream
//! tokens (`testing/inference`).

use std::{
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::Command,
};

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, api::ListParams};
use portcullis_golang::{INFERENCE_EXTENSION, Output, Program};
use portcullis_testkit::workspace;

use crate::{
    Additions, Cluster, Error, Networking, Options,
    conformance::{Engine, install_fleet_prerequisites},
    controller, programs,
    registry::{Images, Programs},
};

/// The namespace of the pools and their Gateways.
pub const NAMESPACE: &str = "inference";

/// The pool of `examples/inference-pool`, after which its picker's objects are named.
const EXAMPLE_POOL: &str = "llm";

/// The pool's CRD in the extension's module.
const CRD: &str = "config/crd/bases/inference.networking.k8s.io_inferencepools.yaml";

/// The target ports of every [`Pool`].
pub const TARGET_PORTS: [u16; 2] = [8000, 8001];

/// The EnvoyProxy of both classes. Envoy's statistics by route are off, because the benchmark compares with it.
const ENVOY_PROXY: &str = "
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: {namespace: portcullis, name: brief}
spec:
  concurrency: 1
  shutdown: {drainTimeout: 1s, minDrainDuration: 0s}
  telemetry: {accessLog: {disable: true}, metrics: {prometheus: {disable: true}}}
";

/// An InferencePool of model servers, with its own picker.
#[derive(Clone, Copy, Debug)]
pub struct Pool {
    /// Its name, and the label `app` of its pods.
    pub name: &'static str,
    /// The number of its pods.
    pub replicas: u8,
    /// Its `appProtocol`.
    pub app_protocol: &'static str,
    /// Its picker's `failureMode`.
    pub failure_mode: &'static str,
}

impl Pool {
    /// A pool of two pods with the API's defaults.
    #[must_use]
    pub const fn new(name: &'static str) -> Self {
        Self { name, replicas: 2, app_protocol: "http", failure_mode: "FailClose" }
    }

    /// The name of its picker's Deployment and Service.
    #[must_use]
    pub fn picker(&self) -> String {
        format!("{}-picker", self.name)
    }

    fn manifests(&self) -> Result<String, Error> {
        let path = example().join("picker.yaml");
        let picker = fs::read_to_string(&path).map_err(Error::file(&path))?;
        let pool = include_str!("inference.yaml")
            .replace("@NAME@", self.name)
            .replace("@REPLICAS@", &self.replicas.to_string())
            .replace("@APP_PROTOCOL@", self.app_protocol)
            .replace("@FAILURE_MODE@", self.failure_mode);
        Ok(format!("{pool}---\n{}", picker.replace(EXAMPLE_POOL, self.name)))
    }
}

/// The folder of the example.
#[must_use]
pub fn example() -> PathBuf {
    workspace::root().join("examples/inference-pool")
}

/// The binary of the model server, which is also its load generator.
///
/// # Errors
/// If Go is not installed or the build fails.
pub fn model_server() -> Result<PathBuf, Error> {
    build("model-server", "testing/inference/model-server", Output::Package("."))
}

/// The extension's conformance suite as a test binary, which takes the flags of `go test` and its own.
pub(crate) fn conformance_suite() -> Result<PathBuf, Error> {
    build("inference-extension-suite", "testing/inference", Output::Tests)
}

fn build(name: &'static str, sources: &str, output: Output) -> Result<PathBuf, Error> {
    let program = Program {
        sources: workspace::root().join(sources),
        name,
        toolchain: "auto",
        linker_flags: "-s -w",
        output,
    };
    Ok(program.build()?)
}

fn images() -> Result<Images, Error> {
    let package = Output::Package("sigs.k8s.io/gateway-api-inference-extension/cmd/lwepp");
    let picker = build("lwepp", "testing/inference", package)?;
    let image = |program: &Path| Programs::run("/program", program).into();
    Ok(Images::from([
        ("lwepp".to_owned(), image(&picker)),
        ("model-server".to_owned(), image(&model_server()?)),
    ]))
}

/// The name of an engine's Gateway, and of its controller's process.
#[must_use]
pub const fn gateway_name(engine: Engine) -> &'static str {
    match engine {
        Engine::Native | Engine::NativeFleet => "native",
        Engine::Envoy => "envoy",
    }
}

impl Cluster {
    /// Starts a cluster whose registry has the picker and the model server. It lacks the pool's CRD.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_for_inference(options: Options) -> Result<Self, Error> {
        let additions = Additions { images: images()?, ..Additions::default() };
        Self::start_with_additions(options, Networking::default(), additions).await
    }

    /// Installs the CRD of InferencePool, and waits until it is established.
    ///
    /// # Errors
    /// If the module cannot be downloaded, or the API server rejects the CRD.
    pub fn install_inference_pool_crd(&self) -> Result<(), Error> {
        let path = INFERENCE_EXTENSION.folder()?.join(CRD);
        self.apply(&fs::read_to_string(&path).map_err(Error::file(&path))?)?;
        self.wait_for_crds()
    }

    /// Starts a fleet controller with the RBAC of `deploy/`, and a Gateway of one pod in [`NAMESPACE`]. Returns its address.
    ///
    /// # Errors
    /// If the controller or the fleet does not start.
    pub async fn start_inference_gateway(&mut self, engine: Engine) -> Result<Ipv4Addr, Error> {
        let name = gateway_name(engine);
        let kubeconfig = self.install_controller()?;
        let command = self.fleet_controller_command(name, name, &controller::program()?, &kubeconfig);
        self.start_gateway(engine, command).await
    }

    /// Like [`Self::start_inference_gateway`], beside the other engine's. This controller is an administrator, because the
    /// RBAC of `deploy/` allows only one Lease.
    ///
    /// # Errors
    /// If the controller or the fleet does not start.
    pub async fn start_second_inference_gateway(&mut self, engine: Engine) -> Result<Ipv4Addr, Error> {
        let name = gateway_name(engine);
        let program = controller::program()?;
        let xds_port = controller::XDS_PORT + 1;
        let mut command =
            self.fleet_controller_command_on(xds_port, name, name, &program, &self.kubeconfig());
        command.args(["--admin=off", "--lease=portcullis/second", "--xds-secret=portcullis/second-xds"]);
        self.start_gateway(engine, command).await
    }

    async fn start_gateway(&mut self, engine: Engine, mut controller: Command) -> Result<Ipv4Addr, Error> {
        let name = gateway_name(engine);
        install_fleet_prerequisites(self, engine, ENVOY_PROXY)?;
        self.run(name, &mut controller)?;
        self.await_class(name, engine.class()).await?;
        self.apply(&gateway_manifests(name, engine.class()))?;
        self.wait(&["--namespace", NAMESPACE, "gateway", name], "condition=Programmed")?;

        let mut get = self.kubectl();
        get.args(["get", "gateway", name, "--namespace", NAMESPACE]);
        let address = programs::output(get.arg("--output=jsonpath={.status.addresses[0].value}"))?;
        address.parse().map_err(|_| Error::Measurement(format!("{address:?} is not an IPv4 address")))
    }

    /// Creates pools with their pods and pickers, and waits until all are ready.
    ///
    /// # Errors
    /// If the API server rejects an object, or a pod does not start.
    pub fn start_pools(&self, pools: &[Pool]) -> Result<(), Error> {
        for pool in pools {
            self.apply(&pool.manifests()?)?;
        }
        self.wait(&["--namespace", NAMESPACE, "deployment", "--all"], "condition=Available")
    }

    /// The pods in [`NAMESPACE`] that match a label selector.
    ///
    /// # Errors
    /// If they cannot be listed.
    pub async fn inference_pods(&self, selector: &str) -> Result<Vec<Pod>, Error> {
        let pods: Api<Pod> = Api::namespaced(self.client().await?, NAMESPACE);
        Ok(pods.list(&ListParams::default().labels(selector)).await?.items)
    }
}

fn gateway_manifests(name: &str, class: &str) -> String {
    format!(
        "apiVersion: v1
kind: Namespace
metadata: {{name: {NAMESPACE}}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {{namespace: {NAMESPACE}, name: {name}}}
spec:
  gatewayClassName: {class}
  listeners: [{{name: http, protocol: HTTP, port: 80}}]
"
    )
}
