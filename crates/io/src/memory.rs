//! Finds the memory limit that the process would reach first, and measures the use that counts against it.
//!
//! Source: the Linux kernel's documentation of cgroups v1 and v2, proc_pid_status(5) and getrlimit(2). Other systems have
//! none of these files, and so no limit.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};

/// The share of `RLIMIT_AS` or `RLIMIT_DATA` that we treat as the limit on resident memory.
///
/// Those limits count address space, but we measure resident memory. Buffers and the allocator's pages reserve about
/// twice the address space that they use. We leave a further margin, because the first allocation that fails aborts
/// the process.
const RESIDENT_PERCENT: usize = 25;

/// A limit of at least this many bytes means that there is none. cgroups v1 have no word for "unlimited", and report
/// nearly the largest signed number.
const UNLIMITED_BYTES: usize = usize::MAX / 4;

/// The key of the line that counts socket buffers, in the `memory.stat` of cgroups v2.
const SOCKET_KEY: &str = "sock";

/// The files of one version of cgroups.
struct CgroupVersion {
    /// The controller, as `/proc/self/cgroup` names it.
    controller: &'static str,
    /// Where the hierarchy is mounted, relative to the root of the file system.
    mount_point: &'static str,
    /// The files in a cgroup's directory that each hold a limit.
    limit_files: &'static [&'static str],
    /// The keys of the lines in `memory.stat` that count memory which the kernel cannot reclaim. The page cache is not
    /// among them.
    used_keys: &'static [&'static str],
    /// `Some` for a version whose `memory.stat` lacks socket buffers.
    socket_files: Option<SocketFiles>,
}

/// The files of a separate counter of socket buffers. The kernel counts only while the counter has a limit.
struct SocketFiles {
    limit: &'static str,
    usage: &'static str,
}

const CGROUP_VERSIONS: [CgroupVersion; 2] = [
    // Version 2, whose single hierarchy names no controller.
    CgroupVersion {
        controller: "",
        mount_point: "sys/fs/cgroup",
        limit_files: &["memory.max", "memory.high"],
        used_keys: &["anon", "shmem", SOCKET_KEY, "kernel_stack", "pagetables", "slab_unreclaimable"],
        socket_files: None,
    },
    // Version 1.
    CgroupVersion {
        controller: "memory",
        mount_point: "sys/fs/cgroup/memory",
        limit_files: &["memory.limit_in_bytes"],
        used_keys: &["total_rss", "total_shmem"],
        socket_files: Some(SocketFiles {
            limit: "memory.kmem.tcp.limit_in_bytes",
            usage: "memory.kmem.tcp.usage_in_bytes",
        }),
    },
];

/// A memory limit, and the files that report the use against it. The files stay open, so that measuring still works
/// when the process has run out of descriptors.
pub struct MemoryMeter {
    limit: usize,
    file: File,
    format: Format,
    socket_file: Option<File>,
}

/// A measurement, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemoryUse {
    /// The memory in use, which is to be compared with the limit. For a cgroup, it includes socket buffers.
    pub total: usize,
    /// The part of `total` that is in socket buffers, if the kernel counts them. It always does with cgroups v2, where they
    /// can get the process killed. With cgroups v1, it does only if `memory.kmem.tcp.limit_in_bytes` is set.
    pub socket_buffers: Option<usize>,
}

/// Which kind of file a meter reads.
#[derive(Clone, Copy)]
enum Format {
    /// A cgroup's `memory.stat`, and the lines to add up.
    CgroupStat(&'static [&'static str]),
    /// The process's `status`.
    ProcessStatus,
}

impl MemoryMeter {
    /// The meter of the lowest limit: that of a cgroup, of the process or of the machine.
    ///
    /// Fails if a file exists and cannot be read, or if the system has no `/proc`.
    pub fn lowest() -> io::Result<MemoryMeter> {
        lowest_meter_in(Path::new("/"))
    }

    /// The meter of the lowest limit of the process's cgroup and its ancestors, if any has one.
    ///
    /// Fails if a file exists and cannot be read.
    pub fn of_cgroup() -> io::Result<Option<MemoryMeter>> {
        cgroup_meter_in(Path::new("/"))
    }

    /// A meter of the process's anonymous memory, with this limit in bytes.
    ///
    /// Fails if the system has no `/proc`.
    pub fn of_process(limit: usize) -> io::Result<MemoryMeter> {
        process_meter_in(Path::new("/"), limit)
    }

    /// The limit, in bytes.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// The bytes in use. Reading them needs no new descriptor.
    ///
    /// Fails if the cgroup has been removed.
    pub fn read(&self) -> io::Result<usize> {
        Ok(self.measure()?.total)
    }

