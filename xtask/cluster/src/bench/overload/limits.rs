//! The limits that a proxy has in a case.

pub(super) const MEMORY_BYTES: usize = 256 << 20;
pub(super) const OPEN_FILES: usize = 1024;

/// The hard `RLIMIT_NOFILE` of a pod.
const SHIPPED_OPEN_FILES: usize = 524_288;
/// `connections-per-port` as released in 0.4.
const SHIPPED_CONNECTIONS_PER_PORT: usize = 50_000;
/// The shipped limits are divided by this, so that one client process can exceed them.
const SCALE: usize = 64;
pub(super) const SCALED_OPEN_FILES: usize = SHIPPED_OPEN_FILES / SCALE;
pub(super) const SCALED_CONNECTIONS_PER_PORT: usize = SHIPPED_CONNECTIONS_PER_PORT / SCALE;

/// The limits of a proxy, for all of its processes together.
#[derive(Clone, Copy, PartialEq)]
pub(in crate::bench) struct Limits {
    pub(super) memory_bytes: Option<usize>,
    pub(super) open_files: usize,
    /// Without a value, the proxy has its default.
    pub(super) connections_per_port: Option<usize>,
}

impl Limits {
    /// Little memory and few descriptors.
    pub(in crate::bench) const SMALL: Limits =
        Limits { memory_bytes: Some(MEMORY_BYTES), open_files: OPEN_FILES, connections_per_port: None };

    /// The proportions of a pod with the shipped defaults: many descriptors, and no memory limit.
    pub(super) const DEFAULTS: Limits =
        Limits { memory_bytes: None, open_files: SCALED_OPEN_FILES, connections_per_port: None };

    /// Like [`Self::DEFAULTS`], but the port's limit is scaled too, and so is reached long before the descriptors.
    pub(super) const PORT_LIMIT: Limits =
        Limits { connections_per_port: Some(SCALED_CONNECTIONS_PER_PORT), ..Limits::DEFAULTS };
}
