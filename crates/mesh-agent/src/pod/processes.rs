//! Finds the processes of pods by the UID in their cgroup paths.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::time::Duration;

use rustix::io::Errno;

/// The unit of times in `/proc`, which is part of the kernel's ABI (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);
/// A static pod's UID has 32 hexadecimal digits, and any other also has dashes.
const MIN_UID_BYTES: usize = 32;

pub(crate) struct Process {
    pub(crate) pid: u32,
    pub(crate) age: Duration,
    start_ticks: u64,
}

impl Process {
    /// `None` if the process has ended.
    pub(super) fn open_namespace(&self) -> io::Result<Option<File>> {
        let file = File::open(format!("/proc/{}/ns/net", self.pid));
        // Checked afterwards, because the PID may have been reused since the scan.
        if start_ticks(self.pid)? != Some(self.start_ticks) {
            return Ok(None);
        }
        unless_ended(file)
    }
}

/// The processes of each pod on the node, oldest first.
pub(crate) fn scan() -> io::Result<BTreeMap<String, Vec<Process>>> {
    let uptime = uptime()?;
    let mut pods = BTreeMap::<_, Vec<_>>::new();
    for entry in fs::read_dir("/proc")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        let Some(uid) = read(pid, "cgroup")?.as_deref().and_then(pod_uid) else { continue };
        let Some(start_ticks) = start_ticks(pid)? else { continue };
        let age = uptime.saturating_sub(TICK.mul_f64(start_ticks as f64));
        pods.entry(uid).or_default().push(Process { pid, age, start_ticks });
    }
    for processes in pods.values_mut() {
        processes.sort_by_key(|process| (process.start_ticks, process.pid));
    }
    Ok(pods)
}

fn uptime() -> io::Result<Duration> {
    let text = fs::read_to_string("/proc/uptime")?;
    let seconds = text.split(' ').next().and_then(|seconds| seconds.parse().ok());
    seconds
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok())
        .ok_or(io::ErrorKind::InvalidData.into())
}

/// Field 22 of proc_pid_stat(5). Field 2 is the command in parentheses, which may contain anything.
fn start_ticks(pid: u32) -> io::Result<Option<u64>> {
    Ok(read(pid, "stat")?.and_then(|stat| stat.rsplit_once(") ")?.1.split(' ').nth(19)?.parse().ok()))
}

fn read(pid: u32, file: &str) -> io::Result<Option<String>> {
    let bytes = unless_ended(fs::read(format!("/proc/{pid}/{file}")))?;
    Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

fn unless_ended<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::NOENT | Errno::SRCH)) => Ok(None),
        result => result.map(Some),
    }
}

/// The outermost pod of a path counts, because a container may name the cgroups below its own.
fn pod_uid(cgroups: &str) -> Option<String> {
    cgroups.split(['\n', '/', ':']).find_map(|name| {
        let uid = match name.strip_suffix(".slice") {
            Some(slice) => slice.rsplit('-').next()?.strip_prefix("pod")?.replace('_', "-"),
            None => name.strip_prefix("pod")?.to_owned(),
        };
        let is_uid =
            uid.len() >= MIN_UID_BYTES && uid.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        is_uid.then_some(uid)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const UID: &str = "0b1c2d3e-4f50-4617-8293-a4b5c6d7e8f9";

    #[test]
    fn the_uid_is_found_with_either_cgroup_driver() {
        let escaped = UID.replace('-', "_");
        for cgroups in [
            format!("0::/kubepods/burstable/pod{UID}/1234\n"),
            format!("0::/../../pod{UID}\n"),
            format!("2:cpu:/\n1:name=systemd:/kubepods/pod{UID}/1234\n0::/\n"),
            format!(
                "0::/../../kubepods-besteffort.slice/kubepods-besteffort-pod{escaped}.slice/crio-1.scope\n"
            ),
            format!("0::/system.slice/containerd.service/kubepods-pod{escaped}.slice:cri-containerd:12\n"),
            format!("0::/kubepods/pod{UID}/1234/podffffffff-ffff-ffff-ffff-ffffffffffff\n"),
        ] {
            assert_eq!(pod_uid(&cgroups).as_deref(), Some(UID), "{cgroups}");
        }
    }

    #[test]
    fn other_cgroups_are_no_pods() {
        for cgroups in
            ["", "0::/\n", "0::/podman/pod1\n", "0::/kubepods.slice\n", &format!("0::/xpod{UID}\n")]
        {
            assert_eq!(pod_uid(cgroups), None, "{cgroups}");
        }
    }
}
