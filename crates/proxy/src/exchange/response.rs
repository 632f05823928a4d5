//! Sending responses to the client. [`Exchange::poll_send_head`] starts every response, forwarded or local.

use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use portcullis_filters::{
    ActiveFilters, BodyChunk, CompiledRedirect, CompiledResponse, LocalReply, ResponseContext, RouterStep,
    Stop, grpc,
};
use portcullis_http1::{Fields, Framing, Known, ResponseHead, Version};
use portcullis_model::ListenerProtocol;
use portcullis_routing::is_grpc;

use super::endpoint::BodySink;
use super::operators::{RequestFormatter, mutate_response};
use super::self_redirect::is_self_redirect;
use super::{Client, ConnectionContext, Downstream, Exchange, browser_page, has_body};
use crate::budget::Reservation;
use crate::buffers::READ_BUFFER_BYTES;
use crate::error::{ProxyError, Stage};
use crate::overload::Activity;
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::telemetry::{Record, http_date};
use crate::timer::with_timeout;

/// How to send the response head that is in `Scratch`, the exchange's buffers.
pub(super) struct HeadOptions<'a> {
    /// How the body is delimited. Filters may change it.
    pub(super) framing: Framing,
    /// The header modifiers that still have to be applied: the rule's, then the backend's. `None` once the head has
    /// been edited, so that a repeated poll does not apply them twice.
    pub(super) routers: Option<[Option<&'a RouterStep>; 2]>,
    /// The proxy generated the response.
    pub(super) is_local: bool,
    /// The whole request has been read. Otherwise an HTTP/1 connection closes after the response.
    pub(super) request_ended: bool,
}

impl<D: Downstream> Exchange<'_, D> {
    /// Passes the response head through the filters and hands it to the client. `Pending` while a filter waits.
    #[inline]
    pub(super) fn poll_send_head(
        &mut self,
        cx: &mut Context<'_>,
        options: &mut HeadOptions<'_>,
    ) -> Poll<Result<(), ProxyError>> {
        let Exchange { ctx, scratch, down, record, filters, .. } = self;
        let head = &mut scratch.response;

        // The header modifiers of the filters, the rule and the backend.
        if let Some(routers) = options.routers.take()
            && !filters.active.keeps_edited_headers()
        {
            filters.active.edit_response(head);
            for router in routers.into_iter().flatten() {
                if record.expands_headers {
                    router
                        .on_response_with(&RequestFormatter::new(ctx.client, &scratch.request, record), head);
                } else {
                    router.on_response(head);
                }
            }
        }

        // The response hooks, which may wait, or stop the response.
        if !filters.active.is_empty() {
            let formatter = &RequestFormatter::new(ctx.client, &scratch.request, record);
            let context = ResponseContext {
                is_local: options.is_local,
                reason: record.reason,
                formatter,
                request_headers: &scratch.request.fields,
            };
            ready!(filters.active.poll_response_head(cx, head, &mut options.framing, context))
                .map_err(|stop| filters.stop(stop))?;
        }

        // The proxy's own headers, and last the listener's `lateResponseHeaders`.
        if options.is_local {
            head.fields.push(b"date", http_date().as_bytes());
        }
        if record.wants_debug_header
            && let Some(name) = &ctx.worker.shared.options.debug_header
        {
            head.fields.set(name.as_str().as_bytes(), record.debug_header().as_bytes());
        }
        advertise_http3(head, ctx);
        if let Some(client_options) = ctx.options()
            && !filters.active.applies_late_headers()
        {
            mutate_response(&client_options.headers.late_response, ctx.client, scratch, record);
        }

        record.set_response(&scratch.response);
        let is_redirect = matches!(record.status, 301..=303 | 307 | 308);
        if is_redirect && !options.is_local {
            record.is_self_redirect =
                is_self_redirect(ctx.client.scheme, &scratch.request, &scratch.response);
        }
        Poll::Ready(down.send_head(&scratch.response, options.framing, options.request_ended))
    }

    /// Sends a local response, or the one that a response hook replaces it with.
    /// It fails if a hook redirects the request.
    pub(super) async fn send_local(&mut self, mut local: LocalResponse<'_>) -> Result<(), ProxyError> {
        let router = match local {
            LocalResponse::Custom { router, .. } | LocalResponse::Redirect { router, .. } => router,
            LocalResponse::Reply(_) | LocalResponse::Error { .. } => None,
        };
        if self.has_error_pages {
            local = browser_page::apply(local, &self.scratch.request);
        }

        loop {
            let (reason, data) = local.render(self.scratch)?;
            self.record.reason = reason;
            let Ok(_reservation) = self.reserve_local_body(&data) else {
                local = LocalResponse::Error { status: 503, reason: Reason::BufferOverflow };
                continue;
            };

            let has_body = has_body(self.scratch.request.method(), self.scratch.response.status());
            let mut options = HeadOptions {
                framing: if has_body { Framing::Length(data.len() as u64) } else { Framing::None },
                routers: Some([router, None]),
                is_local: true,
                request_ended: self.scratch.request.framing() == Framing::None
                    || self.scratch.outgoing.ended(),
            };
            self.filters.active.discard_response();
            let mut body =
                BodyWriter::local(if has_body { data } else { Bytes::new() }, &mut self.filters.active);

            let timer = self.ctx.timer;
            timer.set(self.ctx.worker.shared.options.limits.body_timeout);
            let send = poll_fn(|cx| {
                if !self.down.response_started() {
                    ready!(self.poll_send_head(cx, &mut options))?;
                    self.note_activity(Activity::Running);
                }
                ready!(body.poll_write(cx, self))?;
                self.down.poll_flush(cx)
            });
            let sent = with_timeout(timer, send).await;
            timer.clear();

            // This repeats at most once: after a hook has stopped a request, responses bypass the hooks.
            match self.filters.take_response() {
                Some(replacement) if !self.down.response_started() => local = replacement,
                _ => {
                    let timeout = ProxyError::downstream(Stage::RelayResponse, Reason::ClientTimeout);
                    return sent.unwrap_or(Err(timeout));
                }
            }
        }
    }

    /// Counts a large body that was made for this request against the budget, since the client may never read it.
    fn reserve_local_body(&self, body: &Bytes) -> Result<Option<Reservation>, ProxyError> {
        // A shared body belongs to the configuration, and costs this request no memory.
        if body.len() <= READ_BUFFER_BYTES || !body.is_unique() {
            return Ok(None);
        }
        let mut reservation = self.body_reservation();
        if !reservation.grow(body.len()) {
            return Err(ProxyError::BUFFER_OVERFLOW);
        }
        Ok(Some(reservation))
    }
}

