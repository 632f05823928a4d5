//! Works out how much memory and how many file descriptors a local Envoy may use, so that its bootstrap can make it shed load before it runs out.

use portcullis_io::MemoryMeter;
use rustix::process::{Resource, getrlimit};

use crate::bootstrap::ResourceLimits;

/// The limits of an Envoy that this process starts. The two processes share a cgroup, so Envoy gets the memory that this process does not use,
/// but at least half of it.
pub(super) fn for_child() -> ResourceLimits {
    // Envoy raises its soft limit to the hard one.
    let descriptors = getrlimit(Resource::Nofile).maximum;
    ResourceLimits { memory_bytes: memory_left(), descriptors }
}

/// The cgroup's memory limit minus what this process uses, in bytes, but at least half of the limit. `None` if the
/// cgroup has no limit, or the limit cannot be read.
fn memory_left() -> Option<u64> {
    let Ok(Some(cgroup)) = MemoryMeter::of_cgroup() else { return None };
    let limit = cgroup.limit();
    let own_bytes = MemoryMeter::of_process(limit).and_then(|meter| meter.read()).unwrap_or(0);
    let reserved = own_bytes.min(limit / 2);
    u64::try_from(limit - reserved).ok()
}
