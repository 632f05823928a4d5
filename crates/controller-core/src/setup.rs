//! The control plane's runtime and its client for the API server.

use portcullis_cluster::{Client, ConnectError, ConnectOptions};
use tokio::runtime::{Builder, Runtime};

use crate::FatalError;

/// A single-threaded runtime for everything except the data plane. Fails if file descriptors have run out.
pub fn runtime() -> Result<Runtime, FatalError> {
    Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| FatalError::new(format!("cannot start: {error}")).hint("raise the open file limit"))
}

/// Creates a client for the API server. Uses the in-cluster configuration unless `options` selects a cluster.
///
/// # Errors
/// If there is no usable kubeconfig or ServiceAccount.
pub async fn connect(options: &ConnectOptions) -> Result<Client, FatalError> {
    portcullis_cluster::connect(options).await.map_err(|error| connect_failure(&error, options))
}

/// The error for a failure to create the client, with a hint if selecting another cluster may help.
fn connect_failure(error: &ConnectError, options: &ConnectOptions) -> FatalError {
    let failure = FatalError::new(error.to_string());

    // The cluster was found, and the problem lies in its credentials or its proxy. Selecting another would not help.
    if matches!(error, ConnectError::Credentials(_) | ConnectError::Proxy(_)) {
        return failure;
    }

    if options.kubeconfig.is_some() || options.context.is_some() {
        failure.hint("`kubectl config get-contexts` lists the available contexts")
    } else {
        failure.hint("outside a pod, select the cluster with --kubeconfig or --context")
    }
}
