//! An *exchange*: one request and its response, for any HTTP version of the client.
//!
//! [`Exchange`] holds its state. The heads, parsers and buffers are in a `Scratch`, which comes from the worker's pool
//! to avoid allocations.
//!
//! A *local reply* is a response that the proxy makes itself. *Hooks* are the parts of filters that run on the request or
//! on the response. *Permits* are a route's shares of memory and connections; a request that cannot get them is *shed*.
//!
//! `Exchange::handle` has the phases of a request. Read the modules in this order:
//!
//! - Before routing: [`identity`] (the client), [`preparation`] (forwarding headers), [`client_options`] (the listener's
//!   settings).
//! - Choosing a backend: [`route`] (route matching), [`admission`] (permits), [`filters`] (the request hooks), [`reroute`]
//!   (recomputed routes), [`endpoint_picker`] (InferencePools).
//! - Forwarding: [`forward`] (the backend), [`attempts`] (retries), [`endpoint`] (the upstream protocol), [`relay`] (both
//!   bodies, in one task), [`response`] (sending responses and local replies), [`mirror`] (mirrored requests).
//! - On the side: [`progress`] and [`unmatched`] (what the dashboard and the admin endpoint's `/tap` learn),
//!   [`revocation`] (closing tunnels).

mod admission;
mod attempts;
mod browser_page;
mod call;
mod client_options;
mod coalescing;
mod context;
mod deadlines;
mod endpoint;
mod endpoint_picker;
mod filters;
mod forward;
mod grpc_timeout;
mod identity;
mod mirror;
mod operators;
mod preparation;
mod progress;
mod relay;
mod request_body;
mod reroute;
mod response;
mod retry_triggers;
mod revocation;
mod route;
mod self_redirect;
mod session;
mod stream_options;
mod streaming_call;
mod subrequest_client;
mod unmatched;
mod upgrades;
pub(crate) mod websocket;

use std::future::poll_fn;
use std::ops::ControlFlow;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use portcullis_http1::{Fields, Framing, Method, RequestHead, ResponseHead, TargetForm};
use portcullis_model::{CpuLimit, SecretParameters};
use tokio::net::TcpStream;

pub(crate) use call::{call, send};
pub(crate) use context::ConnectionContext;
pub(crate) use identity::Client;

use self::filters::{HooksOutcome, RequestFilters, RequestHooks};
use self::response::LocalResponse;
use self::route::{RouteMatch, RouteNamespace};
use crate::budget::Budget;
use crate::error::{ProxyError, Stage};
use crate::outgoing::Outgoing;
use crate::overload::{Account, Admission, ClientConnection};
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::tables::rule::{Backend, CompiledAction, CompiledTarget, ErrorResponse, WeightedBackends};
use crate::tables::{BoundChain, CompiledRule, ServedPort};
use crate::telemetry::{Record, RequestSummary};
use crate::tunnel::TunnelStart;
use crate::upstream::UpstreamStream;
use crate::view::Local;

