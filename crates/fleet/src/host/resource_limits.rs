//! The memory and the file descriptors that a child of this process may use.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};

use crate::bootstrap::ResourceLimits;

/// cgroup v1 has no word for "unlimited", and reports a number near 2^63.
const UNLIMITED_BYTES: u64 = 1 << 62;

/// The limits of an Envoy that this process starts. It shares the cgroup, so it gets what this process leaves.
pub(super) fn for_child() -> ResourceLimits {
    let root = Path::new("/");
    let own_bytes = own_memory(root).unwrap_or(0);
    let memory_bytes = cgroup_limit(root).map(|limit| limit - own_bytes.min(limit / 2));
    // Envoy raises its soft limit to the hard one.
    let descriptors = getrlimit(Resource::Nofile).maximum;
    ResourceLimits { memory_bytes, descriptors }
}

/// The anonymous memory of this process, in bytes.
fn own_memory(root: &Path) -> Option<u64> {
    let status = fs::read_to_string(root.join("proc/self/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    let kibibytes: u64 = line.split_whitespace().next()?.parse().ok()?;
    kibibytes.checked_mul(1024)
}

/// The lowest memory limit of this process's cgroup and its ancestors, in bytes.
///
/// In a container the mount may begin at the container's cgroup, while the path is the host's. The path's last ancestor,
/// the mount itself, then has the limit.
fn cgroup_limit(root: &Path) -> Option<u64> {
    let memberships = fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let files = memberships.lines().flat_map(|membership| limit_files(root, membership));
    let limits = files.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse::<u64>().ok());
    limits.filter(|bytes| *bytes < UNLIMITED_BYTES).min()
}

/// The files that may limit the memory of a member of this cgroup, which is a line of `/proc/self/cgroup`.
fn limit_files(root: &Path, membership: &str) -> Vec<PathBuf> {
    let mut fields = membership.splitn(3, ':').skip(1);
    let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else { return Vec::new() };
    let (mount, file) = if controllers.is_empty() {
        ("sys/fs/cgroup", "memory.max")
    } else if controllers.split(',').any(|controller| controller == "memory") {
        ("sys/fs/cgroup/memory", "memory.limit_in_bytes")
    } else {
        return Vec::new();
    };
    let cgroups = Path::new(path.trim_start_matches('/')).ancestors();
    cgroups.map(|cgroup| root.join(mount).join(cgroup).join(file)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_the_cgroup_and_its_ancestors_counts() {
        let cases: [(&str, &[(&str, &str)], _); 6] = [
            (
                "0::/a/b",
                &[("a/b/memory.max", "max"), ("a/memory.max", "300"), ("memory.max", "400")],
                Some(300),
            ),
            ("0::/", &[("memory.max", "200")], Some(200)),
            ("0::/a", &[("a/memory.max", "max"), ("b/memory.max", "100")], None),
            ("4:memory:/docker/abc\n0::/", &[("memory/memory.limit_in_bytes", "500")], Some(500)),
            ("4:memory:/a", &[("memory/a/memory.limit_in_bytes", "9223372036854771712")], None),
            ("", &[], None),
        ];
        for (memberships, files, expected) in cases {
            let root = tempfile::tempdir().unwrap();
            let write = |path: PathBuf, text: &str| {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, format!("{text}\n")).unwrap();
            };
            write(root.path().join("proc/self/cgroup"), memberships);
            for (file, text) in files {
                write(root.path().join("sys/fs/cgroup").join(file), text);
            }
            assert_eq!(cgroup_limit(root.path()), expected, "{memberships}");
        }
    }
}
