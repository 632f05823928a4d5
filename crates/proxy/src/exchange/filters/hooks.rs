//! Runs the request hooks of a chain, and acts on their decision.

use std::pin::pin;

use portcullis_filters::{Stop, is_grpc_web};
use portcullis_http1::{Framing, Known, RequestHead};
use portcullis_routing::is_grpc;

use super::host::{FilterHost, RouteState};
use crate::error::{ProxyError, Stage};
use crate::exchange::client_options::{receive_deadline, receive_timeout, until};
use crate::exchange::response::LocalResponse;
use crate::exchange::route::RouteMatch;
use crate::exchange::{ConnectionContext, Downstream, Exchange, RequestError};
use crate::overload::costs;
use crate::tables::BoundChain;

/// A chain, and what its request hooks need to know about the route.
pub(in crate::exchange) struct RequestHooks<'a> {
    pub(in crate::exchange) bound: &'a BoundChain,
    /// `None` unless the chain is a rule's.
    pub(in crate::exchange) matched: Option<&'a RouteMatch>,
}

/// How a request leaves the request hooks of a chain.
pub(in crate::exchange) enum HooksOutcome {
    Passed,
    /// A filter's reply has been sent.
    Replied,
    /// A filter had the route recomputed, with this result.
    Rerouted(RouteMatch),
}

impl<'a> RequestHooks<'a> {
    /// The hooks of a rule, if it has any.
    pub(in crate::exchange) fn of_rule(matched: &'a RouteMatch) -> Option<RequestHooks<'a>> {
        let bound = matched.entry.compiled().policy.filters.request_hooks()?;
        Some(RequestHooks { bound, matched: Some(matched) })
    }

    /// The hooks that follow those of a forwarding rule, if the request needs any. They never reply.
    #[inline]
    pub(in crate::exchange) fn before_forwarding(
        ctx: &ConnectionContext<'_>,
        matched: &RouteMatch,
        request: &RequestHead,
    ) -> Option<RequestHooks<'static>> {
        Self::grpc_web(ctx, request).or_else(|| Self::unsized_body(matched, request))
    }

    /// The hooks that translate a gRPC-Web call, if this is one and the listener has them.
    #[inline]
    fn grpc_web(ctx: &ConnectionContext<'_>, request: &RequestHead) -> Option<RequestHooks<'static>> {
        (ctx.options()?.grpc_web && is_grpc_web(request))
            .then(|| RequestHooks { bound: BoundChain::grpc_web(), matched: None })
    }

    /// The hooks that buffer a body of unknown length, if the request has one and the rule asks for that.
    /// The client of a gRPC call or an upgrade may wait for the response before it ends its body.
    #[inline]
    fn unsized_body(matched: &RouteMatch, request: &RequestHead) -> Option<RequestHooks<'static>> {
        let is_buffered = request.framing() == Framing::Chunked
            && matched.entry.rule().proxying().is_some_and(|proxying| proxying.buffers_bodies)
            && request.upgrade().is_none()
            && !request.fields.known_value(Known::ContentType).is_some_and(is_grpc);
        is_buffered.then(|| RequestHooks { bound: BoundChain::unsized_body(), matched: None })
    }
}

impl<D: Downstream> Exchange<'_, D> {
    /// Whether the request has passed a rule's hooks at once, or the rule has none. A tap wants each filter's result.
    #[inline]
    pub(in crate::exchange) fn try_rule_hooks(&mut self, matched: &RouteMatch) -> bool {
        matched.entry.compiled().policy.filters.request_hooks().is_none_or(|bound| {
            self.record.tap.is_none()
                && bound.chain.try_on_request(&mut self.scratch.request, self.record.client.ip())
        })
    }

    /// Runs the request hooks of a chain.
    pub(in crate::exchange) async fn run_request_hooks(
        &mut self,
        hooks: RequestHooks<'_>,
    ) -> Result<HooksOutcome, RequestError> {
        let (ctx, chain) = (self.ctx, &hooks.bound.chain);
        let deadline = receive_deadline(ctx, self.record);
        if let Some(admission) = &mut self.admission {
            admission.grow(costs::filters_bytes(self.scratch.request.fields.text_len()))?;
        }
        // Taken out, because the chain adds to it while the host borrows the exchange.
        let mut active = std::mem::take(&mut self.filters.active);
        let mut host = FilterHost::new(self, hooks);
        let outcome = until(ctx, deadline, pin!(chain.on_request(&mut host, &mut active))).await;
        host.exchange.filters.active = active;
        let Some(outcome) = outcome else { return Err(receive_timeout(self.scratch).into()) };
        match outcome {
            Ok(()) => match host.route {
                RouteState::Changed(matched) => Ok(HooksOutcome::Rerouted(matched)),
                RouteState::Unchanged | RouteState::Stale => Ok(HooksOutcome::Passed),
            },
            Err(Stop::Reply(reply)) => {
                self.send_local(LocalResponse::Reply(reply)).await?;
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
}
