//! Control groups, on machines with version 2 alone or with version 1 beside it. Source: cgroups(7).

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// The timeout for killed processes to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A tree of cgroups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Hierarchy {
    /// That of version 2.
    Unified,
    /// One of version 1, by its mount options, such as `cpu,cpuacct` or `name=systemd`.
    Legacy(String),
}

/// A cgroup, by its directory. It need not exist.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct Cgroup(PathBuf);

impl Cgroup {
    pub(crate) const fn at(path: PathBuf) -> Self {
        Self(path)
    }

    /// The cgroup in each hierarchy below which a node can have its own.
    pub(crate) fn parents() -> io::Result<Vec<Self>> {
        let mounts = fs::read_to_string("/proc/self/mounts")?;
        let cgroups = fs::read_to_string("/proc/self/cgroup")?;
        Ok(parents(&mounts, &cgroups))
    }

    /// A cgroup directly below this one.
    pub(crate) fn child(&self, name: &str) -> Self {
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

    /// The processes in it and below it, each with the directory of its cgroup.
    pub(crate) fn processes(&self) -> Vec<(i32, PathBuf)> {
        // Cgroups come and go during the walk.
        let own = fs::read_to_string(self.procs_file()).unwrap_or_default();
        let own = own.lines().filter_map(|pid| Some((pid.parse().ok()?, self.0.clone())));
        let below = self.children().unwrap_or_default();
        own.chain(below.iter().flat_map(Self::processes)).collect()
    }

    /// Creates it with the controllers of its parent, which must exist.
    pub(crate) fn create(&self) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        let is_legacy_cpuset = self.0.join("cpuset.cpu_exclusive").exists();
        if is_legacy_cpuset {
            // It starts without processors and memory nodes, and so could take no process.
            for file in ["cpuset.cpus", "cpuset.mems"] {
                fs::write(self.0.join(file), fs::read(self.0.with_file_name(file))?)?;
            }
        }
        Ok(())
    }

    /// Makes the controllers of a cgroup of version 2 available to its children.
    pub(crate) fn enable_controllers(&self) -> io::Result<()> {
        for controller in fs::read_to_string(self.0.join("cgroup.controllers"))?.split_whitespace() {
            fs::write(self.0.join("cgroup.subtree_control"), format!("+{controller}"))?;
        }
        Ok(())
    }

    /// Removes it and the cgroups below it, waiting for their processes to exit.
    pub(crate) fn remove(&self) -> io::Result<()> {
        let start = Instant::now();
        while self.0.exists() {
            match self.remove_tree() {
                Err(error) if start.elapsed() > EXIT_TIMEOUT => return Err(error),
                Err(_) => std::thread::sleep(POLL_INTERVAL),
                Ok(()) => break,
            }
        }
        Ok(())
    }

    /// Not `remove_dir_all`, because a cgroup's files cannot be deleted.
    fn remove_tree(&self) -> io::Result<()> {
        // A process that runc has frozen in version 1 cannot exit. Other hierarchies lack the file.
        let _ = fs::write(self.0.join("freezer.state"), "THAWED");
        self.children()?.iter().try_for_each(Self::remove_tree)?;
        fs::remove_dir(&self.0)
    }

    fn children(&self) -> io::Result<Vec<Self>> {
        let entries = fs::read_dir(&self.0)?.flatten().map(|entry| entry.path());
        Ok(entries.filter(|path| path.is_dir()).map(Self).collect())
    }
}

/// The hierarchies that this process is in.
pub(crate) fn hierarchies() -> io::Result<Vec<Hierarchy>> {
    let cgroups = fs::read_to_string("/proc/self/cgroup")?;
    Ok(memberships(&cgroups).map(|(hierarchy, _)| hierarchy).collect())
}

/// The hierarchy and the relative path in each line of a process's file `cgroup`.
///
/// A machine counts as having version 2 alone if its memory controller is there, because some programs mount a stray
/// hierarchy of version 1.
fn memberships(cgroups: &str) -> impl Iterator<Item = (Hierarchy, &str)> {
    let has_version_1 = cgroups.contains(":memory:");
    let lines = cgroups.lines().filter(move |line| has_version_1 || line.starts_with("0::"));
    lines.filter_map(|line| {
        let (_, line) = line.split_once(':')?;
        match line.split_once(":/")? {
            ("", path) => Some((Hierarchy::Unified, path)),
            (controllers, path) => Some((Hierarchy::Legacy(controllers.to_owned()), path)),
        }
    })
}

/// With version 1 these are the process's own cgroups, so that its limits apply to a node too. With version 2 alone it is the
/// root, because no other cgroup that has processes can pass controllers on.
fn parents(mounts: &str, cgroups: &str) -> Vec<Cgroup> {
    let is_unified_alone = memberships(cgroups).count() == 1;
    let parent = |(hierarchy, path): (Hierarchy, &str)| {
        let root = Path::new(mounts.lines().find_map(|line| mount_point(line, &hierarchy))?);
        Some(Cgroup(if is_unified_alone { root.to_owned() } else { root.join(path) }))
    };
    memberships(cgroups).filter_map(parent).collect()
}

/// The mount point in a line of a process's file `mounts`, if it is that of the hierarchy.
fn mount_point<'a>(line: &'a str, hierarchy: &Hierarchy) -> Option<&'a str> {
    let fields: Vec<&str> = line.split(' ').collect();
    match (hierarchy, fields.as_slice()) {
        (Hierarchy::Unified, [_, point, "cgroup2", ..]) => Some(point),
        (Hierarchy::Legacy(controllers), [_, point, "cgroup", options, ..]) => {
            let is_mounted = |controller| options.split(',').any(|option| option == controller);
            controllers.split(',').all(is_mounted).then_some(point)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cgroup(path: &str) -> Cgroup {
        Cgroup(path.into())
    }

    #[test]
    fn with_version_2_alone_the_parent_is_the_root() {
        let mounts = "cgroup2 /sys/fs/cgroup cgroup2 rw 0 0\n";
        for cgroups in ["0::/a.slice/b\n", "1:net_cls:/\n0::/a.slice/b\n"] {
            assert_eq!(parents(mounts, cgroups), [cgroup("/sys/fs/cgroup")], "{cgroups}");
        }
    }

    #[test]
    fn with_version_1_the_parents_are_the_callers_cgroups() {
        let mounts = "cgroup /c/cpuset cgroup rw,cpuset 0 0\n\
                      cgroup /c/cpu cgroup rw,cpu,cpuacct 0 0\n\
                      cgroup /c/systemd cgroup rw,name=systemd 0 0\n\
                      cgroup2 /c/unified cgroup2 rw 0 0\n";
        let cgroups = "3:name=systemd:/a\n2:cpu,cpuacct:/b/c\n1:memory:/unmounted\n0::/\n";
        assert_eq!(parents(mounts, cgroups), ["/c/systemd/a", "/c/cpu/b/c", "/c/unified"].map(cgroup));
    }
}
