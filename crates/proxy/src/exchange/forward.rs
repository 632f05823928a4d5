//! Forwarding a request: endpoint selection, connections and the retry loop.
//!
//! Each attempt selects an endpoint, gets a connection to it, and relays the request and the response, whose heads and
//! buffers are in `Scratch`. After a failure, `Attempts` decides whether to give up, to retry after a backoff, or to
//! reconnect because a pooled connection was stale. A reconnect does not count as an attempt.
//!
//! A *tap* is a live view of single requests on the admin endpoint. A connection is *pinned* to a client once it has carried
//! that client's NTLM or Negotiate credentials, which authenticate the whole connection.

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use portcullis_filters::RouterStep;
use portcullis_http1::RequestHead;
use portcullis_model::UpstreamProtocol;

use super::attempts::{Attempts, Next};
use super::deadlines::Deadlines;
use super::endpoint::{Endpoint, Http1, Http2};
use super::operators::modify_request;
use super::relay::{Relay, RelayOutcome};
use super::route::RouteMatch;
use super::{ConnectionContext, Downstream, Exchange, ExchangeOutcome, RequestError, until_disconnected};
use crate::batching::{self, IoPolled};
use crate::buffers::InBuf;
use crate::error::{ProxyError, Replay, Stage};
use crate::outgoing::Outgoing;
use crate::overload::{Activity, ReceiveBuffer, Wait};
use crate::reason::Reason;
use crate::tables::rule::{Backend, CompiledTarget, RoutePolicy};
use crate::timer::with_timeout;
use crate::tunnel::{TunnelStart, TunnelTerms};
use crate::upstream::{
    ConnectionSlot, LocalTarget, ProtocolRequirement, Reuse, Upstream, UpstreamConnection, UpstreamStream,
    authenticates_connection,
};

