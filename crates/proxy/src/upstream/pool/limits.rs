//! How the pools keep to a circuit breaker's limits on connections.
//!
//! The limits count the connections of all workers. A request that finds them reached waits, and can go on in two ways:
//!
//! - A connection to its endpoint is *returned* to a pool, on any worker, and the request takes it. Meanwhile the workers
//!   close the idle connections to those endpoints of the cluster that nobody waits for.
//! - If the request cannot expect such a connection, it *needs room*: some other connection must close, so that it may open
//!   its own. The workers then close each of the cluster's connections as soon as its request has ended.

use std::sync::Arc;
use std::time::{Duration, Instant};

use portcullis_model::{CircuitBreaker, UpstreamProtocol};

use super::{LocalTarget, Pools, ProtocolRequirement, UpstreamConnection};
use crate::error::ProxyError;
use crate::events::Cause;
use crate::reason::Reason;
use crate::upstream::connect;
use crate::upstream::policy::{CircuitCounters, ConnectionPermit, GaugeGuard, PolicyRequest};

/// How often a waiting request looks for a free HTTP/2 stream, and asks the other workers for their idle connections.
const RECHECK_INTERVAL: Duration = Duration::from_millis(10);

/// If no connection to an endpoint has been returned for this long, its waiting requests stop expecting one, and need
/// room. All its connections may have become tunnels, which are never returned.
const MAX_RETURN_INTERVAL: Duration = Duration::from_secs(1);

/// A request that waits at the limit.
struct Waiter<'a> {
    /// Counts the request towards the circuit breaker's limit on pending requests.
    _pending: GaugeGuard<'a>,
    /// The request's place in the endpoint's queue, if it can use the connections that are returned there.
    queued: Option<GaugeGuard<'a>>,
    /// Set while the request needs room, which makes the workers close connections.
    needs_room: Option<GaugeGuard<'a>>,
    /// The endpoint's count of returned connections, as last seen.
    seen_returns: u32,
    /// When that count was last seen to change.
    last_return: Instant,
}

impl<'a> Waiter<'a> {
    fn new(pending: GaugeGuard<'a>, endpoint: &'a LocalTarget, may_take_idle: bool) -> Waiter<'a> {
        let queue = &endpoint.target.queue;
        Waiter {
            _pending: pending,
            queued: may_take_idle.then(|| queue.waiting.enter()),
            needs_room: None,
            seen_returns: queue.returns(),
            last_return: Instant::now(),
        }
    }

    /// Decides whether the request needs room. It does not if it can expect a returned connection: it may reuse one, its
    /// endpoint has connections, and one of those has been returned recently.
    fn update_needs_room(&mut self, endpoint: &LocalTarget, counters: &'a CircuitCounters) {
        let returns = endpoint.target.queue.returns();
        if returns != self.seen_returns {
            self.seen_returns = returns;
            self.last_return = Instant::now();
        }

        let expects_connection = self.queued.is_some()
            && endpoint.target.health.connections.get() > 0
            && self.last_return.elapsed() < MAX_RETURN_INTERVAL;
        self.needs_room = if expects_connection { None } else { Some(counters.needing_room.enter()) };
    }

    /// Waits until it is worth trying again: a connection to the endpoint was returned, a connection of the cluster was
    /// closed, or `RECHECK_INTERVAL` has passed.
    async fn wait(&self, endpoint: &LocalTarget, counters: &CircuitCounters) {
        // A closed connection wakes only one waiter. If other requests need room and this one does not, the wakeup is
        // left to them.
        let wakes_on_close = self.needs_room.is_some() || counters.needing_room.get() == 0;
        tokio::select! {
            biased;
            () = endpoint.target.queue.returned.notified(), if self.queued.is_some() => {}
            () = counters.closed.notified(), if wakes_on_close => {}
            () = tokio::time::sleep(RECHECK_INTERVAL) => {}
        }
    }
}

/// Whether a request may take an idle connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reuse {
    Allowed,
    /// The request needs a new connection: a reused one has just failed it, or it turns the connection into a tunnel from
    /// the first byte.
    Forbidden,
}

/// What a request got under the limits.
pub(crate) enum ConnectionSlot {
    /// A connection that became available while the request waited.
    Existing(UpstreamConnection),
    /// The right to open a connection. It comes with a permit if the cluster has a circuit breaker.
    New(Option<ConnectionPermit>),
}

