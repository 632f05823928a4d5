//! A memory cgroup for the processes of a test.

use std::fs;
use std::path::{Path, PathBuf};

use portcullis_e2e::ports;
use portcullis_testkit::wait_for;

/// Removed when dropped, once its processes have ended.
pub(super) struct MemoryCgroup(PathBuf);

impl MemoryCgroup {
    /// If it cannot be created, reports the test as skipped.
    pub(super) fn create(limit_bytes: u64) -> Option<MemoryCgroup> {
        let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let own_in_v1 = memberships.lines().find_map(|line| line.split_once(":memory:/"));
        let (parent, limit_file) = match own_in_v1 {
            Some((_, own)) => (Path::new("/sys/fs/cgroup/memory").join(own), "memory.limit_in_bytes"),
            // In v2, a cgroup with processes cannot have children with limits.
            None => (PathBuf::from("/sys/fs/cgroup"), "memory.max"),
        };
        // No other test has this port, so the name is unique.
        let folder = parent.join(format!("portcullis-test-{}", ports::free()));
        let created = fs::create_dir(&folder).map(|()| MemoryCgroup(folder));
        let limit = |cgroup: MemoryCgroup| {
            fs::write(cgroup.0.join(limit_file), limit_bytes.to_string()).map(|()| cgroup)
        };
        match created.and_then(limit) {
            Ok(cgroup) => Some(cgroup),
            Err(error) => {
                portcullis_workspace::skip::report(format!("cannot create a memory cgroup: {error}"));
                None
            }
        }
    }

    /// The shell command with which a process enters it.
    pub(super) fn join_command(&self) -> String {
        format!("echo 0 > '{}/cgroup.procs'", self.0.display())
    }
}

impl Drop for MemoryCgroup {
    fn drop(&mut self) {
        wait_for("the cgroup is removed", || fs::remove_dir(&self.0));
    }
}