impl<D: Downstream> Exchange<'_, D> {
    /// Sends a request to a backend and relays its response. `matched` is `None` for the proxy's own requests.
    pub(super) async fn forward(
        &mut self,
        policy: &RoutePolicy,
        backend: &Backend,
        matched: Option<&RouteMatch>,
    ) -> Result<ExchangeOutcome, RequestError> {
        self.set_backend(matched, backend.index);
        let cluster = match &backend.target {
            CompiledTarget::Cluster(cluster) => cluster,
            CompiledTarget::Fail(response) => return Err(response.into()),
        };

        // The rule and then the backend may modify the request's headers, host and path. Each has a `RouterStep` for
        // that, which is called a *router* here.
        let routers = [policy.filters.router(), backend.filters.router()];
        if routers.iter().any(Option::is_some) {
            // The admin endpoint's list of waiting requests shows the URL as the client sent it. So save it before it is
            // rewritten.
            if routers.iter().flatten().any(|router| router.rewrites_url()) {
                self.keep_details();
            }
            let prefix_len = matched.and_then(|matched| matched.prefix_len);
            let request = &mut self.scratch.request;
            let mut modify = || modify_request(routers, self.ctx.client, request, self.record, prefix_len);
            // Rewrites with regular expressions (substitutions) can be costly, so they run under a CPU limit.
            let modified = if routers.iter().flatten().any(|router| router.has_substitutions()) {
                Box::pin(self.ctx.worker.run_limited(self.namespace.get(), modify)).await?
            } else {
                modify()
            };
            modified.map_err(|_| ProxyError::downstream(Stage::Route, Reason::BadRequest))?;
        }

        self.admit_final_head()?;

        // If a filter has buffered the body, `outgoing` is already started.
        if !self.scratch.outgoing.is_buffered() {
            self.scratch.outgoing.start(&self.scratch.request)?;
        }
        self.record.set_cluster(cluster, self.ctx.worker);

        let picked = self.filters.picked.as_deref();
        let mut attempts =
            Attempts::new(self.ctx, &self.scratch.request, (policy, backend, cluster), picked, self.record)?;
        if self.filters.terminates_connect {
            // The connection will carry the tunnel's raw bytes, so it must be a new one.
            attempts.reuse = Reuse::Forbidden;
        }

        loop {
            let outcome = self.attempt(&attempts).await;
            self.trace_end_of_attempt(&outcome);
            let next = match outcome {
                Ok(Some(ended)) => return Ok(ended),
                Ok(None) => self.on_rejected_response(&mut attempts),
                Err(error) => self.on_failure(&mut attempts, error)?,
            };

            // The attempt may have rewritten the host for its endpoint, and the next attempt may go to another one.
            if let Some(options) = &attempts.options {
                options.restore_host(&mut self.scratch.request);
            }
            match next {
                Next::Reconnect => {
                    // A reconnect does not count as an attempt. Take back the 1 that the next `record_attempt` will add.
                    self.record.attempts -= 1;
                    self.ctx.worker.metrics.replays.add(1);
                }
                Next::Retry => {
                    self.record_retry();
                    let waited = attempts.backoff(self.ctx, self.down).await;
                    waited.map_err(|error| attempts.final_error(error))?;
                    self.fail_over(&mut attempts, matched);
                }
            }
        }
    }

    /// Counts a retry, whose backoff begins.
    fn record_retry(&mut self) {
        self.ctx.worker.metrics.retries.add(1);
        self.record.retries += 1;
        self.note_wait(Wait::Retry);
    }

    /// Moves a retry to a fallback backend, if its rule says so.
    fn fail_over(&mut self, attempts: &mut Attempts<'_>, matched: Option<&RouteMatch>) {
        if attempts.fail_over(self.ctx, &self.scratch.request, self.record) {
            self.set_backend(matched, attempts.backend.index);
            self.record.set_cluster(attempts.cluster, self.ctx.worker);
        }
    }

    /// Ends the attempt's span in the trace. If the attempt failed or is retried, the span gets the reason.
    #[inline]
    fn trace_end_of_attempt(&mut self, outcome: &Result<Option<ExchangeOutcome>, ProxyError>) {
        if let Some(trace) = self.record.trace() {
            let failure = match outcome {
                Ok(Some(_)) => None,
                Ok(None) => Some("retried"),
                Err(error) => Some(error.reason.as_str()),
            };
            trace.attempt_ends(failure);
        }
    }

    /// Prepares the retry of an attempt whose response the retry policy has rejected, and reports it to taps.
    fn on_rejected_response(&mut self, attempts: &mut Attempts<'_>) -> Next {
        self.record.note_retry(self.ctx.worker, self.scratch.response.status(), Reason::Ok);
        let unreachable = false;
        attempts.next_retry(unreachable)
    }

    /// Decides what follows a failed attempt, and reports it to the log and to taps.
    fn on_failure(&mut self, attempts: &mut Attempts<'_>, error: ProxyError) -> Result<Next, RequestError> {
        let has_response = self.down.response_started() || self.filters.active.holds_response();
        let next = attempts.after_failure(error, &self.scratch.outgoing, has_response);

        // Neither a stale pooled connection nor a filter's decision is a failure of the backend.
        if !matches!(next, Ok(Next::Reconnect)) && !self.filters.is_stopped() {
            let target = self.record.endpoint.as_ref().map(|endpoint| &*endpoint.target);
            attempts.cluster.log_failure(target, error.reason, &self.ctx.worker.shared.options);
        }
        if matches!(next, Ok(Next::Retry)) {
            let no_status = 0;
            self.record.note_retry(self.ctx.worker, no_status, error.reason);
        }
        next.map_err(|error| attempts.final_error(error))
    }

    /// Reports the start of an attempt to the log and the trace.
    #[inline]
    fn record_attempt(&mut self, target: &Rc<LocalTarget>) {
        self.record.endpoint = Some(Rc::clone(target));
        self.record.attempts += 1;
        if let Some(capture) = self.record.capture() {
            capture.on_attempt();
            if let Some(trace) = &mut capture.trace {
                trace.attempt_begins(self.ctx.worker.random(), target, &mut self.scratch.request);
            }
        }
    }

    /// Makes one attempt. `None` if the retry policy rejects its response.
    async fn attempt(&mut self, attempts: &Attempts<'_>) -> Result<Option<ExchangeOutcome>, ProxyError> {
        // While a retry is left, the body must be kept so that it can be sent again.
        if attempts.retry_policy().is_some() {
            if !self.scratch.outgoing.is_bodiless() {
                let budget = self.body_budget();
                self.scratch.outgoing.use_budget(&budget);
            }
            self.scratch.outgoing.keep_for_replay();
        }

        let target = attempts.target(self.ctx, &self.scratch.request)?;
        if let Some(options) = attempts.options.as_ref().filter(|options| options.rewrites_host()) {
            self.keep_details();
            options.rewrite_host(&mut self.scratch.request, &target.target);
        }

        self.record_attempt(&target);
        let deadlines = attempts.deadlines();
        let _active = attempts.picker.start_attempt(&target);

        // The worker writes the requests of several tasks together, in a batch, so wait for the next batch. The wait
        // comes after `start_attempt`, which counts the request as active on its endpoint. Otherwise all requests of a
        // batch would see the same load, and select the same endpoint.
        //
        // `polled` is `Some` if the batch has just polled for I/O. The pool then skips its own check of the connection.
        let polled = if !waits_for_batch(self.ctx, &target) {
            None
        } else if can_use_batch_idle_check(attempts, &self.scratch.outgoing, &target) {
            batching::next_io_poll().await
        } else {
            batching::next_step().await;
            None
        };
        let reused = match attempts.reuse {
            Reuse::Allowed => existing_connection(self.ctx, &target, attempts.requirement, polled),
            Reuse::Forbidden => None,
        };

        // The cluster's traffic policy may ask for connections to be opened ahead of need.
        if attempts.picker.policy().is_some() {
            self.ctx.worker.preconnect(&attempts.picker, &target, attempts.requirement);
        }
        let connection = match reused {
            Some(pooled) => {
                self.ctx.worker.metrics.upstream_reuses.add(1);
                pooled
            }
            None => {
                self.note_wait(Wait::Connection);
                let buffer = self.admit_to_new_connection(&target)?;
                // Boxed, so that it does not enlarge the task of every connection.
                Box::pin(connect(self.ctx, self.down, (&target, buffer), attempts, &deadlines)).await?
            }
        };
        self.admit_to_endpoint(&connection)?;
        if let Some(capture) = self.record.capture() {
            capture.on_connected();
        }
        self.down.note_forwarded();
        let attempt = Attempt {
            routers: [attempts.rule.filters.router(), attempts.backend.filters.router()],
            attempts,
            target,
            deadlines,
        };
        let ended = attempt.run(self, connection).await;
        ended.inspect_err(|error| attempt.target.target.health.note_failure(error))
    }
}

