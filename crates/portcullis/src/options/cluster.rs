//! The options that select a cluster.

use std::path::PathBuf;

use clap::Args;
use portcullis_cluster::ConnectOptions;
use portcullis_controller::FatalError;
use portcullis_inspect::Offline;

/// The cluster to read.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct AccessOptions {
    /// The kubeconfig file (default with --context: the one kubectl uses)
    #[arg(long, value_name = "FILE")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// The kubeconfig context (default: the current context)
    #[arg(long, value_name = "NAME")]
    pub(crate) context: Option<String>,
}

impl AccessOptions {
    pub(crate) fn access(&self) -> ConnectOptions {
        ConnectOptions { kubeconfig: self.kubeconfig.clone(), context: self.context.clone() }
    }

    /// Reads the cluster if an option names one, and `paths` otherwise.
    pub(crate) fn read_cluster_or(&self, paths: &[PathBuf]) -> Result<Offline, FatalError> {
        match self.kubeconfig.is_some() || self.context.is_some() {
            true => Offline::read_cluster(&self.access()),
            false => Ok(Offline::read(paths)),
        }
    }
}
