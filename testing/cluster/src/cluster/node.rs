//! Starting the nodes.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Command,
};

use k8s_openapi::api::core::v1::Node;
use kube::Api;
use portcullis_golang::{Output, Program};

use super::{
    Cluster, make_folder,
    start::{NODE_KUBECONFIG, wait_for_object},
};
use crate::{
    Cgroup, Error,
    cgroup::{self, Hierarchy},
    network::NodeNetwork,
    node::settings::{KUBELET_CONFIG, Settings},
    registry,
};

/// Present if the kernel has `br_netfilter`. It is on by default in a new network namespace.
const BRIDGE_NETFILTER: &str = "/proc/sys/net/bridge/bridge-nf-call-iptables";

/// Moves the shell into each cgroup before `--`, and then runs the remaining arguments.
const JOIN_CGROUPS: &str = r#"until [ "$1" = -- ]; do echo 0 > "$1"; shift; done; shift; exec "$@""#;

impl Cluster {
    /// Starts a node as the process of its name. `init` is the binary `portcullis-test-node`.
    pub(super) fn start_node(&mut self, node: &NodeNetwork, init: &Path, domain: &str) -> Result<(), Error> {
        let folder = make_folder(&self.folder, node.name)?;
        let settings = Settings {
            folder: folder.clone(),
            addresses: node.addresses.clone(),
            registry: self.registry_address(),
            cluster_dns: self.network.options().dns.then(|| self.network.primary().dns_service),
            cluster_domain: domain.to_owned(),
            client_ca: self.folder.join("ca.crt"),
        };
        settings.write()?;

        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", node.namespace_file().display()));
        command.args([
            "unshare",
            "--mount",
            "--pid",
            "--uts",
            "--ipc",
            "--fork",
            "--kill-child",
            "--mount-proc",
        ]);
        command.args(["sh", "-e", "-c", JOIN_CGROUPS, "sh"]).args(self.create_cgroups(node.name)?);
        command.args(["--", "unshare", "--cgroup"]).arg(init);
        command.args(["init", "--name", node.name, "--folder"]).arg(&folder);
        command.args(self.kubernetes.command_line("kubelet"));
        command.arg("--config").arg(folder.join(KUBELET_CONFIG));
        command.arg("--kubeconfig").arg(self.folder.join(NODE_KUBECONFIG));
        command.args(["--node-ip", &node.address_list()]);
        self.run(node.name, &mut command)
    }

    /// Waits until a node is ready, and starts its kube-proxy, which reads the node's addresses only once.
    pub(super) async fn await_node(&mut self, node: &NodeNetwork) -> Result<(), Error> {
        let nodes = Api::all(self.client().await?);
        self.wait_until_ready(node.name, wait_for_object(nodes, node.name, is_ready)).await?;

        let mut command = Command::new("ip");
        command.args(["netns", "exec", &node.namespace]).args(self.kubernetes.command_line("kube-proxy"));
        command.args(["--proxy-mode=nftables", "--hostname-override", node.name]);
        command.arg("--kubeconfig").arg(self.kubeconfig());
        command.args(["--cluster-cidr", &self.network.cidrs(|ranges| ranges.pods)]);
        // Tests change endpoints and expect traffic at once. The option applies to nftables too.
        command.arg("--iptables-min-sync-period=50ms");
        // These are settings of the whole machine, which must not change.
        command.args(["--conntrack-max-per-core=0", "--oom-score-adj=0"]);
        if !Path::new(BRIDGE_NETFILTER).exists() {
            // Responses between pods would cross the bridge without being translated back.
            command.arg("--masquerade-all");
        }
        self.run(&format!("{}-kube-proxy", node.name), &mut command)
    }

    /// Starts kube-router's NetworkPolicy controller, whose rules are in the node's network namespace.
    ///
    /// The Kubernetes project's kube-network-policies needs a kernel with `CONFIG_NFT_QUEUE`, which small ones lack.
    pub(super) fn start_policy_engine(&mut self, node: &NodeNetwork) -> Result<(), Error> {
        let program = Program {
            sources: Path::new(env!("CARGO_MANIFEST_DIR")).join("kube-router"),
            name: "kube-router",
            toolchain: "auto",
            linker_flags: "-s -w",
            output: Output::Package("."),
        };
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &node.namespace]).arg(program.build()?).arg(node.name);
        self.run(&format!("{}-kube-router", node.name), command.env("KUBECONFIG", self.kubeconfig()))
    }

    /// Where the nodes pull their images.
    pub(super) fn registry_address(&self) -> SocketAddr {
        (self.network.address(), registry::PORT).into()
    }

    /// Creates a node's cgroup in each hierarchy, and returns the files with which a process joins them.
    fn create_cgroups(&self, node: &str) -> Result<Vec<PathBuf>, Error> {
        let hierarchies = cgroup::hierarchies().map_err(Error::file("/proc/self/cgroup"))?;
        let create = |cluster: &Cgroup| {
            cluster.create()?;
            if hierarchies == [Hierarchy::Unified] {
                cluster.child("..").enable_controllers()?;
                cluster.enable_controllers()?;
            }
            let cgroup = cluster.child(node);
            cgroup.create().map(|()| cgroup.procs_file())
        };
        self.cgroups.iter().map(|cluster| create(cluster).map_err(Error::file(cluster.path()))).collect()
    }
}

fn is_ready(node: Option<&Node>) -> bool {
    let conditions = node.and_then(|node| node.status.as_ref()?.conditions.as_ref());
    conditions.into_iter().flatten().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}
