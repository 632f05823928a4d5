//! Retries. An *attempt* is one try at sending a request to an endpoint of its backend. This module chooses the endpoint
//! of each attempt, and decides whether a failed attempt leads to a new connection, another attempt, or an error.

use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use portcullis_filters::PickedEndpoints;
use portcullis_http1::{Method, RequestHead, ResponseHead, Version};
use portcullis_model::Retry;

use super::deadlines::Deadlines;
use super::stream_options::StreamOptions;
use super::{ConnectionContext, Downstream, RequestError, retry_triggers, websocket};
use crate::error::{ProxyError, Replay, Stage};
use crate::outgoing::Outgoing;
use crate::reason::Reason;
use crate::tables::rule::{Backend, CompiledTarget, RoutePolicy, WeightedBackends};
use crate::telemetry::Record;
use crate::upstream::{
    BalancerInput, Cluster, DefaultAlgorithm, EndpointPicker, LocalTarget, ProtocolRequirement, RetryRefusal,
    Reuse,
};

/// How often a request may be sent again because its HTTP/2 connection had reached the endpoint's limit of requests.
///
/// The number is high, because this failure does not mean that the endpoint is unhealthy: each of those connections has
/// served other requests. If an endpoint closes its connections after ten requests, it can turn away the same request of
/// a busy worker dozens of times.
const MAX_RESENDS: u8 = 100;

/// The attempts of a request at its backend.
pub(super) struct Attempts<'r> {
    pub(super) rule: &'r RoutePolicy,
    pub(super) backend: &'r Backend,
    pub(super) cluster: &'r Arc<Cluster>,
    /// Chooses the endpoints. Its `policy()` is the cluster's traffic policy, which has the circuit breaker and the retry
    /// budget.
    pub(super) picker: EndpointPicker,
    /// The deadline for all attempts together.
    deadline: Option<Instant>,
    pub(super) idempotent: bool,
    pub(super) requirement: ProtocolRequirement,
    /// The number of retries so far.
    retries: u32,
    /// How many times the request has failed over to fallback backends. Backends are grouped by priority, and the retry
    /// policy says how many attempts each priority gets before the next one is tried.
    failovers: u32,
    /// How often the request was sent again because of an endpoint's limit of requests. At most [`MAX_RESENDS`].
    resends: u8,
    /// Whether an attempt may use a pooled connection.
    pub(super) reuse: Reuse,
    /// Set if the backend has `BackendOptions`, such as stream timeouts, session persistence or a Host rewrite.
    pub(super) options: Option<Box<StreamOptions<'r>>>,
}

/// What follows a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// The same attempt on another connection, possibly to another endpoint. It does not count as a retry.
    Reconnect,
    /// Another attempt, after the backoff.
    Retry,
}

impl<'r> Attempts<'r> {
    pub(super) fn new(
        ctx: &ConnectionContext<'_>,
        request: &RequestHead,
        (rule, backend, cluster): (&'r RoutePolicy, &'r Backend, &'r Arc<Cluster>),
        picked: Option<&PickedEndpoints>,
        record: &Record,
    ) -> Result<Attempts<'r>, ProxyError> {
        let mut attempts = Attempts {
            rule,
            backend,
            cluster,
            picker: new_picker(ctx, request, backend, cluster, picked, record)?,
            deadline: rule.request_timeout.map(|timeout| record.started + timeout),
            idempotent: request.method().is_idempotent(),
            requirement: requirement(request),
            retries: 0,
            failovers: 0,
            resends: 0,
            reuse: Reuse::Allowed,
            options: None,
        };
        if backend.options.is_some() || attempts.picker.policy().is_some() {
            attempts.apply_options(ctx, request, record);
        }

        // If an upstream connection is pinned to the client's connection, the request must go to that endpoint again.
        if let Some(target) = ctx.client.pinned.target_in(cluster.id) {
            attempts.picker.prefer(target);
        }
        Ok(attempts)
    }

