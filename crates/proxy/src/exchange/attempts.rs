//! Retries: whether a failed attempt leads to a new connection, another attempt, or an error.

use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use portcullis_http1::RequestHead;
use portcullis_model::Retry;

use super::deadlines::Deadlines;
use super::{ConnectionContext, Downstream, Outgoing, websocket};
use crate::error::{ProxyError, Replay, Stage};
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::tables::rule::RoutePolicy;
use crate::upstream::{BalancerInput, Cluster, EndpointPicker, LocalTarget, ProtocolRequirement};

/// How often to check for a disconnect while nothing is read from the client.
pub(super) const DISCONNECT_POLL: Duration = Duration::from_secs(1);

/// The attempts of a request at its backend.
pub(super) struct Attempts<'r> {
    pub(super) rule: &'r RoutePolicy,
    pub(super) cluster: &'r Cluster,
    pub(super) picker: EndpointPicker,
    /// The deadline for all attempts together.
    deadline: Option<Instant>,
    idempotent: bool,
    pub(super) requirement: ProtocolRequirement,
    /// The number of retries so far.
    retries: u32,
    /// Whether to bypass the connection pool.
    pub(super) bypass_pool: bool,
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
        scratch: &Scratch,
        (rule, cluster): (&'r RoutePolicy, &'r Cluster),
        started: Instant,
    ) -> Result<Attempts<'r>, ProxyError> {
        let input = BalancerInput { source: &ctx.client.address, headers: Some(&scratch.request.fields) };
        let picker = ctx.worker.pools.new_picker(cluster, input);
        let mut picker = picker
            .inspect_err(|error| cluster.log_failure(None, error.reason, &ctx.worker.shared.options))?;
        if let Some(target) = ctx.client.pinned.target_in(cluster.id) {
            picker.prefer(target);
        }
        Ok(Attempts {
            rule,
            cluster,
            picker,
            deadline: rule.request_timeout.map(|timeout| started + timeout),
            idempotent: scratch.request.method().is_idempotent(),
            requirement: requirement(&scratch.request),
            retries: 0,
            bypass_pool: false,
        })
    }

    /// Where the next attempt goes.
    pub(super) fn target(&mut self) -> Result<Rc<LocalTarget>, ProxyError> {
        let no_endpoint = ProxyError::upstream(Stage::Connect, Replay::NothingSent, Reason::NoEndpoint);
        self.picker.endpoint().cloned().ok_or(no_endpoint)
    }

    /// The deadlines of an attempt that starts now.
    pub(super) fn deadlines(&self) -> Deadlines {
        Deadlines::new(self.deadline, self.rule.backend_timeout)
    }

    /// The retry policy, while it has a retry left.
    pub(super) fn policy(&self) -> Option<&'r Retry> {
        self.rule.retry.as_deref().filter(|retry| self.retries < retry.attempts)
    }

    /// What follows a failure. `None` if it is final.
    pub(super) fn after_failure(&mut self, error: &ProxyError, outgoing: &Outgoing) -> Option<Next> {
        if error.is_client_fault() || self.expired() || !outgoing.can_rewind() {
            return None;
        }
        if self.is_stale_connection(error, outgoing) && !std::mem::replace(&mut self.bypass_pool, true) {
            if error.replay == Replay::Unprocessed {
                self.picker.next(false); // another endpoint may accept what this one refused
            }
            return Some(Next::Reconnect);
        }
        let retried = match self.rule.retry {
            Some(_) => self.policy().is_some() && self.may_be_retried(error),
            // Without a policy, a failed connect is retried once on another endpoint.
            None => self.retries == 0 && self.picker.endpoints() > 1 && error.stage == Stage::Connect,
        };
        retried.then(|| self.next_retry(error.stage == Stage::Connect))
    }

    /// Whether a failure only means that the pooled connection was stale: nothing was sent, or the endpoint had
    /// sent GOAWAY, or a bodiless idempotent request got no response byte. A refused stream counts only if there is
    /// no retry policy to handle it.
    fn is_stale_connection(&self, error: &ProxyError, outgoing: &Outgoing) -> bool {
        match error.replay {
            Replay::NothingSent => error.stage != Stage::Connect,
            Replay::Unprocessed => error.code.is_none() || self.rule.retry.is_none(),
            Replay::ReusedClosed => self.idempotent && outgoing.is_bodiless(),
            Replay::Never => false,
        }
    }

    /// Whether a retry policy covers a failure, regardless of its codes: the backend cannot have processed the
    /// request, or an idempotent request timed out.
    fn may_be_retried(&self, error: &ProxyError) -> bool {
        is_unprocessed(error) || (error.reason == Reason::BackendTimeout && self.idempotent)
    }

    /// Counts a retry, and selects an endpoint that has not been tried if there is one.
    pub(super) fn next_retry(&mut self, unreachable: bool) -> Next {
        self.retries += 1;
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
}

/// What a request requires of its upstream connection.
fn requirement(request: &RequestHead) -> ProtocolRequirement {
    match request.upgrade() {
        None => ProtocolRequirement::Any,
        Some(_) if websocket::upgrade_protocol(request).is_some() => ProtocolRequirement::WebSocket,
        Some(_) => ProtocolRequirement::Upgrade,
    }
}

/// Whether a failure means that the backend has not processed the request.
fn is_unprocessed(error: &ProxyError) -> bool {
    error.stage == Stage::Connect || error.replay == Replay::Unprocessed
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
        let now = Instant::now();
        if end <= now {
            return Poll::Ready(Ok(()));
        }
        ctx.timer.set_at(if down.reads_paused() { end.min(now + DISCONNECT_POLL) } else { end });
        ready!(ctx.timer.poll_expired(cx));
    }
}
