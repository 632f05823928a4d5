//! A pod's PID, network, mount and UTS namespaces, and its cgroup.
//!
//! They last as long as their init process, an idle shell. It dies with its parent (`unshare --kill-child`), which
//! dies with the node (`setpriv --pdeathsig`). The kernel then kills the rest of the PID namespace, so no process
//! of a pod survives the node, however the node exits. A `hostPID` pod's processes end with its cgroup, or with the
//! node's PID namespace.

use std::{fs, net::IpAddr, process::Stdio};

use k8s_openapi::api::core::v1::PodSpec;
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    process::{Child, Command},
    time::timeout,
};

use super::{
    limits::SANDBOX_TIMEOUT,
    network::{Lease, Network},
    tools::{self, ToolError},
};
use crate::Cgroup;

/// The cgroup of the init process, below the pod's. No container can have this name.
pub(crate) const SANDBOX_CGROUP: &str = "_sandbox";

/// The init process: it reports that it is ready, waits until stdin is closed, then sleeps and reaps orphans.
const INIT_SCRIPT: &str =
    r#"hostname "$1" 2>/dev/null; echo ready; read -r go; while :; do sleep 1000000; done"#;

/// A pod's namespaces.
#[derive(Debug)]
pub(crate) struct Sandbox {
    parent: Child,
    /// The init process's PID in the node's PID namespace.
    init_pid: Pid,
    /// Empty for a `hostNetwork` pod.
    leases: Vec<Lease>,
    host: IpAddr,
    /// The parent of its containers' cgroups.
    pub(crate) cgroup: Cgroup,
}

impl Sandbox {
    /// Creates the namespaces. A `hostNetwork` pod gets no network namespace, and a `hostPID` pod no PID namespace.
    ///
    /// # Errors
    /// If privileges are missing, or the interface of the address's previous owner still exists. A retry uses
    /// another address.
    pub(crate) async fn start(
        name: &str,
        spec: &PodSpec,
        network: &Network,
        cgroup: Cgroup,
    ) -> Result<Self, ToolError> {
        let mut parent = tools::start(&mut init_command(name, spec))?;
        let init_pid = timeout(SANDBOX_TIMEOUT, wait_for_init(&mut parent)).await;
        let init_pid = init_pid.map_err(|_| ToolError::failed("unshare", "no namespaces in time"))??;
        let mut sandbox = Self { parent, init_pid, leases: Vec::new(), host: network.host, cgroup };
        if spec.host_network != Some(true) {
            let leases = network.lease().ok_or_else(|| ToolError::failed("ip", "no address is left"))?;
            network.attach(init_pid, &leases).await?;
            sandbox.leases = leases;
        }
        // As with a container runtime, the pod's cgroup has no process until its network is configured.
        let cgroup = sandbox.cgroup.child(SANDBOX_CGROUP);
        let moved = cgroup
            .create()
            .and_then(|()| fs::write(cgroup.procs_file(), init_pid.as_raw_nonzero().to_string()));
        moved.map_err(|error| ToolError::failed("cgroup", error.to_string()))?;
        drop(sandbox.parent.stdin.take());
        Ok(sandbox)
    }

    /// The pod's primary address.
    pub(crate) fn address(&self) -> IpAddr {
        self.leases.first().map_or(self.host, |lease| lease.address)
    }

    /// The pod's address of each family, the primary one first.
    pub(crate) fn addresses(&self, network: &Network) -> Vec<IpAddr> {
        if self.leases.is_empty() {
            network.hosts()
        } else {
            self.leases.iter().map(|lease| lease.address).collect()
        }
    }

    /// A command that runs a program in the namespaces and in a cgroup; the program is the only child of the
    /// command's process.
    pub(crate) fn enter(&self, cgroup: &Cgroup) -> Command {
        let mut command = nsenter(self.init_pid, cgroup);
        command.args(["--pid", "--mount", "--uts"]);
        command
    }

    /// Kills every process of the pod, which removes the namespaces, and removes the cgroup.
    pub(crate) async fn end(mut self) {
        // The init process exits only after all others (pid_namespaces(7)), and its parent after that.
        if let Err(error) = kill_process(self.init_pid, Signal::KILL) {
            tracing::debug!(%error, "the pod's init process has already exited");
        }
        if let Err(error) = self.parent.wait().await {
            tracing::warn!(%error, "cannot wait for the pod's namespaces");
        }
        remove_cgroup(self.cgroup).await;
    }
}

async fn remove_cgroup(cgroup: Cgroup) {
    let removed = tokio::task::spawn_blocking(move || cgroup.remove()).await;
    if let Err(error) = removed.unwrap_or_else(|error| Err(error.into())) {
        tracing::warn!(%error, "cannot remove the pod's cgroup");
    }
}

/// `nsenter`, already in the network namespace of `target` and in a cgroup. The caller adds the other namespaces.
pub(crate) fn nsenter(target: Pid, cgroup: &Cgroup) -> Command {
    let target = target.as_raw_nonzero().to_string();
    let mut command = Command::new("nsenter");
    // The network comes first, so that no process of a pod's cgroup is ever in another network namespace.
    command.args(["--target", &target, "--net", "sh", "-e", "-c", r#"echo 0 > "$0"; exec "$@""#]);
    command.arg(cgroup.procs_file()).args(["nsenter", "--target", &target]);
    command
}

fn init_command(name: &str, spec: &PodSpec) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare", "--mount", "--uts", "--fork", "--kill-child"]);
    // Propagate the host's unmounts, because a deleted network namespace survives while it is mounted anywhere.
    command.args(["--propagation", "slave"]);
    if spec.host_pid != Some(true) {
        command.args(["--pid", "--mount-proc"]);
    }
    if spec.host_network != Some(true) {
        command.arg("--net");
    }
    command.args(["sh", "-c", INIT_SCRIPT, "sh", name]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

async fn wait_for_init(parent: &mut Child) -> Result<Pid, ToolError> {
    let failed = |message: &str| ToolError::failed("unshare", message);
    let output = parent.stdout.take().ok_or_else(|| failed("no output"))?;
    let mut errors = parent.stderr.take().ok_or_else(|| failed("no output"))?;
    let line = BufReader::new(output).lines().next_line().await;
    if !matches!(line, Ok(Some(line)) if line == "ready") {
        let mut message = String::new();
        return Err(match errors.read_to_string(&mut message).await {
            Ok(_) => failed(message.trim()),
            Err(error) => failed(&error.to_string()),
        });
    }
    parent.id().and_then(child_of).ok_or_else(|| failed("the first process is gone"))
}

/// The only child of a process, if it has one.
pub(crate) fn child_of(process: u32) -> Option<Pid> {
    let children = fs::read_to_string(format!("/proc/{process}/task/{process}/children")).ok()?;
    Pid::from_raw(children.split_whitespace().next()?.parse().ok()?)
}
