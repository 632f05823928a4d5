//! Runs a container under runc, from an image and with its security context.
//!
//! runc starts inside the pod's namespaces, so the container shares the pod's network and cannot outlive it. It sees
//! the cgroups read-only, which it accepts in rootless mode: the container stays in the cgroup that the node gave
//! it. That is the root of its cgroup namespace, as with containerd.

mod seccomp;
mod security;

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use rustix::process::Pid;
use serde_json::{Value, json};
use tokio::{
    process::{Child, Command},
    time::sleep,
};

pub(crate) use self::security::{Security, SecurityError};
use super::{
    launch::Launch,
    sandbox::{self, Sandbox},
};
use crate::Cgroup;

/// Mounts an overlay of the image, then waits for a line on stdin as the script in [`super::launch`] does. runc keeps
/// its state in the same tmpfs, which disappears when runc exits.
const SCRIPT: &str = r#"
bundle=$1 image=$2
layer=$bundle/layer
mount -t cgroup2 -o ro cgroup2 /sys/fs/cgroup
mount -t tmpfs -o mode=0755 layer "$layer"
mkdir "$layer/upper" "$layer/work" "$layer/root"
mount -t overlay -o "lowerdir=$image,upperdir=$layer/upper,workdir=$layer/work" root "$layer/root"
echo laid
read -r go
exec runc --root "$layer/state" --rootless=true run --bundle "$bundle" --pid-file "$bundle/pid" container < /dev/null
"#;

/// The interval between checks whether a container has started.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// What runc needs in addition to a [`Launch`].
#[derive(Debug)]
pub(crate) struct Container {
    /// The image's root file system.
    pub(crate) root: PathBuf,
    pub(crate) security: Security,
    /// Whether it shares the node's PID namespace.
    pub(crate) host_pid: bool,
}

impl Container {
    /// Writes the OCI bundle, and returns the command that runs it.
    pub(crate) fn command(
        &self,
        launch: &Launch<'_>,
        sandbox: &Sandbox,
        bundle: &Path,
    ) -> io::Result<Command> {
        fs::remove_dir_all(bundle)?; // the previous run's
        fs::create_dir_all(bundle.join("layer"))?;
        fs::write(bundle.join("config.json"), self.config(launch)?.to_string())?;
        let mut command = sandbox.enter(&launch.cgroup);
        // In the initial cgroup namespace, mounting cgroup2 would reset the host's mount options.
        command.args(["setsid", "unshare", "--mount", "--cgroup", "--propagation", "slave"]);
        command.args(["sh", "-e", "-c", SCRIPT, "runc"]).arg(bundle).arg(&self.root);
        Ok(command)
    }

    /// Source: OCI Runtime Specification v1.0.2, "Configuration".
    fn config(&self, launch: &Launch<'_>) -> io::Result<Value> {
        let security = &self.security;
        let capabilities = &security.capabilities;
        let system = [
            ("/proc", "proc", "nosuid"),
            ("/dev", "tmpfs", "mode=755"),
            ("/dev/pts", "devpts", "newinstance"),
            ("/dev/shm", "tmpfs", "mode=1777"),
            ("/sys", "sysfs", "ro"),
        ];
        let system = system.map(
            |(path, kind, option)| json!({"destination": path, "type": kind, "source": kind, "options": [option]}),
        );
        let volumes = launch.mounts.iter().map(|mount| {
            let options: Vec<&str> = mount.options.split(',').collect();
            json!({"destination": mount.path, "type": "bind", "source": mount.source, "options": options})
        });
        let namespaces = ["mount", "ipc"].into_iter().chain((!self.host_pid).then_some("pid"));
        Ok(json!({
            "ociVersion": "1.0.2",
            "root": {"path": "layer/root", "readonly": security.read_only_root},
            "mounts": system.into_iter().chain(volumes).collect::<Vec<_>>(),
            "process": {
                "args": launch.command,
                "env": launch.variables().collect::<Vec<_>>(),
                "cwd": launch.directory,
                "user": {"uid": security.user, "gid": security.group, "additionalGids": security.groups},
                // As in containerd and CRI-O, none is inheritable or ambient.
                "capabilities": {"bounding": capabilities, "permitted": capabilities, "effective": capabilities},
                "noNewPrivileges": security.no_new_privileges,
            },
            "linux": {
                "namespaces": namespaces.map(|kind| json!({"type": kind})).collect::<Vec<_>>(),
                "readonlyPaths": ["/proc/sys"],
                "seccomp": security.default_seccomp.then(|| seccomp::runtime_default(capabilities)).transpose()?,
            },
        }))
    }
}

/// Waits until the container's process exists, or runc has exited.
pub(crate) async fn started(runc: &mut Child, bundle: &Path) {
    while !bundle.join("pid").exists() && matches!(runc.try_wait(), Ok(None)) {
        sleep(POLL_INTERVAL).await;
    }
}

/// The children of all of runc's threads, one of which is the container's init process.
pub(crate) fn children(runc: Pid) -> Vec<Pid> {
    let threads =
        fs::read_dir(format!("/proc/{}/task", runc.as_raw_nonzero())).into_iter().flatten().flatten();
    let lists: String =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    lists.split_whitespace().filter_map(|pid| Pid::from_raw(pid.parse().ok()?)).collect()
}

/// A command that runs a program in a container, with the container's security context.
pub(crate) fn exec(runc: Pid, bundle: &Path, cgroup: &Cgroup) -> Command {
    let mut command = sandbox::nsenter(runc, cgroup);
    // runc forwards the signal when a probe times out and its parent is killed.
    command.args(["--pid", "--mount", "--uts", "--cgroup", "setpriv", "--pdeathsig", "TERM"]);
    command.args(["runc", "--root"]).arg(bundle.join("layer/state"));
    command.args(["--rootless=true", "exec", "container"]);
    command
}
