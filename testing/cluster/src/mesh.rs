//! A cluster with the mesh: DNS, the chart's release, the mesh tests' echo image, and pods
//! to call from.

use std::{fs, time::Duration};

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client, ResourceExt,
    api::{ListParams, PostParams},
    runtime::wait::{await_condition, conditions::is_pod_running},
};
use portcullis_golang::{Module, Output, Program, TOOLCHAIN};
use portcullis_testkit::{wait_for_async, workspace};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{
    Additions, Cluster, Error, IpFamilies, Networking, Options, chart, controller, programs,
    registry::{PAUSE_IMAGE, Programs},
};

/// The name of the release, of its namespace, of the controller's Deployment and of the XMesh.
pub const NAME: &str = "portcullis";

/// The name of the DaemonSet.
pub const DAEMON_SET: &str = "portcullis-mesh";

/// The label that enrols the pods of a namespace.
pub const ENROLMENT_LABEL: &str = "portcullis.dev/mesh=enabled";

/// The image of the suite's mesh tests, which is Istio's `app`.
pub const ECHO_IMAGE: &str = "registry.k8s.io/gateway-api/conformance/echo-advanced:v0.1.0";

/// The module that pins Istio's version.
const ECHO_SOURCES: &str = "testing/conformance/echo-advanced";

const POD_TIMEOUT: Duration = Duration::from_secs(60);

const VALUES: &str = "{replicas: 1, fleet: {engine: native}, mesh: {enabled: true}}";

const NAMESPACE: &str = "apiVersion: v1
kind: Namespace
metadata: {name: portcullis, labels: {pod-security.kubernetes.io/enforce: privileged}}
";

impl Cluster {
    /// Starts a cluster with DNS that can run [`ECHO_IMAGE`]. Call [`Self::install_mesh`] next.
    ///
    /// # Errors
    /// As [`Self::start_with`], or if Istio's programs do not build.
    pub async fn start_for_mesh(
        options: Options,
        families: IpFamilies,
        mut additions: Additions,
    ) -> Result<Self, Error> {
        additions.images.insert("echo-advanced".to_owned(), echo_image()?.into());
        Self::start_with_additions(options, Networking { families, dns: true }, additions).await
    }

