//! *Implied* filters: those that come from a listener's settings instead of a rule. They are the health check, the late response
//! headers and gRPC-Web.
//!
//! Normally the proxy applies them before or after a rule's filter chain. But `filterOrder` can move them among the rule's filters,
//! and this module makes them filters of the chain for that case.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use portcullis_http1::RequestHead;
use portcullis_model::{ClientOptions, FilterOrder, ImpliedFilter, Listener, Reason};

use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::filter::{HttpFilter, LocalReply, Next, Response, ResponseHooks, Stop};
use crate::grpc_web::GrpcWebFilter;
use crate::header_edits::HeaderEdits;
use crate::header_mutations::mutate_response;
use crate::host::Host;
use crate::registry::CompiledFilter;

/// The listener's implied filters that `filterOrder` moves among a rule's, each with its position in `order`.
pub(crate) fn filters(listener: &Listener, order: &FilterOrder) -> Vec<(usize, CompiledFilter)> {
    let mut filters = Vec::new();
    for filter in listener.moved_filters() {
        let options = Arc::clone(&listener.client);
        let compiled = match filter {
            ImpliedFilter::HealthCheck => CompiledFilter::HealthCheck(Box::new(HealthCheckFilter(options))),
            ImpliedFilter::HeaderMutation => {
                CompiledFilter::LateHeaders(Box::new(LateHeadersFilter(options)))
            }
            ImpliedFilter::GrpcWeb => CompiledFilter::GrpcWeb(Box::new(GrpcWebFilter)),
            // These need no filter here. GeoIP lookups are part of authorization, and DNS lookups are part of forwarding.
            // `GrpcStats` and `AlternateProtocolsCache` exist only in Envoy.
            ImpliedFilter::GeoIp
            | ImpliedFilter::DynamicForwardProxy
            | ImpliedFilter::GrpcStats
            | ImpliedFilter::AlternateProtocolsCache => continue,
        };
        filters.push((order.implied_position(filter), compiled));
    }
    filters
}

/// Whether a request is for the listener's health check path.
#[must_use]
pub fn is_health_check(options: &ClientOptions, head: &RequestHead) -> bool {
    options
        .health_check_path
        .as_deref()
        .is_some_and(|path| head.path() == path.as_bytes() && head.query().is_none())
}

/// The response to a health check: 200, or 503 while the proxy drains.
#[must_use]
pub fn health_check_reply(is_draining: bool) -> LocalReply {
    LocalReply::new(if is_draining { 503 } else { 200 }, Reason::HealthCheck)
}

#[derive(Debug)]
pub(crate) struct HealthCheckFilter(Arc<ClientOptions>);

impl HttpFilter for HealthCheckFilter {
    type Config = Arc<ClientOptions>;
    type State = Infallible;

    fn compile(options: &Arc<ClientOptions>, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(HealthCheckFilter(Arc::clone(options)))
    }

    async fn on_request_head(
        &self,
        host: &mut impl Host,
        _: &mut HeaderEdits,
    ) -> Result<Next<Infallible>, Stop> {
        if is_health_check(&self.0, host.request()) {
            return Err(health_check_reply(host.is_draining()).into());
        }
        Ok(Next::Continue)
    }

    fn passes_unchanged(&self, request: &RequestHead) -> bool {
        !is_health_check(&self.0, request)
    }
}

/// Applies a listener's late response headers. The filter is also its own state for a request.
#[derive(Clone, Debug)]
pub(crate) struct LateHeadersFilter(Arc<ClientOptions>);

impl HttpFilter for LateHeadersFilter {
    type Config = Arc<ClientOptions>;
    type State = LateHeadersFilter;

    fn compile(options: &Arc<ClientOptions>, _: &mut CompileContext<'_>) -> Result<Self, CompileError> {
        Ok(LateHeadersFilter(Arc::clone(options)))
    }

    async fn on_request_head(&self, _: &mut impl Host, _: &mut HeaderEdits) -> Result<Next<Self>, Stop> {
        Ok(Next::ContinueWith(self.clone()))
    }

    fn on_local_reply(&self, _: &mut impl Host, _: bool) -> Option<Self> {
        Some(self.clone())
    }
}

impl ResponseHooks for LateHeadersFilter {
    fn poll_response_head(
        &mut self,
        _: &mut Context<'_>,
        response: &mut Response<'_>,
    ) -> Poll<Result<(), Stop>> {
        mutate_response(&self.0.headers.late_response, response.context.formatter, response.head);
        Poll::Ready(Ok(()))
    }
}
