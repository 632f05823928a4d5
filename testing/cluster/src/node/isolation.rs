//! The mounts that keep a node's files, cgroups and kernel settings apart from the machine's.

use std::{ffi::OsStr, fs, path::Path, process::Command};

use crate::{
    Cgroup, Error,
    cgroup::{self, Hierarchy},
    programs,
};

/// The machine-wide sysctls that the kubelet sets, with its values. It gets private copies, and finds nothing to change.
const KUBELET_SYSCTLS: [(&str, &str); 6] = [
    ("kernel/keys/root_maxbytes", "25000000"),
    ("kernel/keys/root_maxkeys", "1000000"),
    ("kernel/panic", "10"),
    ("kernel/panic_on_oops", "1"),
    ("vm/overcommit_memory", "1"),
    ("vm/panic_on_oom", "0"),
];

const CGROUPS: &str = "/sys/fs/cgroup";

/// Prepares the current mount namespace, which must be private. The node's state goes to `folder`.
pub(super) fn isolate(folder: &Path) -> Result<(), Error> {
    // The kubelet and its pods pass mounts to each other.
    mount(["--make-rshared", "/"])?;
    mount(["--types", "tmpfs", "tmpfs", "/run"])?;
    for (name, target) in [("lib", "/var/lib"), ("log", "/var/log")] {
        let source = folder.join(name);
        fs::create_dir_all(&source).map_err(Error::file(&source))?;
        bind(&source, Path::new(target))?;
    }
    for (name, value) in KUBELET_SYSCTLS {
        let copy = Path::new("/run").join(name.replace('/', "."));
        fs::write(&copy, value).map_err(Error::file(&copy))?;
        bind(&copy, &Path::new("/proc/sys").join(name))?;
    }
    // A new sysfs shows the node's network interfaces, and hides the machine's cgroups.
    mount(["--types", "sysfs", "--read-only", "sysfs", "/sys"])?;
    mount_cgroups()
}

/// Mounts each of the machine's hierarchies, with the node's cgroup as its root.
fn mount_cgroups() -> Result<(), Error> {
    let hierarchies = cgroup::hierarchies().map_err(Error::file(CGROUPS))?;
    if hierarchies == [Hierarchy::Unified] {
        mount(["--types", "cgroup2", "cgroup2", CGROUPS])?;
        return delegate_controllers().map_err(Error::file(CGROUPS));
    }
    mount(["--types", "tmpfs", "tmpfs", CGROUPS])?;
    for hierarchy in hierarchies {
        match hierarchy {
            Hierarchy::Unified => {
                mount(["--mkdir", "--types", "cgroup2", "cgroup2", &format!("{CGROUPS}/unified")])?;
            }
            Hierarchy::Legacy(controllers) => {
                let target = format!("{CGROUPS}/{}", controllers.trim_start_matches("name="));
                mount(["--mkdir", "--types", "cgroup", "--options", &controllers, "cgroup", &target])?;
            }
        }
    }
    Ok(())
}

/// A cgroup of version 2 can pass its controllers on to the pods' cgroups only while it has no process itself.
fn delegate_controllers() -> std::io::Result<()> {
    let root = Cgroup::at(CGROUPS.into());
    let system = root.child("system");
    system.create()?;
    fs::write(system.procs_file(), "0")?;
    root.enable_controllers()
}

fn bind(source: &Path, target: &Path) -> Result<(), Error> {
    mount([OsStr::new("--bind"), source.as_os_str(), target.as_os_str()])
}

fn mount(arguments: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Result<(), Error> {
    programs::output(Command::new("mount").arg("--no-mtab").args(arguments)).map(drop)
}
