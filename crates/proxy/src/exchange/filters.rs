//! The proxy's side of the filter chain: it runs the request hooks, and does the I/O that they ask for.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use portcullis_filters::{
    ActiveFilters, BodyBuffer, BodyChunk, BodyFilter, BodySource, ConnectionInfo, DeferredSubrequest,
    DynamicMetadata, FilterOutcomes, Host, ServiceId, Stop, StreamingCall, Subrequest, Subresponse,
    TrustedHeaders, is_grpc_web,
};
use portcullis_http1::{Framing, Known, RequestHead, ResponseHead, Version};
use portcullis_model::FilterKind;

use super::attempts::DISCONNECT_POLL;
use super::call::call;
use super::client_options::{receive_deadline, receive_timeout, until};
use super::forward::forward;
use super::request_body::FilteredRequestBody;
use super::reroute::rematch;
use super::response::{LocalResponse, send_local};
use super::route::RouteMatch;
use super::streaming_call::CallHandle;
use super::subrequest::SubrequestClient;
use super::{ConnectionContext, Downstream, RequestError};
use crate::budget::Reservation;
use crate::error::{ProxyError, Stage};
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::shared::Phase;
use crate::tables::BoundChain;
use crate::tables::rule::{CompiledTarget, RoutePolicy};
use crate::telemetry::Record;
use crate::timer::{Timer, with_timeout};

const TOO_LARGE: ProxyError = ProxyError::downstream(Stage::ReceiveBody, Reason::BodyTooLarge);

/// The bytes of a body that a filter may buffer, unless `connection.bufferLimit` is set. It is Envoy's default.
const DEFAULT_BUFFER_LIMIT: usize = 1 << 20;

/// The filters' state for one request.
#[derive(Default)]
pub(super) struct RequestFilters {
    pub(super) active: ActiveFilters,
    metadata: Option<DynamicMetadata>,
    /// Only if a filter has taken a part of the request body, or changes it while it streams.
    pub(super) request_body: Option<Box<FilteredRequestBody>>,
    /// The decision of a response hook or a body filter that ended the request.
    stop: Option<Stop>,
    /// The request is a CONNECT that the proxy responds to itself. Only the payload goes to the backend.
    pub(super) terminates_connect: bool,
}

impl RequestFilters {
    /// Keeps a response hook's decision, and returns the error that abandons the current response.
    #[cold]
    pub(super) fn stop(&mut self, stop: Stop) -> ProxyError {
        let reason = stop.reason();
        self.stop = Some(stop);
        ProxyError::configuration(reason)
    }

    /// The response that a hook wants to send in place of the abandoned one.
    pub(super) fn take_response(&mut self) -> Option<LocalResponse<'static>> {
        self.stop.take_if(|stop| !matches!(stop, Stop::Redirect(_))).and_then(LocalResponse::from_stop)
    }

    /// Whether a response hook has made a decision that has not been acted on.
    pub(super) fn is_stopped(&self) -> bool {
        self.stop.is_some()
    }

    /// Whether a response hook wants the request to be redirected.
    pub(super) fn wants_redirect(&self) -> bool {
        matches!(self.stop, Some(Stop::Redirect(_)))
    }

    /// Puts the request that a hook redirects to in the place of the client's.
    #[cold]
    pub(super) fn follow_redirect(&mut self, scratch: &mut Scratch, record: &mut Record) {
        if let Some(Stop::Redirect(redirect)) = self.stop.take() {
            self.active.follow_redirect(redirect, &mut scratch.request);
            (self.metadata, self.request_body) = (None, None);
            scratch.outgoing.reset();
            record.restart();
        }
    }
}

/// A chain, and what its request hooks need to know about the route.
pub(super) struct RequestHooks<'a> {
    pub(super) bound: &'a BoundChain,
    /// `None` unless the chain is a rule's.
    pub(super) matched: Option<RouteMatch<'a>>,
}

/// How a request leaves the request hooks of a chain.
pub(super) enum HooksOutcome<'a> {
    Passed,
    /// A filter's reply has been sent.
    Replied,
    /// A filter had the route recomputed, with this result.
    Rerouted(RouteMatch<'a>),
}

