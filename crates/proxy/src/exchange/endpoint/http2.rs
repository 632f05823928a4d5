//! The endpoint's side of an exchange over HTTP/2: one request and its response, on one stream.
//!
//! The first `poll_send` opens the stream with the request head; the body follows as flow control allows. The response
//! head is moved into `Scratch`, the exchange's buffers. Response data is taken only as it is passed on, so a slow
//! client slows the endpoint.

mod request;

use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use portcullis_filters::grpc;
use portcullis_http1::{Fields, Framing, HeadLimits, Known, KnownSet, RequestHead};
use portcullis_http2::{Body, HeaderBlock, Stream, StreamError};

use super::{BodyProgress, BodySink, Endpoint, Wire};
use crate::error::{ProxyError, Replay, Stage};
use crate::exchange::{grpc_timeout, websocket};
use crate::http2;
use crate::limits::Limits;
use crate::outgoing::Outgoing;
use crate::overload::costs::TLS_BACKLOG_BYTES;
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::upstream::{LocalTarget, PolicyRequest, StreamSlot, UpstreamStream, UpstreamTunnel};

/// The gRPC status DEADLINE_EXCEEDED.
const GRPC_DEADLINE_EXCEEDED: u8 = 4;

/// A stream on a shared connection. Dropping it cancels the stream, unless that has ended.
pub(in crate::exchange) struct Http2 {
    /// `None` until the request head is sent.
    stream: Option<Stream>,
    /// This stream's place on a pooled connection.
    slot: StreamSlot,
    target: Rc<LocalTarget>,
    /// Set if the cluster has a traffic policy, which may read the trailers.
    policy: Option<Rc<PolicyRequest>>,
    /// The size limits of the response head.
    limits: HeadLimits,
    /// Whether the end of the request has been sent.
    is_request_sent: bool,
    /// Increases whenever something is received.
    received: u64,
    /// When the request arrived.
    started: Instant,
    /// The gRPC status in the response's trailers.
    pub(in crate::exchange) grpc_status: Option<u8>,
}

impl Http2 {
    pub(in crate::exchange) fn new(
        slot: StreamSlot,
        target: Rc<LocalTarget>,
        policy: Option<Rc<PolicyRequest>>,
        limits: &Limits,
        started: Instant,
    ) -> Http2 {
        let limits = HeadLimits { block: limits.upstream_head_bytes.0, fields: limits.head_fields };
        Http2 {
            stream: None,
            slot,
            target,
            policy,
            limits,
            is_request_sent: false,
            received: 0,
            started,
            grpc_status: None,
        }
    }

    /// The stream, which has become a tunnel.
    pub(in crate::exchange) fn into_tunnel(self) -> Option<UpstreamStream> {
        Some(UpstreamStream::Tunnel(Box::new(UpstreamTunnel::new(self.stream?, self.slot))))
    }

    /// Converts a stream error, and reports it to the connection.
    #[cold]
    fn on_stream_error(&self, error: StreamError, stage: Stage, request: &RequestHead) -> ProxyError {
        // A gRPC server resets a call when its `grpc-timeout` expires. The client chose that timeout, so this does not
        // count as a failure of the endpoint.
        if matches!(error, StreamError::Reset(_))
            && grpc_timeout::has_expired(request, self.started.elapsed())
        {
            return ProxyError::downstream(stage, Reason::DeadlineExceeded);
        }
        let error = self.slot.stream_error(error, stage, self.received > 0);
        self.slot.on_error(&error);
        error
    }

    /// Moves a response head into `scratch.response`, and returns its body's framing. `ended` says that the stream ended
    /// with the head, so that no body follows.
    fn accept_head(
        &self,
        head: HeaderBlock,
        ended: bool,
        scratch: &mut Scratch,
    ) -> Result<Framing, ProxyError> {
        let malformed = ProxyError::upstream(Stage::ReceiveResponse, Replay::Never, Reason::UpstreamProtocol);
        if is_too_large(head.fields(), self.limits) {
            return Err(malformed);
        }

        let Scratch { request, response, .. } = scratch;
        head.into_response(response);

        // The client's WebSocket upgrade was sent to the endpoint as an extended CONNECT (RFC 8441). A 2xx response to that
        // is turned into the 101 response that accepts an upgrade.
        if let Some(protocol) = websocket::upgrade_protocol(request)
            && response.status() / 100 == 2
        {
            websocket::add_accept(request, response);
            response.finish_switch(protocol.as_bytes());
            return Ok(Framing::Tunnel);
        }
        response.finish_multiplexed(ended, request.method()).map_err(|_| malformed)?;
        Ok(response.framing())
    }
}

/// Whether the fields would exceed the limits of an HTTP/1 head, counting separators and line ends.
fn is_too_large(fields: &Fields, limits: HeadLimits) -> bool {
    let lines = fields.iter().map(|(name, value, _)| name.len() + value.len() + ": \r\n".len());
    fields.len() > limits.fields || lines.sum::<usize>() > limits.block
}