    /// Measures the use as [`MemoryMeter::read`] does, and also reports the socket buffers separately.
    pub fn measure(&self) -> io::Result<MemoryUse> {
        let text = read_from_start(&self.file)?;
        let used = match self.format {
            Format::CgroupStat(keys) => sum_of(&text, keys),
            Format::ProcessStatus => bytes_in_line(&text, "RssAnon:").ok_or(io::ErrorKind::InvalidData)?,
        };

        // Only cgroups v1 have this file. Their socket buffers are not in `used`, so they are added to the total.
        if let Some(socket_file) = &self.socket_file {
            let socket_bytes = read_from_start(socket_file)?.trim().parse().unwrap_or(0);
            return Ok(MemoryUse {
                total: used.saturating_add(socket_bytes),
                socket_buffers: Some(socket_bytes),
            });
        }

        // With cgroups v2, `used` already includes the socket buffers.
        let socket_buffers = match self.format {
            Format::CgroupStat(keys) if keys.contains(&SOCKET_KEY) => Some(sum_of(&text, &[SOCKET_KEY])),
            _ => None,
        };
        Ok(MemoryUse { total: used, socket_buffers })
    }
}

/// The current text of a short file that the kernel generates.
fn read_from_start(file: &File) -> io::Result<String> {
    let mut buffer = [0; 4096];
    let len = file.read_at(&mut buffer, 0)?;
    Ok(String::from_utf8_lossy(buffer.get(..len).unwrap_or_default()).into_owned())
}

/// The sum of the values of these keys, in lines of `KEY VALUE`.
fn sum_of(stat: &str, keys: &[&str]) -> usize {
    let mut sum: usize = 0;
    for line in stat.lines() {
        if let Some((key, value)) = line.split_once(' ')
            && keys.contains(&key)
            && let Ok(bytes) = value.parse()
        {
            sum = sum.saturating_add(bytes);
        }
    }
    sum
}

/// The bytes in a line of `KEY NUMBER kB`.
fn bytes_in_line(text: &str, key: &str) -> Option<usize> {
    let number = text.lines().find_map(|line| line.strip_prefix(key)?.strip_suffix("kB"))?;
    number.trim().parse::<usize>().ok()?.checked_mul(1024)
}

/// `MemoryMeter::lowest`, with `/proc` and `/sys` below `root`, so that tests can supply their own files.
fn lowest_meter_in(root: &Path) -> io::Result<MemoryMeter> {
    let process_limit = process_limit(root)?;
    match cgroup_meter_in(root)? {
        Some(cgroup) if cgroup.limit < process_limit => Ok(cgroup),
        _ => process_meter_in(root, process_limit),
    }
}

/// `MemoryMeter::of_process`, with `/proc` below `root`.
fn process_meter_in(root: &Path, limit: usize) -> io::Result<MemoryMeter> {
    let file = File::open(root.join("proc/self/status"))?;
    Ok(MemoryMeter { limit, file, format: Format::ProcessStatus, socket_file: None })
}

/// `MemoryMeter::of_cgroup`, with `/proc` and `/sys` below `root`.
fn cgroup_meter_in(root: &Path) -> io::Result<Option<MemoryMeter>> {
    let memberships = read_if_present(&root.join("proc/self/cgroup"))?;
    let mut lowest: Option<MemoryMeter> = None;
    for version in &CGROUP_VERSIONS {
        for directory in version.directories(root, &memberships) {
            let limit = version.limit_of(&directory)?;
            if limit < lowest.as_ref().map_or(UNLIMITED_BYTES, MemoryMeter::limit) {
                let file = File::open(directory.join("memory.stat"))?;
                let socket_file = version.open_socket_usage(&directory)?;
                lowest = Some(MemoryMeter {
                    limit,
                    file,
                    format: Format::CgroupStat(version.used_keys),
                    socket_file,
                });
            }
        }
    }
    Ok(lowest)
}

/// The limit on the process's resident memory, in bytes, apart from cgroups. It is the machine's memory, or a share of
/// `RLIMIT_AS` or `RLIMIT_DATA` if that is lower.
fn process_limit(root: &Path) -> io::Result<usize> {
    let meminfo = read_if_present(&root.join("proc/meminfo"))?;
    let machine = bytes_in_line(&meminfo, "MemTotal:");

    let status = read_if_present(&root.join("proc/self/status"))?;
    let size = |key| bytes_in_line(&status, key).unwrap_or(0);
    // `RLIMIT_AS` also counts code and address space that is reserved without access. Those can never hold data, so
    // they are subtracted from that limit.
    let unwritable = size("VmSize:").saturating_sub(size("VmData:"));

    let address_space = resource_limit(Resource::As).map(|bytes| bytes.saturating_sub(unwritable));
    let data = resource_limit(Resource::Data);

    let mut lowest = machine.unwrap_or(usize::MAX);
    for writable in [address_space, data].into_iter().flatten() {
        lowest = lowest.min(writable / 100 * RESIDENT_PERCENT);
    }
    Ok(lowest)
}

/// The process's soft limit on a resource, or `None` if it is unlimited.
fn resource_limit(resource: Resource) -> Option<usize> {
    usize::try_from(getrlimit(resource).current?).ok()
}