    /// Applies the backend's options, and `useClientProtocol` from the cluster's traffic policy.
    #[inline(never)]
    fn apply_options(&mut self, ctx: &ConnectionContext<'_>, request: &RequestHead, record: &Record) {
        if self.picker.policy().is_some_and(|policy| policy.traffic().use_client_protocol) {
            // Use the client's HTTP version. An HTTP/2 or HTTP/3 request that needs a tunnel keeps that requirement.
            self.requirement = match (request.version(), self.requirement) {
                (Version::Http10 | Version::Http11, _) => ProtocolRequirement::Http1,
                (Version::Http2 | Version::Http3, ProtocolRequirement::Any) => ProtocolRequirement::Http2,
                (Version::Http2 | Version::Http3, upgrade_requirement) => upgrade_requirement,
            };
        }

        let Some(config) = &self.backend.options else { return };
        let options = self.options.insert(Box::new(StreamOptions::new(ctx, config, request, record.started)));
        if let Some(stream_deadline) = options.deadline {
            self.deadline =
                Some(self.deadline.map_or(stream_deadline, |deadline| deadline.min(stream_deadline)));
        }
        if let Some(session) = &options.session
            && let Some(endpoint) = session.endpoint_in(self.cluster)
        {
            ctx.worker.pools.resume_session(self.cluster, &mut self.picker, endpoint);
        }
    }

    /// Where the next attempt goes.
    pub(super) fn target(
        &self,
        ctx: &ConnectionContext<'_>,
        request: &RequestHead,
    ) -> Result<Rc<LocalTarget>, ProxyError> {
        let no_endpoint = ProxyError::upstream(Stage::Connect, Replay::NothingSent, Reason::NoEndpoint);
        let endpoint = self.picker.endpoint().ok_or(no_endpoint)?;

        // If the endpoint has connection settings, it may keep several connection pools, and the request decides which
        // one is used.
        if endpoint.target.settings.is_none() {
            return Ok(endpoint);
        }
        ctx.worker.pools.pool_for(endpoint, request, (ctx.client.address, ctx.client.destination))
    }

    /// Adds to a response the headers of the cluster's traffic policy and of the backend's session persistence.
    #[inline]
    pub(super) fn on_final_response(&self, ctx: &ConnectionContext<'_>, response: &mut ResponseHead) {
        if let Some(policy) = self.picker.policy() {
            policy.on_final_response(response);
        }
        if let Some(session) = self.options.as_ref().and_then(|options| options.session.as_ref())
            && let Some(target) = self.picker.target()
        {
            session.write(ctx, self.cluster, target, response);
        }
    }

    /// The deadlines of an attempt that starts now.
    pub(super) fn deadlines(&self) -> Deadlines {
        Deadlines::new(self.deadline, self.rule.backend_timeout)
    }

    /// The timeout of each attempt, if it covers only the wait for the response head.
    pub(super) fn response_head_timeout(&self) -> Option<Duration> {
        let retry = self.rule.retry.as_ref()?;
        if retry.options.times_only_response_head { self.rule.backend_timeout } else { None }
    }

