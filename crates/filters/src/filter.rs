//! The hooks of a filter, and the values that they take and return.

use std::convert::Infallible;
use std::task::{Context, Poll};

use bytes::Bytes;
use portcullis_http1::{Fields, Framing, Known, ResponseHead};
use portcullis_model::Reason;

use crate::chain::{CompileError, Services};
use crate::header_edits::HeaderEdits;
use crate::host::Host;

/// A compiled filter. It is shared by all workers; what it keeps for one request is its `State`.
pub(crate) trait HttpFilter: Sized {
    /// Its configuration in the model.
    type Config;
    /// Its state for one request, which has the response hooks. [`Infallible`] if it needs none.
    type State: ResponseHooks;

    /// Whether it replies to CORS preflight requests, which are then routed by what they announce.
    const HANDLES_PREFLIGHT: bool = false;

    /// Does all the work that does not depend on the request.
    fn compile(config: &Self::Config, services: &mut Services) -> Result<Self, CompileError>;

    /// Called in chain order, before anything is sent to the backend.
    async fn on_request_head(
        &self,
        host: &mut impl Host,
        response_edits: &mut HeaderEdits,
    ) -> Result<Next<Self::State>, Stop>;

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
    /// With the next filter.
    Continue,
    /// With the next filter; this state's hooks are called for the response.
    ContinueWith(S),
    /// With this filter's body hook, once the body has arrived. A body of more than this many bytes is rejected with 413.
    BufferBody(usize),
}

/// The hooks of a filter's per-request state. They are called in reverse chain order, for local replies too.
///
/// A hook that returns `Pending` is called again with the same value when its task is woken.
pub(crate) trait ResponseHooks {
    /// Called with the final response head. It is called a second time if that response cannot be sent and an error replaces it.
    fn poll_response_head(&mut self, _: &mut Context<'_>, _: &mut Response<'_>) -> Poll<Result<(), Stop>> {
        Poll::Ready(Ok(()))
    }

    /// Called with each chunk of the body after [`Response::filter_body`]. The head has been sent, so an error resets the stream.
    fn poll_response_body(&mut self, _: &mut Context<'_>, _: &mut BodyChunk) -> Poll<Result<(), Stop>> {
        Poll::Ready(Ok(()))
    }

    /// Called once when the request ends, even if it is cancelled. `status` is that of the last head that passed the chain.
    fn on_complete(&mut self, _status: Option<u16>) {}
}

impl ResponseHooks for Infallible {}

/// A response head on its way to the client.
pub(crate) struct Response<'r> {
    pub(crate) head: &'r mut ResponseHead,
    framing: &'r mut Framing,
    filters_body: &'r mut bool,
}

impl<'r> Response<'r> {
    pub(crate) fn new(
        head: &'r mut ResponseHead,
        framing: &'r mut Framing,
        filters_body: &'r mut bool,
    ) -> Self {
        Response { head, framing, filters_body }
    }

    /// How the body is delimited.
    pub(crate) fn framing(&self) -> Framing {
        *self.framing
    }

    /// Passes the body through this filter's body hook, which may change its length. Has no effect without a body.
    pub(crate) fn filter_body(&mut self) {
        if !matches!(self.framing(), Framing::None | Framing::Tunnel) {
            self.head.fields.remove_known(Known::ContentLength);
            (*self.framing, *self.filters_body) = (Framing::Chunked, true);
        }
    }
}

/// A part of a response body.
#[derive(Debug, Default)]
pub struct BodyChunk {
    /// Its bytes, possibly none.
    pub data: Bytes,
    /// Whether the body ends with it.
    pub is_last: bool,
    /// The trailers that follow the last chunk.
    pub trailers: Option<Fields>,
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
    /// The client disconnected or broke the protocol. Only a [`Host`] returns this, and it keeps the details.
    ClientFailed,
}

/// A response that the proxy generates itself.
#[derive(Debug)]
pub struct LocalReply {
    /// The HTTP status.
    pub status: u16,
    /// The reason code for logs and metrics.
    pub reason: Reason,
    /// Its headers. The proxy writes Date and Content-Length itself.
    pub headers: Fields,
    /// Its whole body.
    pub body: Bytes,
}

impl LocalReply {
    /// A reply without headers or body.
    #[must_use]
    pub fn new(status: u16, reason: Reason) -> LocalReply {
        LocalReply { status, reason, headers: Fields::new(), body: Bytes::new() }
    }
}

impl From<LocalReply> for Stop {
    fn from(reply: LocalReply) -> Stop {
        Stop::Reply(Box::new(reply))
    }
}
