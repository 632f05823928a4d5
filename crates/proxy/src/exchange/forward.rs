//! Forwarding a request: endpoint selection, connections and the retry loop.
//!
//! Each attempt selects an endpoint, gets a connection to it, and relays the request and the response, whose heads and
//! buffers are in `Scratch`. After a failure, `Attempts` decides whether to give up, to retry after a backoff, or to
//! reconnect because a pooled connection was stale. A reconnect does not count as an attempt.

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::{Duration, Instant};

use portcullis_filters::RouterStep;
use portcullis_http1::RequestHead;

use super::attempts::{Attempts, Next};
use super::deadlines::Deadlines;
use super::endpoint::{Endpoint, Http1, Http2};
use super::filters::RequestFilters;
use super::relay::{Relay, RelayOutcome};
use super::upgrades::accept_connect;
use super::{ConnectionContext, Downstream, ExchangeOutcome, RequestError};
use crate::buffers::InBuf;
use crate::error::{ProxyError, Replay, Stage};
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::tables::rule::RoutePolicy;
use crate::tables::rule::{Backend, CompiledTarget};
use crate::telemetry::Record;
use crate::timer::with_timeout;
use crate::tunnel::TunnelStart;
use crate::upstream::{
    Cluster, ConnectionSlot, LocalTarget, ProtocolRequirement, Upstream, UpstreamConnection, UpstreamStream,
    authenticates_connection,
};

/// Sends a request to a backend and relays its response.
pub(super) async fn forward<D: Downstream>(
    ctx: &ConnectionContext<'_>,
    scratch: &mut Scratch,
    down: &mut D,
    record: &mut Record,
    filters: &mut RequestFilters,
    (rule, backend): (&RoutePolicy, &Backend),
    prefix_len: Option<usize>,
) -> Result<ExchangeOutcome, RequestError> {
    record.backend = Some(backend.index);
    let cluster = match &backend.target {
        CompiledTarget::Cluster(cluster) => cluster,
        CompiledTarget::Fail(response) => {
            let error = ProxyError::configuration(response.reason);
            return Err(RequestError { error, status: response.status });
        }
    };
    let routers = [rule.filters.router(), backend.filters.router()];
    if routers.iter().any(Option::is_some) {
        RouterStep::on_request(routers, &mut scratch.request, prefix_len)
            .map_err(|_| ProxyError::downstream(Stage::Route, Reason::BadRequest))?;
    }
    if !scratch.outgoing.is_buffered() {
        scratch.outgoing.start(&scratch.request)?;
    }
    record.set_cluster(cluster);
    let mut attempts = Attempts::new(ctx, &scratch.request, (rule, backend, cluster), record)?;
    loop {
        let outcome = attempt(ctx, scratch, down, record, filters, &attempts).await;
        if let Some(trace) = record.trace() {
            trace.attempt_ends(match &outcome {
                Ok(ended) => ended.is_none().then_some("retried"),
                Err(error) => Some(error.reason.as_str()),
            });
        }
        let next = match outcome {
            Ok(Some(ended)) => return Ok(ended),
            Ok(None) => {
                record.note_retry(scratch.response.status(), Reason::Ok);
                attempts.next_retry(false)
            }
            Err(error) => {
                let has_response = down.response_started() || filters.active.holds_response();
                let next = attempts.after_failure(error, &scratch.outgoing, has_response);
                report_failure(ctx, record, filters, attempts.cluster, error.reason, next.ok());
                next.map_err(|error| attempts.final_error(error))?
            }
        };
        if let Some(options) = &attempts.options {
            options.restore_host(&mut scratch.request);
        }
        match next {
            Next::Reconnect => {
                record.attempts -= 1;
                ctx.worker.metrics.replays.add(1);
            }
            Next::Retry => {
                ctx.worker.metrics.retries.add(1);
                record.retries += 1;
                attempts.backoff(ctx, down).await.map_err(|error| attempts.final_error(error))?;
                if attempts.fail_over(ctx, &scratch.request, record).is_some() {
                    record.backend = Some(attempts.backend.index);
                    record.set_cluster(attempts.cluster);
                }
            }
        }
    }
}

/// Reports a failed attempt to the log and to taps. `next` is `None` if it was the last.
fn report_failure(
    ctx: &ConnectionContext<'_>,
    record: &mut Record,
    filters: &RequestFilters,
    cluster: &Cluster,
    reason: Reason,
    next: Option<Next>,
) {
    // Neither a stale pooled connection nor a filter's decision is a failure of the backend.
    if next != Some(Next::Reconnect) && !filters.is_stopped() {
        let target = record.endpoint.as_ref().map(|endpoint| &*endpoint.target);
        cluster.log_failure(target, reason, &ctx.worker.shared.options);
    }
    if next == Some(Next::Retry) {
        record.note_retry(0, reason);
    }
}