impl<'a> RequestHooks<'a> {
    /// The hooks of a rule, if it has any.
    pub(super) fn of_rule(matched: RouteMatch<'a>) -> Option<RequestHooks<'a>> {
        let bound = matched.entry.compiled().policy.filters.request_hooks()?;
        Some(RequestHooks { bound, matched: Some(matched) })
    }

    /// The hooks that translate a gRPC-Web call, if this is one and the listener has them. They never reply.
    #[inline]
    pub(super) fn grpc_web(
        ctx: &ConnectionContext<'_>,
        request: &RequestHead,
    ) -> Option<RequestHooks<'static>> {
        (ctx.options()?.grpc_web && is_grpc_web(request))
            .then(|| RequestHooks { bound: BoundChain::grpc_web(), matched: None })
    }
}

/// Runs the request hooks of a chain.
pub(super) async fn run_request_hooks<'a, D: Downstream>(
    ctx: &'a ConnectionContext<'a>,
    scratch: &mut Scratch,
    down: &mut D,
    record: &mut Record,
    filters: &mut RequestFilters,
    hooks: RequestHooks<'a>,
) -> Result<HooksOutcome<'a>, RequestError> {
    let chain = &hooks.bound.chain;
    let deadline = receive_deadline(ctx, record);
    let (metadata, body, route) = (&mut filters.metadata, &mut filters.request_body, RouteState::Unchanged);
    let trusted_headers = TrustedHeaders::default();
    let mut host = FilterHost {
        ctx,
        scratch,
        down,
        record,
        metadata,
        body,
        hooks,
        route,
        trusted_headers,
        client_error: None,
    };
    let outcome = until(ctx, deadline, pin!(chain.on_request(&mut host, &mut filters.active))).await;
    let Some(outcome) = outcome else { return Err(receive_timeout(scratch).into()) };
    match outcome {
        Ok(()) => match host.route {
            RouteState::Changed(matched) => Ok(HooksOutcome::Rerouted(matched)),
            RouteState::Unchanged | RouteState::Stale => Ok(HooksOutcome::Passed),
        },
        Err(Stop::Reply(reply)) => {
            send_local(ctx, scratch, down, record, filters, LocalResponse::Reply(reply)).await?;
            Ok(HooksOutcome::Replied)
        }
        Err(Stop::Error { status, reason }) => {
            Err(RequestError { status, error: ProxyError::configuration(reason) })
        }
        Err(Stop::ClientFailed | Stop::Redirect(_)) => {
            Err(host.client_error.unwrap_or(ProxyError::internal(Stage::Route)).into())
        }
    }
}

enum RouteState<'a> {
    Unchanged,
    /// A filter has asked for it to be recomputed.
    Stale,
    Changed(RouteMatch<'a>),
}

struct FilterHost<'a, 'r, D> {
    ctx: &'a ConnectionContext<'a>,
    scratch: &'r mut Scratch,
    down: &'r mut D,
    record: &'r mut Record,
    metadata: &'r mut Option<DynamicMetadata>,
    body: &'r mut Option<Box<FilteredRequestBody>>,
    hooks: RequestHooks<'a>,
    route: RouteState<'a>,
    trusted_headers: TrustedHeaders,
    /// The details of [`Stop::ClientFailed`].
    client_error: Option<ProxyError>,
}

impl<D: Downstream> Host for FilterHost<'_, '_, D> {
    fn request(&mut self) -> &mut RequestHead {
        &mut self.scratch.request
    }

    fn client_address(&self) -> SocketAddr {
        self.record.client
    }

