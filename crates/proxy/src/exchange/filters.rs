//! The proxy's side of the filter chain: it runs the request hooks, and does the I/O that they ask for.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use portcullis_filters::{ActiveFilters, Host, Stop, Subrequest, Subresponse};
use portcullis_http1::{Framing, Known, RequestHead, ResponseHead, Version};

use super::client_options::{receive_deadline, receive_timeout, until};
use super::forward::forward;
use super::response::{LocalResponse, send_local};
use super::subrequest::SubrequestClient;
use super::{ConnectionContext, Downstream, RequestError};
use crate::error::{ProxyError, Stage};
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::tables::BoundChain;
use crate::tables::rule::{CompiledTarget, RoutePolicy};
use crate::telemetry::Record;
use crate::timer::with_timeout;

const TOO_LARGE: ProxyError = ProxyError::downstream(Stage::ReceiveBody, Reason::BodyTooLarge);

/// The filters' state for one request.
#[derive(Default)]
pub(super) struct RequestFilters {
    pub(super) active: ActiveFilters,
    /// The decision of a response hook that ended the request.
    stop: Option<Stop>,
}

impl RequestFilters {
    /// Keeps a response hook's decision, and returns the error that abandons the current response.
    #[cold]
    pub(super) fn stop(&mut self, stop: Stop) -> ProxyError {
        let reason = match &stop {
            Stop::Reply(reply) => reply.reason,
            Stop::Error { reason, .. } => *reason,
            Stop::ClientFailed => Reason::Internal,
        };
        self.stop = Some(stop);
        ProxyError::configuration(reason)
    }

    /// The response that a hook wants to send in place of the abandoned one.
    pub(super) fn take_response(&mut self) -> Option<LocalResponse<'static>> {
        self.stop.take().and_then(LocalResponse::from_stop)
    }
}

/// A chain, and what its request hooks need to know about the route.
pub(super) struct RequestHooks<'a> {
    pub(super) bound: &'a BoundChain,
    /// The rule's `timeouts.request`, which includes the time of subrequests.
    pub(super) request_timeout: Option<Duration>,
    pub(super) is_preflight: bool,
}

/// Runs the request hooks of a chain. Returns false if a filter has replied.
pub(super) async fn run_request_hooks<D: Downstream>(
    ctx: &ConnectionContext<'_>,
    scratch: &mut Scratch,
    down: &mut D,
    record: &mut Record,
    filters: &mut RequestFilters,
    hooks: RequestHooks<'_>,
) -> Result<bool, RequestError> {
    let chain = &hooks.bound.chain;
    let deadline = receive_deadline(ctx, record);
    let mut host = FilterHost { ctx, scratch, down, record, hooks, client_error: None };
    let outcome = until(ctx, deadline, pin!(chain.on_request(&mut host, &mut filters.active))).await;
    let Some(outcome) = outcome else { return Err(receive_timeout(scratch).into()) };
    match outcome {
        Ok(()) => Ok(true),
        Err(Stop::Reply(reply)) => {
            send_local(ctx, scratch, down, record, filters, LocalResponse::Reply(reply)).await?;
            Ok(false)
        }
        Err(Stop::Error { status, reason }) => {
            Err(RequestError { status, error: ProxyError::configuration(reason) })
        }
        Err(Stop::ClientFailed) => {
            Err(host.client_error.unwrap_or(ProxyError::internal(Stage::Route)).into())
        }
    }
}

struct FilterHost<'a, D> {
    ctx: &'a ConnectionContext<'a>,
    scratch: &'a mut Scratch,
    down: &'a mut D,
    record: &'a mut Record,
    hooks: RequestHooks<'a>,
    /// The details of [`Stop::ClientFailed`].
    client_error: Option<ProxyError>,
}

impl<D: Downstream> Host for FilterHost<'_, D> {
    fn request(&mut self) -> &mut RequestHead {
        &mut self.scratch.request
    }

    fn client_address(&self) -> SocketAddr {
        self.record.client
    }

    fn is_preflight(&self) -> bool {
        self.hooks.is_preflight
    }

    async fn buffer_body(&mut self, limit: usize) -> Result<Bytes, Stop> {
        if self.scratch.request.framing() == Framing::None {
            return Ok(Bytes::new());
        }
        if !self.scratch.outgoing.is_buffered() {
            let buffered = buffer(self.ctx, self.scratch, self.down, limit).await;
            self.record.received = self.scratch.outgoing.body_bytes();
            buffered.map_err(|error| self.client_failed(error))?;
        }
        let body = self.scratch.outgoing.buffered().filter(|body| body.len() <= limit);
        body.ok_or_else(|| self.client_failed(TOO_LARGE))
    }

    async fn send(&mut self, subrequest: Subrequest) -> Result<Subresponse, Stop> {
        let reason = subrequest.failure_reason;
        // Boxed, so that filters that send nothing do not pay for the size of this future.
        Box::pin(self.forward_subrequest(subrequest)).await.map_err(|RequestError { error, status }| {
            if error.is_client_fault() { self.client_failed(error) } else { Stop::Error { status, reason } }
        })
    }
}

impl<D: Downstream> FilterHost<'_, D> {
    fn client_failed(&mut self, error: ProxyError) -> Stop {
        self.client_error = Some(error);
        Stop::ClientFailed
    }

    async fn forward_subrequest(&mut self, subrequest: Subrequest) -> Result<Subresponse, RequestError> {
        let Subrequest { service, head, body, failure_reason } = subrequest;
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
        let policy = RoutePolicy { request_timeout: self.hooks.request_timeout, ..RoutePolicy::default() };
        let filters = &mut RequestFilters::default();
        deadline.set(limits.auth_timeout);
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
    if scratch.request.expects_continue() {
        let mut interim = ResponseHead::new();
        interim.start(Version::Http11, 100);
        down.send_interim(&interim);
        scratch.request.fields.remove_known(Known::Expect);
    }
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
