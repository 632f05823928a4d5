//! Finds the memory limit that the process would reach first, and measures the use that counts against it.
//!
//! Source: the Linux kernel's documentation of cgroups v1 and v2, proc_pid_status(5) and getrlimit(2). Other systems have
//! none of these files, and so no limit.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::process::{Resource, getrlimit};

use super::pressure::{MEMORY, share};

/// How fast one worker can fill memory, in bytes per millisecond.
const GROWTH_PER_MILLISECOND: usize = 2 << 20;

/// The shortest and the longest time between two samples.
pub(super) const MIN_SAMPLE_INTERVAL: Duration = Duration::from_millis(5);
pub(super) const MAX_SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The part of `RLIMIT_AS` or `RLIMIT_DATA` that can become resident. Allocators and stacks reserve more address space
/// than they use.
const RESIDENT_PERCENT: usize = 50;

/// The files of one version of cgroups.
struct CgroupVersion {
    /// The controller, as `/proc/self/cgroup` names it.
    controller: &'static str,
    /// Below the root of the file system.
    mount_point: &'static str,
    limit_files: &'static [&'static str],
    /// The lines of `memory.stat` that the kernel cannot reclaim. The page cache is not among them.
    used_keys: &'static [&'static str],
    /// The bytes in socket buffers, if `memory.stat` lacks them.
    socket_file: Option<&'static str>,
}

const CGROUP_VERSIONS: [CgroupVersion; 2] = [
    CgroupVersion {
        controller: "",
        mount_point: "sys/fs/cgroup",
        limit_files: &["memory.max", "memory.high"],
        used_keys: &["anon", "shmem", "sock", "kernel_stack", "pagetables", "slab_unreclaimable"],
        socket_file: None,
    },
    CgroupVersion {
        controller: "memory",
        mount_point: "sys/fs/cgroup/memory",
        limit_files: &["memory.limit_in_bytes"],
        used_keys: &["total_rss", "total_shmem"],
        socket_file: Some("memory.kmem.tcp.usage_in_bytes"),
    },
];

/// A measurement, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemorySample {
    pub(super) used: usize,
    pub(super) limit: usize,
    /// Until then the use cannot have become critical.
    pub(super) valid_until: Instant,
}

/// A limit, and the files that report the use. They stay open, because descriptors may run out.
pub(super) struct Meter {
    limit: usize,
    file: File,
    format: Format,
    socket_file: Option<File>,
}

#[derive(Clone, Copy)]
enum Format {
    /// A cgroup's `memory.stat`, and the lines to add up.
    CgroupStat(&'static [&'static str]),
    /// The process's `status`.
    ProcessStatus,
}

/// Takes samples, more often the nearer the limit is.
pub(super) struct MemoryMonitor {
    /// `memory-bytes`, if it is set.
    pub(super) configured_limit: Option<usize>,
    workers: usize,
    meter: Option<Meter>,
    last: Option<MemorySample>,
}

impl MemoryMonitor {
    pub(super) fn new(configured_limit: Option<usize>, workers: usize) -> MemoryMonitor {
        MemoryMonitor { configured_limit, workers: workers.max(1), meter: None, last: None }
    }

    pub(super) fn set_meter(&mut self, meter: Meter) {
        self.meter = Some(meter);
    }

    /// A sample that is valid at this time. `None` if there is no limit, or the use cannot be read.
    pub(super) fn sample(&mut self, now: Instant) -> Option<MemorySample> {
        if self.last.is_some_and(|last| now < last.valid_until) {
            return self.last;
        }
        let meter = self.meter.as_ref()?;
        let used = meter.read().ok()?;
        let headroom = share(meter.limit, MEMORY.critical).saturating_sub(used);
        let milliseconds = headroom / GROWTH_PER_MILLISECOND / self.workers;
        let interval =
            Duration::from_millis(milliseconds as u64).clamp(MIN_SAMPLE_INTERVAL, MAX_SAMPLE_INTERVAL);
        self.last = Some(MemorySample { used, limit: meter.limit, valid_until: now + interval });
        self.last
    }
}

impl Meter {
    /// The bytes in use.
    fn read(&self) -> io::Result<usize> {
        let text = read_again(&self.file)?;
        let used = match self.format {
            Format::CgroupStat(keys) => sum_of(&text, keys),
            Format::ProcessStatus => size_of_line(&text, "RssAnon:").ok_or(io::ErrorKind::InvalidData)?,
        };
        let sockets = self.socket_file.as_ref().map(read_again).transpose()?;
        Ok(used.saturating_add(sockets.and_then(|bytes| bytes.trim().parse().ok()).unwrap_or(0)))
    }

