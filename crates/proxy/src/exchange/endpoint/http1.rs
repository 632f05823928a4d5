//! The endpoint's side of an exchange over HTTP/1: writes the request to a connection and parses the response.
//!
//! The buffers, the head parser and the body decoder are in `Scratch`.
//!
//! An endpoint may close an idle pooled connection just as we reuse it. So if a reused connection fails before any byte of
//! the response, the error's `Replay` says that the request may be sent again.

use std::io::ErrorKind;
use std::task::{Context, Poll, ready};

use portcullis_http1::{Exchange, Framing, Piece, Version};
use tokio::net::TcpStream;

use super::{BodyProgress, BodySink, Endpoint, Wire};
use crate::buffers::{BULK_BUFFER_BYTES, READ_BUFFER_BYTES};
use crate::error::{ProxyError, Replay, Stage};
use crate::limits::Limits;
use crate::reason::Reason;
use crate::scratch::Scratch;
use crate::tunnel::TunnelStream;
use crate::upstream::Upstream;

/// How much of an upload from an HTTP/2 client may wait in the kernel's send buffer.
///
/// Without a limit, the kernel takes megabytes at once, even if the endpoint reads nothing. That would look like a fast
/// endpoint, and we would enlarge the client's flow-control window for no reason.
const MAX_UNSENT_BYTES: u32 = 128 << 10;

/// A connection that one exchange uses exclusively.
pub(in crate::exchange) struct Http1 {
    pub(in crate::exchange) upstream: Upstream,
    /// The size limit of a response head.
    max_head_bytes: usize,
    /// Bytes of the response, including its head.
    received: u64,
    /// Whether reading from a TLS connection has failed, so that data may have been lost. A close without `close_notify`
    /// does not count.
    truncated: bool,
    /// Whether [`MAX_UNSENT_BYTES`] has been set on the socket.
    is_unsent_limit_set: bool,
}

impl Http1 {
    pub(in crate::exchange) fn new(upstream: Upstream, limits: &Limits) -> Http1 {
        Http1 {
            upstream,
            max_head_bytes: limits.upstream_head_bytes.0,
            received: 0,
            truncated: false,
            is_unsent_limit_set: false,
        }
    }

    /// Whether no part of the request can have reached the endpoint. With TLS, it is unknown how much a failed
    /// write has sent.
    fn is_request_unsent(&self, scratch: &Scratch) -> bool {
        scratch.outgoing.is_unsent() && !self.upstream.stream.is_tls()
    }

    /// Reads more of the response. False at the end of the connection.
    fn poll_fill(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) -> Poll<bool> {
        let filled = ready!(scratch.input.poll_fill(cx, &mut self.upstream.stream, self.max_head_bytes));
        // `UnexpectedEof` means that a TLS server closed without `close_notify` (RFC 9112 §9.8), as many do. Like nginx
        // and Envoy, treat that as a normal close. If the body has a length or chunks, its decoder still notices when it
        // was cut short.
        let failed = filled.as_ref().is_err_and(|error| error.kind() != ErrorKind::UnexpectedEof);
        self.truncated |= failed && self.upstream.stream.is_tls();

        let read = filled.unwrap_or(0); // any error, such as a reset, ends the connection as a close does
        self.received += read as u64;
        Poll::Ready(read > 0)
    }
}

impl Endpoint for Http1 {
    const WIRE: Wire = Wire::Http1;

    /// Ready with false if a write fails: the endpoint may have responded early, so the response is still read.
    fn poll_send(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) -> Poll<Result<bool, ProxyError>> {
        let is_large_http2_upload = scratch.outgoing.body_bytes() > u64::from(MAX_UNSENT_BYTES)
            && scratch.request.version() == Version::Http2;
        if is_large_http2_upload && !self.is_unsent_limit_set {
            self.is_unsent_limit_set = true;
            self.upstream.stream.limit_unsent(MAX_UNSENT_BYTES);
        }
        match ready!(scratch.outgoing.poll_write(cx, &mut self.upstream.stream)) {
            Ok(()) => Poll::Ready(Ok(true)),
            Err(_) if self.upstream.reused && self.is_request_unsent(scratch) => {
                Poll::Ready(Err(reset(Stage::SendRequest, Replay::NothingSent)))
            }
            Err(_) => Poll::Ready(Ok(false)),
        }
    }