/// Sets Alt-Svc for the clients of an HTTP/3 listener, in place of a backend's (RFC 7838 §3).
fn advertise_http3(head: &mut ResponseHead, ctx: &ConnectionContext<'_>) {
    let Some(listener) = &ctx.client.tls_listener else { return };
    if !matches!(listener.protocol, ListenerProtocol::Http3(_)) || ctx.worker.draining() {
        return;
    }
    if let Some(alt_svc) = ctx.served().as_ref().and_then(|served| served.tls.alt_svc(&listener.id)) {
        head.fields.set(b"alt-svc", alt_svc);
    }
}

/// A response that the proxy generates.
pub(super) enum LocalResponse<'a> {
    /// A filter's reply.
    Reply(Box<LocalReply>),
    /// A direct response, or the replacement of a backend's. The rule's header modifiers apply to it.
    Custom { reply: Box<LocalReply>, router: Option<&'a RouterStep> },
    /// An error, which is trailers-only for gRPC calls.
    Error { status: u16, reason: Reason },
    /// A redirect. The rule's header modifiers apply to it.
    Redirect { redirect: &'a CompiledRedirect, prefix_len: Option<usize>, router: Option<&'a RouterStep> },
}

impl<'a> LocalResponse<'a> {
    /// A rule's direct response.
    pub(super) fn direct(
        response: &CompiledResponse,
        client: &Client,
        scratch: &Scratch,
        record: &mut Record,
        router: Option<&'a RouterStep>,
    ) -> LocalResponse<'a> {
        record.reason = Reason::DirectResponse;
        let reply = response.direct_reply(&RequestFormatter::new(client, &scratch.request, record));
        LocalResponse::Custom { reply: Box::new(reply), router }
    }

    /// Makes a filter's reply the replacement of a backend's response, so that the rule's header modifiers apply to it.
    pub(super) fn with_router(self, router: Option<&'a RouterStep>) -> LocalResponse<'a> {
        match self {
            LocalResponse::Reply(reply) => LocalResponse::Custom { reply, router },
            other => other,
        }
    }

    /// The response for a filter's decision to stop. `None` if that decision is not to respond.
    pub(super) fn from_stop(stop: Stop) -> Option<LocalResponse<'static>> {
        match stop {
            Stop::Reply(reply) => Some(LocalResponse::Reply(reply)),
            Stop::Error { status, reason } => Some(LocalResponse::Error { status, reason }),
            Stop::Redirect(_) | Stop::ClientFailed => None,
        }
    }

    /// Writes the response head into `Scratch`. Returns the reason code and the body.
    fn render(self, Scratch { request, response, .. }: &mut Scratch) -> Result<(Reason, Bytes), ProxyError> {
        match self {
            LocalResponse::Reply(reply) | LocalResponse::Custom { reply, .. } => {
                response.start(Version::Http11, reply.status);

                // The proxy sets the length and the date itself.
                for (name, value, known) in reply.headers.iter() {
                    if !matches!(known, Some(Known::ContentLength | Known::Date)) {
                        response.fields.push(name, value);
                    }
                }
                Ok((reply.reason, reply.body))
            }
            LocalResponse::Error { status, reason } => {
                let content_type = request.fields.known_value(Known::ContentType).unwrap_or_default();
                if is_grpc(content_type) {
                    let (status, grpc_status) = grpc::error_status(status);
                    response.start(Version::Http11, status);
                    response.fields.push(b"content-type", content_type);
                    response.fields.push(b"grpc-status", grpc_status.to_string().as_bytes());
                    response.fields.push(b"grpc-message", reason.as_str().as_bytes());
                } else {
                    response.start(Version::Http11, status);
                }
                Ok((reason, Bytes::new()))
            }
            LocalResponse::Redirect { redirect, prefix_len, .. } => {
                let host = std::str::from_utf8(request.host().unwrap_or_default()).unwrap_or_default();
                let path = std::str::from_utf8(request.path()).unwrap_or("/");
                let location = redirect.location(host, path, request.query(), prefix_len);
                let location = location.ok_or(ProxyError::downstream(Stage::Route, Reason::BadRequest))?;
                response.start(Version::Http11, redirect.status);
                response.fields.push(b"location", &location);
                Ok((Reason::Redirect, Bytes::new()))
            }
        }
    }
}

