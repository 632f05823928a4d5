//! The endpoint's side of an exchange over HTTP/2: one request and its response, on one `h2` stream.
//!
//! The first `poll_send` opens the stream with the request head; the body follows as flow control allows. The response
//! head is converted into `Scratch`, the exchange's buffers, in the form that HTTP/1 uses too. Response data is
//! released to flow control only as it is passed on, so a slow client slows the endpoint.

mod request;

use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::client::ResponseFuture;
use h2::{Reason as Code, RecvStream, SendStream};
use http::HeaderMap;
use http::response::Parts;
use portcullis_http1::{Framing, HeadLimits, Version};

use super::{BodyProgress, BodySink, Endpoint, Wire};
use crate::error::{ProxyError, Replay, Stage};
use crate::exchange::websocket;
use crate::http2;
use crate::limits::Limits;
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::upstream::{self, LocalTarget, PolicyRequest, StreamSlot, UpstreamStream, UpstreamTunnel};

/// A stream on a shared connection.
pub(in crate::exchange) struct Http2 {
    /// This stream's place on a pooled connection.
    slot: StreamSlot,
    target: Rc<LocalTarget>,
    /// Set if the cluster has a traffic policy, which may read the trailers.
    policy: Option<Rc<PolicyRequest>>,
    /// For the response head.
    limits: HeadLimits,
    /// The sending half. `None` until the request head is sent.
    stream: Option<SendStream<Bytes>>,
    /// The end of the request has been sent.
    sent: bool,
    response: ResponseState,
    /// Increases whenever something is received.
    received: u64,
}

enum ResponseState {
    /// The request has not been sent.
    None,
    /// The final response head has not arrived.
    Head(ResponseFuture),
    /// With the data that waits for room at the client.
    Body(RecvStream, Bytes),
}

impl Http2 {
    pub(in crate::exchange) fn new(
        slot: StreamSlot,
        target: Rc<LocalTarget>,
        policy: Option<Rc<PolicyRequest>>,
        limits: &Limits,
    ) -> Http2 {
        Http2 {
            slot,
            target,
            policy,
            limits: HeadLimits { block: limits.upstream_head_bytes.0, fields: limits.head_fields },
            stream: None,
            sent: false,
            response: ResponseState::None,
            received: 0,
        }
    }

    /// The stream, which has become a tunnel.
    pub(in crate::exchange) fn into_tunnel(self) -> Option<UpstreamStream> {
        let (ResponseState::Body(receive, buffered), Some(send)) = (self.response, self.stream) else {
            return None;
        };
        let tunnel = UpstreamTunnel::new(receive, send, buffered, self.slot);
        Some(UpstreamStream::Tunnel(Box::new(tunnel)))
    }

    fn record_activity(&mut self, bytes: usize) {
        self.received += 1 + bytes as u64;
        self.slot.record_activity();
    }

    /// Converts a stream error, and reports it to the connection.
    fn failed(&self, error: &h2::Error, stage: Stage) -> ProxyError {
        let error = upstream::stream_error(error, stage, self.received > 0, self.slot.reused);
        self.slot.on_error(&error);
        error
    }

    /// Converts a response head into `scratch.response`, and returns its body's framing. `ended`: no body follows.
    fn read(&self, parts: &Parts, ended: bool, scratch: &mut Scratch) -> Result<Framing, ProxyError> {
        let malformed = malformed(Stage::ReceiveResponse);
        let status = parts.status.as_u16();
        // HTTP/2 does not support 101 (RFC 9113 §8.6).
        if status == 101 || is_too_large(&parts.headers, self.limits) {
            return Err(malformed);
        }
        scratch.response.start(Version::Http2, status);
        for (name, value) in &parts.headers {
            scratch.response.fields.push(name.as_str().as_bytes(), value.as_bytes());
        }
        if let Some(protocol) =
            websocket::upgrade_protocol(&scratch.request).filter(|_| parts.status.is_success())
        {
            websocket::add_accept(&scratch.request, &mut scratch.response);
            scratch.response.finish_switch(protocol.as_bytes());
            return Ok(Framing::Tunnel);
        }
        let finished = scratch.response.finish_multiplexed(ended, scratch.request.method());
        finished.map_err(|_| malformed)?;
        Ok(scratch.response.framing())
    }
}

/// Whether the headers would exceed the limits of an HTTP/1 head, counting separators and line ends.
fn is_too_large(headers: &HeaderMap, limits: HeadLimits) -> bool {
    let lines = headers.iter().map(|(name, value)| name.as_str().len() + value.len() + ": \r\n".len());
    headers.len() > limits.fields || lines.sum::<usize>() > limits.block
}

impl Endpoint for Http2 {
    const WIRE: Wire = Wire::Http2;

