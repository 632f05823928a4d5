//! Finds the processes of pods by the UID in their cgroup paths.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::io::Errno;

const PROC: &str = "/proc";
/// The unit of times in `/proc`, which is part of the kernel's ABI (`USER_HZ`).
const TICK: Duration = Duration::from_millis(10);
/// A static pod's UID has 32 hexadecimal digits, and any other also has dashes.
const MIN_UID_BYTES: usize = 32;

/// A process of a pod.
pub(crate) struct Process {
    pub(crate) pid: u32,
    /// How long the process had been running when it was scanned.
    pub(crate) age: Duration,
    /// When the process started, in ticks since boot. It tells the process from a later one with the same PID.
    start_ticks: u64,
}

impl Process {
    /// Opens the process's network namespace. `None` if the process has ended.
    pub(super) fn open_namespace(&self) -> io::Result<Option<File>> {
        let file = File::open(format!("{PROC}/{}/ns/net", self.pid));
        // The start time is checked after opening, because the PID may have been reused since the scan.
        if start_ticks(Path::new(PROC), self.pid)? != Some(self.start_ticks) {
            return Ok(None);
        }
        unless_ended(file)
    }
}

/// The processes on the node.
#[derive(Default)]
pub(crate) struct Scan {
    /// The processes of each pod, by the pod's UID, oldest first.
    pub(crate) pods: BTreeMap<String, Vec<Process>>,
    /// The processes that could not be read, as when a security module hides them. They may belong to no pod.
    pub(crate) unreadable: BTreeMap<u32, io::Error>,
}

/// Lists the node's processes. Fails only if `/proc` itself cannot be read.
pub(crate) fn scan() -> io::Result<Scan> {
    scan_in(Path::new(PROC))
}

/// Lists the processes in `proc`, which stands for `/proc`.
fn scan_in(proc: &Path) -> io::Result<Scan> {
    let uptime = uptime(proc)?;
    let mut scan = Scan::default();
    for entry in fs::read_dir(proc)? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        match pod_process(proc, pid, uptime) {
            Ok(Some((uid, process))) => scan.pods.entry(uid).or_default().push(process),
            Ok(None) => {}
            Err(error) => {
                scan.unreadable.insert(pid, error);
            }
        }
    }

    for processes in scan.pods.values_mut() {
        processes.sort_by_key(|process| (process.start_ticks, process.pid));
    }
    Ok(scan)
}

/// A process with the UID of its pod. `None` if it has ended or belongs to no pod.
fn pod_process(proc: &Path, pid: u32, uptime: Duration) -> io::Result<Option<(String, Process)>> {
    let Some(uid) = read(proc, pid, "cgroup")?.as_deref().and_then(pod_uid) else { return Ok(None) };
    let Some(start_ticks) = start_ticks(proc, pid)? else { return Ok(None) };
    let age = uptime.saturating_sub(TICK.mul_f64(start_ticks as f64));
    Ok(Some((uid, Process { pid, age, start_ticks })))
}

/// The time since boot, which is the first field of `/proc/uptime`.
fn uptime(proc: &Path) -> io::Result<Duration> {
    let text = fs::read_to_string(proc.join("uptime"))?;
    let first_field = text.split(' ').next().unwrap_or_default();
    let seconds: f64 = first_field.parse().map_err(|_| io::ErrorKind::InvalidData)?;
    Duration::try_from_secs_f64(seconds).map_err(|_| io::ErrorKind::InvalidData.into())
}

/// When a process started, in ticks since boot: field 22 of proc_pid_stat(5). `None` if the process has ended, or the
/// field cannot be parsed.
fn start_ticks(proc: &Path, pid: u32) -> io::Result<Option<u64>> {
    let Some(stat) = read(proc, pid, "stat")? else { return Ok(None) };

    // Field 2 is the command in parentheses, which may contain anything. So count from field 3, which follows it.
    let Some((_, from_field_3)) = stat.rsplit_once(") ") else { return Ok(None) };
    let field_22 = from_field_3.split(' ').nth(22 - 3);
    Ok(field_22.and_then(|ticks| ticks.parse().ok()))
}

/// Reads a file in a process's directory. `None` if the process has ended.
fn read(proc: &Path, pid: u32, file: &str) -> io::Result<Option<String>> {
    let bytes = unless_ended(fs::read(proc.join(format!("{pid}/{file}"))))?;
    Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Turns the errors which mean that a process has ended into `None`.
fn unless_ended<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if matches!(Errno::from_io_error(&error), Some(Errno::NOENT | Errno::SRCH)) => Ok(None),
        result => result.map(Some),
    }
}

/// The UID of the pod that the text of `/proc/PID/cgroup` names. `None` if the process belongs to no pod.
///
/// The outermost pod in a path counts. A container can create cgroups below its own, and could name one after another
/// pod.
fn pod_uid(cgroups: &str) -> Option<String> {
    cgroups.split(['\n', '/', ':']).find_map(uid_in_cgroup_name)
}

/// The UID in the name of a pod's cgroup. That name is `podUID` with the cgroupfs driver. With the systemd driver it is
/// `…-podUID.slice`, with `_` for the dashes of the UID.
fn uid_in_cgroup_name(name: &str) -> Option<String> {
    let uid = match name.strip_suffix(".slice") {
        Some(slice) => slice.rsplit('-').next()?.strip_prefix("pod")?.replace('_', "-"),
        None => name.strip_prefix("pod")?.to_owned(),
    };
    let is_uid =
        uid.len() >= MIN_UID_BYTES && uid.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    is_uid.then_some(uid)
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

    /// Root may read any file, so a directory stands for an unreadable one.
    #[test]
    fn an_unreadable_process_hides_no_other() {
        let proc = tempfile::tempdir().unwrap();
        fs::write(proc.path().join("uptime"), "100.00 50.00\n").unwrap();
        let cgroup = format!("0::/kubepods/pod{UID}/1234\n");
        let stat = format!("1 (a) {}500 0", "0 ".repeat(19));
        for (pid, unreadable) in [(1, "cgroup"), (2, ""), (3, "stat"), (4, "")] {
            let folder = proc.path().join(pid.to_string());
            fs::create_dir_all(folder.join(unreadable)).unwrap();
            for (file, text) in [("cgroup", &cgroup), ("stat", &stat)] {
                if file != unreadable {
                    fs::write(folder.join(file), text).unwrap();
                }
            }
        }
        let scan = scan_in(proc.path()).unwrap();
        let found: Vec<_> =
            scan.pods[UID].iter().map(|process| (process.pid, process.age.as_secs())).collect();
        assert_eq!(found, [(2, 95), (4, 95)]);
        assert_eq!(Vec::from_iter(scan.unreadable.into_keys()), [1, 3]);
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