    fn connection(&self) -> ConnectionInfo<'_> {
        let client = self.ctx.client;
        ConnectionInfo {
            port: client.destination.port(),
            peer: client.address,
            is_tls: client.tls_listener.is_some(),
            server_name: client.server_name.as_deref(),
            is_mutual_tls: client.client_auth.as_ref().is_some_and(|auth| auth.is_verified()),
        }
    }

    fn is_preflight(&self) -> bool {
        self.hooks.matched.is_some_and(|matched| matched.preflight)
    }

    fn metadata(&mut self) -> DynamicMetadata {
        self.metadata.get_or_insert_default().clone()
    }

    fn trusted_headers(&mut self) -> &mut TrustedHeaders {
        &mut self.trusted_headers
    }

    fn recompute_route(&mut self) {
        self.route = RouteState::Stale;
    }

    fn has_route_changed(&mut self) -> Result<bool, Stop> {
        let (RouteState::Stale, Some(earlier)) = (&self.route, self.hooks.matched) else { return Ok(false) };
        let changed = rematch(self.ctx, &mut self.scratch.request, self.record, earlier)
            .map_err(|RequestError { error, status }| Stop::Error { status, reason: error.reason })?;
        self.route = changed.map_or(RouteState::Unchanged, RouteState::Changed);
        Ok(changed.is_some())
    }

    fn outcomes(&mut self) -> Option<&mut FilterOutcomes> {
        self.record.tap.as_mut().map(|tap| &mut tap.filters)
    }

    fn on_filter_result(&mut self, kind: FilterKind, stop: Option<&Stop>) {
        // A listener's filters run before there is a route to count their denials for.
        if self.hooks.matched.is_some() {
            let reason = |stop: &Stop| self.client_error.map_or(stop.reason(), |_| Reason::ClientClosed);
            self.record.decisions.record(kind, stop.map(reason));
        }
    }

    fn is_draining(&self) -> bool {
        self.ctx.worker.shared.phase() > Phase::Serving
    }

    fn random(&self) -> u64 {
        self.ctx.worker.random()
    }

    fn timer(&self) -> Box<dyn portcullis_filters::Timer> {
        Box::new(self.ctx.worker.timer())
    }

    async fn sleep(&mut self, duration: Duration) -> Result<(), Stop> {
        let timer = self.ctx.worker.timer();
        timer.set(duration.max(Duration::from_nanos(1))); // zero would be no deadline
        self.wait_for(poll_fn(|cx| timer.poll_expired(cx))).await
    }

    async fn wait_for<T>(&mut self, future: impl Future<Output = T>) -> Result<T, Stop> {
        let (mut future, timer) = (pin!(future), self.ctx.worker.timer());
        let output = poll_fn(|cx| {
            loop {
                if let Poll::Ready(client_closed) = self.down.poll_disconnected(cx) {
                    return Poll::Ready(Err(client_closed));
                }
                if let Poll::Ready(output) = future.as_mut().poll(cx) {
                    return Poll::Ready(Ok(output));
                }
                timer.set(DISCONNECT_POLL);
                ready!(timer.poll_expired(cx));
            }
        });
        output.await.map_err(|error| self.client_failed(error))
    }

    async fn run_blocking<T: Send + 'static>(
        &mut self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Stop> {
        let output = self.wait_for(tokio::task::spawn_blocking(work)).await?;
        output.map_err(|_| Stop::Error { status: 500, reason: Reason::Internal })
    }

    async fn receive_body(&mut self, limit: usize) -> Result<(), Stop> {
        if self.scratch.request.framing() == Framing::None {
            return Ok(());
        }
        if self.body.is_some() {
            let mut collected = BodyBuffer::with_limit(&*self, limit);
            let body = poll_fn(|cx| collected.poll_fill(cx, self)).await?;
            drop(collected);
            if !body.is_last {
                return Err(self.client_failed(TOO_LARGE));
            }
            self.set_body(body)?;
        } else if !self.scratch.outgoing.is_buffered() {
            let buffered = buffer(self.ctx, self.scratch, self.down, limit).await;
            self.record.received = self.scratch.outgoing.body_bytes();
            buffered.map_err(|error| self.client_failed(error))?;
        }
        if self.scratch.outgoing.body_bytes() > limit as u64 {
            return Err(self.client_failed(TOO_LARGE)); // an earlier filter buffered it, with a higher limit
        }
        Ok(())
    }

    fn declare_body_length(&mut self) {
        self.scratch.outgoing.declare_length(&mut self.scratch.request);
    }

    fn set_body(&mut self, chunk: BodyChunk) -> Result<(), Stop> {
        if !chunk.is_last {
            self.filtered_body()?.filters.prepend(chunk);
            self.scratch.request.set_chunked_body();
            return Ok(());
        }
        *self.body = None;
        let Scratch { request, outgoing, .. } = &mut *self.scratch;
        request.fields.remove_known(Known::Expect);
        match chunk.whole_length() {
            Some(0) if request.framing() == Framing::None => return Ok(()),
            Some(length) => request.set_body_length(length),
            None => request.set_chunked_body(),
        }
        let replaced = outgoing
            .start_buffering(request, chunk.data.len())
            .and_then(|()| outgoing.shared_data(chunk.data));
        outgoing.end(&chunk.trailers.unwrap_or_default());
        let replaced = if outgoing.can_rewind() { replaced } else { Err(TOO_LARGE) };
        replaced.map_err(|error| self.client_failed(error))
    }

    fn stream_body(&mut self, filter: Box<dyn BodyFilter>) -> Result<(), Stop> {
        if self.scratch.request.framing() != Framing::None {
            let keeps_length = filter.keeps_length();
            self.filtered_body()?.filters.push(filter);
            if !keeps_length {
                self.scratch.request.set_chunked_body();
            }
        }
        Ok(())
    }

    fn buffer_limit(&self) -> usize {
        let configured = self.ctx.served.and_then(|served| served.clients.socket.buffer_bytes);
        configured.map_or(DEFAULT_BUFFER_LIMIT, |bytes| bytes as usize)
    }

    fn reservation(&self) -> Box<dyn portcullis_filters::Reservation> {
        Box::new(Reservation::new(&self.ctx.worker.body_budget))
    }

    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<Stop> {
        self.down.poll_disconnected(cx).map(|error| self.client_failed(error))
    }

    fn streaming_call(&self, service: ServiceId, head: RequestHead) -> Box<dyn StreamingCall> {
        Box::new(CallHandle::new(self.ctx.worker, self.hooks.bound.service(service), head))
    }

    async fn buffer_body(&mut self, limit: usize) -> Result<Bytes, Stop> {
        self.receive_body(limit).await?;
        if self.scratch.request.framing() == Framing::None {
            return Ok(Bytes::new());
        }
        self.scratch.outgoing.buffered().ok_or_else(|| self.client_failed(TOO_LARGE))
    }

    async fn send(&mut self, subrequest: Subrequest) -> Result<Subresponse, Stop> {
        let reason = subrequest.failure_reason;
        // Boxed, so that filters that send nothing do not pay for the size of this future.
        Box::pin(self.forward_subrequest(subrequest)).await.map_err(|RequestError { error, status }| {
            if error.is_client_fault() { self.client_failed(error) } else { Stop::Error { status, reason } }
        })
    }

    fn defer(&self, subrequest: Subrequest) -> DeferredSubrequest {
        let Subrequest { service, head, timeout, failure_reason, .. } = subrequest;
        let (worker, backend) = (Rc::clone(self.ctx.worker), self.hooks.bound.service(service).cloned());
        let timeout = timeout.unwrap_or(worker.shared.options.limits.auth_timeout);
        let send = move |body| async move {
            let Some(backend) = backend else { return };
            if let Err(error) = call(&worker, &backend, (head, body), timeout).await {
                tracing::debug!(reason = failure_reason.as_str(), error, "a call after the response failed");
            }
        };
        Box::new(move |body| drop(tokio::task::spawn_local(send(body))))
    }
}

