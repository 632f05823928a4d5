//! The namespaces of a run. In them the mock is the system's DNS server, only loopback has a route, and all processes
//! end with the task.

use std::env;
use std::path::Path;
use std::process::Command;

use xtask::process::{self, Failure};
use xtask::tools::{self, IP};

use crate::bench::overload::cgroup::Cgroup;

const CGROUP: &str = "PORTCULLIS_SOAK_CGROUP";
const INSIDE: &str = "PORTCULLIS_SOAK_ISOLATED";
const UNSHARE: &str = "--pdeathsig KILL unshare --map-root-user --net --pid --kill-child --mount-proc";
const SETUP: &str = r#"ip link set lo up
mount -t tmpfs tmpfs /dev/shm
echo 'nameserver 127.0.0.1' > /dev/shm/resolv.conf
mount --bind /dev/shm/resolv.conf /etc/resolv.conf
exec "$@""#;

pub(super) fn is_inside() -> bool {
    env::var_os(INSIDE).is_some()
}

/// The proxy's cgroup, if [`rerun`] was given one.
pub(super) fn cgroup() -> Option<Cgroup> {
    env::var_os(CGROUP).map(|folder| Cgroup::open(folder.into()))
}

/// Runs this task again in new namespaces.
pub(super) fn rerun(portcullis: &Path, cgroup: Option<&Cgroup>) -> Result<(), Failure> {
    tools::need(&[IP])?;
    let mut command = Command::new("setpriv");
    command.args(UNSHARE.split(' ')).args(["sh", "-ec", SETUP, "sh"]);
    command.arg(env::current_exe().map_err(Failure::other)?).args(env::args_os().skip(1));
    command.envs(cgroup.map(|cgroup| (CGROUP, &cgroup.folder)));
    match process::run(command.env(INSIDE, "1").env("PORTCULLIS_PROGRAM", portcullis)) {
        Err(Failure::Exit { .. }) => Err(Failure::other("the run in the namespaces did not pass")),
        result => result,
    }
}
