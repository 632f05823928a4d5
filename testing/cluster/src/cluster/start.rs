//! Starting a cluster, one component after the other.

use std::{
    fmt::Debug,
    fs,
    net::SocketAddr,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    time::Duration,
};

use k8s_openapi::api::core::v1::{Node, ServiceAccount};
use kube::{Api, Client, Resource, runtime::wait::await_condition};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use super::{Cluster, Options, addons, make_folder};
use crate::{
    Error, certificates, conformance, control_plane, controller, kubeconfig, network::Networking,
    node_program, privileges, processes::ProcessId, state,
};

const ETCD: &str = "etcd";
pub(super) const API_SERVER: &str = "kube-apiserver";
const CONTROLLER_MANAGER: &str = "kube-controller-manager";
/// The node's name.
pub(crate) const NODE: &str = "node";
/// The node's kubeconfig. The node passes its server address on to pods.
pub(super) const NODE_KUBECONFIG: &str = "node.kubeconfig";

/// How long a component may take to be ready; on an idle machine none takes more than 5 s.
const READY_TIMEOUT: Duration = Duration::from_secs(120);

/// The interval between readiness checks.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The audit policy: log every request by a ServiceAccount and whether it was allowed, so that granted and used
/// permissions can be compared.
const AUDIT_POLICY: &str = "apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- {level: Metadata, userGroups: ['system:serviceaccounts']}
- {level: None}
";

/// What a test suite needs beyond the standard cluster.
#[derive(Debug, Default)]
pub(crate) struct Additions {
    /// More entries for the node's table of images: a pattern and its program.
    pub(crate) images: Vec<(&'static str, serde_json::Value)>,
    /// More arguments for kube-apiserver, until it is restarted.
    pub(crate) apiserver_arguments: &'static [&'static str],
}

impl Cluster {
    /// Starts a cluster and waits until its node can run pods. Builds any missing binaries first.
    ///
    /// # Errors
    /// If privileges are missing, a cluster with this name is running, or a component does not become ready.
    pub async fn start(options: Options) -> Result<Self, Error> {
        Self::start_with(options, Networking::default()).await
    }

    /// Like [`Self::start`], with other address families or with add-ons, which it also waits for.
    ///
    /// # Errors
    /// As [`Self::start`], or if the kernel lacks IPv6 or nftables when they are needed.
    pub async fn start_with(options: Options, networking: Networking) -> Result<Self, Error> {
        Self::start_with_additions(options, networking, Additions::default()).await
    }

    pub(crate) async fn start_with_additions(
        options: Options,
        networking: Networking,
        additions: Additions,
    ) -> Result<Self, Error> {
        privileges::require()?;
        let program = control_plane::program()?;
        let node = node_program::build()?;
        let echo_basic = conformance::echo_basic()?;
        let addons = networking.addons.then(addons::program).transpose()?;
        let (network, cgroup) = state::claim(&options.name, ProcessId::current(), networking)?;
        let mut cluster = Self {
            folder: state::folder(&options.name),
            network,
            cgroup,
            name: options.name,
            program,
            components: Vec::new(),
            remove_on_drop: true,
        };
        cluster.write_files(&images(&echo_basic, &programs(&cluster.folder)?, additions.images))?;
        cluster.start_component(ETCD, control_plane::etcd(&cluster.folder))?;
        cluster.start_apiserver(additions.apiserver_arguments).await?;
        if let Some(bundle) = &options.bundle {
            cluster.install(bundle)?;
        }
        cluster.start_component(CONTROLLER_MANAGER, control_plane::controller_manager(&cluster.folder))?;
        cluster.start_node(&node)?;
        cluster.await_pods().await?;
        if let Some(program) = addons {
            cluster.start_addons(&program).await?;
        }
        Ok(cluster)
    }

    fn write_files(&self, images: &str) -> Result<(), Error> {
        make_folder(&self.folder, "logs")?;
        certificates::write(&self.folder, self.network)?;
        let token = certificates::token()?;
        let save = |name: &str, text: &str| {
            let path = self.folder.join(name);
            fs::write(&path, text).map_err(Error::file(&path))
        };
        save("tokens.csv", &format!("{token},admin,admin,system:masters\n"))?;
        save("audit.yaml", AUDIT_POLICY)?;
        save("images.yaml", images)?;
        let kubeconfig = |path: &Path, address| {
            let server = SocketAddr::new(address, control_plane::API_PORT);
            kubeconfig::write(path, server, &self.folder.join("ca.crt"), &token)
        };
        kubeconfig(&self.kubeconfig(), self.network.address().into())?;
        kubeconfig(&self.folder.join(NODE_KUBECONFIG), self.network.address_for_pods())
    }