/// The client's side of an exchange. The HTTP versions differ here and nowhere else.
pub(crate) trait Downstream {
    /// Moves received request body bytes into `into`. Ready when some bytes, or the end, were moved.
    fn poll_body(&mut self, cx: &mut Context<'_>, into: &mut Outgoing) -> Poll<Result<(), ProxyError>>;

    /// Ready when the client has disconnected, or has sent more unread data than its route may buffer. Polled while the
    /// request waits for the endpoint.
    fn poll_disconnected(&mut self, cx: &mut Context<'_>) -> Poll<ProxyError>;

    /// The connection that the request has arrived on.
    fn client_connection(&self) -> ClientConnection<'_> {
        ClientConnection::None
    }

    /// Called when the request has its permits. From then on, what the connection buffers of the request's body is
    /// charged to this account.
    fn on_admitted(&mut self, _: &Rc<Account>, _: &RequestHead) {}

    /// The memory of the client side's buffers, in bytes.
    fn held_bytes(&self) -> usize {
        0
    }

    /// The client's TCP socket. `None` if the request shares its connection with others, as in HTTP/2.
    fn own_socket(&self) -> Option<&TcpStream> {
        None
    }

    /// Called when the request is shed because of overload. A connection that carries no other request then closes
    /// after the response. An HTTP/2 connection gets a smaller receive buffer.
    fn on_shed(&mut self) {}

    /// Notes that the request is being sent to an endpoint. HTTP/2 and HTTP/3 limit how many streams a client may reset,
    /// and each forwarded request raises that allowance.
    fn note_forwarded(&self) {}

    /// Sends a 1xx response.
    fn send_interim(&mut self, head: &ResponseHead);

    /// Sends the response head. `body` is its framing, which the client's version may have to change.
    /// `request_ended` is false while part of the request body is outstanding.
    fn send_head(
        &mut self,
        head: &ResponseHead,
        body: Framing,
        request_ended: bool,
    ) -> Result<(), ProxyError>;

    /// How many bytes of the response body can be written now; at least 1 when ready.
    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<Result<usize, ProxyError>>;

    /// Writes response body bytes, at most as many as there is room for.
    fn data(&mut self, data: &[u8]) -> Result<(), ProxyError>;

    /// Like [`data`](Downstream::data), but may write to the socket directly instead of copying.
    fn write_through(&mut self, _: &mut Context<'_>, data: &[u8]) -> Result<(), ProxyError> {
        self.data(data)
    }

    /// Like [`data`](Downstream::data), for a reference-counted buffer that need not be copied.
    fn shared_data(&mut self, data: Bytes) -> Result<(), ProxyError> {
        self.data(&data)
    }

    /// Ends the response.
    fn end(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError>;

    /// Ready when everything has been handed to the transport.
    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ProxyError>>;

    /// Whether [`poll_flush`](Downstream::poll_flush) would make a small write of its own, which is worth batching.
    fn has_small_write(&self) -> bool {
        false
    }

    /// Whether the response head was sent, so that no other response is possible.
    fn response_started(&self) -> bool;

    /// A counter that increases whenever the client sends or receives something. It shows whether the exchange is idle.
    fn progress(&self) -> u64;
}

/// Whether a response can have a body (RFC 9110 §6.4.1).
pub(crate) fn has_body(method: Method, status: u16) -> bool {
    method != Method::Head && !matches!(status, 100..=199 | 204 | 304)
}

/// How an exchange ended.
pub(crate) enum ExchangeOutcome {
    /// A response was sent.
    Responded,
    /// A 101 was sent: both connections now form a tunnel.
    Switched(UpstreamStream, TunnelStart),
}

/// Handles a request, and counts it in the metrics. The caller writes the access log.
///
/// On an error, an error response has been sent unless a response had already started. In that case the caller must
/// reset the connection or stream.
pub(crate) async fn run<D: Downstream>(
    ctx: &ConnectionContext<'_>,
    scratch: &mut Scratch,
    down: &mut D,
    record: &mut Record,
) -> Result<ExchangeOutcome, ProxyError> {
    // Filters may change the request head. So copy now what a tap (`/tap` on the admin endpoint) or the access log shows.
    if ctx.worker.shared.taps.is_active() {
        record.start_tap(&scratch.request);
    } else if ctx.worker.shared.access_log.is_some() {
        record.summary = Some(RequestSummary::of(&scratch.request));
    }

    let mut exchange = Exchange::new(ctx, scratch, down, record);
    let mut matched = None;
    // A response filter may ask for an *internal redirect*: the request is then handled again, instead of the response
    // being sent. That happens at most once, because the response to an internal redirect is never overridden.
    loop {
        let result = match exchange.handle(&mut matched).await {
            Ok(result) => Ok(result),
            Err(failure) => Err(exchange.send_error(failure).await),
        };

        // Keep credentials out of the log. If the request matched no rule, or a rule that sends a redirect, its query
        // may have a credential that is meant for another rule, whose filters did not run.
        if exchange.record.is_logged() {
            exchange.record.redact_for_other_rules(ctx.worker);
        }

        if !exchange.filters.wants_redirect() || exchange.down.response_started() {
            exchange.count_request(matched.as_ref());
            return result;
        }
        exchange.follow_redirect();
    }
}

/// Runs a step of a request, unless the client disconnects first.
fn until_disconnected<T>(
    down: &mut impl Downstream,
    mut step: Pin<&mut impl Future<Output = T>>,
) -> impl Future<Output = Result<T, ProxyError>> {
    poll_fn(move |cx| match down.poll_disconnected(cx) {
        Poll::Ready(client_closed) => Poll::Ready(Err(client_closed)),
        Poll::Pending => step.as_mut().poll(cx).map(Ok),
    })
}

/// An error, and the status to respond with.
pub(crate) struct RequestError {
    error: ProxyError,
    status: u16,
}

impl From<ProxyError> for RequestError {
    fn from(error: ProxyError) -> RequestError {
        RequestError { status: error.status(), error }
    }
}

impl From<&ErrorResponse> for RequestError {
    fn from(response: &ErrorResponse) -> RequestError {
        RequestError { status: response.status, error: ProxyError::configuration(response.reason) }
    }
}

/// The state of one request. Each submodule adds the methods for its stage of the request.
///
/// Most fields are borrowed from the connection, which also needs them to parse the head, to run a tunnel and to log.
struct Exchange<'a, D> {
    ctx: &'a ConnectionContext<'a>,
    scratch: &'a mut Scratch,
    /// The client's side.
    down: &'a mut D,
    /// What logs and metrics report about the request.
    record: &'a mut Record,
    filters: RequestFilters,
    /// The namespace of the request's route, once it has one. Buffered bodies count against that namespace's share.
    namespace: RouteNamespace,
    /// Whether the request's rule responds to a browser with an HTML page when the request fails.
    has_error_pages: bool,
    /// The request's permits. They count against its route, or against its Gateway before it has a route.
    admission: Option<Admission>,
}

impl<'a, D: Downstream> Exchange<'a, D> {
    fn new(
        ctx: &'a ConnectionContext<'a>,
        scratch: &'a mut Scratch,
        down: &'a mut D,
        record: &'a mut Record,
    ) -> Self {
        Exchange {
            ctx,
            scratch,
            down,
            record,
            filters: RequestFilters::default(),
            namespace: RouteNamespace::default(),
            has_error_pages: false,
            admission: None,
        }
    }