    fn of_process(limit: usize, status: File) -> Meter {
        Meter { limit, file: status, format: Format::ProcessStatus, socket_file: None }
    }
}

/// The current text of a short file that the kernel generates.
fn read_again(file: &File) -> io::Result<String> {
    let mut buffer = [0; 4096];
    let len = file.read_at(&mut buffer, 0)?;
    Ok(String::from_utf8_lossy(buffer.get(..len).unwrap_or_default()).into_owned())
}

/// The sum of the values of these keys, in lines of `KEY VALUE`.
fn sum_of(stat: &str, keys: &[&str]) -> usize {
    let lines = stat.lines().filter_map(|line| line.split_once(' '));
    let values = lines.filter(|(key, _)| keys.contains(key)).filter_map(|(_, value)| value.parse().ok());
    values.fold(0, usize::saturating_add)
}

/// The bytes in a line of `KEY NUMBER kB`.
fn size_of_line(text: &str, key: &str) -> Option<usize> {
    let number = text.lines().find_map(|line| line.strip_prefix(key)?.strip_suffix("kB"))?;
    number.trim().parse::<usize>().ok()?.checked_mul(1024)
}

/// The meter of the lowest limit, or of the configured one, which applies to the process alone.
///
/// Fails if a file exists and cannot be read, or if the system has no `/proc`.
pub(super) fn find_meter(configured_limit: Option<usize>) -> io::Result<Meter> {
    find_meter_below(Path::new("/"), configured_limit)
}

fn find_meter_below(root: &Path, configured_limit: Option<usize>) -> io::Result<Meter> {
    let file = File::open(root.join("proc/self/status"))?;
    if let Some(limit) = configured_limit {
        return Ok(Meter::of_process(limit, file));
    }
    let mut lowest = Meter::of_process(process_limit(root)?, file);
    let memberships = read_if_present(&root.join("proc/self/cgroup"))?;
    for version in &CGROUP_VERSIONS {
        for directory in version.directories(root, &memberships) {
            let limit = version.limit_of(&directory)?;
            if limit < lowest.limit {
                let file = File::open(directory.join("memory.stat"))?;
                let socket_file = version.socket_file.and_then(|name| File::open(directory.join(name)).ok());
                lowest = Meter { limit, file, format: Format::CgroupStat(version.used_keys), socket_file };
            }
        }
    }
    Ok(lowest)
}

/// The least of the machine's memory and what the resource limits allow, in bytes.
fn process_limit(root: &Path) -> io::Result<usize> {
    let meminfo = read_if_present(&root.join("proc/meminfo"))?;
    let machine = size_of_line(&meminfo, "MemTotal:");

    let status = read_if_present(&root.join("proc/self/status"))?;
    let size = |key| size_of_line(&status, key).unwrap_or(0);
    // Code, and what is reserved without access, can never hold data.
    let unwritable = size("VmSize:").saturating_sub(size("VmData:"));
    let rlimit = |resource| getrlimit(resource).current.and_then(|bytes| usize::try_from(bytes).ok());
    let address_space = rlimit(Resource::As).map(|bytes| bytes.saturating_sub(unwritable));
    let writable = address_space.into_iter().chain(rlimit(Resource::Data));
    let resident = writable.map(|bytes| share(bytes, RESIDENT_PERCENT));
    Ok(resident.chain(machine).min().unwrap_or(usize::MAX))
}

impl CgroupVersion {
    /// The directories of the process's cgroup and of its ancestors. In a container, only the last ones exist.
    fn directories(&self, root: &Path, memberships: &str) -> Vec<PathBuf> {
        let path = memberships.lines().find_map(|line| {
            let (_hierarchy, rest) = line.split_once(':')?;
            let (controllers, path) = rest.split_once(":/")?;
            controllers.split(',').any(|controller| controller == self.controller).then_some(path)
        });
        let ancestors = path.into_iter().flat_map(|path| Path::new(path).ancestors());
        ancestors.map(|cgroup| root.join(self.mount_point).join(cgroup)).collect()
    }

    /// In bytes; `usize::MAX` if it has none.
    fn limit_of(&self, directory: &Path) -> io::Result<usize> {
        let mut lowest = usize::MAX;
        for name in self.limit_files {
            let text = read_if_present(&directory.join(name))?;
            lowest = lowest.min(text.trim().parse().unwrap_or(usize::MAX)); // "max"
        }
        Ok(lowest)
    }
}

