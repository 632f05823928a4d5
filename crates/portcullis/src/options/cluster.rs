//! The options that select a cluster.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use portcullis_api::status::ControllerName;
use portcullis_cluster::ConnectOptions;
use portcullis_controller::FatalError;
use portcullis_inspect::{Offline, ServingOptions};

use crate::progress;

/// The cluster to read.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct AccessOptions {
    /// The kubeconfig file (default with --context: the one kubectl uses)
    #[arg(long, value_name = "FILE")]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// The kubeconfig context (default: the current context)
    #[arg(long, value_name = "NAME")]
    pub(crate) context: Option<String>,
    #[command(flatten)]
    controller_names: ControllerNames,
}

#[derive(Args, Debug, Clone, Default)]
pub(crate) struct ControllerNames {
    /// Also take the cluster's GatewayClasses with this controllerName, such as
    /// gateway.envoyproxy.io/gatewayclass-controller (repeatable)
    #[arg(long, value_name = "NAME", value_parser = controller_name)]
    controller_name: Vec<ControllerName>,
}

impl ControllerNames {
    pub(crate) fn shared(&self) -> Vec<Arc<str>> {
        self.controller_name.iter().map(ControllerName::shared).collect()
    }
}

fn controller_name(text: &str) -> Result<ControllerName, String> {
    ControllerName::new(text)
        .map_err(|_| "expected a domain and a path, such as example.com/gateway-controller".to_owned())
}

impl AccessOptions {
    pub(crate) fn access(&self) -> ConnectOptions {
        ConnectOptions { kubeconfig: self.kubeconfig.clone(), context: self.context.clone() }
    }

    pub(crate) fn controller_names(&self) -> Vec<Arc<str>> {
        self.controller_names.shared()
    }

    pub(crate) fn names_cluster(&self) -> bool {
        self.kubeconfig.is_some() || self.context.is_some()
    }

    /// Reads the cluster if an option names one, and `paths` otherwise: for Envoy if `envoy` is set.
    pub(crate) fn read_cluster_or(
        &self,
        paths: &[PathBuf],
        envoy: bool,
        options: ServingOptions,
    ) -> Result<Offline, FatalError> {
        match self.names_cluster() {
            true => progress::show("Reading the cluster", || {
                Offline::read_cluster(&self.access(), &self.controller_names(), options)
            }),
            false => Ok(progress::show_load(|| Offline::read(paths, envoy, options))),
        }
    }
}
