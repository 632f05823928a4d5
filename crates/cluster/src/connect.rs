//! Creates an API server client, from a kubeconfig or the in-cluster configuration.

mod credentials;
mod exec;
mod http_client;
mod kubeconfig;
mod pacer;
mod proxy;
mod retries;
mod transport;

use std::path::PathBuf;

use kube::Client;
use kube::config::{Config, Kubeconfig, KubeconfigError};
pub(crate) use retries::THROTTLED_REASON;
pub(crate) use transport::{Probe, ResponseTimeout};

/// How to reach and authenticate to the API server. With neither field set, the in-cluster configuration is used.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectOptions {
    /// The kubeconfig file. If only a context is given, the default locations apply (`$KUBECONFIG`,
    /// `~/.kube/config`).
    pub kubeconfig: Option<PathBuf>,
    /// The kubeconfig context. Defaults to the current context.
    pub context: Option<String>,
}

impl ConnectOptions {
    /// If neither field is set, selects the current context of the default kubeconfig, if there is one.
    #[must_use]
    pub fn or_current_context(self) -> ConnectOptions {
        if self != ConnectOptions::default() {
            return self;
        }
        let context = default_kubeconfig().ok().and_then(|kubeconfig| kubeconfig.current_context);
        ConnectOptions { context, ..self }
    }
}

/// Reads the kubeconfig at `$KUBECONFIG`, or else at `$HOME/.kube/config`, as kubectl does.
///
/// If `HOME` is not set, [`Kubeconfig::read`] would ask the C library's name service (NSS) for the home directory, which can
/// crash a statically linked binary. So in that case only `$KUBECONFIG` is used.
fn default_kubeconfig() -> Result<Kubeconfig, KubeconfigError> {
    if std::env::var_os("HOME").is_some_and(|home| !home.is_empty()) {
        return Kubeconfig::read();
    }
    Kubeconfig::from_env()?.ok_or(KubeconfigError::FindPath)
}

/// Why a client could not be created.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The kubeconfig cannot be read, or lacks the requested context.
    #[error("kubeconfig: {0}")]
    Kubeconfig(#[from] KubeconfigError),
    /// Not in a pod, or its ServiceAccount is not mounted.
    #[error("not in a pod, and no kubeconfig was given: {0}")]
    InCluster(#[from] kube::config::InClusterError),
    /// The configuration is unusable, for example because its certificates cannot be read.
    #[error("cannot create an API server client: {0}")]
    Client(#[from] kube::Error),
    /// The kubeconfig's CA certificates cannot be read.
    #[error("kubeconfig: cannot read the certificate authority: {0}")]
    CertificateAuthority(String),
    /// The token file cannot be read, or the credential plugin failed.
    #[error("{0}")]
    Credentials(String),
    /// The proxy's URL in this setting or environment variable is invalid.
    #[error("{0} is not an http, https or socks5 URL")]
    Proxy(&'static str),
}

/// Creates a client. No request is sent yet, but a credential plugin is run.
///
/// # Errors
/// When the kubeconfig or the pod's ServiceAccount cannot be read or used.
pub async fn connect(connect_options: &ConnectOptions) -> Result<Client, ConnectError> {
    let context = connect_options.context.as_deref();
    let (mut config, proxy_url) = match (&connect_options.kubeconfig, context) {
        (None, None) => (Config::incluster()?, None),
        (Some(path), _) => kubeconfig::load(Kubeconfig::read_from(path)?, context)?,
        (None, Some(_)) => kubeconfig::load(default_kubeconfig()?, context)?,
    };

    config.proxy_url =
        proxy::select(&config.cluster_url, proxy_url.as_deref(), |name| std::env::var(name).ok())?;
    transport::client(config).await
}