/// Whether a request waits to be written together with the worker's other requests.
///
/// A request to an HTTP/2 backend does not wait, because that connection batches its writes itself. Nor does a request of
/// a client that has pinned connections. While it waited, another stream of that client could select the same pinned
/// connection.
fn waits_for_batch(ctx: &ConnectionContext<'_>, endpoint: &LocalTarget) -> bool {
    endpoint.target.protocol == UpstreamProtocol::Http1 && !ctx.client.pinned.is_used()
}

/// Whether the request can skip its own check that its pooled connection is still open.
///
/// Normally each connection is checked just before the write. A batch can instead poll for I/O once, for all its requests.
/// That leaves the endpoint more time to close a connection unnoticed, so the request must be safe to send again. TLS
/// connections always have their own check.
fn can_use_batch_idle_check(attempts: &Attempts<'_>, outgoing: &Outgoing, endpoint: &LocalTarget) -> bool {
    attempts.can_replay(outgoing) && !endpoint.target.is_secure()
}

/// An open connection: the client's pinned one, or else one from the pool.
fn existing_connection(
    ctx: &ConnectionContext<'_>,
    target: &LocalTarget,
    requirement: ProtocolRequirement,
    polled: Option<IoPolled>,
) -> Option<UpstreamConnection> {
    match ctx.client.pinned.take(target.target.id) {
        Some(pinned) => Some(UpstreamConnection::Http1(pinned)),
        None => ctx.worker.pools.reuse(target, requirement, polled),
    }
}

/// One attempt at one endpoint.
struct Attempt<'a> {
    /// The steps that modify headers: the rule's, then the backend's.
    routers: [Option<&'a RouterStep>; 2],
    attempts: &'a Attempts<'a>,
    target: Rc<LocalTarget>,
    deadlines: Deadlines,
}

