//! The optional cluster DNS, which is CoreDNS in a pod.

use std::{ffi::OsStr, fs, os::unix::fs::symlink, path::Path, process::Command};

use portcullis_golang::{Output, Program};

use super::{
    Cluster,
    start::{POLL_INTERVAL, PROGRAMS},
};
use crate::{Error, network::FIRST_NODE, programs};

/// The resolv.conf of processes in the cluster's namespace.
const RESOLV_CONF: &str = "resolv.conf";

/// CoreDNS's objects, with the placeholders `$CLUSTER_IP` and `$DOMAIN`.
const COREDNS: &str = include_str!("coredns.yaml");

impl Cluster {
    /// Starts CoreDNS, and waits until a name resolves through its Service's ClusterIP.
    pub(super) async fn start_dns(&self, domain: &str) -> Result<(), Error> {
        let program = Program {
            sources: Path::new(env!("CARGO_MANIFEST_DIR")).join("coredns"),
            name: "coredns",
            toolchain: "auto",
            linker_flags: "-s -w",
            output: Output::Package("."),
        };
        let link = self.folder.join(PROGRAMS).join("coredns");
        symlink(program.build()?, &link).map_err(Error::file(&link))?;
        let nameserver = self.network.primary().dns_service;
        self.apply(&COREDNS.replace("$CLUSTER_IP", &nameserver.to_string()).replace("$DOMAIN", domain))?;
        self.wait(&["--namespace=kube-system", "deployment/coredns"], "condition=Available")?;
        let path = self.folder.join(RESOLV_CONF);
        // These are the search domains of the controller's pod.
        let search = format!("portcullis.svc.{domain} svc.{domain} {domain}");
        fs::write(&path, format!("search {search}\nnameserver {nameserver}\noptions ndots:5\n"))
            .map_err(Error::file(&path))?;
        let mut lookup = self.command_with_dns("getent");
        lookup
            .args(["hosts", &format!("kubernetes.default.svc.{domain}.")])
            .env("RES_OPTIONS", "timeout:1 attempts:1");
        self.wait_until_ready(&format!("{FIRST_NODE}-kube-proxy"), async {
            while programs::output(&mut lookup).is_err() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
        .await
    }

    /// A command that runs a program in the cluster's namespace. With DNS, it resolves names as a pod with
    /// `dnsPolicy: ClusterFirstWithHostNet` does.
    pub(crate) fn command_with_dns(&self, program: impl AsRef<OsStr>) -> Command {
        if !self.network.options().dns {
            return self.network.command(program);
        }
        // `ip netns exec` creates a mount namespace, so the host does not see this mount.
        let mut command = self.network.command("sh");
        command.args(["-c", r#"mount --bind "$0" /etc/resolv.conf && exec "$@""#]);
        command.arg(self.folder.join(RESOLV_CONF)).arg(program);
        command
    }
}
