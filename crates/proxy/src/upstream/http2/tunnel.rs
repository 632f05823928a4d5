//! A stream of a shared connection that carries another protocol (RFC 8441).

use std::fmt;

use bytes::Bytes;
use h2::{RecvStream, SendStream};

use super::StreamSlot;
use crate::http2::StreamTunnel;

/// An HTTP/2 stream that is a tunnel to an endpoint. It keeps its reservation on the connection.
pub(crate) struct UpstreamTunnel {
    pub(in crate::upstream) stream: StreamTunnel,
    _slot: StreamSlot,
}

impl UpstreamTunnel {
    /// `buffered` is data that was already received.
    pub(crate) fn new(
        receive: RecvStream,
        send: SendStream<Bytes>,
        buffered: Bytes,
        slot: StreamSlot,
    ) -> UpstreamTunnel {
        UpstreamTunnel { stream: StreamTunnel::new(receive, send, buffered), _slot: slot }
    }
}

impl fmt::Debug for UpstreamTunnel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UpstreamTunnel").finish_non_exhaustive()
    }
}
