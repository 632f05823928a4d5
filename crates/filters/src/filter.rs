//! The traits that a filter implements, and the values that their methods take and return.
//!
//! These methods are called *hooks*. `HttpFilter` has the request hooks, and `ResponseHooks` has the rest. A hook can end a request
//! with a `Stop`, usually with a *local reply*: a response that the proxy generates itself. For a gRPC call such a reply is
//! *trailers-only*: it has no body, and its head carries the gRPC status.

use std::convert::Infallible;
use std::net::IpAddr;
use std::task::{Context, Poll};

use bytes::Bytes;
use portcullis_http1::{Fields, Framing, Known, RequestHead, ResponseHead};
use portcullis_model::Reason;

use crate::body::{BodyFilter, BodyFilters, BodySource};
use crate::chain::CompileError;
use crate::context::CompileContext;
use crate::grpc;
use crate::header_edits::HeaderEdits;
use crate::host::{Formatter, Host};
use crate::response_override::InternalRedirect;

/// A compiled filter. It is shared by all workers; what it keeps for one request is its `State`.
pub(crate) trait HttpFilter: Sized {
    /// The filter's configuration in the model.
    type Config;
    /// The filter's state for one request, which has the response hooks. [`Infallible`] if it needs none.
    type State: ResponseHooks;

    /// Whether the filter replies to CORS preflight requests, which are then routed as the actual request would be: by
    /// `Access-Control-Request-Method` and `Access-Control-Request-Headers`.
    const HANDLES_PREFLIGHT: bool = false;

    /// Does all the work that does not depend on the request.
    fn compile(config: &Self::Config, context: &mut CompileContext<'_>) -> Result<Self, CompileError>;

    /// Whether the filter's response hook may return [`Stop::Redirect`], for which the chain keeps a copy of the
    /// request head.
    fn redirects_internally(&self) -> bool {
        false
    }

    /// Called in chain order, before anything is sent to the backend.
    async fn on_request_head(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<Next<Self::State>, Stop>;

    /// Whether [`on_request_head`](Self::on_request_head) would return [`Next::Continue`] and have no other effect, so
    /// that the chain can skip it.
    ///
    /// `false` is always correct: the hook then runs. A filter whose decisions are counted in metrics must return
    /// `false`.
    fn passes_unchanged(&self, _request: &RequestHead) -> bool {
        false
    }

    /// A fast path for the request hook. If the hook would need no `Host` and would let the request go on, this does the hook's
    /// work and returns `true`. Unlike [`passes_unchanged`](Self::passes_unchanged), it may change the request. If it returns
    /// `false`, it has changed nothing.
    fn try_on_request_head(&self, request: &mut RequestHead, _client: IpAddr) -> bool {
        self.passes_unchanged(request)
    }

    /// Called when this filter or an earlier one ends the request, so that this filter has no state from its request hook.
    /// It may return one now, whose response hooks then see the local reply. In Envoy all filters see such replies.
    /// `is_own` is true if it was this filter that ended the request.
    fn on_local_reply(&self, _host: &mut impl Host, _is_own: bool) -> Option<Self::State> {
        None
    }

    /// Called with the whole body after [`Next::BufferBody`]. Returns the state for the response hooks, if any.
    async fn on_request_body(
        &self,
        _host: &mut impl Host,
        _response_edits: &mut HeaderEdits,
        _body: Bytes,
    ) -> Result<Option<Self::State>, Stop> {
        Ok(None)
    }
}

/// How a request continues after a filter has seen its head.
pub(crate) enum Next<S> {
    /// The request goes on to the next filter.
    Continue,
    /// The request goes on to the next filter, and this state's hooks are called for the response.
    ContinueWith(S),
    /// The request goes on to this filter's body hook, once the body has arrived. A body of more than this many bytes
    /// is rejected with 413.
    BufferBody(usize),
}

/// The hooks of a filter's per-request state. Those for the response are called in reverse chain order, for local replies
/// too. `poll_request_progress` and `poll_interrupted` come earlier, while the request is being forwarded.
///
/// A hook that returns `Pending` is called again with the same value when its task is woken.
pub(crate) trait ResponseHooks {
    /// Called before request body bytes are sent to the backend, with the number received so far. `Pending` holds them
    /// back.
    fn poll_request_progress(&mut self, _: &mut Context<'_>, _received: u64) -> Poll<()> {
        Poll::Ready(())
    }

    /// Called while the backend has not responded. Ready if the request is to end instead.
    fn poll_interrupted(&mut self, _: &mut Context<'_>) -> Poll<Stop> {
        Poll::Pending
    }

    /// Called with the final response head. If that response cannot be sent and an error replaces it, this is called a second
    /// time. While the hook returns `Pending`, the head is held back, and the hook may read the body from the [`Response`].
    fn poll_response_head(&mut self, _: &mut Context<'_>, _: &mut Response<'_>) -> Poll<Result<(), Stop>> {
        Poll::Ready(Ok(()))
    }

    /// Called with each chunk of the body after [`Response::filter_body`] or [`Response::pace_body`]. The head has been
    /// sent, so an error resets the stream.
    fn poll_response_body(&mut self, _: &mut Context<'_>, _: &mut BodyChunk) -> Poll<Result<(), Stop>> {
        Poll::Ready(Ok(()))
    }

    /// Called once when the request ends, even if it is cancelled. `status` is that of the last head that passed the
    /// chain.
    fn on_complete(&mut self, _status: Option<u16>) {}
}

impl ResponseHooks for Infallible {}

/// What the response head hooks know besides the head.
#[derive(Clone, Copy)]
pub struct ResponseContext<'r> {
    /// Whether the proxy generated the response, not a backend.
    pub is_local: bool,
    /// The reason code for logs and metrics.
    pub reason: Reason,
    /// Expands access log placeholders (command operators), such as `%REQ(user-agent)%`, for the request.
    pub formatter: &'r dyn Formatter,
    /// The request's headers, as the filters have left them.
    pub request_headers: &'r Fields,
}

/// A response head on its way to the client.
pub(crate) struct Response<'r> {
    pub(crate) head: &'r mut ResponseHead,
    pub(crate) context: ResponseContext<'r>,
    /// Whether this is the response to an internal redirect.
    pub(crate) follows_redirect: bool,
    pub(crate) framing: &'r mut Framing,
    /// The largest chunk that this filter's body hook wants, in bytes. `None` if the hook is not called.
    pub(crate) chunk_limit: &'r mut Option<usize>,
    /// Whether this filter wants the body bytes that have already arrived joined into one chunk.
    pub(crate) wants_batches: &'r mut bool,
    /// The body, as the filters nearer to the backend leave it.
    pub(crate) body: &'r mut dyn BodySource,
    /// What this filter does to the body.
    pub(crate) body_filters: &'r mut BodyFilters,
}