/// Makes one attempt. `None` if the retry policy rejects its response.
async fn attempt<D: Downstream>(
    ctx: &ConnectionContext<'_>,
    scratch: &mut Scratch,
    down: &mut D,
    record: &mut Record,
    filters: &mut RequestFilters,
    attempts: &Attempts<'_>,
) -> Result<Option<ExchangeOutcome>, ProxyError> {
    if attempts.policy().is_some() {
        scratch.outgoing.keep_for_replay();
    }
    let target = attempts.target(ctx, &scratch.request)?;
    if let Some(options) = &attempts.options {
        options.rewrite_host(&mut scratch.request, &target.target);
    }
    record.endpoint = Some(Rc::clone(&target));
    record.attempts += 1;
    if let Some(trace) = record.trace() {
        trace.attempt_begins(ctx.worker.random(), &target, &mut scratch.request);
    }
    let deadlines = attempts.deadlines();
    let reused = if attempts.bypass_pool || filters.terminates_connect {
        None
    } else {
        reuse(ctx, &target, attempts.requirement)
    };
    if let Some(policy) = attempts.picker.policy() {
        policy.start_attempt(&target);
        ctx.worker.preconnect(&attempts.picker, &target, attempts.requirement);
    }
    let connected = match reused {
        Some(pooled) => {
            ctx.worker.metrics.upstream_reuses.add(1);
            pooled
        }
        // Boxed, so that it does not enlarge the task of every connection.
        None => Box::pin(connect(ctx, down, &target, attempts, &deadlines)).await?,
    };
    let exchange = Exchange {
        ctx,
        routers: [attempts.rule.filters.router(), attempts.backend.filters.router()],
        attempts,
        target,
        deadlines,
    };
    let ended = exchange.run(scratch, down, record, filters, connected).await;
    ended.inspect_err(|error| exchange.target.target.health.note_failure(error))
}

/// An open connection: the client's pinned one, or else one from the pool.
fn reuse(
    ctx: &ConnectionContext<'_>,
    target: &LocalTarget,
    requirement: ProtocolRequirement,
) -> Option<UpstreamConnection> {
    match ctx.client.pinned.take(target.target.id) {
        Some(pinned) => Some(UpstreamConnection::Http1(pinned)),
        None => ctx.worker.pools.reuse(target, requirement),
    }
}

/// One attempt at one endpoint.
struct Exchange<'a> {
    ctx: &'a ConnectionContext<'a>,
    routers: [Option<&'a RouterStep>; 2],
    attempts: &'a Attempts<'a>,
    target: Rc<LocalTarget>,
    deadlines: Deadlines,
}

impl Exchange<'_> {
    /// Runs the attempt in the endpoint's protocol. `None` if it is to be retried.
    async fn run<D: Downstream>(
        &self,
        scratch: &mut Scratch,
        down: &mut D,
        record: &mut Record,
        filters: &mut RequestFilters,
        connected: UpstreamConnection,
    ) -> Result<Option<ExchangeOutcome>, ProxyError> {
        let worker = self.ctx.worker;
        let limits = &worker.shared.options.limits;
        match connected {
            UpstreamConnection::Http1(upstream) if filters.terminates_connect => {
                Box::pin(accept_connect(self.ctx, scratch, down, record, filters, self.routers)).await?;
                return Ok(Some(self.switched(upstream.stream, InBuf::new(&worker.buffers))));
            }
            UpstreamConnection::Http1(upstream) => {
                let endpoint = Http1::new(upstream, limits);
                let (endpoint, outcome) = self.relay(scratch, down, record, filters, endpoint).await?;
                if outcome.retry {
                    return Ok(None); // the connection is dropped, so the response need not be drained
                }
                if outcome.switched {
                    let received = std::mem::replace(&mut scratch.input, InBuf::new(&worker.buffers));
                    return Ok(Some(self.switched(endpoint.upstream.stream, received)));
                }
                let is_clean = scratch.input.is_empty() && !scratch.decoder.was_repaired();
                if outcome.request_complete && is_clean && scratch.response.keep_alive() {
                    self.release(endpoint.upstream, &scratch.request);
                }
            }
            UpstreamConnection::Http2(slot) => {
                let endpoint =
                    Http2::new(slot, Rc::clone(&self.target), self.attempts.picker.policy().cloned(), limits);
                // Boxed, so that it does not enlarge the task of every connection.
                let (endpoint, outcome) =
                    Box::pin(self.relay(scratch, down, record, filters, endpoint)).await?;
                if outcome.retry {
                    endpoint.abandon(true);
                    return Ok(None);
                }
                if outcome.switched {
                    let no_tunnel = ProxyError::internal(Stage::RelayResponse);
                    let stream = endpoint.into_tunnel().ok_or(no_tunnel)?;
                    return Ok(Some(self.switched(stream, InBuf::new(&worker.buffers))));
                }
            }
        }
        Ok(Some(ExchangeOutcome::Responded))
    }

    fn switched(&self, stream: UpstreamStream, from_endpoint: InBuf) -> ExchangeOutcome {
        let timeouts = self.attempts.options.as_ref().map(|options| options.tunnel_timeouts(self.ctx));
        ExchangeOutcome::Switched(stream, TunnelStart { from_endpoint, timeouts })
    }

    /// Keeps a connection for reuse. Once it has carried a client's NTLM or Negotiate credentials, it is pinned to
    /// that client.
    fn release(&self, upstream: Upstream, request: &RequestHead) {
        let ConnectionContext { worker, client, .. } = self.ctx;
        if upstream.pinned || authenticates_connection(request) {
            let limit = worker.shared.options.limits.pinned_connections;
            client.pinned.insert(self.attempts.cluster.id, self.target.target.id, upstream.stream, limit);
        } else {
            worker.pools.give_back(&self.target, upstream);
        }
    }

    async fn relay<D: Downstream, E: Endpoint>(
        &self,
        scratch: &mut Scratch,
        down: &mut D,
        record: &mut Record,
        filters: &mut RequestFilters,
        endpoint: E,
    ) -> Result<(E, RelayOutcome), ProxyError> {
        if !scratch.outgoing.rewind(&scratch.request, E::WIRE) {
            return Err(ProxyError::internal(Stage::SendRequest));
        }
        let mut relay = Relay::new(
            self.ctx,
            scratch,
            down,
            record,
            (filters, self.routers, self.attempts),
            endpoint,
            self.deadlines,
        );
        let relayed = poll_fn(|cx| relay.poll(cx)).await;
        self.ctx.timer.clear();
        match relayed {
            Ok(()) => Ok(relay.into_endpoint()),
            Err(error) => {
                relay.abandon();
                Err(error)
            }
        }
    }
}

