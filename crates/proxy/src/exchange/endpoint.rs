//! The endpoint's side of an exchange.

mod http1;
mod http2;

use std::task::{Context, Poll};

use bytes::Bytes;
use portcullis_http1::{Fields, Framing};

pub(super) use self::http1::Http1;
pub(super) use self::http2::Http2;
use super::Downstream;
use super::outgoing::Wire;
use crate::error::ProxyError;
use crate::scratch::Scratch;

/// The endpoint's side of an exchange. HTTP/1 and HTTP/2 differ here and nowhere else.
pub(super) trait Endpoint {
    /// What it speaks.
    const WIRE: Wire;

    /// Sends what waits of the request. Ready when nothing does; with false when the endpoint takes no more, though
    /// its answer may still come.
    fn poll_send(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch) -> Poll<Result<bool, ProxyError>>;

    /// Reads the next head of the answer, which may be an interim one; gives how its body ends.
    fn poll_head(&mut self, cx: &mut Context<'_>, scratch: &mut Scratch)
    -> Poll<Result<Framing, ProxyError>>;

    /// Passes on some of the answer's body for which the client has this much room, or its end.
    fn poll_body<S: BodySink>(
        &mut self,
        cx: &mut Context<'_>,
        scratch: &mut Scratch,
        room: usize,
        sink: &mut S,
    ) -> Poll<Result<Passed, ProxyError>>;

    /// Whether nothing but its end is left of the answer, for which the client needs no room.
    fn is_at_end(&self, scratch: &Scratch) -> bool;

    /// Bytes of the answer so far; grows with each sign of life.
    fn received(&self) -> u64;

    /// Ends what is left of a failed exchange.
    fn abandon(self, request_sent: bool);
}

/// What was passed on of an answer's body.
pub(super) enum Passed {
    /// This many bytes; maybe none, though something was done.
    Data(usize),
    /// Its end.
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
        self.pass(cx, data)
    }

    fn write_shared(&mut self, data: Bytes) -> Result<(), ProxyError> {
        self.shared(data)
    }

    fn finish(&mut self, trailers: Option<&Fields>) -> Result<(), ProxyError> {
        self.end(trailers)
    }
}