    /// The rule's retry policy, while it has a retry left.
    pub(super) fn retry_policy(&self) -> Option<&'r Retry> {
        self.rule.retry.as_deref().filter(|retry| self.retries < retry.attempts)
    }

    /// Counts a retry against the cluster's limits, and returns whether it may go ahead. False if the circuit breaker
    /// allows no more retries. A spent retry budget is an error instead, which ends the request with its own reason code.
    pub(super) fn admit_retry(&self) -> Result<bool, ProxyError> {
        match self.picker.policy().map_or(Ok(()), |policy| policy.try_retry()) {
            Ok(()) => Ok(true),
            Err(RetryRefusal::CircuitBreaker) => Ok(false),
            Err(RetryRefusal::Budget) => Err(ProxyError::configuration(Reason::RetryLimit)),
        }
    }

    /// Decides what follows a failed attempt, or returns the error that ends the request.
    ///
    /// `has_response` is true if a response head has already reached the client or a filter. A second response cannot
    /// follow it, so the failure is then final.
    pub(super) fn after_failure(
        &mut self,
        error: ProxyError,
        outgoing: &Outgoing,
        has_response: bool,
    ) -> Result<Next, ProxyError> {
        if let Some(policy) = self.picker.policy() {
            policy.on_failure(&error);
        }

        // A failure is final if it comes from overload, which another attempt would make worse, or from an idle timeout
        // that the retry policy does not cover. Nor can a request be sent again once part of its body has been discarded.
        let is_final = has_response
            || matches!(error.reason, Reason::UpstreamOverflow | Reason::Overloaded)
            || (error.reason == Reason::Idle && !self.resends_after_timeout());
        if is_final || error.is_client_fault() || self.expired() || !outgoing.can_rewind() {
            return Err(error);
        }

        let unreachable = error.stage == Stage::Connect;
        // The endpoint did not process the request, only because this connection had reached its limit of requests.
        if error.replay == Replay::ConnectionLimit && self.resends < MAX_RESENDS {
            self.resends += 1;
            self.move_to_next_endpoint(); // the endpoint may be shutting down
            return Ok(Next::Reconnect);
        }

        // A pooled connection is stale if the endpoint has closed it meanwhile. Try again on a new connection. That
        // happens at most once per request, because from then on the pool is bypassed.
        if self.is_stale_connection(&error, outgoing) && self.reuse == Reuse::Allowed {
            self.reuse = Reuse::Forbidden;
            if error.replay == Replay::Unprocessed {
                self.move_to_next_endpoint(); // another endpoint may accept what this one refused
            }
            return Ok(Next::Reconnect);
        }

        let may_retry = if self.rule.retry.is_some() {
            let is_covered = self.retry_policy().is_some_and(|retry_policy| {
                retry_triggers::covers_failure(retry_policy, &error, self.idempotent)
            });
            is_covered && self.admit_retry()?
        } else {
            // Without a retry policy, only a failed connect is retried, on other endpoints. The tries so far are the
            // first attempt plus the retries.
            unreachable && self.retries as usize + 1 < self.picker.connect_tries()
        };
        if may_retry { Ok(self.next_retry(unreachable)) } else { Err(error) }
    }

    /// Selects another endpoint. The current one could be reached, so ejected endpoints are not needed as a last resort.
    fn move_to_next_endpoint(&mut self) {
        let unreachable = false;
        self.picker.next(unreachable);
    }

    /// Whether the retry policy has a retry left, and sends a request again after an idle timeout.
    fn resends_after_timeout(&self) -> bool {
        let resend = self.retry_policy().and_then(|retry| retry.options.resend.as_ref());
        resend.is_some_and(|resend| resend.after_timeout)
    }

    /// The error that the client gets for a final failure.
    #[cold]
    pub(super) fn final_error(&self, error: ProxyError) -> RequestError {
        // The request's deadline may be that of the backend's maximum stream duration, which has its own reason code.
        let stream_deadline = self.options.as_ref().and_then(|options| options.deadline);
        let is_max_duration = stream_deadline.is_some() && stream_deadline == self.deadline;
        // With a dynamic resolver, the request's host says which endpoint to connect to. If that endpoint is forbidden, it
        // is the client's fault.
        let client_chose_host = self.picker.target().is_some_and(|target| target.is_dynamic_resolver());

        match error.reason {
            Reason::RequestTimeout if is_max_duration => {
                ProxyError { reason: Reason::MaxDuration, ..error }.into()
            }
            Reason::EndpointForbidden if client_chose_host => RequestError { error, status: 403 },
            _ => error.into(),
        }
    }

    /// Whether a failure only means that the pooled connection was stale, so that the request can safely be sent on a new
    /// connection.
    fn is_stale_connection(&self, error: &ProxyError, outgoing: &Outgoing) -> bool {
        match error.replay {
            // Nothing was sent. But if connecting failed, the connection was new and did not come from the pool.
            Replay::NothingSent => error.stage != Stage::Connect,
            // Without an HTTP/2 error code, the endpoint had sent GOAWAY. With one, it refused this stream, which is
            // left to the retry policy if there is one.
            Replay::Unprocessed => error.code.is_none() || self.rule.retry.is_none(),
            // The connection closed before any response byte, but the endpoint may have received the request.
            Replay::ReusedClosed => self.can_replay(outgoing),
            Replay::ConnectionLimit | Replay::Never => false,
        }
    }

    /// Whether the request may be sent again even if the endpoint may have received it.
    pub(super) fn can_replay(&self, outgoing: &Outgoing) -> bool {
        self.idempotent && outgoing.is_bodiless()
    }

    /// Counts a retry, and selects an endpoint that has not been tried if there is one.
    ///
    /// `unreachable` says that the last attempt could not connect. Then even endpoints that outlier detection has ejected
    /// are tried, as a last resort.
    pub(super) fn next_retry(&mut self, unreachable: bool) -> Next {
        self.retries += 1;
        if let Some(options) = &self.options {
            options.on_retry();
        }
        self.picker.next(unreachable);
        Next::Retry
    }

    fn expired(&self) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }

    /// Waits for the backoff, unless the client disconnects or the request times out. Endpoints added meanwhile
    /// become candidates too.
    pub(super) async fn backoff<D: Downstream>(
        &mut self,
        ctx: &ConnectionContext<'_>,
        down: &mut D,
    ) -> Result<(), ProxyError> {
        let Some(retry) = &self.rule.retry else { return Ok(()) };
        let backoff = retry.pause(self.retries.saturating_sub(1), ctx.worker.random());
        let backoff_end = Instant::now() + backoff;
        let end = self.deadline.map_or(backoff_end, |deadline| deadline.min(backoff_end));

        let waited = poll_fn(|cx| poll_backoff(cx, ctx, down, end)).await;
        ctx.timer.clear();
        waited?;

        if self.expired() {
            return Err(ProxyError::upstream(Stage::Connect, Replay::Never, Reason::RequestTimeout));
        }
        ctx.worker.pools.refresh(self.cluster, &mut self.picker);
        Ok(())
    }

    /// Moves on to a fallback backend if the retry policy's attempts per priority are used up. Returns whether the
    /// backend has changed.
    pub(super) fn fail_over(
        &mut self,
        ctx: &ConnectionContext<'_>,
        request: &RequestHead,
        record: &Record,
    ) -> bool {
        let Some(fallbacks) = self.due_fallbacks() else { return false };
        let Some(backend) = fallbacks.next(ctx.worker.index) else { return false };
        let CompiledTarget::Cluster(cluster) = &backend.target else { return false };

        // The first backend's filters have already changed the request, and the new backend's filters would not be run.
        // So fail over only if neither backend has any.
        if self.backend.filters.chain().is_some() || backend.filters.chain().is_some() {
            return false;
        }
        let Ok(picker) = new_picker(ctx, request, backend, cluster, None, record) else { return false };

        self.picker = picker;
        self.backend = backend;
        self.cluster = cluster;
        self.requirement = requirement(request);

        // The options were those of the previous backend. `apply_options` sets the new backend's, if it has any.
        self.options = None;
        self.failovers += 1;
        self.apply_options(ctx, request, record);
        true
    }

    /// The backends of the next priority, if there are any and the current priority has used up its attempts.
    fn due_fallbacks(&self) -> Option<&'r WeightedBackends> {
        let per_priority = self.rule.retry.as_ref()?.options.attempts_per_priority;
        let fallbacks = self.backend.options.as_ref()?.fallback.as_ref()?;

        let is_due = per_priority > 0 && self.retries / per_priority > self.failovers;
        if is_due { Some(fallbacks) } else { None }
    }
}

