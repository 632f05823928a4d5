//! The node's command line.

use std::{net::IpAddr, path::PathBuf};

use clap::Parser;
use ipnet::IpNet;

/// A kubelet substitute that runs pods as local processes. Start it as root in the cluster's network namespace,
/// and in a PID namespace of its own, which `hostPID` pods share.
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
    /// The pod CIDR of each family, the primary one first. Each must include an address of the bridge.
    #[arg(long, value_name = "CIDR", value_delimiter = ',', default_value = "10.244.0.0/16")]
    pub pod_cidr: Vec<IpNet>,
    /// The addresses for LoadBalancer Services, one range per family, which must be local. Without this option there
    /// are no load balancers.
    #[arg(long, value_name = "CIDR", value_delimiter = ',')]
    pub load_balancer_cidr: Vec<IpNet>,
    /// Leave the forwarding of Services to kube-proxy, and only assign load balancer addresses.
    #[arg(long)]
    pub kube_proxy: bool,
    /// The name server of pods whose `dnsPolicy` asks for the cluster's. Without this option they use the node's.
    #[arg(long, value_name = "IP")]
    pub cluster_dns: Option<IpAddr>,
    /// The directory for the pods' volumes and overlays. Only this node may use it.
    #[arg(long, value_name = "FOLDER")]
    pub state: PathBuf,
    /// The cgroup v2 directory in which the pods' cgroups are created. Only this node may use it.
    #[arg(long, value_name = "FOLDER")]
    pub cgroup: PathBuf,
    /// The binary built from testing/cluster/exec-server, which serves `kubectl exec`.
    #[arg(long, value_name = "FILE")]
    pub exec_server: PathBuf,
    /// A YAML or JSON map from image name patterns (`*` matches any text) to {command: […], args: […], env: {…}},
    /// or to {runc: {portcullis: BINARY}} or {runc: {envoy: BINARY}}. The first match wins.
    #[arg(long, value_name = "FILE")]
    pub images: PathBuf,
}
