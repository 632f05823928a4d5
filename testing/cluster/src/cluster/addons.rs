//! The optional add-ons: kube-proxy in nftables mode, and CoreDNS.

use std::{
    ffi::OsStr,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use portcullis_golang::{Output, Program};

use super::{Cluster, start::NODE};
use crate::{Error, node::dns::ResolvConf, programs};

const KUBE_PROXY: &str = "kube-proxy";

/// The resolv.conf of processes in the cluster's namespace.
const RESOLV_CONF: &str = "resolv.conf";

/// The namespace of the controller's pod, which is the first of those processes' search domains.
const NAMESPACE: &str = "portcullis";

/// CoreDNS's objects, with the placeholder `$CLUSTER_IP`.
const COREDNS: &str = include_str!("coredns.yaml");

/// Present if the kernel has `br_netfilter`. It is on by default in a new network namespace.
const BRIDGE_NETFILTER: &str = "/proc/sys/net/bridge/bridge-nf-call-iptables";

/// The binary built from `testing/cluster/addons`. Its first argument selects the add-on.
pub(super) fn program() -> Result<PathBuf, Error> {
    let program = Program {
        sources: Path::new(env!("CARGO_MANIFEST_DIR")).join("addons"),
        name: "addons",
        toolchain: "auto",
        linker_flags: "-s -w",
        output: Output::Package("."),
    };
    Ok(program.build()?)
}

impl Cluster {
    /// Starts the add-ons, and waits until a name resolves through the DNS Service's ClusterIP.
    pub(super) async fn start_addons(&mut self, program: &Path) -> Result<(), Error> {
        self.network.route_services()?;
        self.run(KUBE_PROXY, &mut self.kube_proxy(program))?;
        let nameserver = self.network.primary().dns_service;
        // The node's image table runs CoreDNS's image from this path.
        let link = self.folder.join("programs/addons");
        symlink(program, &link).map_err(Error::file(&link))?;
        self.apply(&COREDNS.replace("$CLUSTER_IP", &nameserver.to_string()))?;
        self.wait(&["--namespace=kube-system", "deployment/coredns"], "condition=Available")?;
        let path = self.folder.join(RESOLV_CONF);
        fs::write(&path, ResolvConf::cluster_first(nameserver, NAMESPACE).to_string())
            .map_err(Error::file(&path))?;
        let mut lookup = self.command_with_dns("getent");
        lookup
            .args(["hosts", "kubernetes.default.svc.cluster.local."])
            .env("RES_OPTIONS", "timeout:1 attempts:1");
        self.wait_until_ready(KUBE_PROXY, async {
            while programs::output(&mut lookup).is_err() {
                tokio::time::sleep(super::start::POLL_INTERVAL).await;
            }
        })
        .await
    }

    fn kube_proxy(&self, program: &Path) -> Command {
        let mut command = self.network.command(program);
        command.args([KUBE_PROXY, "--proxy-mode=nftables", "--hostname-override", NODE]);
        command.arg("--kubeconfig").arg(self.kubeconfig());
        command.args(["--cluster-cidr", &self.network.cidrs(|ranges| ranges.pods)]);
        // The size of the conntrack table is a setting of the whole host, which must not change.
        command.arg("--conntrack-max-per-core=0");
        if !Path::new(BRIDGE_NETFILTER).exists() {
            // Responses between pods would cross the bridge without being translated back.
            command.arg("--masquerade-all");
        }
        command
    }

    /// A command that runs a program in the cluster's namespace. With add-ons, it resolves names as a pod with
    /// `dnsPolicy: ClusterFirstWithHostNet` does.
    pub(crate) fn command_with_dns(&self, program: impl AsRef<OsStr>) -> Command {
        if !self.network.options().addons {
            return self.network.command(program);
        }
        // `ip netns exec` creates a mount namespace, so the host does not see this mount.
        let mut command = self.network.command("sh");
        command.args(["-c", r#"mount --bind "$0" /etc/resolv.conf && exec "$@""#]);
        command.arg(self.folder.join(RESOLV_CONF)).arg(program);
        command
    }
}