/// Yields the response body. A hook that takes chunks must put them back with [`Response::set_body`], or emit them from a
/// [`BodyFilter`]. Otherwise they are lost.
impl BodySource for Response<'_> {
    fn poll_chunk(&mut self, cx: &mut Context<'_>) -> Poll<Result<BodyChunk, Stop>> {
        if !self.has_body() {
            return Poll::Ready(Ok(BodyChunk::last(Bytes::new())));
        }
        self.body_filters.poll_chunk(cx, self.body)
    }
}

impl Response<'_> {
    /// How the body is delimited.
    pub(crate) fn framing(&self) -> Framing {
        *self.framing
    }

    /// Passes the body through this filter's body hook, which may change its length. Has no effect without a body.
    pub(crate) fn filter_body(&mut self) {
        if self.has_body() {
            self.remove_length();
            self.chunk_limit.get_or_insert(usize::MAX);
        }
    }

    /// Passes the body through the body hook as [`filter_body`](Response::filter_body) does, for a hook that costs less
    /// with few, large chunks. The proxy joins what has already arrived, and never waits for more.
    pub(crate) fn filter_body_in_batches(&mut self) {
        self.filter_body();
        *self.wants_batches = self.has_body();
    }

    /// Changes the status. The body is dropped if the new one allows none. Has no effect on the start of a tunnel.
    pub(crate) fn set_status(&mut self, status: u16) {
        if self.framing() == Framing::Tunnel {
            return;
        }

        let old_allows_body = !matches!(self.head.status(), 204 | 304);
        let new_allows_body = !matches!(status, 204 | 304);
        if new_allows_body && !old_allows_body {
            self.head.fields.remove_known(Known::ContentLength);
            *self.framing = Framing::Length(0); // the new status implies a body
        } else if old_allows_body && !new_allows_body {
            self.set_body(BodyChunk::last(Bytes::new()));
        }
        self.head.set_status(status);
    }

    /// Puts a chunk before what is left of the body. If the chunk is marked as the last, it replaces the whole body instead. Has
    /// no effect without a body.
    pub(crate) fn set_body(&mut self, chunk: BodyChunk) {
        if !self.has_body() {
            return;
        }
        match chunk.whole_length() {
            Some(length) => {
                self.head.fields.set(b"content-length", length.to_string().as_bytes());
                *self.framing = Framing::Length(length);
            }
            None => self.remove_length(),
        }
        self.body_filters.prepend(chunk);
    }

    /// Passes what is left of the body through a filter. Has no effect without a body.
    pub(crate) fn stream_body(&mut self, filter: Box<dyn BodyFilter>) {
        if self.has_body() {
            if !filter.keeps_length() {
                self.remove_length();
            }
            self.body_filters.push(filter);
        }
    }

    /// Passes the body through this filter's body hook, which only delays it. The proxy reads it from the backend in
    /// chunks of at most this many bytes. Has no effect without a body.
    pub(crate) fn pace_body(&mut self, chunk_bytes: usize) {
        if self.has_body() {
            *self.chunk_limit = Some(chunk_bytes);
        }
    }

    /// Whether the response can have a body, which may be empty.
    pub(crate) fn has_body(&self) -> bool {
        !matches!(self.framing(), Framing::None | Framing::Tunnel)
    }

    /// Makes the body's length unknown, so that it is sent in chunks.
    fn remove_length(&mut self) {
        self.head.fields.remove_known(Known::ContentLength);
        *self.framing = Framing::Chunked;
    }
}