    /// Ready with true when nothing is left to send for now, and with false when the stream accepts no more data.
    fn poll_send(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) -> Poll<Result<bool, ProxyError>> {
        let Scratch { request, outgoing, .. } = scratch;
        if outgoing.is_withheld() {
            return Poll::Ready(Ok(true));
        }
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => {
                // The data after a tunnel's head is not a request body.
                let tunnel = websocket::upgrade_protocol(request).is_some();
                // The request has no body, so it ends with its head.
                let ended = request.framing() == Framing::None;
                let (response, stream) =
                    self.slot.send(request::head(request, &self.target.target)?, ended && !tunnel)?;
                (self.response, self.sent) = (ResponseState::Head(response), ended);
                self.stream.insert(stream)
            }
        };
        // The client has sent the whole body, although part of it may still be queued in `frames`.
        let ended = outgoing.ended();
        let frames = outgoing.frames();
        while frames.pending() > 0 {
            stream.reserve_capacity(frames.pending());
            while stream.capacity() == 0 {
                // The stream's error is reported when the response is read.
                let Some(Ok(_)) = ready!(stream.poll_capacity(cx)) else { return Poll::Ready(Ok(false)) };
            }
            let Some(data) = frames.take(stream.capacity()) else { break };
            let last = ended && frames.pending() == 0 && frames.trailers().is_none();
            if stream.send_data(data, last).is_err() {
                return Poll::Ready(Ok(false));
            }
            self.sent = last;
        }
        // No DATA frame has carried END_STREAM, so the trailers or an empty frame must.
        if ended && !std::mem::replace(&mut self.sent, true) {
            let sent = match frames.trailers() {
                Some(trailers) => stream.send_trailers(trailers.clone()),
                None => stream.send_data(Bytes::new(), true),
            };
            return Poll::Ready(Ok(sent.is_ok()));
        }
        Poll::Ready(Ok(true))
    }

    fn poll_head(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut Scratch,
    ) -> Poll<Result<Framing, ProxyError>> {
        let ResponseState::Head(future) = &mut self.response else { return Poll::Pending };
        // Interim (1xx) heads come first, one per call. `None` means that the final head is next.
        let informational = future.poll_informational(cx);
        let parts = match informational {
            Poll::Ready(Some(Ok(response))) => {
                self.record_activity(0);
                let read = self.read(&response.into_parts().0, false, scratch);
                return Poll::Ready(read.inspect_err(|error| self.slot.on_error(error)));
            }
            Poll::Ready(Some(Err(error))) => Err(error),
            Poll::Ready(None) => ready!(Pin::new(future).poll(cx)),
            Poll::Pending => return Poll::Pending,
        };
        let response = parts.map_err(|error| self.failed(&error, Stage::ReceiveResponse))?;
        self.record_activity(0);
        let (parts, body) = response.into_parts();
        let framing = self
            .read(&parts, body.is_end_stream(), scratch)
            .inspect_err(|error| self.slot.on_error(error))?;
        self.response = ResponseState::Body(body, Bytes::new());
        Poll::Ready(Ok(framing))
    }

    fn poll_body<S: BodySink>(
        &mut self,
        cx: &mut Context<'_>,
        _: &mut Scratch,
        capacity: usize,
        sink: &mut S,
    ) -> Poll<Result<BodyProgress, ProxyError>> {
        let ResponseState::Body(body, buffered) = &mut self.response else { return Poll::Pending };
        if buffered.is_empty() {
            match ready!(body.poll_data(cx)) {
                Some(Ok(data)) => {
                    *buffered = data;
                    let len = buffered.len();
                    self.record_activity(len);
                    self.slot.count_frame(len, self.received);
                }
                Some(Err(error)) => return Poll::Ready(Err(self.failed(&error, Stage::RelayResponse))),
                None => {
                    let trailers = ready!(body.poll_trailers(cx));
                    let trailers = trailers.map_err(|error| self.failed(&error, Stage::RelayResponse))?;
                    let mut trailers = trailers.map(|trailers| http2::trailers(Some(&trailers)));
                    if let Some((policy, trailers)) = self.policy.as_ref().zip(trailers.as_mut()) {
                        policy.on_trailers(&self.target.target, trailers);
                    }
                    sink.finish(trailers.as_ref())?;
                    return Poll::Ready(Ok(BodyProgress::End));
                }
            }
        }
        let ResponseState::Body(body, buffered) = &mut self.response else { return Poll::Pending };
        let data = buffered.split_to(capacity.min(buffered.len()));
        let forwarded = data.len();
        // This only fails when more is released than was received.
        let _ = body.flow_control().release_capacity(forwarded);
        sink.write_shared(data)?;
        Poll::Ready(Ok(BodyProgress::Data(forwarded)))
    }

    fn is_at_end(&self, _: &Scratch) -> bool {
        matches!(&self.response, ResponseState::Body(body, buffered) if buffered.is_empty() && body.is_end_stream())
    }

    fn received(&self) -> u64 {
        self.received
    }

    /// Cancels the stream. This has no effect if it has already ended (RFC 9113 §8.1).
    fn abandon(mut self, _: bool) {
        if let Some(stream) = &mut self.stream {
            stream.send_reset(Code::CANCEL);
        }
    }
}

fn malformed(stage: Stage) -> ProxyError {
    ProxyError::upstream(stage, Replay::Never, Reason::UpstreamProtocol)
}
