//! Per-worker counters. Each has a single writer, so that workers never contend for one. The workers' counters are summed
//! when metrics are read.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use portcullis_http1::Version;
use portcullis_model::Reason;

use super::histogram::DurationHistogram;
use crate::entry::L4Protocol;

/// A counter that only one thread writes, and any thread may read. With a single writer, a plain load and store are enough,
/// and the cost of an atomic read-modify-write is saved.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds to the counter. Only its worker may call this.
    #[inline]
    pub fn add(&self, count: u64) {
        self.0.store(self.get().wrapping_add(count), Ordering::Relaxed);
    }

    /// The current value.
    #[inline]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A counter for each reason.
#[derive(Debug)]
struct ByReason([Counter; Reason::ALL.len()]);

impl Default for ByReason {
    fn default() -> ByReason {
        ByReason(std::array::from_fn(|_| Counter::default()))
    }
}

/// The counters of one worker.
#[derive(Debug, Default)]
pub struct WorkerMetrics {
    connections_opened: Counter,
    connections_closed: Counter,
    /// Connections and streams that were rejected before they carried a request.
    refused: ByReason,
    /// Finished requests.
    ended: ByReason,
    /// Finished L4 sessions, indexed by protocol.
    sessions: [ByReason; L4Protocol::ALL.len()],
    pub(crate) session_bytes_received: Counter,
    pub(crate) session_bytes_sent: Counter,
    /// UDP datagrams that were not forwarded.
    pub datagrams_dropped: Counter,
    /// QUIC datagrams forwarded to another worker or to a previous process.
    pub quic_handed_over: Counter,
    /// QUIC Retry packets sent.
    pub quic_retries: Counter,
    /// Bytes by which flow-control windows have grown. That growth is reserved from a memory budget.
    pub window_bytes_reserved: Counter,
    /// Bytes of that growth that were returned to the budget.
    pub window_bytes_returned: Counter,
    /// Requests by status class. Indexes 1 to 5 count the statuses 1xx to 5xx, and index 0 the requests without a response.
    statuses: [Counter; 6],
    /// Requests by HTTP version (1.0, 1.1, 2 and 3), indexed by the discriminant of `Version`.
    versions: [Counter; 4],
    pub(super) durations: DurationHistogram,
    /// Request body bytes.
    pub bytes_received: Counter,
    /// Response body bytes.
    pub bytes_sent: Counter,
    /// Upstream connection attempts.
    pub upstream_connects: Counter,
    /// Failed upstream connection attempts.
    pub upstream_connect_failures: Counter,
    /// Requests sent on a pooled connection.
    pub upstream_reuses: Counter,
    /// Requests resent because a pooled connection had closed.
    pub replays: Counter,
    /// Retry attempts.
    pub retries: Counter,
    /// Mirrored requests started.
    pub mirrored: Counter,
    /// Mirrored requests that failed or were dropped.
    pub mirrors_lost: Counter,
    /// Successful TLS handshakes.
    pub tls_handshakes: Counter,
    /// Upgraded connections.
    pub tunnels: Counter,
    /// Log records, spans and metrics that were not exported.
    pub telemetry_lost: Counter,
}

impl WorkerMetrics {
    /// Counts an accepted connection.
    #[inline]
    pub fn connection_opened(&self) {
        self.connections_opened.add(1);
    }

    /// Counts a closed connection.
    #[inline]
    pub fn connection_closed(&self) {
        self.connections_closed.add(1);
    }

    /// Connections accepted so far.
    pub(crate) fn connections(&self) -> u64 {
        self.connections_opened.get()
    }

    /// The number of open client connections.
    #[inline]
    pub fn open_connections(&self) -> u64 {
        self.connections_opened.get().saturating_sub(self.connections_closed.get())
    }

    /// The bytes of the budget for flow-control windows that are in use.
    pub fn window_growth(&self) -> u64 {
        self.window_bytes_reserved.get().saturating_sub(self.window_bytes_returned.get())
    }

    /// Counts a connection or stream that was rejected before it carried a request.
    #[inline]
    pub fn refused(&self, reason: Reason) {
        count(&self.refused.0, reason as usize, 1);
    }

    pub(crate) fn refusals(&self, reason: Reason) -> u64 {
        read(&self.refused.0, reason as usize)
    }

    /// Counts a finished request. `status` is 0 if there was no response.
    #[inline]
    pub fn request(&self, status: u16, version: Version, reason: Reason, elapsed: Duration) {
        count(&self.ended.0, reason as usize, 1);
        count(&self.statuses, usize::from(status / 100), 1);
        count(&self.versions, version as usize, 1);
        self.durations.observe(elapsed);
    }

    pub(crate) fn requests_ended(&self, reason: Reason) -> u64 {
        read(&self.ended.0, reason as usize)
    }

    /// Counts a finished L4 connection or UDP flow.
    #[inline]
    pub fn session(&self, protocol: L4Protocol, reason: Reason, received: u64, sent: u64) {
        if let Some(ended) = self.sessions.get(protocol as usize) {
            count(&ended.0, reason as usize, 1);
        }
        self.session_bytes_received.add(received);
        self.session_bytes_sent.add(sent);
    }

    pub(crate) fn sessions_ended(&self, protocol: L4Protocol, reason: Reason) -> u64 {
        self.sessions.get(protocol as usize).map_or(0, |ended| read(&ended.0, reason as usize))
    }

    /// Responses by the first digit of their status; class 0 is requests without a response.
    pub(crate) fn statuses(&self, class: usize) -> u64 {
        read(&self.statuses, class)
    }

    pub(crate) fn versions(&self, version: Version) -> u64 {
        read(&self.versions, version as usize)
    }
}

/// Adds `amount` to the counter at `index`, if there is one.
#[inline]
pub(super) fn count(counters: &[Counter], index: usize, amount: u64) {
    if let Some(counter) = counters.get(index) {
        counter.add(amount);
    }
}

fn read(counters: &[Counter], index: usize) -> u64 {
    counters.get(index).map_or(0, Counter::get)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_counted_by_status_version_reason_and_duration() {
        let metrics = WorkerMetrics::default();
        metrics.request(404, Version::Http2, Reason::NoRule, Duration::from_millis(2));
        metrics.request(0, Version::Http11, Reason::ClientClosed, Duration::from_secs(60));
        assert_eq!((metrics.statuses(4), metrics.statuses(0), metrics.statuses(2)), (1, 1, 0));
        assert_eq!((metrics.versions(Version::Http2), metrics.versions(Version::Http11)), (1, 1));
        assert_eq!(metrics.requests_ended(Reason::NoRule), 1);
        assert_eq!(metrics.durations.read().exported_buckets(), [0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
    }
}
