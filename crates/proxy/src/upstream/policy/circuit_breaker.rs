//! Circuit breakers: limits on a cluster's concurrent connections, requests and retries, counted over all workers.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use portcullis_model::{CircuitBreaker, RetryLimit};
use tokio::sync::Notify;

use crate::upstream::health::Health;

/// A number of things in progress.
#[derive(Debug, Default)]
pub(in crate::upstream) struct Gauge(AtomicU32);

/// What a cluster has in progress.
#[derive(Debug, Default)]
pub(crate) struct CircuitCounters {
    connections: Gauge,
    /// The requests that wait because the connections are at their limit.
    pending: Gauge,
    /// The pending requests that can go on only if some connection of the cluster closes. While there are any,
    /// workers close their idle connections to the cluster.
    pub(in crate::upstream) needing_room: Gauge,
    pub(super) requests: Gauge,
    pub(super) retries: Gauge,
    /// Notified when a connection closes.
    pub(in crate::upstream) closed: Notify,
}

/// Counts a connection, for its cluster and its endpoint, until it is dropped.
#[derive(Debug)]
pub(crate) struct ConnectionPermit {
    counters: Arc<CircuitCounters>,
    endpoint: Arc<Health>,
}

/// The requests that wait at a circuit breaker's limit for a connection to one endpoint to become idle.
#[derive(Debug, Default)]
pub(in crate::upstream) struct ConnectionQueue {
    pub(in crate::upstream) waiting: Gauge,
    /// Notified when a connection becomes idle.
    pub(in crate::upstream) returned: Notify,
    returned_count: AtomicU32,
}

impl ConnectionQueue {
    /// Wakes a waiting request, if there is one, because a connection has become idle.
    #[inline]
    pub(in crate::upstream) fn on_connection_returned(&self) {
        if self.waiting.get() > 0 {
            self.returned_count.fetch_add(1, Ordering::Relaxed);
            self.returned.notify_one();
        }
    }

    /// A counter that changes whenever a connection becomes idle while requests wait. A waiting request uses it to see
    /// whether the queue is moving.
    pub(in crate::upstream) fn returns(&self) -> u32 {
        self.returned_count.load(Ordering::Relaxed)
    }
}

/// Counts as one in a gauge until it is dropped.
pub(in crate::upstream) struct GaugeGuard<'g>(&'g Gauge);

impl Gauge {
    /// Adds one until the guard is dropped.
    pub(in crate::upstream) fn enter(&self) -> GaugeGuard<'_> {
        self.increment();
        GaugeGuard(self)
    }

    pub(in crate::upstream) fn get(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }

    /// Adds one and returns true, unless the limit is reached.
    pub(super) fn try_increment(&self, limit: u32) -> bool {
        let increment = |count: u32| (count < limit).then(|| count + 1);
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, increment).is_ok()
    }

    pub(in crate::upstream) fn increment(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(in crate::upstream) fn decrement(&self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl CircuitCounters {
    /// A permit for another connection to an endpoint, unless a limit is reached.
    pub(in crate::upstream) fn try_connect(
        self: &Arc<CircuitCounters>,
        limits: &CircuitBreaker,
        endpoint: &Arc<Health>,
    ) -> Option<ConnectionPermit> {
        if !endpoint.connections.try_increment(limits.max_connections_per_endpoint.unwrap_or(u32::MAX)) {
            return None;
        }
        if !self.connections.try_increment(limits.max_connections) {
            endpoint.connections.decrement();
            return None;
        }
        Some(ConnectionPermit { counters: Arc::clone(self), endpoint: Arc::clone(endpoint) })
    }

    /// Counts a request as waiting for a connection. `None` if the limit on pending requests is reached.
    pub(in crate::upstream) fn try_wait(&self, limits: &CircuitBreaker) -> Option<GaugeGuard<'_>> {
        self.pending.try_increment(limits.max_pending_requests).then(|| GaugeGuard(&self.pending))
    }

    /// Whether any request is waiting because the connections are at their limit.
    pub(in crate::upstream) fn has_pending(&self) -> bool {
        self.pending.get() > 0
    }

    /// The number of retries that may be in progress now.
    pub(super) fn max_retries(&self, limits: &CircuitBreaker) -> u32 {
        match limits.retries {
            RetryLimit::Fixed(retries) => retries,
            RetryLimit::Proportional { share, min_concurrency } => {
                min_concurrency.max((f64::from(self.requests.get()) * share.percent() / 100.0) as u32)
            }
        }
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.endpoint.connections.decrement();
        self.counters.connections.decrement();
        self.counters.closed.notify_one();
    }
}

impl Drop for GaugeGuard<'_> {
    fn drop(&mut self) {
        self.0.decrement();
    }
}
