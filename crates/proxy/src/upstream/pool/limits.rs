//! How the pools keep to a circuit breaker's limits on connections.
//!
//! Connections are counted over all workers, but only the worker that opened one can use it. So while a request waits
//! at the limit, every worker closes its idle connections of that cluster to make room.

use std::sync::Arc;
use std::time::Duration;

use portcullis_model::CircuitBreaker;

use super::{LocalTarget, Pools, ProtocolRequirement, UpstreamConnection};
use crate::error::ProxyError;
use crate::reason::Reason;
use crate::upstream::connect;
use crate::upstream::policy::{CircuitCounters, ConnectionPermit, PolicyRequest};

/// How often a waiting request looks for a free HTTP/2 stream, and asks the other workers for their idle connections.
const RECHECK_INTERVAL: Duration = Duration::from_millis(10);

/// What a request got under the limits.
pub(crate) enum ConnectionSlot {
    /// A connection that became available while it waited.
    Existing(UpstreamConnection),
    /// The right to open one. It has a permit if the cluster has a circuit breaker.
    New(Option<ConnectionPermit>),
}

impl Pools {
    /// Waits until the request may open a connection or can use another's. Fails if too many requests are waiting.
    pub(crate) async fn reserve(
        &self,
        endpoint: &LocalTarget,
        requirement: ProtocolRequirement,
        request: Option<&PolicyRequest>,
    ) -> Result<ConnectionSlot, ProxyError> {
        let Some((counters, limits)) = circuit_breaker(endpoint, request) else {
            return Ok(ConnectionSlot::New(None));
        };
        let mut pending = None;
        loop {
            let is_shared = endpoint.is_multiplexed(requirement) && !endpoint.chooses_http1.get();
            if let Some(opening) = endpoint.h2_pool.pending().filter(|_| is_shared) {
                opening.wait().await?;
            } else {
                // Other workers' HTTP/2 connections may never become idle. As in Envoy, each worker may have one.
                let is_exempt = is_shared && endpoint.h2_pool.is_empty();
                let limits = if is_exempt { without_connection_limits(limits) } else { *limits };
                if let Some(permit) = counters.try_connect(&limits, &endpoint.target.health) {
                    return Ok(ConnectionSlot::New(Some(permit)));
                }
                if is_shared
                    && !endpoint.needs_extended_connect(requirement)
                    && let Some(slot) = endpoint.h2_pool.stalled_slot()
                {
                    return Ok(ConnectionSlot::Existing(UpstreamConnection::Http2(slot)));
                }
                if pending.is_none() {
                    pending =
                        Some(counters.try_wait(&limits).ok_or(connect::failed(Reason::UpstreamOverflow))?);
                }
                self.services.connection_wanted.notify_waiters();
                let _ = tokio::time::timeout(RECHECK_INTERVAL, counters.closed.notified()).await;
            }
            if let Some(connected) = self.reuse(endpoint, requirement, None) {
                return Ok(ConnectionSlot::Existing(connected));
            }
        }
    }

    /// Closes the idle connections of clusters for which requests are waiting.
    pub(crate) fn close_wanted(&self) {
        self.for_each_pool(|endpoint| {
            if endpoint.is_wanted() {
                endpoint.close_idle(Duration::ZERO, Duration::ZERO);
            }
        });
    }
}

impl LocalTarget {
    /// Whether a request waits for one of the cluster's connections to close.
    pub(super) fn is_wanted(&self) -> bool {
        self.counters().is_some_and(|counters| counters.has_pending())
    }

    fn counters(&self) -> Option<&Arc<CircuitCounters>> {
        self.target.settings.as_ref()?.counters.as_ref()
    }

    /// Like [`Pools::reserve`], for a connection that does not wait.
    pub(super) fn try_reserve(
        &self,
        request: Option<&PolicyRequest>,
    ) -> Result<Option<ConnectionPermit>, ProxyError> {
        let Some((counters, limits)) = circuit_breaker(self, request) else { return Ok(None) };
        let permit = counters.try_connect(limits, &self.target.health);
        permit.map(Some).ok_or(connect::failed(Reason::UpstreamOverflow))
    }
}

fn circuit_breaker<'a>(
    endpoint: &'a LocalTarget,
    request: Option<&'a PolicyRequest>,
) -> Option<(&'a Arc<CircuitCounters>, &'a CircuitBreaker)> {
    endpoint.counters().zip(request?.traffic().circuit_breaker.as_ref())
}

/// A limit of zero stays: it refuses all traffic.
fn without_connection_limits(limits: &CircuitBreaker) -> CircuitBreaker {
    let lift = |limit: u32| if limit == 0 { 0 } else { u32::MAX };
    CircuitBreaker {
        max_connections: lift(limits.max_connections),
        max_connections_per_endpoint: limits.max_connections_per_endpoint.map(lift),
        ..*limits
    }
}
