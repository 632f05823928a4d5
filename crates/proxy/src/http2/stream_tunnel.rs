//! An HTTP/2 stream used as a tunnel (RFC 8441).

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use portcullis_http2::{Body, ErrorCode, Stream, StreamError};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// An HTTP/2 stream as a byte stream.
pub(crate) struct StreamTunnel(pub(crate) Stream);

impl StreamTunnel {
    /// Resets the stream, so that the peer sees an abort rather than a clean close.
    pub(crate) fn reset(&mut self) {
        self.0.reset(ErrorCode::CANCEL);
    }
}

fn broken(_: StreamError) -> io::Error {
    io::ErrorKind::ConnectionReset.into()
}

impl crate::tunnel::TunnelStream for StreamTunnel {}

impl AsyncRead for StreamTunnel {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if let Body::Data(data) = ready!(self.get_mut().0.poll_body(cx, buf.remaining())).map_err(broken)? {
            buf.put_slice(&data);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for StreamTunnel {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let stream = &mut self.get_mut().0;
        let capacity = ready!(stream.poll_capacity(cx)).map_err(broken)?;
        Poll::Ready(stream.send_data(buf.get(..capacity).unwrap_or(buf)).map_err(broken))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // This is the only place that notices a reset by the peer.
        match self.get_mut().0.poll_error(cx) {
            Poll::Ready(error) => Poll::Ready(Err(broken(error))),
            Poll::Pending => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.get_mut().0.send_end().map_err(broken))
    }
}
