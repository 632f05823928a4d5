//! The proxy's implementation of [`Host`], the trait through which filters read a request and ask for I/O. A *request hook*
//! is the part of a filter that runs before forwarding, and the *exchange* is the state of the request in the proxy.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use portcullis_filters::budget::{CpuShare, FilterBudgets, MemoryAccount};
use portcullis_filters::{
    BodyChunk, BodyFilter, BodySpool, ConnectionIdentities, ConnectionInfo, DeferredSubrequest,
    DynamicMetadata, FilterOutcomes, Host, PickedEndpoints, PresentedCertificate, ServiceId, SkippedFilters,
    Stop, StreamingCall, Subrequest, SubrequestSender, Subresponse, TrustedHeaders,
};
use portcullis_http1::RequestHead;
use portcullis_model::{Filter, FilterKind, Origin, Rule};

use super::{RequestHooks, body, subrequest};
use crate::error::ProxyError;
use crate::exchange::reroute::rematch;
use crate::exchange::route::RouteMatch;
use crate::exchange::streaming_call::CallHandle;
use crate::exchange::{Downstream, Exchange, RequestError, endpoint_picker, until_disconnected};
use crate::overload::{Activity, Wait};
use crate::reason::Reason;
use crate::shared::Phase;
use crate::spool::Spool;
use crate::timer::Timer;
use crate::tls::{ClientAuth, server_certificate};

/// The bytes of a body that a filter may buffer, unless `connection.bufferLimit` is set. It is Envoy's default.
const DEFAULT_BUFFER_LIMIT: usize = 1 << 20;

/// The `limit` of a rule's `requestBuffer` setting, in bytes. Depending on its mode, that setting becomes either a filter
/// or an option of the rule.
fn request_buffer_limit(rule: &Rule) -> Option<u32> {
    let filter_limit = rule.filters.iter().find_map(|filter| match filter {
        Filter::RequestBuffer(buffer) => Some(buffer.limit),
        _ => None,
    });
    filter_limit.or(rule.options.as_ref()?.body_buffer_bytes)
}

/// Whether the filters of a chain have changed the request's route.
pub(super) enum RouteState {
    Unchanged,
    /// A filter has asked for the route to be recomputed, which has not happened yet.
    Stale,
    /// The route was recomputed, and this other rule matches.
    Changed(RouteMatch),
}

/// An exchange while the request hooks of one chain run.
pub(super) struct FilterHost<'a, 'e, D> {
    pub(super) exchange: &'a mut Exchange<'e, D>,
    pub(super) hooks: RequestHooks<'a>,
    pub(super) route: RouteState,
    trusted_headers: TrustedHeaders,
    /// The error behind a [`Stop::ClientFailed`]: a failure of the client, or the proxy's own overload. No filter's
    /// service is at fault, so `failOpen` does not apply.
    pub(super) fatal_error: Option<ProxyError>,
}

impl<'a, 'e, D> FilterHost<'a, 'e, D> {
    pub(super) fn new(exchange: &'a mut Exchange<'e, D>, hooks: RequestHooks<'a>) -> Self {
        let trusted_headers = TrustedHeaders::default();
        FilterHost { exchange, hooks, route: RouteState::Unchanged, trusted_headers, fatal_error: None }
    }

    /// Keeps the error that ends the request, and returns the `Stop` that stands for it in the filters.
    pub(super) fn fail_request(&mut self, error: ProxyError) -> Stop {
        self.fatal_error = Some(error);
        Stop::ClientFailed
    }
}

impl<D: Downstream> FilterHost<'_, '_, D> {
    /// Records what the request is waiting for, so that the admin endpoint can show it.
    pub(super) fn note_activity(&self, activity: Activity) {
        self.exchange.note_filtering(self.hooks.matched, activity);
    }
}

impl<D: Downstream> Host for FilterHost<'_, '_, D> {
    fn request(&mut self) -> &mut RequestHead {
        &mut self.exchange.scratch.request
    }

    fn client_address(&self) -> SocketAddr {
        self.exchange.record.client
    }

    fn is_client_unknown(&self) -> bool {
        self.exchange.record.is_client_unknown
    }

    fn identities(&self) -> ConnectionIdentities {
        let client = self.exchange.ctx.client;
        let client_principal = client.client_auth.as_deref().and_then(ClientAuth::principal);

        let certificate = client.tls_listener.as_deref().and_then(server_certificate);
        let server_principal = match (&client.server_principal, certificate) {
            (Some(cached), Some(certificate)) => cached.get(certificate),
            _ => "",
        };

        ConnectionIdentities {
            client_principal: client_principal.unwrap_or_default().to_owned(),
            server_principal: server_principal.to_owned(),
            destination: Some(client.destination),
        }
    }

