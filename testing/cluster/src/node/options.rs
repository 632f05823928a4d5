//! The node's command line.

use std::path::PathBuf;

use clap::Parser;
use ipnet::Ipv4Net;

/// A kubelet substitute that runs pods as local processes. Start it as root in the cluster's network namespace.
#[derive(Clone, Debug, Parser)]
#[command(name = "portcullis-test-node")]
pub struct Options {
    /// The kubeconfig for the API server.
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: PathBuf,
    /// The Node's name.
    #[arg(long, value_name = "NODE")]
    pub name: String,
    /// The bridge that connects the pods. Its address is the node's.
    #[arg(long, value_name = "BRIDGE")]
    pub bridge: String,
    /// The pod CIDR, which must include the bridge's address.
    #[arg(long, value_name = "CIDR", default_value = "10.244.0.0/16")]
    pub pod_cidr: Ipv4Net,
    /// The addresses for LoadBalancer Services, which must be local. Without this option there are no load
    /// balancers.
    #[arg(long, value_name = "CIDR")]
    pub load_balancer_cidr: Option<Ipv4Net>,
    /// The directory for the pods' volumes and overlays. Only this node may use it.
    #[arg(long, value_name = "FOLDER")]
    pub state: PathBuf,
    /// A YAML or JSON map from image name patterns (`*` matches any text) to {command: […], args: […], env: {…}}.
    /// The first match wins.
    #[arg(long, value_name = "FILE")]
    pub images: PathBuf,
}
