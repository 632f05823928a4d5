//! A tunnel to an endpoint, such as for a WebSocket, over one stream of a shared HTTP/2 connection (RFC 8441).

use std::fmt;

use portcullis_http2::Stream;

use super::StreamSlot;
use crate::http2::StreamTunnel;

/// An HTTP/2 stream that is a tunnel to an endpoint. It keeps its reservation on the connection.
pub(crate) struct UpstreamTunnel {
    pub(in crate::upstream) stream: StreamTunnel,
    _slot: StreamSlot,
}

impl UpstreamTunnel {
    pub(crate) fn new(stream: Stream, slot: StreamSlot) -> UpstreamTunnel {
        UpstreamTunnel { stream: StreamTunnel(stream), _slot: slot }
    }
}

impl fmt::Debug for UpstreamTunnel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UpstreamTunnel").finish_non_exhaustive()
    }
}
