//! A pod's PID, network, mount and UTS namespaces.
//!
//! They last as long as their init process, an idle shell. It dies with its parent (`unshare --kill-child`), which
//! dies with the node (`setpriv --pdeathsig`). The kernel then kills the rest of the PID namespace, so no process
//! of a pod survives the node, however the node exits.

use std::{fs, net::IpAddr, process::Stdio};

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

/// The init process: it reports that it is ready, then sleeps and reaps orphans.
const INIT_SCRIPT: &str = r#"hostname "$1" 2>/dev/null; echo ready; while :; do sleep 1000000; done"#;

/// A pod's namespaces.
#[derive(Debug)]
pub(crate) struct Sandbox {
    parent: Child,
    /// The init process's PID in the node's PID namespace.
    init_pid: Pid,
    /// Empty for a `hostNetwork` pod.
    leases: Vec<Lease>,
    host: IpAddr,
}

impl Sandbox {
    /// Creates the namespaces. A `hostNetwork` pod gets no network namespace.
    ///
    /// # Errors
    /// If privileges are missing, or the interface of the address's previous owner still exists. A retry uses
    /// another address.
    pub(crate) async fn start(name: &str, network: &Network, host_network: bool) -> Result<Self, ToolError> {
        let mut command = Command::new("setpriv");
        command.args([
            "--pdeathsig",
            "KILL",
            "unshare",
            "--pid",
            "--mount",
            "--uts",
            "--fork",
            "--kill-child",
        ]);
        // Propagate the host's unmounts, because a deleted network namespace survives while it is mounted anywhere.
        command.args(["--mount-proc", "--propagation", "slave"]);
        if !host_network {
            command.arg("--net");
        }
        command.args(["sh", "-c", INIT_SCRIPT, "sh", name]).stdin(Stdio::null());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut parent = tools::start(&mut command)?;
        let init_pid = timeout(SANDBOX_TIMEOUT, wait_for_init(&mut parent)).await;
        let init_pid = init_pid.map_err(|_| ToolError::failed("unshare", "no namespaces in time"))??;
        let mut sandbox = Self { parent, init_pid, leases: Vec::new(), host: network.host };
        if !host_network {
            let leases = network.lease().ok_or_else(|| ToolError::failed("ip", "no address is left"))?;
            network.attach(init_pid, &leases).await?;
            sandbox.leases = leases;
        }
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

    /// A command that runs a program in the namespaces; the program is the only child of the command's
    /// process.
    pub(crate) fn enter(&self) -> Command {
        let mut command = Command::new("nsenter");
        command.arg("--target").arg(self.init_pid.as_raw_nonzero().to_string());
        command.args(["--pid", "--net", "--mount", "--uts"]);
        command
    }

    /// Kills every process in the namespaces, which removes them.
    pub(crate) async fn end(mut self) {
        // The init process exits only after all others (pid_namespaces(7)), and its parent after that.
        if let Err(error) = kill_process(self.init_pid, Signal::KILL) {
            tracing::debug!(%error, "the pod's init process has already exited");
        }
        if let Err(error) = self.parent.wait().await {
            tracing::warn!(%error, "cannot wait for the pod's namespaces");
        }
    }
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