impl Attempt<'_> {
    /// Runs the attempt in the endpoint's protocol. `None` if it is to be retried.
    async fn run<D: Downstream>(
        &self,
        exchange: &mut Exchange<'_, D>,
        connection: UpstreamConnection,
    ) -> Result<Option<ExchangeOutcome>, ProxyError> {
        let ctx = exchange.ctx;
        let limits = &ctx.worker.shared.options.limits;
        match connection {
            UpstreamConnection::Http1(upstream) if exchange.filters.terminates_connect => {
                Box::pin(exchange.accept_connect(self.routers)).await?;
                return Ok(Some(self.start_tunnel(
                    exchange,
                    upstream.stream,
                    InBuf::new(&ctx.worker.buffers),
                )));
            }
            UpstreamConnection::Http1(upstream) => {
                let endpoint = Http1::new(upstream, limits);
                let (endpoint, outcome) = self.relay(exchange, endpoint).await?;
                if outcome.retry {
                    return Ok(None); // the connection is dropped, so the response need not be drained
                }

                let scratch = &mut *exchange.scratch;
                if outcome.switched {
                    let received = std::mem::replace(&mut scratch.input, InBuf::new(&ctx.worker.buffers));
                    return Ok(Some(self.start_tunnel(exchange, endpoint.upstream.stream, received)));
                }

                // Reuse the connection only if it is certain where the next response would start. It is not if bytes are
                // left over, or if the decoder had to tolerate malformed framing.
                let is_clean = scratch.input.is_empty() && !scratch.decoder.was_repaired();
                if outcome.request_complete && is_clean && scratch.response.keep_alive() {
                    self.release(ctx, endpoint.upstream, &scratch.request);
                }
            }
            UpstreamConnection::Http2(slot) => {
                let policy = self.attempts.picker.policy().cloned();
                let endpoint =
                    Http2::new(slot, Rc::clone(&self.target), policy, limits, exchange.record.started);
                // Boxed, so that it does not enlarge the task of every connection.
                let (endpoint, outcome) = Box::pin(self.relay(exchange, endpoint)).await?;
                if outcome.retry {
                    let request_sent = true;
                    endpoint.abandon(request_sent);
                    return Ok(None);
                }

                exchange.record.grpc_status = endpoint.grpc_status.or(exchange.record.grpc_status);
                if outcome.switched {
                    let no_tunnel = ProxyError::internal(Stage::RelayResponse);
                    let stream = endpoint.into_tunnel().ok_or(no_tunnel)?;
                    return Ok(Some(self.start_tunnel(exchange, stream, InBuf::new(&ctx.worker.buffers))));
                }
            }
        }
        Ok(Some(ExchangeOutcome::Responded))
    }

    /// Turns the exchange into a tunnel, which takes over the request's share of memory and connections (`admission`).
    /// `from_endpoint` holds what the endpoint has already sent after its response head.
    fn start_tunnel<D: Downstream>(
        &self,
        exchange: &mut Exchange<'_, D>,
        stream: UpstreamStream,
        from_endpoint: InBuf,
    ) -> ExchangeOutcome {
        let timeouts = self.attempts.options.as_ref().map(|options| options.tunnel_timeouts(exchange.ctx));
        exchange.note_activity(Activity::Running);

        let mut admission = exchange.admission.take();
        if let Some(admission) = &mut admission {
            admission.become_tunnel();
        }

        let revoked = exchange.filters.tunnel_access.take().map(|access| access.revoked().boxed_local());
        let terms = Box::new(TunnelTerms { admission, revoked });
        ExchangeOutcome::Switched(stream, TunnelStart { from_endpoint, timeouts, terms })
    }

    /// Keeps a connection for reuse. Once it has carried a client's NTLM or Negotiate credentials, it is pinned to
    /// that client.
    fn release(&self, ctx: &ConnectionContext<'_>, upstream: Upstream, request: &RequestHead) {
        let ConnectionContext { worker, client, .. } = ctx;
        if upstream.pinned || authenticates_connection(request) {
            let limit = worker.shared.options.limits.pinned_connections;
            client.pinned.insert(self.attempts.cluster.id, self.target.target.id, upstream.stream, limit);
        } else {
            worker.pools.give_back(&self.target, upstream);
        }
    }

    /// Sends the request from its start and relays the response. Returns `endpoint` for further use, or abandons it if
    /// relaying fails.
    async fn relay<D: Downstream, E: Endpoint>(
        &self,
        exchange: &mut Exchange<'_, D>,
        endpoint: E,
    ) -> Result<(E, RelayOutcome), ProxyError> {
        if !exchange.scratch.outgoing.rewind(&exchange.scratch.request, E::WIRE) {
            return Err(ProxyError::internal(Stage::SendRequest));
        }

        let timer = exchange.ctx.timer;
        let mut relay = Relay::new(exchange, self.routers, self.attempts, endpoint, self.deadlines);
        let relayed = poll_fn(|cx| relay.poll(cx)).await;
        timer.clear();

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

/// If a request gives up on a connect after at least this long, the connect is repeated in the background to test the
/// endpoint. Giving up sooner says nothing about the endpoint, because a client may leave at any time.
const SLOW_CONNECT_TIME: Duration = Duration::from_millis(50);

/// Waits until the circuit breaker's limit on connections allows a new one, or a pooled one becomes free. Fails if the
/// client disconnects or the request times out first.
async fn reserve<D: Downstream>(
    ctx: &ConnectionContext<'_>,
    down: &mut D,
    endpoint: &LocalTarget,
    attempts: &Attempts<'_>,
    deadlines: &Deadlines,
) -> Result<ConnectionSlot, ProxyError> {
    let idle_until = attempts.options.as_ref().and_then(|options| options.idle_until(None));
    let idle_deadline = idle_until.map(|instant| (instant, Reason::Idle));
    let deadline =
        [deadlines.first(), idle_deadline].into_iter().flatten().min_by_key(|(instant, _)| *instant);
    match deadline {
        Some((instant, _)) => ctx.timer.set_at(instant),
        None => ctx.timer.clear(),
    }

    let policy = attempts.picker.policy().map(Rc::as_ref);
    let reserving = pin!(ctx.worker.pools.reserve(endpoint, attempts.requirement, attempts.reuse, policy));
    let reserved = with_timeout(ctx.timer, until_disconnected(down, reserving)).await;
    ctx.timer.clear();

    match reserved {
        Some(Ok(slot)) => slot,
        Some(Err(client_closed)) => Err(client_closed),
        None => {
            let reason = deadline.map_or(Reason::RequestTimeout, |(_, reason)| reason);
            Err(ProxyError::upstream(Stage::Connect, Replay::NothingSent, reason))
        }
    }
}

/// Connects to an endpoint, unless the client disconnects first.
async fn connect<D: Downstream>(
    ctx: &ConnectionContext<'_>,
    down: &mut D,
    (endpoint, buffer): (&Rc<LocalTarget>, ReceiveBuffer),
    attempts: &Attempts<'_>,
    deadlines: &Deadlines,
) -> Result<UpstreamConnection, ProxyError> {
    // A traffic policy may limit the connections. While the request waits for room, one may become free for reuse.
    let permit = match attempts.picker.policy() {
        None => None,
        Some(_) => match Box::pin(reserve(ctx, down, endpoint, attempts, deadlines)).await? {
            ConnectionSlot::Existing(connected) => return Ok(connected),
            ConnectionSlot::New(permit) => permit,
        },
    };

    // The connect timeout ends with the request's deadline at the latest. It is at least 1 ms, because zero would mean no
    // timeout.
    let full_timeout = ctx.worker.pools.connect_timeout(&attempts.picker);
    let started = Instant::now();
    let time_left = deadlines.first().map(|(instant, _)| instant.saturating_duration_since(started));
    let timeout =
        time_left.map_or(full_timeout, |time_left| time_left.min(full_timeout)).max(Duration::from_millis(1));

    ctx.worker.metrics.upstream_connects.add(1);
    let connecting =
        ctx.worker.pools.connect(endpoint, attempts.requirement, permit, buffer, ctx.timer, timeout);
    let error = match until_disconnected(down, pin!(connecting)).await.flatten() {
        Ok(connected) => return Ok(connected),
        Err(error) => error,
    };

    // The failure counts against the endpoint's health, except in two cases: the client left, or the timeout was too
    // short for a fair try. With those exceptions alone, an unreachable endpoint might never be noticed. So if the
    // connect was already slow, repeat it in the background with `full_timeout`, provided that this is long enough for
    // a fair try.
    let was_timeout_too_short = error.reason == Reason::ConnectTimeout && timeout < MIN_CONNECT_TIME;
    if !error.is_client_fault() && !was_timeout_too_short {
        endpoint.target.health.note_failure(&error);
    } else if full_timeout >= MIN_CONNECT_TIME && started.elapsed() >= SLOW_CONNECT_TIME {
        repeat_in_background(ctx, endpoint, attempts);
    }
    if error.is_client_fault() {
        return Err(error);
    }
    ctx.worker.metrics.upstream_connect_failures.add(1);

    // If a deadline of the request has cut the connect short, that is the reason to report.
    if error.reason == Reason::ConnectTimeout
        && deadlines.expired()
        && let Some((_, reason)) = deadlines.first()
    {
        return Err(ProxyError { reason, ..error });
    }
    Err(error)
}

/// Connects to an endpoint again without a request, if the pool allows that now.
fn repeat_in_background(ctx: &ConnectionContext<'_>, endpoint: &Rc<LocalTarget>, attempts: &Attempts<'_>) {
    let namespace = &attempts.cluster.key.endpoints.origin.namespace;
    if let Some(planned) = ctx.worker.pools.plan_repeated_connect(&attempts.picker, endpoint, namespace) {
        ctx.worker.connect_in_background(planned, &attempts.picker, attempts.requirement);
    }
}