    /// Counts the finished request in the metrics, under its route if it has one. A request without a route either
    /// matched no rule or listener, or ended before it was routed. The two cases are counted separately.
    #[inline]
    fn count_request(&mut self, matched: Option<&RouteMatch>) {
        let ctx = self.ctx;
        let route = matched.map(|matched| (&*matched.listener, &*matched.entry));
        self.record.count_routed(ctx.worker, route, self.filters.skipped.as_ref());

        if matches!(self.record.reason, Reason::NoRule | Reason::NoListener) {
            unmatched::count(ctx, &self.scratch.request, self.record.started);
        } else if route.is_none()
            && let Some(address) = ctx.address()
        {
            ctx.worker.count_unrouted(*address, self.record.reason.into());
        }
    }

    /// The memory budget for buffered bodies of the route's namespace.
    fn body_budget(&self) -> Rc<Budget> {
        self.ctx.worker.body_budget(self.namespace.get())
    }

    /// Routes a request and responds to it. On return, `matched` holds the last rule that the request matched.
    ///
    /// The phases are all in this one function, because each further `async fn` would cost every request a nested future.
    async fn handle(&mut self, matched: &mut Option<RouteMatch>) -> Result<ExchangeOutcome, RequestError> {
        // 1. Preparation: check the forwarding headers and normalize the path. It comes first, so that no later phase
        // decides by a forged header or a raw path. After an internal redirect, it has already been done.
        if !self.filters.active.follows_redirect()
            && let Some(reply) = preparation::prepare(self.ctx, self.scratch, self.record)?
        {
            self.send_local(LocalResponse::Reply(reply)).await?;
            return Ok(ExchangeOutcome::Responded);
        }

        // 2. The listener's filters. Rules may match on the headers that they set.
        // The hooks' futures are boxed, so that they do not enlarge the task of every connection.
        if let Some(port_tables) = self.ctx.served().filter(|tables| !tables.listener_filters.is_empty())
            && Box::pin(self.run_listener_hooks(port_tables)).await?.is_break()
        {
            return Ok(ExchangeOutcome::Responded);
        }

        // 3. Route matching. The first try has a small CPU limit. A request that exceeds it waits for its turn on the
        // worker, and is then matched again with a higher limit. That way it does not hold up other requests.
        let mut routed = route::route(self.ctx, &mut self.scratch.request, self.record, CpuLimit::Quick);
        if matches!(routed, Err(ProxyError { reason: Reason::CpuLimit, .. })) {
            routed = Box::pin(route::route_in_turn(self.ctx, &mut self.scratch.request, self.record)).await;
        }
        let matched = matched.insert(routed?);

        // 4. Admission, then the rule's filters. In this order, a request that is shed causes no authorization check and
        // uses up no rate limit. `try_rule_hooks` is the fast path, for filters that need not wait for anything.
        self.enter_rule(matched)?;
        if !self.try_rule_hooks(matched) && Box::pin(self.run_rule_hooks(matched)).await?.is_break() {
            return Ok(ExchangeOutcome::Responded);
        }

        // 5. The action. No filter can change the rule any more, so drop our reference to the port's routing tables.
        // Otherwise a long response would keep old tables in memory.
        self.ctx.release_port();
        let RouteMatch { ref entry, prefix_len, .. } = *matched;
        let CompiledRule { policy, action, .. } = entry.compiled();

        // `router` holds the rule's modifications of the request and response, such as its header modifiers. Local
        // replies get it too, because the response modifications also apply to them.
        let router = policy.filters.router();
        let local_response = match action {
            CompiledAction::Fail(response) => return Err(response.into()),
            CompiledAction::Redirect(redirect) => LocalResponse::Redirect { redirect, prefix_len, router },
            CompiledAction::Respond(response) => {
                LocalResponse::direct(response, self.ctx.client, self.scratch, self.record, router)
            }
            CompiledAction::Forward(backends) => {
                // The host is replaced only now, because the filters had to see the host that the request was routed by.
                self.apply_forwarded_host(entry.rule());
                if let Some(hooks) = self.hooks_before_forwarding(matched) {
                    Box::pin(self.run_request_hooks(hooks)).await?;
                }

                let backend = self.choose_backend(backends)?;

                // A picker is the endpoint picker of an InferencePool: an external service that chooses the endpoint.
                if backend.has_picker() && Box::pin(self.run_picker(backend, matched)).await?.is_break() {
                    return Ok(ExchangeOutcome::Responded);
                }

                // Mirrors start last, so that they get no copy of a request that a filter or the picker has refused.
                if let (Some(bound), CompiledTarget::Cluster(_)) = (policy.filters.chain(), &backend.target) {
                    self.start_mirrors(bound, matched).await?;
                }

                // A response filter may stop the backend's response, to replace it or to redirect internally.
                match self.forward(policy, backend, Some(matched)).await {
                    Ok(_) if self.filters.is_stopped() => {}
                    result => return result,
                }
                let Some(replacement) = self.filters.take_response() else {
                    // There is no replacement, so the filter wants an internal redirect, which `run` follows.
                    return Ok(ExchangeOutcome::Responded);
                };
                replacement.with_router(router)
            }
        };
        self.send_local(local_response).await?;
        Ok(ExchangeOutcome::Responded)
    }

