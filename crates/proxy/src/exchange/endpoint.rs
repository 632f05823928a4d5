//! The trait through which a request is sent to a backend's endpoint, and its response read, over HTTP/1 or HTTP/2.
//!
//! An *exchange* is one request with its response. `Scratch` holds its heads, parsers and buffers.

mod http1;
mod http2;

use std::task::{Context, Poll};

use bytes::Bytes;
use portcullis_http1::{Fields, Framing};
use tokio::net::TcpStream;

pub(super) use self::http1::Http1;
pub(super) use self::http2::Http2;
use super::Downstream;
use crate::error::ProxyError;
use crate::outgoing::Wire;
use crate::scratch::Scratch;

/// The endpoint's side of an exchange. HTTP/1 and HTTP/2 differ here and nowhere else.
pub(super) trait Endpoint {
    /// The protocol in which the request is written.
    const WIRE: Wire;

    /// Sends the pending part of the request. Ready with true when all is sent, and with false when the endpoint
    /// accepts no more, although it may still respond.
    fn poll_send(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) -> Poll<Result<bool, ProxyError>>;

    /// Reads the next response head, which may be an interim one. Returns the framing of its body.
    fn poll_head(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch)
    -> Poll<Result<Framing, ProxyError>>;

    /// Moves up to `capacity` bytes of the response body, or its end, to the sink.
    fn poll_body<S: BodySink>(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut Scratch,
        capacity: usize,
        sink: &mut S,
    ) -> Poll<Result<BodyProgress, ProxyError>>;

    /// Whether all data of the response has been moved, and only its end is left. The end can be passed on even if the
    /// client has no capacity for more data.
    fn is_at_end(&self, scratch: &Scratch) -> bool;

    /// A counter that increases whenever something is received from the endpoint. It shows whether the endpoint is idle.
    fn received(&self) -> u64;

    /// The bytes that the endpoint's connection buffers for this request: received but not yet read, or not yet sent.
    fn held_bytes(&self) -> usize;

    /// The TCP socket to the endpoint. `None` if the request shares its connection with others.
    fn own_socket(&self) -> Option<&TcpStream> {
        None
    }

    /// Cleans up after a failed exchange.
    fn abandon(self, request_sent: bool);
}

/// What was moved of a response body.
pub(super) enum BodyProgress {
    /// This many bytes. It may be 0 if only framing was consumed.
    Data(usize),
    /// The end of the body.
    End,
}

/// Where a response body goes: straight to the client, or to the filters.
pub(super) trait BodySink {
    fn write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Result<(), ProxyError>;

    fn write_shared(&mut self, data: Bytes) -> Result<(), ProxyError>;

    fn finish(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError>;
}

impl<D: Downstream> BodySink for D {
    fn write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Result<(), ProxyError> {
        self.write_through(cx, data)
    }

    fn write_shared(&mut self, data: Bytes) -> Result<(), ProxyError> {
        self.shared_data(data)
    }

    fn finish(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError> {
        self.end(trailers)
    }
}
