//! The proxy's limits: a memory cgroup below this process's own, in cgroup v1 or v2, and `RLIMIT_NOFILE`.

use std::fs;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::Command;

use xtask::process::Failure;

use super::limits::Limits;
use crate::bench::harness::Core;

/// Followed by the task's process ID.
const PREFIX: &str = "portcullis-overload-";
/// cgroup v1 counts socket memory only once it has a limit of its own. This one is never reached.
const V1_SOCKET_BYTES: u64 = 1 << 40;
/// Makes a shell join the cgroup in `$0`, and then run its arguments.
const JOIN: &str = r#"echo 0 > "$0/cgroup.procs" && exec "$@""#;
const ADVICE: &str = "Run as root with a writable /sys/fs/cgroup. With cgroup v2, the task must be alone in its cgroup: \
                      start it with `systemd-run --user --scope -p Delegate=yes`";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Version {
    V1,
    V2,
}

pub(in crate::bench) struct Cgroup {
    pub(in crate::bench) folder: PathBuf,
    version: Version,
}

/// A cgroup that is removed on drop. Its processes must have ended by then.
pub(in crate::bench) struct OwnedCgroup {
    cgroup: Cgroup,
    _task: Option<TaskCgroup>,
}

/// In v2, a cgroup with processes cannot enable a controller for its children. So the task moves into this child.
struct TaskCgroup {
    parent: PathBuf,
    folder: PathBuf,
}

/// In bytes.
pub(super) struct Memory {
    /// All but the page cache, which the kernel can reclaim.
    pub(super) total: u64,
    pub(super) sockets: u64,
}

impl OwnedCgroup {
    pub(in crate::bench) fn create(limits: Limits) -> Result<OwnedCgroup, Failure> {
        OwnedCgroup::try_create(limits)
            .map_err(|cause| Failure::Other(format!("cannot create a memory cgroup: {cause}. {ADVICE}.")))
    }

    fn try_create(limits: Limits) -> Result<OwnedCgroup, Failure> {
        let proc = Path::new("/proc/self");
        let (parent, version) = own_cgroup(&read(proc, "cgroup")?, &read(proc, "mountinfo")?)
            .ok_or_else(|| Failure::other("no memory controller is mounted"))?;
        remove_abandoned(&parent);
        let name = format!("{PREFIX}{}", std::process::id());
        let mut task = None;
        if version == Version::V2 && set(&parent, "cgroup.subtree_control", "+memory").is_err() {
            task = Some(TaskCgroup::enter(&parent, &name)?);
        }
        let folder = parent.join(name);
        fs::create_dir(&folder).map_err(Failure::file(&folder))?;
        let owned = OwnedCgroup { cgroup: Cgroup { folder, version }, _task: task };
        owned.limit(limits)?;
        Ok(owned)
    }
}

impl Deref for OwnedCgroup {
    type Target = Cgroup;

    fn deref(&self) -> &Cgroup {
        &self.cgroup
    }
}

impl Drop for OwnedCgroup {
    fn drop(&mut self) {
        if let Err(cause) = fs::remove_dir(&self.folder) {
            eprintln!("cannot remove the cgroup {}: {cause}", self.folder.display());
        }
    }
}

impl TaskCgroup {
    fn enter(parent: &Path, name: &str) -> Result<TaskCgroup, Failure> {
        let folder = parent.join(format!("{name}.task"));
        fs::create_dir(&folder).map_err(Failure::file(&folder))?;
        let task = TaskCgroup { parent: parent.to_owned(), folder };
        set(&task.folder, "cgroup.procs", "0")?;
        set(parent, "cgroup.subtree_control", "+memory")?;
        Ok(task)
    }
}

impl Drop for TaskCgroup {
    fn drop(&mut self) {
        // Whatever stays is removed by a later run, or with the parent.
        let _ = set(&self.parent, "cgroup.subtree_control", "-memory");
        let _ = set(&self.parent, "cgroup.procs", "0");
        let _ = fs::remove_dir(&self.folder);
    }
}

impl Cgroup {
    /// One that another process has created.
    pub(in crate::bench) fn open(folder: PathBuf) -> Cgroup {
        let version = if folder.join("memory.max").exists() { Version::V2 } else { Version::V1 };
        Cgroup { folder, version }
    }

    fn limit(&self, limits: Limits) -> Result<(), Failure> {
        if self.version == Version::V1 {
            set(&self.folder, "memory.kmem.tcp.limit_in_bytes", &V1_SOCKET_BYTES.to_string())?;
        }
        let Some(bytes) = limits.memory_bytes else { return Ok(()) };

        let bytes = bytes.to_string();
        let (swap_file, swap_limit) = match self.version {
            Version::V1 => {
                set(&self.folder, "memory.limit_in_bytes", &bytes)?;
                set(&self.folder, "memory.swappiness", "0")?;
                ("memory.memsw.limit_in_bytes", bytes.as_str())
            }
            Version::V2 => {
                set(&self.folder, "memory.max", &bytes)?;
                ("memory.swap.max", "0")
            }
        };
        // A kernel without swap accounting lacks the file.
        if self.folder.join(swap_file).exists() {
            set(&self.folder, swap_file, swap_limit)?;
        }
        Ok(())
    }

