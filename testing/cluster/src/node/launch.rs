//! Starting a container's process.
//!
//! Unless it runs under [`runc`], the process sees the host's files through a private overlay, so it can write anywhere
//! without leaving anything behind. The pod's volumes are mounted on top.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    process::Stdio,
};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStderr, ChildStdout, Command},
};

use super::{
    runc,
    sandbox::{Sandbox, child_of},
    tools::{self, ToolError},
};
use crate::Cgroup;

/// Mounts the overlay and the volumes and prints `laid`, then waits for a line on stdin before it execs the
/// program, so that the node can read its PID while it is certain to be alive. Mount paths are resolved inside the
/// overlay, so that a symlink cannot escape it.
const OVERLAY_SCRIPT: &str = r#"
scratch=$1 directory=$2
shift 2
root=$scratch/root
mount -t tmpfs -o mode=0755 scratch "$scratch"
mkdir "$scratch/upper" "$scratch/work" "$root"
mount -t overlay -o "lowerdir=/,upperdir=$scratch/upper,workdir=$scratch/work" root "$root"
while [ "$1" != -- ]; do
    source=$2 target=$root$(chroot "$root" realpath -m -- "$3")
    if [ -d "$source" ]; then
        mkdir -p "$target"
    else
        mkdir -p "${target%/*}"
        : >> "$target"
    fi
    mount -o "$1" -- "$source" "$target"
    shift 3
done
shift
[ "$directory" = / ] || chroot "$root" mkdir -p -- "$directory"
echo laid
read -r go
exec chroot "$root" env -i -C "$directory" "$@" < /dev/null
"#;

/// A mount in the container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mount {
    pub(crate) source: PathBuf,
    pub(crate) path: String,
    pub(crate) options: &'static str,
}

/// What to run, and where.
#[derive(Debug)]
pub(crate) struct Launch<'a> {
    pub(crate) cgroup: Cgroup,
    pub(crate) mounts: Vec<Mount>,
    pub(crate) environment: BTreeMap<String, String>,
    pub(crate) directory: &'a str,
    /// The program and its arguments.
    pub(crate) command: Vec<String>,
    /// Set if the container runs under runc.
    pub(crate) runc: Option<runc::Container>,
}

/// A container's process.
#[derive(Debug)]
pub(crate) struct Process {
    /// The wrapper, which exits with the container's process and with the same status.
    pub(crate) child: Child,
    /// The PID of the container, or of its runc, in the node's PID namespace.
    pub(crate) pid: Pid,
    /// Its OCI bundle, if it runs under runc.
    pub(crate) bundle: Option<PathBuf>,
    /// Its stdout and stderr, until they are taken.
    pub(crate) output: Option<(BufReader<ChildStdout>, ChildStderr)>,
}

