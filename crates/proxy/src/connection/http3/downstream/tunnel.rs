//! An HTTP/3 request stream that has become a WebSocket tunnel (RFC 9220).
//!
//! The code that relays tunnels works on byte streams. This adapter unwraps and wraps the DATA frames for it.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::super::frame::Code;
use super::super::receive::{Part, ReceiveError};
use super::Http3;
use crate::buffers::READ_BUFFER_BYTES;
use crate::exchange::Downstream as _;

/// Both directions of a stream, as bytes.
pub(in super::super) struct Tunnel<'h, 's> {
    http3: &'h mut Http3<'s>,
    /// Data that was received and not yet read.
    buffered: Bytes,
}

fn connection_reset() -> io::Error {
    io::ErrorKind::ConnectionReset.into()
}

impl<'h, 's> Tunnel<'h, 's> {
    /// Turns the stream into a tunnel. `None` if the client has already sent frames that a tunnel does not allow.
    pub(in super::super) fn new(http3: &'h mut Http3<'s>) -> Option<Tunnel<'h, 's>> {
        match http3.receiver.become_tunnel() {
            Ok(()) => {
                http3.permit = None; // from now on, the relay holds an overload permit for the stream's memory
                Some(Tunnel { http3, buffered: Bytes::new() })
            }
            Err(error) => {
                // This records the protocol violation, so that the connection is closed.
                http3.on_receive_error(error);
                None
            }
        }
    }
}

impl crate::tunnel::TunnelStream for Tunnel<'_, '_> {
    fn has_window(&self) -> bool {
        true
    }

    fn held_bytes(&self) -> usize {
        self.http3.most_unread_bytes() + self.http3.held_bytes()
    }
}

impl AsyncRead for Tunnel<'_, '_> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.buffered.is_empty() {
            let error = match ready!(this.http3.poll_part(cx)) {
                Ok(Some(Part::Data(data))) => {
                    this.buffered = data;
                    continue;
                }
                Ok(None) => return Poll::Ready(Ok(())),
                Ok(Some(Part::Fields(_))) => ReceiveError::Protocol(Code::FrameUnexpected),
                Err(error) => error,
            };
            this.http3.on_receive_error(error);
            return Poll::Ready(Err(connection_reset()));
        }

        let len = this.buffered.len().min(buf.remaining());
        buf.put_slice(this.buffered.get(..len).unwrap_or_default());
        this.buffered.advance(len);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Tunnel<'_, '_> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let http3 = &mut self.get_mut().http3;
        ready!(http3.poll_write_queued(cx)).map_err(|_| connection_reset())?;

        // One chunk is queued at a time, and only after the previous one was written, which gives backpressure.
        let chunk = buf.get(..buf.len().min(READ_BUFFER_BYTES)).unwrap_or_default();
        http3.data(chunk).map_err(|_| connection_reset())?;
        match http3.poll_write_queued(cx) {
            Poll::Ready(Err(_)) => Poll::Ready(Err(connection_reset())),
            _ => Poll::Ready(Ok(chunk.len())),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let http3 = &mut self.get_mut().http3;
        ready!(http3.poll_write_queued(cx)).map_err(|_| connection_reset())?;
        // With nothing to write, no write can fail. So we check here whether the client has stopped reading.
        match http3.poll_disconnected(cx) {
            Poll::Ready(_) => Poll::Ready(Err(connection_reset())),
            Poll::Pending => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let http3 = &mut self.get_mut().http3;
        http3.end(None).map_err(|_| connection_reset())?;
        http3.poll_flush(cx).map_err(|_| connection_reset())
    }
}
