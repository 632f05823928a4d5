//! Retries: whether a failed attempt leads to a new connection, another attempt, or an error.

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
use crate::tables::rule::{Backend, CompiledTarget, RoutePolicy};
use crate::telemetry::Record;
use crate::upstream::{
    BalancerInput, Cluster, DefaultAlgorithm, EndpointPicker, LocalTarget, ProtocolRequirement, RetryRefusal,
    Reuse,
};

/// How often a request is sent again because its HTTP/2 connection had reached the endpoint's limit. The endpoint has
/// served other requests each time. One that closes its connections after ten requests turns a busy worker's away
/// dozens of times.
const MAX_RESENDS: u8 = 100;

/// The attempts of a request at its backend.
pub(super) struct Attempts<'r> {
    pub(super) rule: &'r RoutePolicy,
    pub(super) backend: &'r Backend,
    pub(super) cluster: &'r Arc<Cluster>,
    pub(super) picker: EndpointPicker,
    /// The deadline for all attempts together.
    deadline: Option<Instant>,
    pub(super) idempotent: bool,
    pub(super) requirement: ProtocolRequirement,
    /// The number of retries so far.
    retries: u32,
    /// How often they have moved on to the next priority.
    failovers: u32,
    /// Counts towards [`MAX_RESENDS`].
    resends: u8,
    pub(super) reuse: Reuse,
    /// Set if the backend has `BackendOptions`, such as stream timeouts, session persistence or a Host rewrite.
    pub(super) options: Option<Box<StreamOptions<'r>>>,
}