    fn connection(&self) -> ConnectionInfo<'_> {
        let client = self.exchange.ctx.client;
        ConnectionInfo {
            port: client.destination.port(),
            peer: client.address,
            is_tls: client.tls_listener.is_some(),
            server_name: client.server_name.as_deref(),
            is_mutual_tls: client.client_auth.as_ref().is_some_and(|auth| auth.is_verified()),
        }
    }

    fn client_certificate(&self, secret: &Origin) -> Option<Rc<PresentedCertificate>> {
        self.exchange.ctx.client.client_auth.as_ref()?.presented_to_host(secret)
    }

    fn is_preflight(&self) -> bool {
        self.hooks.matched.is_some_and(|matched| matched.preflight)
    }

    fn metadata(&mut self) -> DynamicMetadata {
        self.exchange.filters.metadata.get_or_insert_default().clone()
    }

    fn trusted_headers(&mut self) -> &mut TrustedHeaders {
        &mut self.trusted_headers
    }

    fn recompute_route(&mut self) {
        self.route = RouteState::Stale;
    }

    fn has_route_changed(&mut self) -> Result<bool, Stop> {
        if let (RouteState::Stale, Some(earlier)) = (&self.route, self.hooks.matched) {
            let Exchange { ctx, scratch, record, .. } = self.exchange;
            self.route = match rematch(ctx, &mut scratch.request, record, earlier) {
                Ok(Some(matched)) => RouteState::Changed(matched),
                Ok(None) => RouteState::Unchanged,
                Err(RequestError { error, status }) => {
                    return Err(Stop::Error { status, reason: error.reason });
                }
            };
        }
        Ok(matches!(self.route, RouteState::Changed(_)))
    }

    fn outcomes(&mut self) -> Option<&mut FilterOutcomes> {
        self.exchange.record.tap.as_mut().map(|tap| &mut tap.filters)
    }

    fn skipped_filters(&mut self) -> SkippedFilters {
        self.exchange.filters.skipped.get_or_insert_default().clone()
    }

    fn on_filter_result(&mut self, kind: FilterKind, stop: Option<&Stop>) {
        // A listener's filters run before there is a route to count their denials for.
        if self.hooks.matched.is_none() {
            return;
        }

        // A stop that follows an error on the client's side is not the filter's decision.
        let reason = match stop {
            None => None,
            Some(_) if self.fatal_error.is_some() => Some(Reason::ClientClosed),
            Some(stop) => Some(stop.reason()),
        };
        self.exchange.record.decisions.record(kind, reason);
    }

    fn is_draining(&self) -> bool {
        self.exchange.ctx.worker.shared.phase() > Phase::Serving
    }

    fn random(&self) -> u64 {
        self.exchange.ctx.worker.random()
    }

    fn timer(&self) -> Box<dyn portcullis_filters::Timer> {
        Box::new(self.exchange.ctx.worker.timer())
    }

    async fn sleep(&mut self, duration: Duration) -> Result<(), Stop> {
        let timer = self.exchange.ctx.worker.timer();
        // A duration of zero would disable the timer, and the sleep would never end.
        timer.set(duration.max(Duration::from_nanos(1)));
        self.wait_for(poll_fn(|cx| timer.poll_expired(cx))).await
    }

    async fn wait_for<T>(&mut self, future: impl Future<Output = T>) -> Result<T, Stop> {
        self.note_activity(Activity::Waiting(Wait::Filter));
        let output = until_disconnected(self.exchange.down, pin!(future)).await;
        output.map_err(|error| self.fail_request(error))
    }

    async fn run_blocking<T: Send + 'static>(
        &mut self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Stop> {
        let output = self.wait_for(tokio::task::spawn_blocking(work)).await?;
        output.map_err(|_| Stop::Error { status: 500, reason: Reason::Internal })
    }

    fn receive_body(&mut self, limit: usize) -> impl Future<Output = Result<(), Stop>> {
        body::receive(self, limit)
    }

    fn buffer_body(&mut self, limit: usize) -> impl Future<Output = Result<Bytes, Stop>> {
        body::to_bytes(self, limit)
    }

    fn declare_body_length(&mut self) {
        self.exchange.scratch.outgoing.declare_length(&mut self.exchange.scratch.request);
    }

    fn set_body(&mut self, chunk: BodyChunk) -> Result<(), Stop> {
        body::replace(self, chunk)
    }

    fn stream_body(&mut self, filter: Box<dyn BodyFilter>) -> Result<(), Stop> {
        body::add_filter(self, filter)
    }

    /// The larger of the listener's buffer limit and the rule's.
    fn buffer_limit(&self) -> usize {
        let rule_limit = self.hooks.matched.and_then(|matched| request_buffer_limit(matched.entry.rule()));
        let configured = self.exchange.ctx.served().and_then(|served| served.clients.socket.buffer_bytes);
        let listener_limit = configured.map_or(DEFAULT_BUFFER_LIMIT, |bytes| bytes as usize);
        listener_limit.max(rule_limit.unwrap_or(0) as usize)
    }

    fn reservation(&self) -> Box<dyn portcullis_filters::Reservation> {
        Box::new(self.exchange.body_reservation())
    }

    fn spool(&self) -> Option<Box<dyn BodySpool>> {
        let namespace = self.exchange.namespace.get()?.clone();
        let account = self.exchange.account()?;
        Some(Box::new(Spool::new(namespace, &account)?))
    }

    fn route_account(&self) -> Option<Rc<dyn MemoryAccount>> {
        Some(self.exchange.account()?)
    }

    fn hold_memory(&mut self, bytes: usize) -> Result<(), Stop> {
        let Some(admission) = &mut self.exchange.admission else { return Ok(()) };
        admission.grow(bytes).map_err(|error| self.fail_request(error))
    }

    fn script_account(&self, namespace: &str) -> Option<Rc<dyn MemoryAccount>> {
        Some(self.exchange.ctx.worker.overload.script_account(namespace))
    }

    fn budgets(&self) -> &FilterBudgets {
        &self.exchange.ctx.worker.filter_budgets
    }

    fn cpu_share(&self) -> CpuShare {
        self.exchange.ctx.worker.cpu_share(self.exchange.namespace.get())
    }

    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<Stop> {
        // Only an endpoint picker or an external processor waits this way. Other filters use `wait_for` or `send`.
        let wait = if self.hooks.bound.chain.is_endpoint_picker() { Wait::Picker } else { Wait::Processor };
        self.note_activity(Activity::Waiting(wait));
        self.exchange.down.poll_disconnected(cx).map(|error| self.fail_request(error))
    }

    fn streaming_call(&self, service: ServiceId, head: RequestHead) -> Box<dyn StreamingCall> {
        let backend = self.hooks.bound.service(service);
        Box::new(CallHandle::new(self.exchange.ctx.worker, self.exchange.account(), backend, head))
    }

    fn picker_timeout(&self) -> Option<Duration> {
        endpoint_picker::picker_timeout(self.exchange.ctx, self.hooks.matched?)
    }

    fn set_picked_endpoints(&mut self, picked: PickedEndpoints) {
        self.exchange.filters.picked = Some(Box::new(picked));
    }

    async fn send(&mut self, subrequest: Subrequest) -> Result<Subresponse, Stop> {
        let reason = subrequest.failure_reason;

        // Subrequests go to a rate limit service or to an authorization service. The failure reason tells which.
        let wait = if reason == Reason::RateLimitFailed { Wait::RateLimit } else { Wait::Authorization };
        self.note_activity(Activity::Waiting(wait));

        // Boxed, so that filters that send nothing do not pay for the size of this future.
        Box::pin(subrequest::forward(self, subrequest)).await.map_err(|failure| {
            if failure.error.is_client_fault() {
                self.fail_request(failure.error)
            } else if failure.is_overload() {
                // Our own overload is not a failure of the service. If it were returned as `Stop::Error`, a filter with
                // `failOpen` would let the request pass.
                self.fail_request(ProxyError::OVERLOADED)
            } else {
                Stop::Error { status: failure.status, reason }
            }
        })
    }

    fn sender(&self, service: ServiceId, timeout: Duration, limit: usize) -> Option<SubrequestSender> {
        let backend = self.hooks.bound.service(service)?;
        Some(subrequest::sender(self.exchange.ctx.worker, self.exchange.account(), backend, timeout, limit))
    }

    fn defer(&self, subrequest: Subrequest) -> DeferredSubrequest {
        subrequest::defer(self.exchange.ctx.worker, self.exchange.account(), self.hooks.bound, subrequest)
    }
}

impl portcullis_filters::Timer for Timer {
    fn poll_until(&self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        self.set_at(deadline);
        self.poll_expired(cx)
    }
}