/// A connect timeout counts against the endpoint only if it had at least this long: the initial retransmission
/// timeout of TCP (RFC 6298 §2).
const MIN_CONNECT_TIME: Duration = Duration::from_secs(1);

/// Waits at the circuit breaker's limit on connections, unless the client disconnects or the request times out first.
async fn reserve<D: Downstream>(
    ctx: &ConnectionContext<'_>,
    down: &mut D,
    endpoint: &LocalTarget,
    attempts: &Attempts<'_>,
    deadlines: &Deadlines,
) -> Result<ConnectionSlot, ProxyError> {
    let idle =
        attempts.options.as_ref().and_then(|options| options.idle_until(None)).map(|at| (at, Reason::Idle));
    let deadline = deadlines.first().into_iter().chain(idle).min_by_key(|(at, _)| *at);
    deadline.map_or_else(|| ctx.timer.clear(), |(at, _)| ctx.timer.set_at(at));
    let policy = attempts.picker.policy().map(Rc::as_ref);
    let mut reserving = pin!(ctx.worker.pools.reserve(endpoint, attempts.requirement, policy));
    let reserved = poll_fn(|cx| match down.poll_disconnected(cx) {
        Poll::Ready(client_closed) => Poll::Ready(Err(client_closed)),
        Poll::Pending => reserving.as_mut().poll(cx),
    });
    let reserved = with_timeout(ctx.timer, reserved).await;
    ctx.timer.clear();
    let reason = deadline.map_or(Reason::RequestTimeout, |(_, reason)| reason);
    reserved.unwrap_or(Err(ProxyError::upstream(Stage::Connect, Replay::NothingSent, reason)))
}

/// Connects to an endpoint, unless the client disconnects first.
async fn connect<D: Downstream>(
    ctx: &ConnectionContext<'_>,
    down: &mut D,
    endpoint: &LocalTarget,
    attempts: &Attempts<'_>,
    deadlines: &Deadlines,
) -> Result<UpstreamConnection, ProxyError> {
    let permit = match attempts.picker.policy() {
        None => None,
        Some(_) => match Box::pin(reserve(ctx, down, endpoint, attempts, deadlines)).await? {
            ConnectionSlot::Existing(connected) => return Ok(connected),
            ConnectionSlot::New(permit) => permit,
        },
    };
    let (requirement, limit) = (attempts.requirement, attempts.picker.connect_timeout());
    let time_left = deadlines.first().map(|(at, _)| at.saturating_duration_since(Instant::now()));
    let timeout = time_left.map_or(limit, |time_left| time_left.min(limit)).max(Duration::from_millis(1));
    ctx.worker.metrics.upstream_connects.add(1);
    let mut connecting = pin!(ctx.worker.pools.connect(endpoint, requirement, permit, ctx.timer, timeout));
    let connected = poll_fn(|cx| match down.poll_disconnected(cx) {
        Poll::Ready(client_closed) => Poll::Ready(Err(client_closed)),
        Poll::Pending => connecting.as_mut().poll(cx),
    });
    connected.await.map_err(|error| {
        if error.is_client_fault() {
            return error;
        }
        ctx.worker.metrics.upstream_connect_failures.add(1);
        // A rule timeout that leaves no time to connect is not the endpoint's fault.
        if error.reason != Reason::ConnectTimeout || timeout >= MIN_CONNECT_TIME {
            endpoint.target.health.note_failure(&error);
        }
        match deadlines.first().filter(|_| error.reason == Reason::ConnectTimeout && deadlines.expired()) {
            Some((_, reason)) => ProxyError { reason, ..error },
            None => error,
        }
    })
}