    /// Installs the chart with `mesh.enabled`, and waits until the DaemonSet is ready and the XMesh is accepted.
    ///
    /// # Errors
    /// If the API server rejects an object, or a wait times out.
    pub fn install_mesh(&self) -> Result<(), Error> {
        controller::program()?; // the registry makes the image from it
        self.apply(NAMESPACE)?;
        self.apply(&chart::render(NAME, NAME, VALUES)?)?;
        self.wait(&["--namespace", NAME, "deployment", NAME], "condition=Available")?;
        let rollout = ["rollout", "status", "--namespace", NAME, "daemonset", DAEMON_SET, "--timeout=60s"];
        programs::output(self.kubectl().args(rollout))?;
        self.wait(&["xmesh", NAME], "create")?;
        self.wait(&["xmesh", NAME], r#"jsonpath={.status.conditions[?(@.type=="Accepted")].status}=True"#)
    }

    /// The status of the release's pods and the output of their containers, including that of the previous run.
    ///
    /// # Errors
    /// If the pods cannot be listed.
    pub fn mesh_logs(&self) -> Result<String, Error> {
        #[derive(Deserialize)]
        struct List {
            items: Vec<Pod>,
        }
        let kubectl =
            |arguments: &[&str]| programs::output(self.kubectl().args(["--namespace", NAME]).args(arguments));
        let pods = serde_json::from_str::<List>(&kubectl(&["get", "pods", "--output=json"])?);
        let mut sections = vec![kubectl(&["get", "pods"])?];
        for pod in pods.map_or_default(|list| list.items) {
            let name = pod.metadata.name.unwrap_or_default();
            for container in pod.status.and_then(|status| status.container_statuses).unwrap_or_default() {
                let logs = |previous| kubectl(&["logs", &name, "--container", &container.name, previous]);
                if let Ok(previous) = logs("--previous=true") {
                    sections.push(format!("== {name} {}, previous run\n{previous}", container.name));
                }
                // A container that never started has no output, and its state says why.
                let current = logs("--previous=false").unwrap_or_else(|_| json!(container.state).to_string());
                sections.push(format!("== {name} {}\n{current}", container.name));
            }
        }
        Ok(sections.join("\n"))
    }
}

/// Creates a pod with one container.
///
/// # Panics
/// If the API server keeps rejecting it.
pub async fn create_pod(pods: &Api<Pod>, name: &str, labels: Value, container: Value) {
    let spec = json!({"containers": [container], "automountServiceAccountToken": false});
    let pod = json!({"metadata": {"name": name, "labels": labels}, "spec": spec});
    // It is refused until the namespace has its ServiceAccount.
    wait_for_async("the pod is created", async || {
        let pod = Pod::deserialize(&pod).map_err(kube::Error::SerdeError)?;
        pods.create(&PostParams::default(), &pod).await
    })
    .await;
}

/// Starts a pod that does nothing, for [`Cluster::in_pod_network`].
///
/// # Errors
/// If it does not start in time.
pub async fn start_idle_pod(pods: &Api<Pod>, name: &str, labels: Value) -> Result<Pod, Error> {
    let idle = json!({"name": "idle", "image": PAUSE_IMAGE});
    create_pod(pods, name, labels, idle).await;
    match timeout(POD_TIMEOUT, await_condition(pods.clone(), name, is_pod_running())).await {
        Ok(Ok(Some(pod))) => Ok(pod),
        other => Err(Error::Measurement(format!("pod {name} is not running: {other:?}"))),
    }
}

/// The DaemonSet's only pod.
///
/// # Errors
/// If there is none, or several.
pub async fn daemon_pod(client: Client) -> Result<Pod, Error> {
    let selector = ListParams::default().labels(&format!("app.kubernetes.io/name={DAEMON_SET}"));
    let pods = Api::<Pod>::namespaced(client, NAME).list(&selector).await?.items;
    let [pod] = pods.try_into().map_err(|pods: Vec<Pod>| {
        let names: Vec<String> = pods.iter().map(ResourceExt::name_any).collect();
        Error::Measurement(format!("the DaemonSet has the pods {names:?}"))
    })?;
    Ok(pod)
}

/// Istio at the version that runs in place of [`ECHO_IMAGE`].
pub(crate) fn istio() -> Result<Module, Error> {
    let go_mod = workspace::root().join(ECHO_SOURCES).join("go.mod");
    let go_mod = fs::read_to_string(&go_mod).map_err(Error::file(&go_mod))?;
    Ok(Module::new("istio.io/istio", "latest", TOOLCHAIN).as_required_by(&go_mod))
}

/// The substitute for [`ECHO_IMAGE`]. Source: Istio's `pkg/test/echo/docker/Dockerfile.app`.
fn echo_image() -> Result<Programs, Error> {
    let build = |name, package| {
        let sources = workspace::root().join(ECHO_SOURCES);
        Program {
            sources,
            name,
            toolchain: TOOLCHAIN,
            linker_flags: "-s -w",
            output: Output::Package(package),
        }
        .build()
    };
    let certificates = istio()?.folder()?.join("tests/testdata/certs/dns");
    let server = build("istio-echo-server", "istio.io/istio/pkg/test/echo/cmd/server")?;
    let client = build("istio-echo-client", "istio.io/istio/pkg/test/echo/cmd/client")?;
    Ok(Programs::run("/usr/local/bin/server", &server)
        .file("/usr/local/bin/client", &client)
        .file("/cert.crt", &certificates.join("cert-chain.pem"))
        .file("/cert.key", &certificates.join("key.pem")))
}