impl<D: Downstream> BodySource for FilterHost<'_, '_, D> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        let progress = self.down.progress();
        send_continue(self.scratch, self.down);
        if let Poll::Ready(Err(error)) = self.down.poll_flush(cx) {
            return Poll::Ready(Err(self.client_failed(error)));
        }
        self.filtered_body()?;
        let Some(body) = self.body.as_mut() else { return Poll::Ready(Ok(BodyChunk::last(Bytes::new()))) };
        let was_waiting = body.waits_for_client();
        let chunk = body.poll_chunk(cx, self.down, self.record);
        self.client_error = self.client_error.or(body.client_error());
        if chunk.is_ready() || !body.waits_for_client() {
            self.ctx.timer.clear();
            return chunk;
        }
        if !was_waiting || progress != self.down.progress() {
            self.ctx.timer.set(self.ctx.worker.shared.options.limits.body_timeout);
        }
        ready!(self.ctx.timer.poll_expired(cx));
        Poll::Ready(
            Err(self.client_failed(ProxyError::downstream(Stage::ReceiveBody, Reason::ClientTimeout))),
        )
    }
}

impl portcullis_filters::Reservation for Reservation {
    fn grow(&mut self, bytes: usize) -> bool {
        Reservation::grow(self, bytes)
    }
}

impl portcullis_filters::Timer for Timer {
    fn poll_until(&self, cx: &mut Context<'_>, at: Instant) -> Poll<()> {
        self.set_at(at);
        self.poll_expired(cx)
    }
}

impl<D: Downstream> FilterHost<'_, '_, D> {
    fn client_failed(&mut self, error: ProxyError) -> Stop {
        self.client_error = Some(error);
        Stop::ClientFailed
    }

