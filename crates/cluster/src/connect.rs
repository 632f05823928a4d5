//! Creates an API server client, from a kubeconfig or the in-cluster configuration.

use std::path::PathBuf;

use kube::Client;
use kube::config::{Config, KubeConfigOptions, Kubeconfig};

/// How to reach and authenticate to the API server. With neither field set, the in-cluster configuration is used.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectOptions {
    /// The kubeconfig file. If only a context is given, the default locations apply (`$KUBECONFIG`,
    /// `~/.kube/config`).
    pub kubeconfig: Option<PathBuf>,
    /// The kubeconfig context. Defaults to the current context.
    pub context: Option<String>,
}

/// Why a client could not be created.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The kubeconfig cannot be read, or lacks the requested context.
    #[error("kubeconfig: {0}")]
    Kubeconfig(#[from] kube::config::KubeconfigError),
    /// Not in a pod, or its ServiceAccount is not mounted.
    #[error("not in a pod, and no kubeconfig was given: {0}")]
    InCluster(#[from] kube::config::InClusterError),
    /// The configuration is unusable, for example because its certificates cannot be read.
    #[error("cannot create an API server client: {0}")]
    Client(#[from] kube::Error),
}

/// Creates a client. No request is sent yet.
///
/// # Errors
/// When the kubeconfig or the pod's ServiceAccount cannot be read or used.
pub async fn connect(connect_options: &ConnectOptions) -> Result<Client, ConnectError> {
    let options =
        KubeConfigOptions { context: connect_options.context.clone(), ..KubeConfigOptions::default() };
    let config = match (&connect_options.kubeconfig, &connect_options.context) {
        (None, None) => Config::incluster()?,
        (Some(path), _) => Config::from_custom_kubeconfig(Kubeconfig::read_from(path)?, &options).await?,
        (None, Some(_)) => Config::from_custom_kubeconfig(Kubeconfig::read()?, &options).await?,
    };
    Ok(Client::try_from(config)?)
}