/// Handles an error in the middle of a response body. If the gRPC call's deadline has passed, this ends the response with
/// the status `DEADLINE_EXCEEDED`, because a client would take a reset for a cancellation. Any other error is returned.
#[cold]
fn end_after_error(error: ProxyError, sink: &mut impl BodySink) -> Result<BodyProgress, ProxyError> {
    if error.reason != Reason::DeadlineExceeded {
        return Err(error);
    }
    let mut trailers = Fields::new();
    trailers.push_known(Known::GrpcStatus, GRPC_DEADLINE_EXCEEDED.to_string().as_bytes());
    trailers.push(b"grpc-message", error.reason.as_str().as_bytes());
    sink.finish(Some(&trailers))?;
    Ok(BodyProgress::End)
}

/// Sends the pending part of the body, and its end if the client has sent that.
fn poll_send_body(
    stream: &mut Stream,
    cx: &Context<'_>,
    outgoing: &mut Outgoing,
) -> Poll<Result<(), StreamError>> {
    let ended = outgoing.ended();
    let frames = outgoing.frames();
    while frames.pending() > 0 {
        let capacity = ready!(stream.poll_capacity(cx))?;
        stream.send_data(&frames.take(capacity).unwrap_or_default())?;
    }

    if !ended {
        return Poll::Ready(Ok(()));
    }
    Poll::Ready(match frames.trailers() {
        Some(trailers) => stream.send_trailers(http2::forwarded(trailers, KnownSet::EMPTY)),
        None => stream.send_end(),
    })
}

impl Endpoint for Http2 {
    const WIRE: Wire = Wire::Http2;

    /// Ready with true when nothing is left to send for now, and with false when the stream accepts no more data.
    fn poll_send(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) -> Poll<Result<bool, ProxyError>> {
        let Scratch { request, outgoing, .. } = scratch;

        // The request declares an empty body, but the client has not ended it yet. The head is held back until it does.
        if outgoing.is_withheld() {
            return Poll::Ready(Ok(true));
        }

        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => {
                self.is_request_sent = request.framing() == Framing::None;
                self.stream.insert(request::send(request, &self.target.target, &self.slot)?)
            }
        };
        if self.is_request_sent {
            return Poll::Ready(Ok(true));
        }

        // If sending fails, the error is not returned here. Reading the response will report it.
        let is_accepted = ready!(poll_send_body(stream, cx, outgoing)).is_ok();
        self.is_request_sent = outgoing.ended();
        Poll::Ready(Ok(is_accepted))
    }

    fn poll_head(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut Scratch,
    ) -> Poll<Result<Framing, ProxyError>> {
        let Some(stream) = &mut self.stream else { return Poll::Pending };
        let head = ready!(stream.poll_response(cx));
        let ended = stream.has_ended_with_head();
        let head =
            head.map_err(|error| self.on_stream_error(error, Stage::ReceiveResponse, &scratch.request))?;

        self.received += 1;
        Poll::Ready(self.accept_head(head, ended, scratch).inspect_err(|error| self.slot.on_error(error)))
    }

    fn poll_body<S: BodySink>(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut Scratch,
        capacity: usize,
        sink: &mut S,
    ) -> Poll<Result<BodyProgress, ProxyError>> {
        let Some(stream) = &mut self.stream else { return Poll::Pending };
        let body = match ready!(stream.poll_body(cx, capacity)) {
            Ok(body) => body,
            Err(error) => {
                let error = self.on_stream_error(error, Stage::RelayResponse, &scratch.request);
                let end = end_after_error(error, sink)?;
                self.grpc_status = Some(GRPC_DEADLINE_EXCEEDED);
                return Poll::Ready(Ok(end));
            }
        };

        match body {
            Body::Data(data) => {
                let len = data.len();
                self.received += len as u64;
                self.slot.count_data(len, self.received);
                sink.write_shared(data)?;
                return Poll::Ready(Ok(BodyProgress::Data(len)));
            }
            Body::End(None) => sink.finish(None)?,
            Body::End(Some(mut trailers)) => {
                trailers.fields_mut().remove_forbidden_trailers();
                self.grpc_status = grpc::status(trailers.fields());
                if let Some(policy) = &self.policy {
                    policy.on_trailers(&self.target.target, trailers.fields_mut());
                }
                sink.finish(Some(trailers.fields()))?;
            }
        }
        Poll::Ready(Ok(BodyProgress::End))
    }

    fn is_at_end(&self, _: &Scratch) -> bool {
        self.stream.as_ref().is_some_and(Stream::is_at_end_of_data)
    }

    fn received(&self) -> u64 {
        self.received
    }

    fn held_bytes(&self) -> usize {
        self.stream
            .as_ref()
            .map_or(0, |stream| stream.unread_bytes() + stream.output_bytes(TLS_BACKLOG_BYTES))
    }

    /// Needs no action: dropping the stream cancels it.
    fn abandon(self, _: bool) {}
}