/// What follows a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// The same attempt on a new connection. It does not count as a retry.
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
            picker: new_picker(ctx, request, (backend, cluster), picked, record)?,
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
        if let Some(target) = ctx.client.pinned.target_in(cluster.id) {
            attempts.picker.prefer(target);
        }
        Ok(attempts)
    }

    /// Applies the backend's options and the cluster's policy.
    #[inline(never)]
    fn apply_options(&mut self, ctx: &ConnectionContext<'_>, request: &RequestHead, record: &Record) {
        if self.picker.policy().is_some_and(|policy| policy.traffic().use_client_protocol) {
            self.requirement = match (request.version(), self.requirement) {
                (Version::Http10 | Version::Http11, _) => ProtocolRequirement::Http1,
                (Version::Http2 | Version::Http3, ProtocolRequirement::Any) => ProtocolRequirement::Http2,
                (Version::Http2 | Version::Http3, upgrade) => upgrade,
            };
        }
        let Some(config) = &self.backend.options else { return };
        let options = self.options.insert(Box::new(StreamOptions::new(ctx, config, request, record.started)));
        self.deadline = self.deadline.into_iter().chain(options.deadline).min();
        if let Some(endpoint) = options.session.as_ref().and_then(|session| session.endpoint_in(self.cluster))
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
        if endpoint.target.settings.is_none() {
            return Ok(endpoint);
        }
        ctx.worker.pools.pool_for(endpoint, request, (ctx.client.address, ctx.client.destination))
    }

    /// Adds what the cluster's policy and the backend's session persistence tell the client.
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
        self.rule.backend_timeout.filter(|_| retry.options.times_only_response_head)
    }

    /// The retry policy, while it has a retry left.
    pub(super) fn policy(&self) -> Option<&'r Retry> {
        self.rule.retry.as_deref().filter(|retry| self.retries < retry.attempts)
    }

    /// Counts a retry against the cluster's limits. False if its circuit breaker allows none, and an error if its retry
    /// budget is spent.
    pub(super) fn admit_retry(&self) -> Result<bool, ProxyError> {
        match self.picker.policy().map_or(Ok(()), |policy| policy.try_retry()) {
            Ok(()) => Ok(true),
            Err(RetryRefusal::CircuitBreaker) => Ok(false),
            Err(RetryRefusal::Budget) => Err(ProxyError::configuration(Reason::RetryLimit)),
        }
    }

    /// What follows a failure, or the error that ends the request. `has_response`: a response head has reached the
    /// client or a filter, so no other may follow.
    pub(super) fn after_failure(
        &mut self,
        error: ProxyError,
        outgoing: &Outgoing,
        has_response: bool,
    ) -> Result<Next, ProxyError> {
        self.picker.policy().inspect(|policy| policy.on_failure(&error));
        let is_final = has_response
            || matches!(error.reason, Reason::UpstreamOverflow | Reason::Overloaded)
            || (error.reason == Reason::Idle && !self.resends_after_timeout());
        if is_final || error.is_client_fault() || self.expired() || !outgoing.can_rewind() {
            return Err(error);
        }
        if error.replay == Replay::ConnectionLimit && self.resends < MAX_RESENDS {
            self.resends += 1;
            self.picker.next(false); // the endpoint may be shutting down
            return Ok(Next::Reconnect);
        }
        // At most one other reconnect per request: from then on the pool is bypassed.
        if self.is_stale_connection(&error, outgoing) && self.reuse == Reuse::Allowed {
            self.reuse = Reuse::Forbidden;
            if error.replay == Replay::Unprocessed {
                self.picker.next(false); // another endpoint may accept what this one refused
            }
            return Ok(Next::Reconnect);
        }
        let retried = match self.rule.retry {
            Some(_) => {
                self.policy()
                    .is_some_and(|policy| retry_triggers::covers_failure(policy, &error, self.idempotent))
                    && self.admit_retry()?
            }
            // Without a policy, a failed connect is retried on other endpoints.
            None => error.stage == Stage::Connect && self.retries as usize + 1 < self.picker.connect_tries(),
        };
        if retried { Ok(self.next_retry(error.stage == Stage::Connect)) } else { Err(error) }
    }

    fn resends_after_timeout(&self) -> bool {
        let resend = self.policy().and_then(|retry| retry.options.resend.as_ref());
        resend.is_some_and(|resend| resend.after_timeout)
    }

    /// The error that the client gets for a final failure.
    #[cold]
    pub(super) fn final_error(&self, error: ProxyError) -> RequestError {
        let is_too_long = self
            .options
            .as_ref()
            .is_some_and(|options| options.deadline.is_some() && options.deadline == self.deadline);
        let chose_host = self.picker.target().is_some_and(|target| target.is_dynamic_resolver());
        match error.reason {
            Reason::RequestTimeout if is_too_long => {
                ProxyError { reason: Reason::MaxDuration, ..error }.into()
            }
            Reason::EndpointForbidden if chose_host => RequestError { error, status: 403 },
            _ => error.into(),
        }
    }

    /// Whether a failure only means that the pooled connection was stale: nothing was sent, or the endpoint had
    /// sent GOAWAY, or a bodiless idempotent request got no response byte. A refused stream counts only if there is
    /// no retry policy to handle it.
    fn is_stale_connection(&self, error: &ProxyError, outgoing: &Outgoing) -> bool {
        match error.replay {
            Replay::NothingSent => error.stage != Stage::Connect,
            Replay::Unprocessed => error.code.is_none() || self.rule.retry.is_none(),
            Replay::ReusedClosed => self.can_replay(outgoing),
            Replay::ConnectionLimit | Replay::Never => false,
        }
    }

    /// Whether the request may be sent again even if the endpoint may have received it.
    pub(super) fn can_replay(&self, outgoing: &Outgoing) -> bool {
        self.idempotent && outgoing.is_bodiless()
    }

    /// Counts a retry, and selects an endpoint that has not been tried if there is one.
    /// `unreachable`: the last connect failed, so ejected endpoints are a last resort.
    pub(super) fn next_retry(&mut self, unreachable: bool) -> Next {
        self.retries += 1;
        if let Some(options) = &self.options {
            options.on_retry();
        }
        self.picker.next(unreachable);
        Next::Retry
    }

    fn expired(&self) -> bool {
        self.deadline.is_some_and(|at| at <= Instant::now())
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
        let until = Instant::now() + backoff;
        let end = self.deadline.map_or(until, |deadline| deadline.min(until));
        let waited = poll_fn(|cx| poll_backoff(cx, ctx, down, end)).await;
        ctx.timer.clear();
        waited?;
        if self.expired() {
            return Err(ProxyError::upstream(Stage::Connect, Replay::Never, Reason::RequestTimeout));
        }
        ctx.worker.pools.refresh(self.cluster, &mut self.picker);
        Ok(())
    }

    /// Moves on to a fallback backend if the retry policy's attempts per priority are used up. The request already has
    /// the first backend's filters applied, so neither backend may have any.
    /// `None` if the backend stays the same.
    pub(super) fn fail_over(
        &mut self,
        ctx: &ConnectionContext<'_>,
        request: &RequestHead,
        record: &Record,
    ) -> Option<()> {
        let per_priority = self.rule.retry.as_ref()?.options.attempts_per_priority;
        let fallbacks = self
            .backend
            .options
            .as_ref()?
            .fallback
            .as_ref()
            .filter(|_| per_priority > 0 && self.retries / per_priority > self.failovers)?;
        let backend = fallbacks.next(ctx.worker.index)?;
        let CompiledTarget::Cluster(cluster) = &backend.target else { return None };
        if self.backend.filters.chain().is_some() || backend.filters.chain().is_some() {
            return None;
        }
        self.picker = new_picker(ctx, request, (backend, cluster), None, record).ok()?;
        (self.backend, self.cluster, self.requirement, self.options) =
            (backend, cluster, requirement(request), None);
        self.failovers += 1;
        self.apply_options(ctx, request, record);
        Some(())
    }
}

fn new_picker(
    ctx: &ConnectionContext<'_>,
    request: &RequestHead,
    (backend, cluster): (&Backend, &Cluster),
    picked: Option<&PickedEndpoints>,
    record: &Record,
) -> Result<EndpointPicker, ProxyError> {
    let has_fallback = backend.options.as_ref().is_some_and(|options| options.fallback.is_some());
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