    /// A command that runs in this cgroup, and cannot raise its limit of open files.
    pub(in crate::bench) fn confine(&self, core: Core, program: &Path, limits: Limits) -> Command {
        let mut command = core.command("sh");
        command.args(["-c", JOIN]).arg(&self.folder);
        command.arg("prlimit").arg(format!("--nofile={0}:{0}", limits.open_files)).arg(program);
        command
    }

    pub(super) fn memory(&self) -> Result<Memory, Failure> {
        let stat = read(&self.folder, "memory.stat")?;
        match self.version {
            Version::V1 => {
                let sockets = self.number("memory.kmem.tcp.usage_in_bytes")?;
                let usage = self.number("memory.usage_in_bytes")?;
                Ok(Memory { total: usage.saturating_sub(field(&stat, "cache")?) + sockets, sockets })
            }
            Version::V2 => {
                let total = self.number("memory.current")?.saturating_sub(field(&stat, "file")?);
                Ok(Memory { total, sockets: field(&stat, "sock")? })
            }
        }
    }

    pub(super) fn oom_kills(&self) -> Result<u64, Failure> {
        let file = match self.version {
            Version::V1 => "memory.oom_control",
            Version::V2 => "memory.events",
        };
        field(&read(&self.folder, file)?, "oom_kill")
    }

    fn number(&self, file: &str) -> Result<u64, Failure> {
        read(&self.folder, file)?.trim().parse().map_err(|cause| Failure::Other(format!("{file}: {cause}")))
    }
}

/// The folder of this process's memory cgroup, from its files `cgroup` and `mountinfo` in /proc.
fn own_cgroup(cgroups: &str, mounts: &str) -> Option<(PathBuf, Version)> {
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    let memberships = || cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let (path, version) = match memberships().find(|(controllers, _)| has_memory(controllers)) {
        Some((_, path)) => (path, Version::V1),
        None => (memberships().find(|(controllers, _)| controllers.is_empty())?.1, Version::V2),
    };
    let folder = mounts.lines().find_map(|line| {
        let (mount, file_system) = line.split_once(" - ")?;
        let is_wanted = match version {
            Version::V1 => file_system.starts_with("cgroup ") && has_memory(file_system.rsplit(' ').next()?),
            Version::V2 => file_system.starts_with("cgroup2 "),
        };
        if !is_wanted {
            return None;
        }
        let mut fields = mount.split(' ').skip(3);
        let below_root = Path::new(path).strip_prefix(fields.next()?).ok()?;
        Some(Path::new(fields.next()?).join(below_root))
    })?;
    Some((folder, version))
}

/// Removes the cgroups of interrupted runs.
fn remove_abandoned(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let path = entry.path();
        let owner = path.file_stem().and_then(|name| name.to_str()?.strip_prefix(PREFIX));
        if owner.is_some_and(|pid| !Path::new("/proc").join(pid).exists()) {
            let _ = fs::remove_dir(path); // the kernel refuses while it has processes
        }
    }
}

/// The number on the line `NAME NUMBER`.
fn field(text: &str, name: &str) -> Result<u64, Failure> {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.ok_or_else(|| Failure::Other(format!("the cgroup does not report `{name}`")))
}

fn read(folder: &Path, file: &str) -> Result<String, Failure> {
    let path = folder.join(file);
    fs::read_to_string(&path).map_err(Failure::file(&path))
}

fn set(folder: &Path, file: &str, value: &str) -> Result<(), Failure> {
    let path = folder.join(file);
    fs::write(&path, value).map_err(Failure::file(&path))
}

#[cfg(test)]
mod tests {
    use super::*;

    const V1: &str = "30 25 0:26 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n\
                      31 25 0:27 /pod /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory\n";
    const V2: &str = "32 25 0:28 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw,memory_recursiveprot\n";

    #[test]
    fn the_own_cgroup_is_in_the_hierarchy_with_the_memory_controller() {
        let both = [V2, V1].concat();
        let cases = [
            ("4:memory:/pod/task\n0::/\n", both.as_str(), Some(("/sys/fs/cgroup/memory/task", Version::V1))),
            ("1:name=systemd:/a\n0::/user.slice\n", V2, Some(("/sys/fs/cgroup/user.slice", Version::V2))),
            ("0::/\n", V2, Some(("/sys/fs/cgroup", Version::V2))),
            ("4:memory:/elsewhere\n", V1, None),
            ("1:cpu:/\n", V1, None),
        ];
        for (cgroups, mounts, expected) in cases {
            let expected = expected.map(|(folder, version)| (PathBuf::from(folder), version));
            assert_eq!(own_cgroup(cgroups, mounts), expected, "{cgroups}");
        }
    }

    #[test]
    fn a_field_is_not_a_prefix_of_another() {
        assert_eq!(field("oom_kill_disable 0\nunder_oom 0\noom_kill 2\n", "oom_kill").unwrap(), 2);
    }
}
