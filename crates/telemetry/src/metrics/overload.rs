//! The metrics of load shedding.

use super::{MetricFamily, MetricValue, series};

/// What a proxy can run out of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// Memory.
    Memory,
    /// File descriptors.
    Descriptors,
}

impl Resource {
    /// Every resource, in the order of its discriminant.
    pub const ALL: [Resource; 2] = [Resource::Memory, Resource::Descriptors];

    /// The value of the label `resource`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Resource::Memory => "memory",
            Resource::Descriptors => "descriptors",
        }
    }
}

/// What a proxy does for lack of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OverloadAction {
    /// The proxy closes a connection that has no request.
    CloseIdleConnection,
    /// The proxy closes a new connection.
    RejectConnection,
    /// The proxy leaves new connections in the backlog for a moment.
    PauseAccepting,
    /// The proxy responds to a new request with 503.
    RejectRequest,
    /// The proxy ends a request in progress.
    CancelRequest,
}

impl OverloadAction {
    /// Every action, in the order of its discriminant.
    pub const ALL: [OverloadAction; 5] = [
        OverloadAction::CloseIdleConnection,
        OverloadAction::RejectConnection,
        OverloadAction::PauseAccepting,
        OverloadAction::RejectRequest,
        OverloadAction::CancelRequest,
    ];

    /// The value of the label `action`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            OverloadAction::CloseIdleConnection => "close_idle_connection",
            OverloadAction::RejectConnection => "reject_connection",
            OverloadAction::PauseAccepting => "pause_accepting",
            OverloadAction::RejectRequest => "reject_request",
            OverloadAction::CancelRequest => "cancel_request",
        }
    }
}

/// How near a proxy is to its limits, and what it has done about that.
#[derive(Clone, Debug)]
pub struct OverloadReport {
    /// The memory that counts against the limit, in bytes. `None` if the system does not report it.
    pub memory_used: Option<usize>,
    /// The memory limit, in bytes. `None` if the system does not report it.
    pub memory_limit: Option<usize>,
    /// The open file descriptors.
    pub descriptors_used: usize,
    /// The soft `RLIMIT_NOFILE`.
    pub descriptors_limit: usize,
    /// How often each action was taken, by resource and action.
    pub actions: [[u64; OverloadAction::ALL.len()]; Resource::ALL.len()],
}

impl OverloadReport {
    /// The report as metrics. The counter has all its series from the start, even at zero. Prometheus sees an increase only in
    /// a series that already existed, so an alert would otherwise miss the first one.
    #[must_use]
    pub fn families(&self) -> Vec<MetricFamily> {
        let gauges = [
            ("memory_used_bytes", "Memory that counts against the limit.", self.memory_used),
            ("memory_limit_bytes", "The lowest memory limit of the process.", self.memory_limit),
            ("descriptors_used", "Open file descriptors.", Some(self.descriptors_used)),
            ("descriptors_limit", "The limit of file descriptors.", Some(self.descriptors_limit)),
        ];
        let mut families = Vec::new();
        for (name, help, value) in gauges {
            if let Some(value) = value {
                families.push(MetricFamily::gauge(name, help, value as u64));
            }
        }

        let mut actions = Vec::new();
        for (resource, counts) in Resource::ALL.into_iter().zip(self.actions) {
            for (action, count) in OverloadAction::ALL.into_iter().zip(counts) {
                actions.push(series(&[("resource", resource.as_str()), ("action", action.as_str())], count));
            }
        }
        let help = "What was shed for lack of memory or file descriptors.";
        families.push(MetricFamily::new("overload_actions", help, MetricValue::Counter(actions)));
        families
    }
}

impl MetricFamily {
    /// The bytes that are reserved for socket buffers, and not yet in use.
    #[must_use]
    pub fn reserved_memory(bytes: usize) -> MetricFamily {
        let help = "Memory that is reserved for socket buffers, and not yet in use.";
        MetricFamily::gauge("memory_reserved_bytes", help, bytes as u64)
    }

    /// The metrics of *permits*, with which routes reserve memory and file descriptors: the bytes and descriptors that are
    /// granted, and how many permits for optional work (such as compression or mirroring) were refused.
    #[doc(hidden)]
    #[must_use]
    pub fn permits(bytes: usize, descriptors: usize, refused: u64) -> [MetricFamily; 3] {
        let refused = MetricValue::Counter(vec![series(&[], refused)]);
        [
            MetricFamily::gauge("memory_granted_bytes", "Memory that routes hold permits for.", bytes as u64),
            MetricFamily::gauge(
                "descriptors_granted",
                "File descriptors that routes hold permits for.",
                descriptors as u64,
            ),
            MetricFamily::new(
                "overload_degraded",
                "Encoders, mirrors and copies for retries that a route was refused.",
                refused,
            ),
        ]
    }

    /// The metrics of uploads that are buffered on the disk: their bytes, and how many uploads found no room there.
    #[must_use]
    pub fn spool(bytes: u64, failures: u64) -> [MetricFamily; 2] {
        let failures = MetricValue::Counter(vec![series(&[], failures)]);
        [
            MetricFamily::gauge("spool_bytes", "Bytes of uploads that are on the disk.", bytes),
            MetricFamily::new("spool_failures", "Uploads that were sent without a length instead.", failures),
        ]
    }
}