    /// The request body, which filters handle from now on.
    fn filtered_body(&mut self) -> Result<&mut FilteredRequestBody, Stop> {
        let body = match self.body.take() {
            Some(body) => body,
            None => {
                FilteredRequestBody::new(self.ctx.worker, &self.scratch.request, &mut self.scratch.outgoing)
                    .map(Box::new)
                    .map_err(|error| self.client_failed(error))?
            }
        };
        Ok(self.body.insert(body))
    }

    async fn forward_subrequest(&mut self, subrequest: Subrequest) -> Result<Subresponse, RequestError> {
        let Subrequest { service, head, body, timeout, failure_reason } = subrequest;
        let backend = self.hooks.bound.service(service).ok_or(ProxyError::internal(Stage::Route))?;
        let worker = self.ctx.worker;
        let limits = &worker.shared.options.limits;
        let mut scratch = worker.scratches.take();
        scratch.request = head;
        let mut client = SubrequestClient::new(Some(self.down), body, limits.auth_answer_bytes.0);
        let (timer, deadline) = (worker.timer(), worker.timer());
        let ctx = ConnectionContext { worker, timer: &timer, client: self.ctx.client, served: None };
        let mut record = Record::new(self.record.client, Version::Http11);
        record.started = self.record.started;
        // The rule's `timeouts.request` includes the time of subrequests.
        let request_timeout =
            self.hooks.matched.and_then(|matched| matched.entry.compiled().policy.request_timeout);
        let retry = self.hooks.bound.chain.retry(service).cloned().map(Box::new);
        let policy = RoutePolicy { request_timeout, retry, ..RoutePolicy::default() };
        let filters = &mut RequestFilters::default();
        deadline.set(timeout.unwrap_or(limits.auth_timeout));
        let forwarding =
            forward(&ctx, &mut scratch, &mut client, &mut record, filters, (&policy, backend), None);
        let Some(forwarded) = with_timeout(&deadline, forwarding).await else {
            if let CompiledTarget::Cluster(cluster) = &backend.target {
                let target = record.endpoint.as_ref().map(|endpoint| &*endpoint.target);
                cluster.log_failure(target, failure_reason, &worker.shared.options);
            }
            return Err(RequestError { status: 504, error: ProxyError::configuration(failure_reason) });
        };
        forwarded?;
        worker.scratches.give_back(scratch);
        Ok(client.into_response().ok_or(ProxyError::internal(Stage::ReceiveResponse))?)
    }
}

/// Reads a body of at most `limit` bytes, before any of the request is forwarded.
async fn buffer<D: Downstream>(
    ctx: &ConnectionContext<'_>,
    scratch: &mut Scratch,
    down: &mut D,
    limit: usize,
) -> Result<(), ProxyError> {
    if matches!(scratch.request.framing(), Framing::Length(length) if length > limit as u64) {
        return Err(TOO_LARGE);
    }
    scratch.outgoing.start_buffering(&scratch.request, limit)?;
    send_continue(scratch, down);
    let idle_timeout = ctx.worker.shared.options.limits.body_timeout;
    ctx.timer.set(idle_timeout);
    let mut progress = down.progress();
    let buffered = poll_fn(|cx| {
        if progress != down.progress() {
            progress = down.progress();
            ctx.timer.set(idle_timeout);
        }
        poll_buffer(cx, ctx, scratch, down)
    });
    let buffered = buffered.await;
    ctx.timer.clear();
    buffered
}

/// Asks for the body, if the client waits for that.
fn send_continue(scratch: &mut Scratch, down: &mut impl Downstream) {
    if scratch.request.expects_continue() {
        let mut interim = ResponseHead::new();
        interim.start(Version::Http11, 100);
        down.send_interim(&interim);
        scratch.request.fields.remove_known(Known::Expect);
    }
}

fn poll_buffer<D: Downstream>(
    cx: &mut Context<'_>,
    ctx: &ConnectionContext<'_>,
    scratch: &mut Scratch,
    down: &mut D,
) -> Poll<Result<(), ProxyError>> {
    while !scratch.outgoing.ended() {
        let _pending = down.poll_flush(cx)?; // sends 100 Continue
        match down.poll_body(cx, &mut scratch.outgoing) {
            Poll::Ready(moved) => moved?,
            Poll::Pending => {
                ready!(ctx.timer.poll_expired(cx));
                return Poll::Ready(Err(ProxyError::downstream(Stage::ReceiveBody, Reason::ClientTimeout)));
            }
        }
        if !scratch.outgoing.can_rewind() {
            return Poll::Ready(Err(TOO_LARGE));
        }
    }
    Poll::Ready(Ok(()))
}
