//! Starting the node, and reaching into its pods.

use std::{
    fs::File,
    io,
    os::fd::AsFd,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use k8s_openapi::api::core::v1::Pod;
use portcullis_golang::{Output, Program};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::{
    Cluster, make_folder,
    start::{NODE, NODE_KUBECONFIG},
};
use crate::{Cgroup, Error, network::BRIDGE, node::SANDBOX_CGROUP};

/// The binary built from `testing/cluster/exec-server`.
fn exec_server() -> Result<PathBuf, Error> {
    let program = Program {
        sources: Path::new(env!("CARGO_MANIFEST_DIR")).join("exec-server"),
        name: "exec-server",
        toolchain: "auto",
        linker_flags: "-s -w",
        output: Output::Package("."),
    };
    Ok(program.build()?)
}

impl Cluster {
    /// Starts the node from this binary, as the process `node`. A test that has killed it can start it again.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn start_node(&mut self, program: &Path) -> Result<(), Error> {
        let cgroup = make_folder(&self.folder, "cgroup")?;
        let mut command = self.node_namespaces(&cgroup);
        command.arg(program).arg("--kubeconfig").arg(self.folder.join(NODE_KUBECONFIG));
        command.args(["--name", NODE, "--bridge", BRIDGE]);
        command.args(["--pod-cidr", &self.network.cidrs(|ranges| ranges.pods)]);
        command.args(["--load-balancer-cidr", &self.network.cidrs(|ranges| ranges.load_balancers)]);
        if self.network.options().addons {
            command.args(["--kube-proxy", "--cluster-dns", &self.network.primary().dns_service.to_string()]);
        }
        command.arg("--state").arg(make_folder(&self.folder, NODE)?);
        command.arg("--images").arg(self.folder.join("images.yaml"));
        command.arg("--cgroup").arg(cgroup).arg("--exec-server").arg(exec_server()?);
        self.run(NODE, &mut command)
    }

    /// A command that runs its arguments in the cluster's network and in a new PID namespace, with the cluster's
    /// cgroup at `mount_point`.
    ///
    /// A `hostPID` pod thus sees no process from outside the node, finds the node's network at PID 1, and cannot outlive
    /// the node.
    fn node_namespaces(&self, mount_point: &Path) -> Command {
        let mut command = Command::new("unshare");
        // `ip netns exec` hides the cgroups, because it mounts a new /sys.
        command.args(["--mount", "--propagation", "slave"]);
        command.args(["sh", "-e", "-c", r#"mount --bind "$0" "$1"; shift; exec "$@""#]);
        command.arg(self.cgroup.path()).arg(mount_point);
        command.args(["ip", "netns", "exec", &self.network.name()]);
        command.args([
            "unshare",
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
            "--propagation",
            "slave",
        ]);
        // The shell remains as PID 1, and reaps orphans.
        command.args(["sh", "-c", r#""$@"; exit"#, "init"]);
        command
    }

    /// The parent of the pods' cgroups, which is removed with the cluster.
    #[must_use]
    pub const fn cgroup(&self) -> &Cgroup {
        &self.cgroup
    }

    /// The cgroup of a pod, which exists while the pod runs.
    #[must_use]
    pub fn pod_cgroup(&self, pod: &Pod) -> Cgroup {
        self.cgroup.pod(pod.metadata.uid.as_deref().unwrap_or_default())
    }

    /// Calls a function on a new thread in the network namespace of a running pod. The sockets that it opens and the
    /// threads that it starts remain there.
    ///
    /// # Errors
    /// If the pod is not running.
    pub fn in_pod_network<T: Send>(
        &self,
        pod: &Pod,
        function: impl FnOnce() -> T + Send,
    ) -> Result<T, Error> {
        let sandbox = self.pod_cgroup(pod).child(SANDBOX_CGROUP);
        let enter = || {
            let process = sandbox.processes()?.first().copied().ok_or(io::ErrorKind::NotFound)?;
            let namespace = File::open(format!("/proc/{process}/ns/net"))?;
            Ok(move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?)
        };
        let joined = thread::scope(|scope| scope.spawn(|| enter().map(|()| function())).join());
        joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map_err(Error::file(sandbox.path()))
    }
}