    /// Sends copies of the request to the rule's mirrors. If the rule rewrites with regular expressions (substitutions),
    /// making the copies can be costly. Then it is done under the CPU limit of the route's namespace.
    async fn start_mirrors(&mut self, bound: &BoundChain, matched: &RouteMatch) -> Result<(), ProxyError> {
        let mut spawn = || mirror::spawn_all(self.ctx, self.scratch, self.record, bound, matched);
        if bound.chain.router().has_substitutions() {
            return Box::pin(self.ctx.worker.run_limited(self.namespace.get(), spawn)).await;
        }
        spawn();
        Ok(())
    }

    /// The backend that the client's connection is pinned to, or else the next one by weight.
    #[inline]
    fn choose_backend<'b>(&self, backends: &'b WeightedBackends) -> Result<&'b Backend, ProxyError> {
        let ConnectionContext { client, worker, .. } = self.ctx;
        let backend = backends.pinned(&client.pinned).or_else(|| backends.next(worker.index));
        backend.ok_or(ProxyError::internal(Stage::Route))
    }

    /// The request hooks that run just before forwarding, if the rule has any. If it does, the request is also counted
    /// as an open request of its route while they run.
    #[inline]
    fn hooks_before_forwarding(&self, matched: &RouteMatch) -> Option<RequestHooks<'static>> {
        let hooks = RequestHooks::before_forwarding(self.ctx, matched, &self.scratch.request)?;
        self.count_for_route(matched);
        Some(hooks)
    }

    /// Does what must precede a rule's filters: takes the route's permits, rejects a method or tunnel that the rule does
    /// not allow, and applies the rule's settings for the client's address and the forwarding headers.
    #[inline]
    fn enter_rule(&mut self, matched: &RouteMatch) -> Result<(), RequestError> {
        self.namespace = RouteNamespace::new(matched);
        self.has_error_pages = matched.entry.rule().has_error_pages();
        self.detect_rule_client(matched);
        self.admit(&matched.entry.rule().id.route)?;
        self.check_method(matched)?;
        self.check_tunnel(matched)?;
        self.apply_forwarding(matched.entry.rule());
        Ok(())
    }

    /// Fails a TRACE request with 405 if the rule refuses that method, as the rules of an Ingress do.
    fn check_method(&self, matched: &RouteMatch) -> Result<(), RequestError> {
        if self.scratch.request.method() == Method::Trace && matched.entry.rule().refuses_trace() {
            let error = ProxyError::downstream(Stage::ReceiveHead, Reason::Unsupported);
            return Err(RequestError { error, status: 405 });
        }
        Ok(())
    }

    /// Fails a CONNECT request or an upgrade that the rule does not allow.
    #[inline]
    fn check_tunnel(&mut self, matched: &RouteMatch) -> Result<(), RequestError> {
        // CONNECT, whose target is an authority, is checked first. Otherwise a CONNECT request with an Upgrade header would
        // be checked only as an upgrade, and could pass a rule that does not allow CONNECT.
        if self.scratch.request.form() == TargetForm::Authority {
            self.note_tunnel_match(matched);
            self.filters.terminates_connect =
                upgrades::check_connect(matched.entry.rule(), &mut self.scratch.request)?;
        } else if let Some(protocols) = self.scratch.request.upgrade() {
            upgrades::check_upgrade(matched.entry.rule(), protocols)?;
            self.note_tunnel_match(matched);
        }
        Ok(())
    }

    /// Runs the filters of the request's listener, if it has any. Breaks if one has replied.
    ///
    /// Source: `Gateway.spec.listeners.filters.requests`: they run in list order, and rules are matched once, on the
    /// result. They cannot change the host, so the listener stays the same.
    async fn run_listener_hooks(
        &mut self,
        port_tables: Local<ServedPort>,
    ) -> Result<ControlFlow<()>, RequestError> {
        let listener = route::find_listener(self.ctx, &port_tables, &mut self.scratch.request, self.record)?;
        let filters = match port_tables.listener_filters.get(listener) {
            None => return Ok(ControlFlow::Continue(())),
            Some(Ok(filters)) => filters,
            Some(Err(response)) => {
                // The listener's filters are unusable, so the request fails. Any query parameter might be a credential
                // for them, so none is logged.
                self.record.redact_query(&SecretParameters::All);
                return Err(response.into());
            }
        };

        self.admit(&listener.id.owner)?;
        if let Some(bound) = filters.request_hooks()
            && let HooksOutcome::Replied =
                self.run_request_hooks(RequestHooks { bound, matched: None }).await?
        {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Sends the response for a failed request, if one is still possible. Returns the error that ended the request.
    async fn send_error(&mut self, RequestError { mut error, status }: RequestError) -> ProxyError {
        self.record.reason = error.reason;
        self.record.is_server_error = status >= 500;
        self.note_stall();

        if error.reason == Reason::Overloaded {
            self.down.on_shed();
        }

        let can_respond = !self.down.response_started() && error.reason != Reason::ClientClosed;
        if can_respond && !self.filters.wants_redirect() {
            let local_response =
                self.filters.take_response().unwrap_or(LocalResponse::Error { status, reason: error.reason });
            if let Err(send_error) = self.send_local(local_response).await {
                error = send_error;
            }
        }
        if !self.down.response_started() {
            self.record.status = 0; // no response was sent after all
        }
        error
    }
}