/// Empty if the file does not exist, or is hidden from the process.
fn read_if_present(path: &Path) -> io::Result<String> {
    use io::ErrorKind::{NotFound, PermissionDenied};
    match std::fs::read_to_string(path) {
        Err(error) if matches!(error.kind(), NotFound | PermissionDenied) => Ok(String::new()),
        read => read,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// A machine with 1 GiB and these further files. The process has 400 KiB of anonymous memory.
    fn machine(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let always = [
            ("proc/self/status", "VmRSS:\t  900 kB\nRssAnon:\t  400 kB\n"),
            ("proc/meminfo", "MemTotal:  1048576 kB\n"),
        ];
        for (path, text) in always.iter().chain(files) {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        root
    }

    fn limit_and_use(files: &[(&str, &str)], configured: Option<usize>) -> (usize, usize) {
        let meter = find_meter_below(machine(files).path(), configured).unwrap();
        (meter.limit, meter.read().unwrap())
    }

    const V2_STAT: &str =
        "anon 1000\nfile 90000\nkernel_stack 1\npagetables 2\nsock 300\nshmem 40\nanon_thp 7\n";

    #[test]
    fn the_lowest_limit_of_a_v2_cgroup_and_its_ancestors_applies_with_sockets_and_without_the_page_cache() {
        let files = [
            ("proc/self/cgroup", "0::/system.slice/proxy.service\n"),
            ("sys/fs/cgroup/system.slice/proxy.service/memory.max", "max\n"),
            ("sys/fs/cgroup/system.slice/proxy.service/memory.high", "536870912\n"),
            ("sys/fs/cgroup/system.slice/proxy.service/memory.stat", "anon 1\n"),
            ("sys/fs/cgroup/system.slice/memory.max", "268435456\n"),
            ("sys/fs/cgroup/system.slice/memory.stat", V2_STAT),
        ];
        assert_eq!(limit_and_use(&files, None), (256 * MIB, 1343));
        assert_eq!(limit_and_use(&files[..4], None), (512 * MIB, 1));
    }

    #[test]
    fn a_container_finds_its_own_cgroup_at_the_mount_point() {
        let v2 = [
            ("proc/self/cgroup", "0::/\n"),
            ("sys/fs/cgroup/memory.max", "268435456\n"),
            ("sys/fs/cgroup/memory.stat", V2_STAT),
        ];
        assert_eq!(limit_and_use(&v2, None), (256 * MIB, 1343));
        let v1 = [
            ("proc/self/cgroup", "5:cpu,cpuacct:/other\n4:hugetlb,memory:/kubepods/pod1/a:b\n0::/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "134217728\n"),
            ("sys/fs/cgroup/memory/memory.stat", "rss 1\ntotal_cache 900\ntotal_rss 20\ntotal_shmem 3\n"),
            ("sys/fs/cgroup/memory/memory.kmem.tcp.usage_in_bytes", "400\n"),
        ];
        assert_eq!(limit_and_use(&v1, None), (128 * MIB, 423));
        assert_eq!(limit_and_use(&v1[..3], None), (128 * MIB, 23));
    }

    #[test]
    fn without_a_cgroup_limit_or_with_a_configured_one_the_process_is_measured() {
        let anonymous = 400 << 10;
        let unlimited = [
            ("proc/self/cgroup", "4:memory:/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
        ];
        assert_eq!(limit_and_use(&unlimited, None), (1024 * MIB, anonymous));
        assert_eq!(limit_and_use(&unlimited, Some(2048 * MIB)), (2048 * MIB, anonymous));
    }

    #[test]
    fn samples_are_taken_before_the_workers_could_fill_the_headroom() {
        let now = Instant::now();
        for (limit, workers, milliseconds) in
            [(1000 * MIB, 1, 424), (1000 * MIB, 4, 106), (MIB, 1, 5), (1 << 40, 1, 1000)]
        {
            let root = machine(&[]);
            let mut monitor = MemoryMonitor::new(Some(limit), workers);
            monitor.set_meter(find_meter_below(root.path(), Some(limit)).unwrap());
            let sample = monitor.sample(now).unwrap();
            assert_eq!(sample.valid_until - now, Duration::from_millis(milliseconds));
            assert_eq!(monitor.sample(now + Duration::from_millis(1)), Some(sample));
        }
    }
}