impl Launch<'_> {
    /// Starts the program and waits until its mounts are set up.
    ///
    /// # Errors
    /// If the process or the overlay cannot be created. A missing program shows only in the process's stderr and
    /// exit status.
    pub(crate) async fn start(&self, sandbox: &Sandbox, scratch: &Path) -> Result<Process, ToolError> {
        let folder = fs::create_dir_all(scratch);
        folder.map_err(|error| ToolError::failed("mkdir", format!("{}: {error}", scratch.display())))?;
        self.cgroup.create().map_err(|error| ToolError::failed("cgroup", error.to_string()))?;
        let mut command = match &self.runc {
            Some(container) => container
                .command(self, sandbox, scratch)
                .map_err(|error| ToolError::failed("runc", error.to_string()))?,
            None => self.command(sandbox, scratch),
        };
        let mut child =
            tools::start(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()))?;
        let (Some(mut stdin), Some(stdout), Some(mut stderr)) =
            (child.stdin.take(), child.stdout.take(), child.stderr.take())
        else {
            return Err(ToolError::failed("layer", "no way to talk to it"));
        };
        let mut stdout = BufReader::new(stdout);
        let mut line = String::new();
        let is_mounted = stdout.read_line(&mut line).await.is_ok() && line == "laid\n";
        let pid = child.id().and_then(child_of);
        if let (true, Some(pid)) = (is_mounted, pid)
            && stdin.write_all(b"go\n").await.is_ok()
        {
            let bundle = self.runc.as_ref().map(|_| scratch.to_owned());
            if let Some(bundle) = &bundle {
                runc::started(&mut child, bundle).await;
            }
            return Ok(Process { child, pid, bundle, output: Some((stdout, stderr)) });
        }
        let mut message = String::new();
        if let Err(error) = stderr.read_to_string(&mut message).await {
            message = error.to_string();
        }
        Err(ToolError::failed("layer", message.trim()))
    }

    /// The variables as `NAME=VALUE`.
    pub(crate) fn variables(&self) -> impl Iterator<Item = String> {
        self.environment.iter().map(|(name, value)| format!("{name}={value}"))
    }

    fn command(&self, sandbox: &Sandbox, scratch: &Path) -> Command {
        let mut command = sandbox.enter(&self.cgroup);
        // A new session puts the program and its children in one process group.
        command.args([
            "setsid",
            "unshare",
            "--mount",
            "--propagation",
            "slave",
            "sh",
            "-e",
            "-c",
            OVERLAY_SCRIPT,
            "layer",
        ]);
        command.arg(scratch).arg(self.directory);
        for mount in &self.mounts {
            command.arg(mount.options).arg(&mount.source).arg(&mount.path);
        }
        command.arg("--");
        command.args(self.variables()).args(&self.command);
        command
    }
}

impl Process {
    /// Sends a signal to the container's processes, unless they are gone.
    pub(crate) fn signal(&self, signal: Signal) {
        if self.child.id().and_then(child_of) != Some(self.pid) {
            return; // the PID may have been reused
        }
        let sent = match self.bundle {
            // Not through runc, which cannot forward SIGKILL.
            Some(_) => runc::children(self.pid).into_iter().try_for_each(|pid| kill_process(pid, signal)),
            None => kill_process_group(self.pid, signal),
        };
        if let Err(error) = sent {
            tracing::debug!(%error, "the process has already exited");
        }
    }
}

/// The host's mounts other than the root file system, which the overlay does not include by itself, and other
/// than the node's cgroup.
pub(crate) fn host_mounts(cgroup: &Path) -> io::Result<Vec<Mount>> {
    let mut mounts = top_mounts(&fs::read_to_string("/proc/self/mountinfo")?);
    mounts.retain(|mount| mount.source != cgroup);
    Ok(mounts)
}

/// The outermost mount points, from the text of `mountinfo` (proc_pid_mountinfo(5)).
fn top_mounts(mountinfo: &str) -> Vec<Mount> {
    let points = mountinfo.lines().filter_map(|line| line.split(' ').nth(4)).filter(|point| *point != "/");
    let mut points: Vec<String> = points.map(|point| point.replace("\\040", " ")).collect();
    points.sort();
    let mut top: Vec<String> = Vec::new();
    for point in points {
        if !top.iter().any(|outer| point == *outer || point.starts_with(&format!("{outer}/"))) {
            top.push(point);
        }
    }
    let mount = |point: String| Mount { source: PathBuf::from(&point), path: point, options: "rbind" };
    top.into_iter().map(mount).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_outermost_mounts_are_taken() {
        let mountinfo = "\
22 1 254:0 / / rw - ext4 /dev/root rw
23 22 0:20 / /proc rw - proc proc rw
24 22 0:21 / /sys rw - sysfs sysfs rw
25 24 0:22 / /sys/fs/cgroup rw - tmpfs tmpfs rw
26 22 0:23 / /with\\040space rw - tmpfs tmpfs rw
27 22 0:24 / /sys2 rw - tmpfs tmpfs rw
28 23 0:25 / /proc rw - proc proc rw
";
        let paths: Vec<String> = top_mounts(mountinfo).into_iter().map(|mount| mount.path).collect();
        assert_eq!(paths, ["/proc", "/sys", "/sys2", "/with space"]);
    }
}