    fn poll_head(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut Scratch,
    ) -> Poll<Result<Framing, ProxyError>> {
        loop {
            let request = Exchange { method: scratch.request.method(), upgrade: scratch.request.upgrade() };
            let parsed = scratch.parser.parse(scratch.input.filled(), request, &mut scratch.response);
            if let Some(len) = parsed.map_err(|_| malformed(Stage::ReceiveResponse))? {
                scratch.input.consume(len);
                return Poll::Ready(Ok(scratch.response.framing()));
            }

            if !ready!(self.poll_fill(cx, scratch)) {
                let was_closed_while_idle = self.upstream.reused && self.received == 0;
                let replay = if was_closed_while_idle { Replay::ReusedClosed } else { Replay::Never };
                return Poll::Ready(Err(reset(Stage::ReceiveResponse, replay)));
            }
        }
    }

    fn poll_body<S: BodySink>(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut Scratch,
        capacity: usize,
        sink: &mut S,
    ) -> Poll<Result<BodyProgress, ProxyError>> {
        let input = scratch.input.filled();
        let input = input.get(..capacity).unwrap_or(input);
        let (used, piece) = scratch.decoder.decode(input).map_err(|_| malformed(Stage::RelayResponse))?;
        let progress = match piece {
            Piece::Data(data) => {
                sink.write(cx, data)?;
                BodyProgress::Data(data.len())
            }
            Piece::End => {
                finish_body(scratch, sink)?;
                BodyProgress::End
            }
            Piece::More => BodyProgress::Data(0),
        };

        let needs_input = matches!(piece, Piece::More);
        scratch.input.consume(used);
        scratch.input.release();

        // The body is large and the client keeps up, so read it in larger pieces.
        if needs_input && capacity >= BULK_BUFFER_BYTES && self.received >= READ_BUFFER_BYTES as u64 {
            scratch.input.expect_bulk();
        }
        if needs_input && !ready!(self.poll_fill(cx, scratch)) {
            // The connection has ended. That is the regular end of the body only if the body has neither a length nor
            // chunks. Otherwise `close` fails.
            if self.truncated || scratch.decoder.close().is_err() {
                return Poll::Ready(Err(reset(Stage::RelayResponse, Replay::Never)));
            }
            finish_body(scratch, sink)?;
            return Poll::Ready(Ok(BodyProgress::End));
        }
        Poll::Ready(Ok(progress))
    }

    fn is_at_end(&self, scratch: &Scratch) -> bool {
        scratch.decoder.is_ended()
    }

    fn received(&self) -> u64 {
        self.received
    }

    fn held_bytes(&self) -> usize {
        self.upstream.stream.held_bytes()
    }

    fn own_socket(&self) -> Option<&TcpStream> {
        self.upstream.stream.own_socket()
    }

    /// Resets the connection if the request is incomplete. That keeps the endpoint from taking a partial request as
    /// complete, and makes the kernel drop unsent data.
    fn abandon(self, request_sent: bool) {
        if !request_sent {
            self.upstream.stream.reset();
        }
    }
}

/// Ends the response body, with its trailers if it has any.
fn finish_body<S: BodySink>(scratch: &Scratch, sink: &mut S) -> Result<(), ProxyError> {
    let trailers = scratch.decoder.trailers();
    sink.finish(if trailers.is_empty() { None } else { Some(trailers) })
}

fn reset(stage: Stage, replay: Replay) -> ProxyError {
    ProxyError::upstream(stage, replay, Reason::UpstreamReset)
}

fn malformed(stage: Stage) -> ProxyError {
    ProxyError::upstream(stage, Replay::Never, Reason::UpstreamProtocol)
}
