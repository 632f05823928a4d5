//! Starting a cluster, one component after the other.

use std::{fmt::Debug, fs, net::SocketAddr, path::Path, time::Duration};

use k8s_openapi::api::core::v1::ServiceAccount;
use kube::{Api, Client, Resource, runtime::wait::await_condition};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

use super::{Cluster, Options, make_folder};
use crate::{
    Error, certificates,
    control_plane::{self, Kubernetes},
    kubeconfig,
    network::Networking,
    node_program, privileges,
    processes::ProcessId,
    registry::{Images, all_images},
    state,
};

pub(super) const API_SERVER: &str = "kube-apiserver";
pub(super) const CONTROLLER_MANAGER: &str = "kube-controller-manager";
/// The kubelets' kubeconfig.
pub(super) const NODE_KUBECONFIG: &str = "node.kubeconfig";
/// The directory of programs that the registry's images refer to.
pub(super) const PROGRAMS: &str = "programs";

const DEFAULT_DOMAIN: &str = "cluster.local";

/// How long a component may take to be ready; on an idle machine none takes more than 10 s.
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
pub struct Additions {
    /// More images for the registry.
    pub images: Images,
    /// More arguments for kube-apiserver, until it is restarted.
    pub apiserver_arguments: &'static [&'static str],
    /// Another release of Kubernetes than the default one.
    pub kubernetes: Option<Kubernetes>,
    /// Whether it has a second node. That needs an IPv4 cluster.
    pub second_node: bool,
    /// The DNS domain of Services, in place of `cluster.local`.
    pub cluster_domain: Option<&'static str>,
    /// Whether NetworkPolicies are enforced. That needs an IPv4 cluster, and another Go build.
    pub enforces_network_policies: bool,
}

impl Cluster {
    /// Starts a cluster and waits until its node can run pods. Builds any missing binaries first.
    ///
    /// # Errors
    /// If privileges are missing, a cluster with this name is running, or a component does not become ready.
    pub async fn start(options: Options) -> Result<Self, Error> {
        Self::start_with(options, Networking::default()).await
    }

    /// Like [`Self::start`], with other address families or with DNS, which it also waits for.
    ///
    /// # Errors
    /// As [`Self::start`], or if the kernel lacks IPv6 when that is needed.
    pub async fn start_with(options: Options, networking: Networking) -> Result<Self, Error> {
        Self::start_with_additions(options, networking, Additions::default()).await
    }

    /// Like [`Self::start_with`], with what a suite needs beyond that.
    ///
    /// # Errors
    /// As [`Self::start_with`].
    pub async fn start_with_additions(
        options: Options,
        networking: Networking,
        additions: Additions,
    ) -> Result<Self, Error> {
        privileges::require()?;
        let default_release = Kubernetes::default_release()?;
        let node_program = node_program::build()?;
        let (network, cgroups) = state::claim(&options.name, ProcessId::current(), networking)?;
        let mut cluster = Self {
            folder: state::folder(&options.name),
            network,
            cgroups,
            name: options.name,
            kubernetes: additions.kubernetes.unwrap_or_else(|| default_release.clone()),
            default_release,
            components: Vec::new(),
            remove_on_drop: true,
        };
        cluster.write_files()?;
        cluster.start_registry(&node_program, additions.images)?;
        cluster.start_control_plane(additions.apiserver_arguments).await?;
        cluster.start_load_balancer(&node_program)?;
        let mut nodes = vec![network.first_node()];
        if additions.second_node {
            nodes.push(network.add_second_node()?);
        }
        let domain = additions.cluster_domain.unwrap_or(DEFAULT_DOMAIN);
        nodes.iter().try_for_each(|node| cluster.start_node(node, &node_program, domain))?;
        if let Some(bundle) = &options.bundle {
            cluster.install(bundle)?;
        }
        for node in &nodes {
            cluster.await_node(node).await?;
            if additions.enforces_network_policies {
                cluster.start_policy_engine(node)?;
            }
        }
        cluster.await_default_account().await?;
        if networking.dns {
            cluster.start_dns(domain).await?;
        }
        Ok(cluster)
    }

    fn write_files(&self) -> Result<(), Error> {
        make_folder(&self.folder, "logs")?;
        certificates::write(&self.folder, self.network)?;
        let token = certificates::token()?;
        let save = |name: &str, text: &str| {
            let path = self.folder.join(name);
            fs::write(&path, text).map_err(Error::file(&path))
        };
        save("tokens.csv", &format!("{token},admin,admin,system:masters\n"))?;
        save("audit.yaml", AUDIT_POLICY)?;
        let kubeconfig = |path: &Path, address| {
            let server = SocketAddr::new(address, control_plane::API_PORT);
            kubeconfig::write(path, server, &self.folder.join("ca.crt"), &token)
        };
        kubeconfig(&self.kubeconfig(), self.network.address().into())?;
        kubeconfig(&self.folder.join(NODE_KUBECONFIG), self.network.address_for_pods())
    }

    fn start_registry(&mut self, program: &Path, more_images: Images) -> Result<(), Error> {
        let images = all_images(&make_folder(&self.folder, PROGRAMS)?, more_images)?;
        let file = self.folder.join("images.json");
        fs::write(&file, serde_json::json!(images).to_string()).map_err(Error::file(&file))?;
        let mut command = self.network.command(program);
        self.run("registry", command.arg("registry").arg(self.registry_address().to_string()).arg(file))
    }

    async fn start_control_plane(&mut self, apiserver_arguments: &[&str]) -> Result<(), Error> {
        let mut etcd = self.network.command("env");
        etcd.args(self.default_release.command_line("etcd"));
        self.run("etcd", etcd.args(control_plane::etcd(&self.folder)))?;
        self.start_apiserver(apiserver_arguments).await?;
        self.start_component(CONTROLLER_MANAGER, control_plane::controller_manager(&self.folder))?;
        self.start_component("kube-scheduler", control_plane::scheduler(&self.folder))
    }

    fn start_load_balancer(&mut self, program: &Path) -> Result<(), Error> {
        let mut command = self.network.command(program);
        command.args(["load-balancer", &self.network.cidrs(|ranges| ranges.load_balancers)]);
        self.run("load-balancer", command.env("KUBECONFIG", self.kubeconfig()))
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

    /// Waits until pods can be created.
    async fn await_default_account(&self) -> Result<(), Error> {
        let accounts: Api<ServiceAccount> = Api::default_namespaced(self.client().await?);
        let exists = wait_for_object(accounts, "default", |account| account.is_some());
        self.wait_until_ready(CONTROLLER_MANAGER, exists).await
    }

    /// Starts a component of the control plane.
    fn start_component(&mut self, name: &str, arguments: Vec<String>) -> Result<(), Error> {
        let mut command = self.network.command("env");
        self.run(name, command.args(self.kubernetes.command_line(name)).args(arguments))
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
