//! Where the cluster is, as every command that reads one is told.

use std::path::PathBuf;

use clap::Args;
use portcullis_cluster::ConnectOptions;
use portcullis_controller::Failure;
use portcullis_inspect::Offline;

/// The cluster to read.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct AccessOptions {
    /// The kubeconfig of the cluster (default with --context: as kubectl)
    #[arg(long, value_name = "FILE")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// The context of the kubeconfig (default: its current one)
    #[arg(long, value_name = "NAME")]
    pub(crate) context: Option<String>,
}

impl AccessOptions {
    pub(crate) fn access(&self) -> ConnectOptions {
        ConnectOptions { kubeconfig: self.kubeconfig.clone(), context: self.context.clone() }
    }

    /// Reads the cluster if an option names one, and `paths` otherwise.
    pub(crate) fn read_cluster_or(&self, paths: &[PathBuf]) -> Result<Offline, Failure> {
        match self.kubeconfig.is_some() || self.context.is_some() {
            true => Offline::read_cluster(&self.access()),
            false => Ok(Offline::read(paths)),
        }
    }
}