/// Starts load balancing for a request. `picked` has the endpoints that an InferencePool's picker has chosen, if any.
fn new_picker(
    ctx: &ConnectionContext<'_>,
    request: &RequestHead,
    backend: &Backend,
    cluster: &Cluster,
    picked: Option<&PickedEndpoints>,
    record: &Record,
) -> Result<EndpointPicker, ProxyError> {
    let has_fallback = backend.options.as_ref().is_some_and(|options| options.fallback.is_some());

    // A backend with nginx's proxying settings, as an Ingress has, also gets nginx's default algorithm.
    let proxies_as_nginx = backend.options.as_ref().is_some_and(|options| options.proxying.is_some());
    let default_algorithm =
        if proxies_as_nginx { DefaultAlgorithm::RoundRobin } else { DefaultAlgorithm::LeastRequest };

    let input = BalancerInput {
        source: &record.client,
        request: Some(request),
        picked,
        has_fallback,
        default_algorithm,
    };

    let picker = ctx.worker.pools.new_picker(cluster, input);
    picker.inspect_err(|error| cluster.log_failure(None, error.reason, &ctx.worker.shared.options))
}

/// What a request requires of its upstream connection.
fn requirement(request: &RequestHead) -> ProtocolRequirement {
    match request.upgrade() {
        None if request.method() == Method::Connect => ProtocolRequirement::Upgrade,
        None => ProtocolRequirement::Any,
        Some(_) if websocket::upgrade_protocol(request).is_some() => ProtocolRequirement::WebSocket,
        Some(_) => ProtocolRequirement::Upgrade,
    }
}

/// Ready when `end` has come, or with an error when the client disconnects before that.
fn poll_backoff<D: Downstream>(
    cx: &mut Context<'_>,
    ctx: &ConnectionContext<'_>,
    down: &mut D,
    end: Instant,
) -> Poll<Result<(), ProxyError>> {
    loop {
        if let Poll::Ready(client_closed) = down.poll_disconnected(cx) {
            return Poll::Ready(Err(client_closed));
        }
        if end <= Instant::now() {
            return Poll::Ready(Ok(()));
        }
        ctx.timer.set_at(end);
        ready!(ctx.timer.poll_expired(cx));
    }
}