impl CgroupVersion {
    /// The directories of the process's cgroup and of its ancestors. In a container, only those nearest the root exist.
    /// `memberships` is the text of `/proc/self/cgroup`.
    fn directories(&self, root: &Path, memberships: &str) -> Vec<PathBuf> {
        let Some(path) = memberships.lines().find_map(|line| self.cgroup_path(line)) else {
            return Vec::new();
        };
        Path::new(path).ancestors().map(|cgroup| root.join(self.mount_point).join(cgroup)).collect()
    }

    /// The path in a line of `HIERARCHY:CONTROLLERS:/PATH`, if the line is for this version's controller.
    fn cgroup_path<'a>(&self, line: &'a str) -> Option<&'a str> {
        let (_hierarchy, rest) = line.split_once(':')?;
        let (controllers, path) = rest.split_once(":/")?;
        controllers.split(',').any(|controller| controller == self.controller).then_some(path)
    }

    /// The lowest limit that is set on the cgroup in `directory`, in bytes, or `usize::MAX` if it has none.
    fn limit_of(&self, directory: &Path) -> io::Result<usize> {
        let mut lowest = usize::MAX;
        for name in self.limit_files {
            lowest = lowest.min(read_limit(&directory.join(name))?);
        }
        Ok(lowest)
    }

    /// The separate counter of socket buffers of the cgroup in `directory`, if the kernel keeps one.
    fn open_socket_usage(&self, directory: &Path) -> io::Result<Option<File>> {
        let Some(files) = &self.socket_files else { return Ok(None) };
        if read_limit(&directory.join(files.limit))? >= UNLIMITED_BYTES {
            return Ok(None);
        }
        Ok(File::open(directory.join(files.usage)).ok())
    }
}

/// The limit in a cgroup's file, in bytes, or `usize::MAX` if the file holds none.
fn read_limit(path: &Path) -> io::Result<usize> {
    let text = read_if_present(path)?;
    Ok(text.trim().parse().unwrap_or(usize::MAX)) // cgroups v2 write "max" for no limit
}

/// The text of a file. Empty if the file does not exist, or is hidden from the process.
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

    fn limit_and_use(files: &[(&str, &str)]) -> (usize, usize) {
        let meter = lowest_meter_in(machine(files).path()).unwrap();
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
        assert_eq!(limit_and_use(&files), (256 * MIB, 1343));
        assert_eq!(limit_and_use(&files[..4]), (512 * MIB, 1));
    }

    #[test]
    fn a_container_finds_its_own_cgroup_at_the_mount_point() {
        let v2 = [
            ("proc/self/cgroup", "0::/\n"),
            ("sys/fs/cgroup/memory.max", "268435456\n"),
            ("sys/fs/cgroup/memory.stat", V2_STAT),
        ];
        assert_eq!(limit_and_use(&v2), (256 * MIB, 1343));
        let v1 = [
            ("proc/self/cgroup", "5:cpu,cpuacct:/other\n4:hugetlb,memory:/kubepods/pod1/a:b\n0::/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "134217728\n"),
            ("sys/fs/cgroup/memory/memory.stat", "rss 1\ntotal_cache 900\ntotal_rss 20\ntotal_shmem 3\n"),
        ];
        assert_eq!(limit_and_use(&v1), (128 * MIB, 23));

        let socket_buffers =
            |files| lowest_meter_in(machine(files).path()).unwrap().measure().unwrap().socket_buffers;
        assert_eq!([&v2[..], &v1, &[]].map(socket_buffers), [Some(300), None, None]);
    }

    #[test]
    fn a_v1_cgroup_counts_socket_buffers_only_if_they_have_a_limit() {
        let cases = [
            ("1099511627776\n", "400\n", MemoryUse { total: 420, socket_buffers: Some(400) }),
            ("1099511627776\n", "0\n", MemoryUse { total: 20, socket_buffers: Some(0) }),
            ("9223372036854771712\n", "0\n", MemoryUse { total: 20, socket_buffers: None }),
        ];
        for (socket_limit, socket_usage, expected) in cases {
            let root = machine(&[
                ("proc/self/cgroup", "4:memory:/\n"),
                ("sys/fs/cgroup/memory/memory.limit_in_bytes", "134217728\n"),
                ("sys/fs/cgroup/memory/memory.stat", "total_rss 20\n"),
                ("sys/fs/cgroup/memory/memory.kmem.tcp.limit_in_bytes", socket_limit),
                ("sys/fs/cgroup/memory/memory.kmem.tcp.usage_in_bytes", socket_usage),
            ]);
            assert_eq!(lowest_meter_in(root.path()).unwrap().measure().unwrap(), expected, "{socket_limit}");
        }
    }

    #[test]
    fn without_a_cgroup_limit_the_process_is_measured() {
        let anonymous = 400 << 10;
        let unlimited = [
            ("proc/self/cgroup", "4:memory:/\n"),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
        ];
        assert_eq!(limit_and_use(&unlimited), (1024 * MIB, anonymous));
        let of_sibling = [("proc/self/cgroup", "0::/a\n"), ("sys/fs/cgroup/b/memory.max", "100\n")];
        for files in [&unlimited[..], &of_sibling, &[]] {
            assert!(cgroup_meter_in(machine(files).path()).unwrap().is_none(), "{files:?}");
        }
    }
}
