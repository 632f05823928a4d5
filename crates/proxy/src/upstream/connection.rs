//! A connection to an endpoint.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use rustix::net::RecvFlags;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

use super::http2::UpstreamTunnel;
use super::socket::{ManagedSocket, Socket};
use super::tls::{self, TlsStream};
use crate::batching::IoPolled;
use crate::overload::ReceiveBuffer;
use crate::overload::costs::TLS_BACKLOG_BYTES;
use crate::platform;
use crate::tunnel::TunnelStream;

/// A connection in use.
pub(crate) struct Upstream {
    pub(crate) stream: UpstreamStream,
    /// The connection has served a request before, so the endpoint may be about to close it.
    pub(crate) reused: bool,
    /// The connection belongs to one client connection, and must never be pooled.
    pub(crate) pinned: bool,
}

impl Upstream {
    /// A newly opened connection.
    pub(super) fn new(stream: UpstreamStream) -> Upstream {
        Upstream { stream, reused: false, pinned: false }
    }
}

/// A plaintext or TLS connection, or an HTTP/2 stream that acts as one.
#[derive(Debug)]
pub(crate) enum UpstreamStream {
    Plaintext(Socket),
    Tls(Box<TlsStream>),
    /// An HTTP/2 extended CONNECT stream. It is never pooled.
    Tunnel(Box<UpstreamTunnel>),
}

impl UpstreamStream {
    /// Whether the connection has neither unread data nor a close from the endpoint. Checks with the kernel, unless
    /// `polled` proves that the reactor has just done so.
    pub(crate) fn is_idle(&mut self, polled: Option<IoPolled>) -> bool {
        match self {
            UpstreamStream::Plaintext(socket) => {
                let peek = || Ok(socket.recv(&mut [0u8; 1], RecvFlags::PEEK)?);
                let received = match socket.tcp() {
                    // `try_io` makes no system call unless the reactor has seen the socket become readable.
                    Some(stream) if polled.is_some() => stream.try_io(Interest::READABLE, peek),
                    _ => peek(),
                };
                received.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
            }
            UpstreamStream::Tls(stream) => tls::is_idle(stream),
            UpstreamStream::Tunnel(_) => false,
        }
    }

    /// Whether the connection has data to read, or else has not been closed. Checks with the kernel.
    pub(super) fn is_open(&self) -> bool {
        let socket = match self {
            UpstreamStream::Plaintext(socket) => socket,
            UpstreamStream::Tls(stream) => stream.get_ref().0,
            UpstreamStream::Tunnel(_) => return false,
        };
        matches!(socket.recv(&mut [0u8; 1], RecvFlags::PEEK), Ok(1..) | Err(rustix::io::Errno::AGAIN))
    }

    /// Closes the connection, with a reset if its transport has one.
    pub(crate) fn reset(mut self) {
        match &mut self {
            UpstreamStream::Plaintext(_) | UpstreamStream::Tls(_) => self.discard_unsent(),
            UpstreamStream::Tunnel(tunnel) => tunnel.stream.reset(),
        }
    }

    /// Keeps the kernel from taking much more than `bytes` that the endpoint is not ready for.
    pub(crate) fn limit_unsent(&self, bytes: u32) {
        if let Some(socket) = self.tcp() {
            platform::tcp::limit_unsent(socket, bytes);
        }
    }

    /// Fails the connection if the endpoint's host does not acknowledge data within this time.
    pub(super) fn limit_unacknowledged_time(&self, timeout: Duration) {
        if let Some(socket) = self.tcp() {
            platform::tcp::limit_unacknowledged_time(socket, timeout);
        }
    }

    /// The size of the socket's receive buffer.
    pub(crate) fn receive_buffer(&self) -> ReceiveBuffer {
        match self {
            UpstreamStream::Plaintext(socket) => socket.receive_buffer(),
            UpstreamStream::Tls(stream) => stream.get_ref().0.receive_buffer(),
            UpstreamStream::Tunnel(_) => ReceiveBuffer::Default,
        }
    }

    fn tcp(&self) -> Option<&TcpStream> {
        match self {
            UpstreamStream::Plaintext(socket) => socket.tcp(),
            UpstreamStream::Tls(stream) => stream.get_ref().0.tcp(),
            UpstreamStream::Tunnel(_) => None,
        }
    }

    /// The connection's socket, if it leads to a DNS name or its cluster has connection settings.
    pub(super) fn managed(&mut self) -> Option<&mut ManagedSocket> {
        let socket = match self {
            UpstreamStream::Plaintext(socket) => socket,
            UpstreamStream::Tls(stream) => stream.get_mut().0,
            UpstreamStream::Tunnel(_) => return None,
        };
        if let Socket::Managed(managed) = socket { Some(managed) } else { None }
    }

    /// Whether the endpoint chose HTTP/2 (RFC 7301).
    pub(super) fn chose_http2(&self) -> bool {
        match self {
            UpstreamStream::Plaintext(_) | UpstreamStream::Tunnel(_) => false,
            UpstreamStream::Tls(stream) => stream.get_ref().1.alpn_protocol() == Some(b"h2"),
        }
    }

    /// Whether the connection uses TLS. If so, it is unknown how much of a failed write was sent.
    pub(crate) fn is_tls(&self) -> bool {
        matches!(self, UpstreamStream::Tls(_))
    }
}

impl TunnelStream for UpstreamStream {
    fn raw_socket(&self) -> Option<&TcpStream> {
        match self {
            UpstreamStream::Plaintext(socket) => socket.tcp(),
            _ => None,
        }
    }

    fn discard_unsent(&self) {
        match self {
            UpstreamStream::Plaintext(socket) => socket.end_with_reset(),
            UpstreamStream::Tls(stream) => stream.get_ref().0.end_with_reset(),
            UpstreamStream::Tunnel(_) => {}
        }
    }

    fn held_bytes(&self) -> usize {
        match self {
            UpstreamStream::Tls(stream) if stream.get_ref().1.wants_write() => TLS_BACKLOG_BYTES,
            UpstreamStream::Tls(_) | UpstreamStream::Plaintext(_) => 0,
            UpstreamStream::Tunnel(tunnel) => tunnel.stream.held_bytes(),
        }
    }

    fn has_window(&self) -> bool {
        matches!(self, UpstreamStream::Tunnel(_))
    }

    fn own_socket(&self) -> Option<&TcpStream> {
        self.tcp()
    }
}

impl AsyncRead for UpstreamStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            UpstreamStream::Plaintext(socket) => Pin::new(socket).poll_read(cx, buf),
            UpstreamStream::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
            UpstreamStream::Tunnel(tunnel) => Pin::new(&mut tunnel.stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for UpstreamStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            UpstreamStream::Plaintext(socket) => Pin::new(socket).poll_write(cx, buf),
            UpstreamStream::Tls(stream) => Pin::new(stream).poll_write(cx, buf),
            UpstreamStream::Tunnel(tunnel) => Pin::new(&mut tunnel.stream).poll_write(cx, buf),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            UpstreamStream::Plaintext(_) => Poll::Ready(Ok(())),
            UpstreamStream::Tls(stream) => Pin::new(stream).poll_flush(cx),
            UpstreamStream::Tunnel(tunnel) => Pin::new(&mut tunnel.stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            UpstreamStream::Plaintext(socket) => Pin::new(socket).poll_shutdown(cx),
            UpstreamStream::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
            UpstreamStream::Tunnel(tunnel) => Pin::new(&mut tunnel.stream).poll_shutdown(cx),
        }
    }
}
