//! `cargo xtask cluster`: a Kubernetes cluster on this machine, with a real control plane.

use std::{fs, process::ExitStatus};

use portcullis_cluster_testing::{
    Bundle, Channel, Cluster, IpFamilies, Networking, Options as ClusterOptions, state,
};
use xtask::process::Failure;
use xtask::tools::{self, CLUSTER_TOOLS};

/// The cluster subcommand.
#[derive(clap::Args)]
pub(crate) struct Options {
    #[command(subcommand)]
    what: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    /// Start a cluster, leave it running, and print how to reach it.
    Up(Up),
    /// Remove a cluster, and the leftovers of crashed ones.
    Down {
        #[command(flatten)]
        which: ClusterName,
        /// Remove every running cluster.
        #[arg(long, conflicts_with = "name")]
        all: bool,
    },
    /// Run the control plane's version of kubectl as an administrator.
    Kubectl {
        #[command(flatten)]
        which: ClusterName,
        /// Arguments for kubectl.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Show the log of a component (etcd, kube-apiserver, kube-controller-manager, kube-scheduler, registry, node, node-kube-proxy) or a pod.
    Logs {
        #[command(flatten)]
        which: ClusterName,
        /// The component or the pod.
        subject: String,
        /// The pod's namespace.
        #[arg(short, long, default_value = "default")]
        namespace: String,
    },
}

#[derive(clap::Args)]
struct ClusterName {
    /// The cluster.
    #[arg(long, default_value = "portcullis")]
    name: String,
}

#[derive(clap::Args)]
struct Up {
    #[command(flatten)]
    which: ClusterName,
    /// Which of the Gateway API's CRDs to install.
    #[arg(long, value_enum, default_value_t)]
    channel: ChannelName,
    /// The Gateway API's release.
    #[arg(long, value_name = "VERSION", default_value = "v1.7.1")]
    gateway_api: String,
    /// The address families of pods, Services and Gateways. IPv6 is reachable only in the cluster's network namespace.
    #[arg(long, value_enum, default_value_t)]
    ip_families: IpFamilies,
    /// Run CoreDNS, for names under `cluster.local`.
    #[arg(long, alias = "addons")]
    dns: bool,
}

#[derive(Clone, Copy, Default, clap::ValueEnum)]
enum ChannelName {
    Standard,
    #[default]
    Experimental,
}

/// Runs the subcommand.
pub(crate) fn run(options: &Options) -> Result<(), Failure> {
    match &options.what {
        Action::Up(up) => start(up),
        Action::Down { which, all } => remove(&which.name, *all),
        Action::Kubectl { which, arguments } => {
            let cluster = Cluster::attach(&which.name).map_err(Failure::other)?;
            finish(cluster.kubectl().args(arguments).status())
        }
        Action::Logs { which, subject, namespace } => show_log(&which.name, subject, namespace),
    }
}

fn start(up: &Up) -> Result<(), Failure> {
    tools::need(&CLUSTER_TOOLS)?;
    let channel = match up.channel {
        ChannelName::Standard => Channel::Standard,
        ChannelName::Experimental => Channel::Experimental,
    };
    let bundle = Bundle { version: up.gateway_api.clone(), channel, ..Bundle::default() };
    let options = ClusterOptions { name: up.which.name.clone(), bundle: Some(bundle) };
    let networking = Networking { families: up.ip_families, dns: up.dns };
    let cluster = block_on(Cluster::start_with(options, networking))?.map_err(Failure::other)?;
    let (kubeconfig, network) = (cluster.kubeconfig(), cluster.network());
    cluster.leave_running().map_err(Failure::other)?;
    println!("export KUBECONFIG={}", kubeconfig.display());
    let gateways: Vec<String> = network.ranges().map(|ranges| ranges.gateways.to_string()).collect();
    println!("# network namespace {}, Gateway addresses {}", network.name(), gateways.join(", "));
    Ok(())
}

fn remove(name: &str, all: bool) -> Result<(), Failure> {
    state::sweep().map_err(Failure::other)?;
    let names = if all { state::names().map_err(Failure::other)? } else { vec![name.to_owned()] };
    for name in names {
        state::remove(&name).map_err(Failure::other)?;
        println!("removed cluster {name}");
    }
    Ok(())
}

fn show_log(name: &str, subject: &str, namespace: &str) -> Result<(), Failure> {
    let cluster = Cluster::attach(name).map_err(Failure::other)?;
    if let Some(log) = cluster.log(subject) {
        print!("{}", fs::read_to_string(&log).map_err(Failure::file(&log))?);
        return Ok(());
    }
    finish(cluster.kubectl().args(["logs", "--namespace", namespace, subject]).status())
}

/// Runs a future on a new runtime.
pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    Ok(runtime.map_err(|error| Failure::Other(error.to_string()))?.block_on(work))
}

fn finish(ended: std::io::Result<ExitStatus>) -> Result<(), Failure> {
    match ended {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(Failure::Other(format!("kubectl: {status}"))),
        Err(error) => Err(Failure::Other(format!("kubectl: {error}"))),
    }
}
