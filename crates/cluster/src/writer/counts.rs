//! [`WriteCounts`]: how many status writes succeeded, conflicted, failed or are pending.

/// The counters of a [`StatusWriter`](super::StatusWriter) since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteCounts {
    /// Statuses that were written.
    pub written: u64,
    /// Writes that conflicted with a newer version of the object and were merged again.
    pub conflicts: u64,
    /// Requests that failed for other reasons and are retried with backoff.
    pub failures: u64,
    /// Objects being written or queued. 0 once everything is reconciled, or while this controller is not the
    /// leader.
    pub pending: usize,
}