impl Pools {
    /// Waits until the circuit breaker lets the request open a connection, or an existing connection becomes available.
    /// Fails if too many requests are waiting.
    pub(crate) async fn reserve(
        &self,
        endpoint: &LocalTarget,
        requirement: ProtocolRequirement,
        reuse: Reuse,
        request: Option<&PolicyRequest>,
    ) -> Result<ConnectionSlot, ProxyError> {
        let Some((counters, limits)) = circuit_breaker(endpoint, request) else {
            return Ok(ConnectionSlot::New(None));
        };

        let mut waiter = None;
        loop {
            let is_multiplexed = endpoint.is_multiplexed(requirement) && !endpoint.target.chooses_http1();
            let may_take_idle = reuse == Reuse::Allowed
                && !is_multiplexed
                && endpoint.is_shared
                && endpoint.protocol(requirement) == UpstreamProtocol::Http1;

            if is_multiplexed && let Some(opening) = endpoint.h2_pool.pending() {
                opening.wait().await?;
            } else {
                // The limit may be used up by other workers' HTTP/2 connections, which we cannot borrow and which
                // may never become idle. So, as in Envoy, each worker may open one regardless of the limit.
                let is_exempt = is_multiplexed && endpoint.h2_pool.is_empty();
                let limits = if is_exempt { without_connection_limits(limits) } else { *limits };
                if let Some(permit) = counters.try_connect(&limits, &endpoint.target.health) {
                    return Ok(ConnectionSlot::New(Some(permit)));
                }

                // We are at the limit. Two kinds of connection that we normally avoid are now better than waiting:
                // an HTTP/2 connection whose flow-control window is used up, and one that has only just become idle
                // on another worker.
                if is_multiplexed
                    && !endpoint.needs_extended_connect(requirement)
                    && let Some(slot) = endpoint.h2_pool.stalled_slot()
                {
                    return Ok(ConnectionSlot::Existing(UpstreamConnection::Http2(slot)));
                }
                if may_take_idle && let Some(upstream) = self.borrow_idle(endpoint, Duration::ZERO) {
                    return Ok(ConnectionSlot::Existing(UpstreamConnection::Http1(upstream)));
                }

                let waiter = match &mut waiter {
                    Some(waiter) => waiter,
                    None => {
                        let pending =
                            counters.try_wait(&limits).ok_or(connect::failed(Reason::UpstreamOverflow))?;
                        waiter.insert(Waiter::new(pending, endpoint, may_take_idle))
                    }
                };
                waiter.update_needs_room(endpoint, counters);

                // This makes every worker run `close_wanted` (below), to close idle connections that take up the limit.
                self.services.connection_wanted.notify_waiters();
                waiter.wait(endpoint, counters).await;
            }

            // The socket of an idle connection is checked with a system call.
            let io_polled = None;
            if (is_multiplexed || reuse == Reuse::Allowed)
                && let Some(connected) = self.reuse(endpoint, requirement, io_polled)
            {
                return Ok(ConnectionSlot::Existing(connected));
            }
        }
    }

    /// Closes this worker's idle connections to the clusters at whose limit requests are waiting.
    pub(crate) fn close_wanted(&self) {
        self.for_each_pool(|endpoint| {
            if endpoint.must_make_room() {
                endpoint.close_idle(Duration::ZERO, Duration::ZERO, Cause::CircuitBreaker);
            } else if endpoint.has_pending_requests() && endpoint.target.queue.waiting.get() == 0 {
                // The waiting requests are for other endpoints of the cluster, so these connections only take up the
                // limit. An HTTP/1 connection that has only just become idle is spared: it is probably in steady use.
                endpoint.close_idle(2 * RECHECK_INTERVAL, Duration::ZERO, Cause::CircuitBreaker);
            }
        });
    }
}

impl LocalTarget {
    /// Whether some request can go on only if one of the cluster's connections closes.
    pub(super) fn must_make_room(&self) -> bool {
        self.counters().is_some_and(|counters| counters.needing_room.get() > 0)
    }

    /// Whether a request waits at the cluster's limit.
    pub(super) fn has_pending_requests(&self) -> bool {
        self.counters().is_some_and(|counters| counters.has_pending())
    }

    fn counters(&self) -> Option<&Arc<CircuitCounters>> {
        self.target.settings.as_ref()?.counters.as_ref()
    }

    /// Like [`Pools::reserve`], but fails at the limit instead of waiting. `Ok(None)` if there is no circuit breaker.
    pub(super) fn try_reserve(
        &self,
        request: Option<&PolicyRequest>,
    ) -> Result<Option<ConnectionPermit>, ProxyError> {
        let Some((counters, limits)) = circuit_breaker(self, request) else { return Ok(None) };
        let permit = counters.try_connect(limits, &self.target.health);
        permit.map(Some).ok_or(connect::failed(Reason::UpstreamOverflow))
    }
}

/// The counters and limits of the circuit breaker that applies to a request, if there is one.
fn circuit_breaker<'a>(
    endpoint: &'a LocalTarget,
    request: Option<&'a PolicyRequest>,
) -> Option<(&'a Arc<CircuitCounters>, &'a CircuitBreaker)> {
    let counters = endpoint.counters()?;
    let limits = request?.traffic().circuit_breaker.as_ref()?;
    Some((counters, limits))
}

/// A circuit breaker with its limits on connections lifted. A limit of zero is kept, because it is meant to refuse all
/// traffic.
fn without_connection_limits(limits: &CircuitBreaker) -> CircuitBreaker {
    let lift = |limit: u32| if limit == 0 { 0 } else { u32::MAX };
    CircuitBreaker {
        max_connections: lift(limits.max_connections),
        max_connections_per_endpoint: limits.max_connections_per_endpoint.map(lift),
        ..*limits
    }
}
