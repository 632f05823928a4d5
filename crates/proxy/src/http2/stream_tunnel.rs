//! An HTTP/2 stream used as a tunnel (RFC 8441).

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes};
use h2::{Reason as Code, RecvStream, SendStream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::buffers::READ_BUFFER_BYTES;

/// An HTTP/2 stream as a byte stream.
pub(crate) struct StreamTunnel {
    receive: RecvStream,
    send: SendStream<Bytes>,
    /// Data that was received and not yet read.
    buffered: Bytes,
}

impl StreamTunnel {
    /// `buffered` is data that was already received.
    pub(crate) fn new(receive: RecvStream, send: SendStream<Bytes>, buffered: Bytes) -> StreamTunnel {
        StreamTunnel { receive, send, buffered }
    }

    /// Resets the stream, so that the peer sees an abort rather than a clean close.
    pub(crate) fn reset(&mut self) {
        self.send.send_reset(Code::CANCEL);
    }
}

fn broken() -> io::Error {
    io::ErrorKind::ConnectionReset.into()
}

impl crate::tunnel::TunnelStream for StreamTunnel {}

impl AsyncRead for StreamTunnel {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.buffered.is_empty() {
            match ready!(this.receive.poll_data(cx)) {
                Some(data) => this.buffered = data.map_err(|_| broken())?,
                None => return Poll::Ready(Ok(())),
            }
        }
        let len = this.buffered.len().min(buf.remaining());
        buf.put_slice(this.buffered.get(..len).unwrap_or_default());
        this.buffered.advance(len);
        // This only fails when more is released than was received.
        let _ = this.receive.flow_control().release_capacity(len);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for StreamTunnel {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let send = &mut self.get_mut().send;
        let requested = buf.len().min(READ_BUFFER_BYTES);
        send.reserve_capacity(requested);
        while send.capacity() == 0 && requested > 0 {
            let Some(Ok(_)) = ready!(send.poll_capacity(cx)) else { return Poll::Ready(Err(broken())) };
        }
        let len = requested.min(send.capacity());
        let data = Bytes::copy_from_slice(buf.get(..len).unwrap_or_default());
        send.send_data(data, false).map_err(|_| broken())?;
        Poll::Ready(Ok(len))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // This is the only place that notices a reset by the peer.
        match self.get_mut().send.poll_reset(cx) {
            Poll::Ready(_) => Poll::Ready(Err(broken())),
            Poll::Pending => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.get_mut().send.send_data(Bytes::new(), true).map_err(|_| broken()))
    }
}
