//! A connection to an endpoint, behind one type, whether it is plaintext, TLS, or a tunnel over an HTTP/2 stream.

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
    /// The connection has been authenticated for one client, as with NTLM. It stays with that client's connection, and
    /// must never enter the shared pool.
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
    /// Whether a pooled connection can take a request: the endpoint has neither closed it nor sent unexpected data.
    ///
    /// That normally takes a system call. With `polled`, Tokio has just polled all sockets, so for plaintext TCP the result
    /// of that poll is used instead.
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

    /// Whether the endpoint has not closed the connection. Unlike for `is_idle`, unread data is fine. Makes a system call.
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

    /// Limits how many bytes the kernel buffers beyond those in flight to the endpoint (`TCP_NOTSENT_LOWAT`).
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

    /// Which size of receive buffer the socket has.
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

    /// The socket's extra state, such as its limits and its DNS lease. Only a connection to a DNS name, or of a cluster with
    /// connection settings, has that.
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

    /// Whether the connection uses TLS. That matters for retries: after a failed write over TLS, we cannot tell how much of
    /// the request was sent.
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
            // rustls does not say how many encrypted bytes it still has to write, so we assume the most that it can hold.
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
