//! Control groups of the unified hierarchy (cgroup v2). They have no controllers: they only group processes.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// The timeout for killed processes to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A cgroup, by its directory. It need not exist.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct Cgroup(PathBuf);

impl Cgroup {
    pub(crate) const fn at(path: PathBuf) -> Self {
        Self(path)
    }

    /// The cgroup of this process. Its limits also apply to the cgroups below it.
    pub(crate) fn current() -> io::Result<Self> {
        let (mounts, cgroups) =
            (fs::read_to_string("/proc/self/mounts")?, fs::read_to_string("/proc/self/cgroup")?);
        unified_path(&mounts, &cgroups).map(Self).ok_or_else(|| io::Error::other("cgroup2 is not mounted"))
    }

    /// The cgroup of a pod below that of its node, named as by the kubelet's `cgroupfs` driver.
    pub(crate) fn pod(&self, uid: &str) -> Self {
        self.pods().child(&format!("pod{uid}"))
    }

    /// The parent of a node's pods.
    pub(crate) fn pods(&self) -> Self {
        self.child("kubepods")
    }

    /// A cgroup directly below this one. Those of a pod are named after its containers.
    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        Self(self.0.join(name))
    }

    /// Its directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The file to which a PID is written to move its process here.
    pub(crate) fn procs_file(&self) -> PathBuf {
        self.0.join("cgroup.procs")
    }

    /// Its own processes, without those of the cgroups below it.
    ///
    /// # Errors
    /// If it does not exist.
    pub fn processes(&self) -> io::Result<Vec<i32>> {
        Ok(fs::read_to_string(self.procs_file())?.lines().filter_map(|pid| pid.parse().ok()).collect())
    }

    /// Stops or resumes its processes. A frozen process can still be killed.
    ///
    /// # Errors
    /// If it does not exist.
    pub fn set_frozen(&self, frozen: bool) -> io::Result<()> {
        fs::write(self.0.join("cgroup.freeze"), if frozen { "1" } else { "0" })
    }

    pub(crate) fn create(&self) -> io::Result<()> {
        fs::create_dir_all(&self.0)
    }

    /// Kills the processes in it and below it (Linux 5.14), waits until they have exited, and removes it if it exists.
    pub(crate) fn remove(&self) -> io::Result<()> {
        let start = Instant::now();
        while self.0.exists() {
            match fs::write(self.0.join("cgroup.kill"), "1").and_then(|()| remove_tree(&self.0)) {
                Err(error) if start.elapsed() > EXIT_TIMEOUT => return Err(error),
                Err(_) => std::thread::sleep(POLL_INTERVAL),
                Ok(()) => break,
            }
        }
        Ok(())
    }
}

/// Not `remove_dir_all`, because a cgroup's files cannot be deleted.
fn remove_tree(cgroup: &Path) -> io::Result<()> {
    for entry in fs::read_dir(cgroup)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_tree(&entry.path())?;
        }
    }
    fs::remove_dir(cgroup)
}

/// The directory of a process's cgroup, from the text of its files `mounts` and `cgroup` (cgroups(7)).
fn unified_path(mounts: &str, cgroups: &str) -> Option<PathBuf> {
    let mount_point = mounts.lines().find_map(|line| {
        let mut fields = line.split(' ').skip(1);
        let point = fields.next()?;
        (fields.next()? == "cgroup2").then_some(point)
    })?;
    Some(Path::new(mount_point).join(cgroups.lines().find_map(|line| line.strip_prefix("0::/"))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unified_hierarchy_is_found_alone_or_beside_version_1() {
        let unified = "cgroup2 /sys/fs/cgroup cgroup2 rw 0 0\n";
        assert_eq!(unified_path(unified, "0::/a.slice/b\n"), Some("/sys/fs/cgroup/a.slice/b".into()));
        let version_1 = "cgroup /sys/fs/cgroup/cpu cgroup rw,cpu 0 0\n";
        let hybrid = format!("{version_1}cgroup2 /sys/fs/cgroup/unified cgroup2 rw 0 0\n");
        assert_eq!(unified_path(&hybrid, "1:cpu:/a\n0::/\n"), Some("/sys/fs/cgroup/unified".into()));
        assert_eq!(unified_path(version_1, "1:cpu:/a\n"), None);
    }
}