    /// Starts kube-apiserver with additional arguments and waits until it is ready.
    pub(super) async fn start_apiserver(&mut self, extra_arguments: &[&str]) -> Result<(), Error> {
        let mut arguments = control_plane::apiserver(&self.folder, self.network);
        arguments.extend(extra_arguments.iter().map(|&argument| argument.to_owned()));
        self.start_component(API_SERVER, arguments)?;
        let client = self.client().await?;
        self.wait_until_ready(API_SERVER, async {
            while !is_ready(&client).await {
                sleep(POLL_INTERVAL).await;
            }
        })
        .await
    }

    /// Waits until pods can be created and run.
    async fn await_pods(&self) -> Result<(), Error> {
        let client = self.client().await?;
        let accounts: Api<ServiceAccount> = Api::default_namespaced(client.clone());
        self.wait_until_ready(
            CONTROLLER_MANAGER,
            wait_for_object(accounts, "default", |account| account.is_some()),
        )
        .await?;
        self.wait_until_ready(NODE, wait_for_object(Api::all(client), NODE, is_node_ready)).await
    }

    /// Starts a control plane component.
    fn start_component(&mut self, name: &str, arguments: Vec<String>) -> Result<(), Error> {
        let mut command = self.network.command(&self.program);
        self.run(name, command.args(arguments))
    }

    /// Waits for `readiness`, which signals that a component is ready. Fails if the component exits first.
    pub(crate) async fn wait_until_ready(
        &self,
        name: &str,
        readiness: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        let Some(component) = self.components.iter().find(|component| component.name == name) else {
            return Ok(());
        };
        let ended = async {
            while component.id.is_alive() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let ready_or_exited = async {
            tokio::select! {
                () = readiness => Ok(()),
                () = ended => Err(component.unready("ended")),
            }
        };
        timeout(READY_TIMEOUT, ready_or_exited)
            .await
            .unwrap_or_else(|_| Err(component.unready("did not get ready")))
    }
}

/// Waits until an object satisfies a condition.
pub(crate) async fn wait_for_object<K>(objects: Api<K>, name: &str, condition: fn(Option<&K>) -> bool)
where
    K: Clone + Debug + Send + DeserializeOwned + Resource + 'static,
{
    // Retry if the watch cannot be started.
    while await_condition(objects.clone(), name, condition).await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
}

async fn is_ready(client: &Client) -> bool {
    let Ok(request) = http::Request::get("/readyz").body(Vec::new()) else { return false };
    client.request_text(request).await.is_ok()
}

fn is_node_ready(node: Option<&Node>) -> bool {
    let conditions = node.and_then(|node| node.status.as_ref()?.conditions.as_ref());
    conditions.into_iter().flatten().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// The table that maps images to local programs. The `portcullis` binary need not be built yet. `envoy` is looked
/// up in the `programs` directory, and may be missing unless a pod uses its image.
fn images(echo_basic: &Path, programs: &Path, additions: Vec<(&str, serde_json::Value)>) -> String {
    let mut table = serde_json::json!({
        "*/echo-basic:*": {"command": [echo_basic]},
        "*/cert-manager-acmesolver:*": {"command": [programs.join("cert-manager"), "acmesolver"]},
        "*/coredns:*": {"command": [programs.join("addons"), "coredns"]},
        "*portcullis:*": {"runc": {"portcullis": controller::path()}},
        "*/envoy:*": {"runc": {"envoy": programs.join("envoy")}},
    });
    if let Some(table) = table.as_object_mut() {
        table.extend(additions.into_iter().map(|(pattern, program)| (pattern.to_owned(), program)));
    }
    table.to_string()
}

/// Creates the directory of programs that the table of images refers to.
fn programs(cluster: &Path) -> Result<PathBuf, Error> {
    let folder = make_folder(cluster, "programs")?;
    match portcullis_envoy::program() {
        Ok(envoy) => symlink(envoy, folder.join("envoy")).map_err(Error::file(&folder))?,
        Err(error) => tracing::warn!(%error, "there is no Envoy for pods"),
    }
    Ok(folder)
}
