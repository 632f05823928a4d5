//! Runs the request hooks of a filter chain, and acts on their decision. A *request hook* is the part of a filter that
//! runs before the request is forwarded.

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
    /// The rule that the chain belongs to. `None` for any other chain, such as a listener's.
    pub(in crate::exchange) matched: Option<&'a RouteMatch>,
}

/// How a request leaves the request hooks of a chain.
pub(in crate::exchange) enum HooksOutcome {
    /// All hooks let the request go on.
    Passed,
    /// A filter's reply has been sent.
    Replied,
    /// A filter had the route recomputed, with this result.
    Rerouted(RouteMatch),
}

impl<'a> RequestHooks<'a> {
    /// The hooks of a rule, if it has any.
    pub(in crate::exchange) fn for_rule(matched: &'a RouteMatch) -> Option<RequestHooks<'a>> {
        let bound = matched.entry.compiled().policy.filters.request_hooks()?;
        Some(RequestHooks { bound, matched: Some(matched) })
    }

    /// The built-in hooks that run after a rule's own, just before forwarding, if the request needs any. They may fail the
    /// request, but never send a reply of their own.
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
        if !ctx.options()?.grpc_web || !is_grpc_web(request) {
            return None;
        }
        Some(RequestHooks { bound: BoundChain::grpc_web(), matched: None })
    }

    /// The hooks that buffer a body of unknown length, if the request has one and the rule asks for that.
    ///
    /// A gRPC call or an upgrade is not buffered, because its client may wait for the response before it ends its body.
    #[inline]
    fn unsized_body(matched: &RouteMatch, request: &RequestHead) -> Option<RequestHooks<'static>> {
        let needs_buffering = request.framing() == Framing::Chunked
            && matched.entry.rule().proxying().is_some_and(|proxying| proxying.buffers_bodies)
            && request.upgrade().is_none()
            && !request.fields.known_value(Known::ContentType).is_some_and(is_grpc);
        if !needs_buffering {
            return None;
        }
        Some(RequestHooks { bound: BoundChain::unsized_body(), matched: None })
    }
}

impl<D: Downstream> Exchange<'_, D> {
    /// The fast path for a rule's request hooks. Returns true if the rule has none, or they let the request pass
    /// without waiting for anything. On false, the caller must run them in full.
    #[inline]
    pub(in crate::exchange) fn try_rule_hooks(&mut self, matched: &RouteMatch) -> bool {
        let Some(bound) = matched.entry.compiled().policy.filters.request_hooks() else { return true };
        // The request is watched through the admin endpoint's `/tap`, which shows each filter's result. Only the full run
        // records those.
        if self.record.tap.is_some() {
            return false;
        }
        bound.chain.try_on_request(&mut self.scratch.request, self.record.client.ip())
    }

    /// Runs the request hooks of a chain.
    pub(in crate::exchange) async fn run_request_hooks(
        &mut self,
        hooks: RequestHooks<'_>,
    ) -> Result<HooksOutcome, RequestError> {
        let ctx = self.ctx;
        let chain = &hooks.bound.chain;
        let deadline = receive_deadline(ctx, self.record);
        if let Some(admission) = &mut self.admission {
            admission.grow(costs::filters_bytes(self.scratch.request.fields.text_len()))?;
        }

        // The chain needs `active` mutably while `host` borrows the whole exchange. So move it out, and put it back after.
        let mut active = std::mem::take(&mut self.filters.active);
        let mut host = FilterHost::new(self, hooks);
        let outcome = until(ctx, deadline, pin!(chain.on_request(&mut host, &mut active))).await;
        host.exchange.filters.active = active;

        let Some(outcome) = outcome else { return Err(receive_timeout(self.scratch).into()) };
        match outcome {
            Ok(()) => match host.route {
                RouteState::Changed(matched) => Ok(HooksOutcome::Rerouted(matched)),
                // `Stale` means that the chain never asked for the new route with `has_route_changed`. The rule stays.
                RouteState::Unchanged | RouteState::Stale => Ok(HooksOutcome::Passed),
            },
            Err(Stop::Reply(reply)) => {
                self.send_local(LocalResponse::Reply(reply)).await?;
                Ok(HooksOutcome::Replied)
            }
            Err(Stop::Error { status, reason }) => {
                Err(RequestError { status, error: ProxyError::configuration(reason) })
            }

            // For `ClientFailed`, `host.fatal_error` has the real error. Only response hooks redirect, so a redirect
            // here is an internal error.
            Err(Stop::ClientFailed | Stop::Redirect(_)) => {
                Err(host.fatal_error.unwrap_or(ProxyError::internal(Stage::Route)).into())
            }
        }
    }
}