/// A part of a body.
#[derive(Clone, Debug, Default)]
pub struct BodyChunk {
    /// The chunk's bytes, possibly none.
    pub data: Bytes,
    /// Whether the body ends with this chunk.
    pub is_last: bool,
    /// The trailers that follow the last chunk.
    pub trailers: Option<Fields>,
}

impl BodyChunk {
    /// A chunk that ends a body without trailers.
    #[must_use]
    pub fn last(data: Bytes) -> BodyChunk {
        BodyChunk { data, is_last: true, trailers: None }
    }

    /// The `Content-Length` of a body that consists of just this chunk. `None` if more follows, even if that is only trailers.
    #[must_use]
    pub fn whole_length(&self) -> Option<u64> {
        let has_trailers = self.trailers.as_ref().is_some_and(|trailers| !trailers.is_empty());
        if self.is_last && !has_trailers { Some(self.data.len() as u64) } else { None }
    }
}

/// Why a request does not continue along the chain.
#[derive(Debug)]
pub enum Stop {
    /// A filter responds itself.
    Reply(Box<LocalReply>),
    /// The request fails. The proxy writes the error response, which is trailers-only for gRPC.
    Error {
        /// The HTTP status.
        status: u16,
        /// The reason code for logs and metrics.
        reason: Reason,
    },
    /// The response is to be replaced by the response to another request. Only a response head hook returns this.
    Redirect(Box<InternalRedirect>),
    /// The client disconnected or broke the protocol, or the proxy has no room for the request. No filter's service is at
    /// fault, so `failOpen` does not apply. Only a [`Host`] returns this, and it keeps the real error.
    ClientFailed,
}

/// A response that the proxy generates itself.
#[derive(Debug)]
pub struct LocalReply {
    /// The HTTP status.
    pub status: u16,
    /// The reason code for logs and metrics.
    pub reason: Reason,
    /// The reply's headers. The proxy writes Date and Content-Length itself.
    pub headers: Fields,
    /// The reply's whole body.
    pub body: Bytes,
}

impl LocalReply {
    /// A reply without headers or body.
    #[must_use]
    pub fn new(status: u16, reason: Reason) -> LocalReply {
        LocalReply { status, reason, headers: Fields::new(), body: Bytes::new() }
    }

    /// A redirect to `location`, without a body.
    pub(crate) fn redirect(status: u16, reason: Reason, location: &[u8]) -> LocalReply {
        let mut reply = LocalReply::new(status, reason);
        reply.headers.push_known(Known::Location, location);
        reply
    }

    /// An error with a plain text body, or its trailers-only equivalent for a gRPC call.
    pub(crate) fn error(
        request: &RequestHead,
        status: u16,
        reason: Reason,
        message: &'static str,
    ) -> LocalReply {
        let (_, grpc_status) = grpc::error_status(status);
        if let Some(reply) = LocalReply::trailers_only(request, grpc_status.into(), reason, message) {
            return reply;
        }

        let mut reply = LocalReply { body: message.into(), ..LocalReply::new(status, reason) };
        reply.headers.push_known(Known::ContentType, b"text/plain");
        reply
    }

    /// A trailers-only response. `None` unless the request is a gRPC call.
    pub(crate) fn trailers_only(
        request: &RequestHead,
        grpc_status: u32,
        reason: Reason,
        message: &str,
    ) -> Option<LocalReply> {
        Some(LocalReply::grpc_status(grpc::content_type(request)?, grpc_status, reason, message.as_bytes()))
    }

    /// A trailers-only response. `message` must be percent-encoded.
    pub(crate) fn grpc_status(
        content_type: &[u8],
        grpc_status: u32,
        reason: Reason,
        message: &[u8],
    ) -> LocalReply {
        let mut reply = LocalReply::new(200, reason);
        reply.headers.push_known(Known::ContentType, content_type);
        reply.headers.push_known(Known::GrpcStatus, grpc_status.to_string().as_bytes());
        reply.headers.push(b"grpc-message", message);
        reply
    }
}

impl Stop {
    /// The reason code of a request that ends this way.
    #[must_use]
    pub fn reason(&self) -> Reason {
        match self {
            Stop::Reply(reply) => reply.reason,
            Stop::Error { reason, .. } => *reason,
            Stop::Redirect(_) => Reason::Redirect,
            // The real reason is known only to the `Host`.
            Stop::ClientFailed => Reason::Internal,
        }
    }
}

impl From<LocalReply> for Stop {
    fn from(reply: LocalReply) -> Stop {
        Stop::Reply(Box::new(reply))
    }
}
