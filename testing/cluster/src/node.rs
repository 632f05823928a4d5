//! A real node: the kubelet, containerd, runc and the bridge CNI plugin.
//!
//! They run in namespaces of their own, so that they change nothing on the machine and end with their first process.
//! Read in this order: [`settings`] (their configuration files), [`isolation`] (the node's mounts), [`run`] (that process).

mod isolation;
pub(crate) mod settings;

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    process::{Child, Command},
    time::Duration,
};

use rustix::process::{Pid, WaitOptions, wait};

use self::settings::{CONTAINERD_CONFIG, CONTAINERD_SOCKET};
use crate::{Error, image::PATH, programs};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The command line of a node's first process.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The node's name.
    #[arg(long)]
    name: String,
    /// The directory with its configuration, in which it keeps its state.
    #[arg(long)]
    folder: PathBuf,
    /// The kubelet's program.
    kubelet: PathBuf,
    /// Its arguments.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Runs containerd and the kubelet until one of them exits. It must be PID 1 of new mount, PID, UTS and cgroup namespaces.
///
/// # Errors
/// If it is not, or the node cannot be isolated from the machine, or a program cannot be started.
pub fn run(options: &Options) -> Result<(), Error> {
    if std::process::id() != 1 {
        return Err(Error::Privilege("a node must run in namespaces of its own".to_owned()));
    }
    rustix::system::sethostname(options.name.as_bytes())
        .map_err(|errno| Error::file("the host name")(errno.into()))?;
    isolation::isolate(&options.folder)?;
    let mut containerd =
        spawn(Command::new("containerd").arg("--config").arg(options.folder.join(CONTAINERD_CONFIG)))?;
    while !Path::new(CONTAINERD_SOCKET).exists() {
        if !matches!(containerd.try_wait(), Ok(None)) {
            return Ok(());
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let kubelet = spawn(Command::new(&options.kubelet).args(&options.arguments))?;
    reap_until_one_exits(&[Pid::from_child(&containerd), Pid::from_child(&kubelet)]);
    Ok(())
}

/// Starts a program without the caller's environment, in which a proxy or systemd's socket would lead off the node.
fn spawn(command: &mut Command) -> Result<Child, Error> {
    command.env_clear().env("PATH", PATH).spawn().map_err(|cause| programs::start_failure(command, cause))
}

/// containerd's shims detach from it, and so become children of this process.
fn reap_until_one_exits(daemons: &[Pid]) {
    while let Ok(Some((exited, _))) = wait(WaitOptions::empty()) {
        if daemons.contains(&exited) {
            return;
        }
    }
}
