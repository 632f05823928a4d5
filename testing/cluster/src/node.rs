//! A kubelet substitute that runs pods as local processes in their own Linux namespaces.
//!
//! It does not pull images (a table maps them to local programs) or enforce resource limits.
//! The containers of Portcullis and Envoy run under [`runc`], with their security contexts. Others run as root.
//!
//! Read in this order: [`registration`] (the Node object), [`pods`] (scheduling), [`pod`] (a pod's lifecycle) with
//! [`sources`] and [`volumes`] (its Secrets, ConfigMaps and tokens), [`sandbox`] and [`network`] (its namespaces),
//! [`container`] (runs and restarts) with [`launch`] (its process) and [`probes`], [`status`] (the pod status,
//! computed from [`state`]), [`logs`] and [`server`] (`kubectl logs`), [`exec`] (`kubectl exec`).
//! [`balancer`] implements LoadBalancer and NodePort Services, and [`dns`] writes resolv.conf.

mod balancer;
mod container;
pub(crate) mod dns;
mod environment;
mod exec;
mod expansion;
mod fields;
mod images;
mod launch;
mod limits;
mod logs;
mod network;
mod options;
mod pod;
mod pods;
mod probes;
mod registration;
mod runc;
mod sandbox;
mod server;
mod sources;
mod state;
mod status;
mod tools;
mod volumes;

use std::{
    collections::BTreeMap,
    fs, io,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::sleep,
};

pub(crate) use self::sandbox::SANDBOX_CGROUP;
use self::{
    balancer::Balancer, exec::Executor, images::Images, launch::Mount, limits::RETRY, logs::Logs,
    network::Network, registration::Registration, server::Server,
};
pub use self::{images::ImagesError, options::Options, server::ServerError, tools::ToolError};
use crate::Cgroup;

/// Why the node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The kubeconfig is invalid.
    #[error("kubeconfig: {0}")]
    Kubeconfig(#[from] KubeconfigError),
    /// The API client cannot be created.
    #[error("client: {0}")]
    Client(#[from] kube::Error),
    /// The image table cannot be loaded.
    #[error(transparent)]
    Images(#[from] ImagesError),
    /// The bridge cannot be used.
    #[error(transparent)]
    Network(#[from] ToolError),
    /// The endpoint for logs and exec cannot be opened.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// The state directory or another system resource cannot be used.
    #[error("{what}: {cause}")]
    System {
        /// The resource.
        what: String,
        /// The I/O error.
        #[source]
        cause: io::Error,
    },
}

/// State shared by all pods of the node.
pub(crate) struct Node {
    client: Client,
    name: String,
    network: Network,
    cluster_dns: Option<IpAddr>,
    images: Images,
    image_store: images::Store,
    /// The environment variables with the API server's address.
    api_server_env: BTreeMap<String, String>,
    host_mounts: Vec<Mount>,
    logs: Logs,
    executor: Executor,
    /// The parent of the pods' cgroups.
    cgroup: Cgroup,
    state: PathBuf,
}

impl Node {
    /// The parent of the pods' directories, which are named by UID.
    pub(crate) fn pods_folder(&self) -> PathBuf {
        pods_folder(&self.state)
    }

    /// Stands in for the host's root when a `hostPath` is created.
    pub(crate) fn host_folder(&self) -> PathBuf {
        self.state.join("host")
    }
}

fn pods_folder(state: &Path) -> PathBuf {
    state.join("pods")
}

/// Runs the node until SIGTERM or SIGINT, which also stops its pods' processes. The Pod objects remain, and the
/// next node with this name runs them again.
///
/// # Errors
/// When the node cannot start.
pub async fn run(options: Options) -> Result<(), NodeError> {
    let system = |what: &str| {
        let what = what.to_owned();
        move |cause| NodeError::System { what, cause }
    };
    let mut terminate = signal(SignalKind::terminate()).map_err(system("SIGTERM"))?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(system("SIGINT"))?;
    let images = Images::read(&options.images)?;
    let kubeconfig = Kubeconfig::read_from(&options.kubeconfig)?;
    let config = Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
    let api_server_env = api_server_env(&config.cluster_url);
    let client = Client::try_from(config)?;
    let network = Network::open(&options.bridge, &options.pod_cidr).await?;
    let server = Server::bind(network.host).await?;
    clean(&options.state).map_err(system("state folder"))?;
    let balancer = Balancer::new(client.clone(), network.hosts(), &options);
    let registration = Registration {
        name: options.name.clone(),
        hosts: network.hosts(),
        pods: options.pod_cidr.clone(),
        port: server.port().map_err(system("endpoint"))?,
    };
    let cgroup = Cgroup::at(options.cgroup);
    cgroup.pods().remove().map_err(system("the cgroups of a previous node"))?;
    let node = Arc::new(Node {
        client: client.clone(),
        name: options.name,
        network,
        cluster_dns: options.cluster_dns,
        images,
        image_store: images::Store::new(options.state.join("images")),
        api_server_env,
        host_mounts: launch::host_mounts(cgroup.path()).map_err(system("/proc/self/mountinfo"))?,
        logs: Logs::default(),
        executor: Executor::new(options.exec_server),
        cgroup,
        state: options.state.clone(),
    });
    let work = async {
        register(&registration, &client).await;
        let balancing = async {
            if let Some(balancer) = balancer {
                balancer.run().await;
            }
        };
        futures::join!(
            pods::run(Arc::clone(&node)),
            registration.keep_alive(&client),
            server.serve(node),
            balancing
        )
    };
    tokio::select! {
        _ = work => {}
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    clean(&options.state).map_err(system("state folder"))
}

/// Registers the node, retrying until it succeeds.
async fn register(registration: &Registration, client: &Client) {
    while let Err(error) = registration.register(client).await {
        tracing::warn!(%error, "cannot register the node; retrying");
        sleep(RETRY).await;
    }
    tracing::info!(name = registration.name, addresses = ?registration.hosts, "registered");
}

/// Removes the pod directories left by a previous node.
fn clean(state: &Path) -> io::Result<()> {
    match fs::remove_dir_all(pods_folder(state)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => fs::create_dir_all(state),
    }
}

/// The environment variables through which in-cluster clients find the API server. They hold the address that the
/// node uses, because the `kubernetes` Service's ClusterIP works only with kube-proxy.
fn api_server_env(api_server: &http::Uri) -> BTreeMap<String, String> {
    let port = api_server.port_u16().unwrap_or(443);
    BTreeMap::from([
        (
            "KUBERNETES_SERVICE_HOST".to_owned(),
            api_server.host().unwrap_or_default().trim_matches(['[', ']']).to_owned(),
        ),
        ("KUBERNETES_SERVICE_PORT".to_owned(), port.to_string()),
    ])
}