/// Passes a response body through the filters and on to the client, one chunk at a time.
#[derive(Default)]
pub(super) struct BodyWriter {
    chunk: BodyChunk,
    phase: Phase,
}

/// Where the current chunk is: in the filters, or on its way to the client.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Filtering,
    Writing,
    Ended,
}

impl BodyWriter {
    /// A writer for the whole body of a local response. The body passes through the active filters, if there are any.
    fn local(data: Bytes, active: &mut ActiveFilters) -> BodyWriter {
        if active.is_empty() {
            return BodyWriter { chunk: BodyChunk::last(data), phase: Phase::Writing };
        }
        active.receive_response_data(data);
        active.receive_response_end(None);
        BodyWriter::default()
    }

    /// The part of the current chunk that has not been passed on, in bytes.
    pub(super) fn held_bytes(&self) -> usize {
        self.chunk.data.len()
    }

    /// Whether the writer waits for the filters rather than for the client.
    pub(super) fn is_filtering(&self) -> bool {
        self.phase == Phase::Filtering
    }

    /// Ready when the client's side has taken the whole body.
    pub(super) fn poll_write<D: Downstream>(
        &mut self,
        cx: &mut Context<'_>,
        exchange: &mut Exchange<'_, D>,
    ) -> Poll<Result<(), ProxyError>> {
        let Exchange { down, record, filters, .. } = exchange;
        while self.phase != Phase::Ended {
            if self.phase == Phase::Filtering {
                self.chunk =
                    ready!(filters.active.poll_response_body(cx)).map_err(|stop| filters.stop(stop))?;
                self.phase = Phase::Writing;
            }

            while !self.chunk.data.is_empty() {
                let capacity = ready!(down.poll_capacity(cx))?.min(self.chunk.data.len());
                record.sent += capacity as u64;
                down.shared_data(self.chunk.data.split_to(capacity))?;
            }

            if self.chunk.is_last {
                self.phase = Phase::Ended;
                down.end(self.chunk.trailers.as_ref())?;
            } else {
                self.phase = Phase::Filtering;
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// Gives a backend's response body to the filters. They take a chunk whenever [`ActiveFilters::wants_response_body`].
impl BodySink for ActiveFilters {
    fn write(&mut self, _: &mut Context<'_>, data: &[u8]) -> Result<(), ProxyError> {
        self.write_shared(Bytes::copy_from_slice(data))
    }

    fn write_shared(&mut self, data: Bytes) -> Result<(), ProxyError> {
        self.receive_response_data(data);
        Ok(())
    }

    fn finish(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError> {
        self.receive_response_end(trailers);
        Ok(())
    }
}
